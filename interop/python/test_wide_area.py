"""Links on a narrow line: what operators see of it, and large messages through failovers."""

import random

import pytest

from harness import Cluster, eventually, proves
from harness.cluster import FAILOVER_S

ADMIN = {"user": "admin", "password": "the password of admin"}
USERS = """
[[user]]
name = "admin"
password = "the password of admin"
[[user]]
name = "X"
groups = ["admin"]
password = "the password of X"
link = true
"""


def transport(broker, link):
    return broker.show("links", link).get("transport", {})


def test_operators_see_the_line_at_both_ends(make_broker):
    shop, hub = make_broker(name="shop"), make_broker(name="hub")
    hub.queues("sales")
    shop.link(hub, compression="on", bandwidth="32KiB", heartbeat="20s", dead="60s")
    sales = [f"<sale number='{number}'>{'<item>Hex nut</item>' * 100}</sale>" for number in range(50)]
    shop.connect().sender("sales@hub").send_all(sales, durable=True)
    assert hub.connect().receiver("sales").accept(50) == sales
    eventually(lambda: transport(shop, "hub")["sent_uncompressed_bytes"] > 100_000, True)
    line = transport(shop, "hub")
    assert line["is_compressing"] and line["sent_bytes"] < 20_000 and line["round_trip_ms"] is not None
    assert transport(hub, "shop")["max_bytes_per_second"] == 32 << 10
    assert hub.show("links", "shop")["dead"] == shop.show("links", "hub")["dead"]
    shown = shop.cli("link", "show", "hub")
    assert shown.returncode == 0 and "window" in shown.stdout, shown
    eventually(lambda: shop.metrics().get('postroad_link_compressing{link="hub"}'), 1)
    assert 'postroad_link_round_trip_seconds{link="hub"}' in shop.metrics()
    proves("LNK-28")


@pytest.mark.long
def test_a_large_message_between_secured_clusters_stays_whole_through_a_failover_at_either_end(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", ADMIN["user"])
    monkeypatch.setenv("POSTROAD_PASSWORD", ADMIN["password"])
    monkeypatch.setenv("PASSWORD_OF_X", "the password of X")

    def cluster(name):
        def make(arguments):
            member = make_broker(USERS, arguments, name=name)
            member.api.login = tuple(ADMIN.values())
            return member

        return Cluster(make)

    x, y = cluster("X"), cluster("Y")
    y.leader().queues("files")
    link = {
        "to": "Y",
        "address": [member.url for member in [*y.followers(), y.leader()]],
        "auth": {"user": "X", "password_env": "PASSWORD_OF_X"},
        "backoff": {"first": "50ms", "max": "500ms"},
        "compression": "on",
        "bandwidth": "200KiB",
    }
    x.leader().api.must("PUT", "links", "Y", body=link)
    for seed, failing in enumerate((x, y)):
        body = random.Random(seed).randbytes(1_500_000)
        eventually(lambda: x.leader().link_state("Y"), "running", FAILOVER_S)
        goal = transport(x.leader(), "Y").get("sent_bytes", 0) + 500_000
        sender = x.leader().connect(**ADMIN).sender("files@Y")
        sender.send_all([body, b"behind"], durable=True)
        eventually(lambda goal=goal: transport(x.leader(), "Y").get("sent_bytes", 0) >= goal, True, 30)
        failing.kill_leader()
        received = y.leader().connect(**ADMIN).receiver("files").accept(2, timeout=60)
        assert [bytes(it) for it in received] == [body, b"behind"]
        eventually(lambda: (x.leader().show("links", "Y")["given"], y.leader().depth("files", "queues")), (0, 0))
        if failing is x:
            assert transport(x.leader(), "Y")["sent_bytes"] < 1_200_000, "the new leader has resumed the transfer"
    proves("LNK-26")

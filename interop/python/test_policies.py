"""Policies by name pattern, as clients and operators see them."""

import json
import time

import pytest

from harness import Coordinator, Refused, eventually, proves, sites
from harness.kept import RELEASES
from harness.rest import Rest
from harness.stomp import Program



def policy(broker, name, query="", **settings):
    return broker.api.must("PUT", "policies", name, body=settings, query=query)


def shown(broker, name, *settings, kind="queues"):
    """Each setting's value and source."""
    view = broker.api.must("GET", kind, name)
    return [(view[setting], view.get("sources", {}).get(setting)) for setting in settings]


def reject_one(broker, address, **options):
    client = broker.connect()
    client.receiver(address, credit=1, **options).receive().reject()
    client.round_trip()


def test_own_values_win_then_the_most_specific_policy_then_the_defaults(make_broker):
    broker = make_broker('[defaults.queue]\ncapacity = 9\nexclusive = true\n[[policy]]\nqueue = ">"\ncapacity = 8\nttl = "8h"',
                         auto_create=True)
    broker.connect().sender("PAY.in").send("x")
    broker.queues("PAY.own", ttl="0s")
    assert broker.cli("policy", "create", "pay", "--queue", "PAY.>", "--ttl", "7h").returncode == 0
    settings = ("ttl", "capacity", "exclusive", "max_priority")
    expected = [("7h", "policy pay"), (8, "policy queue:>"), (True, "defaults"), (9, None)]
    assert shown(broker, "PAY.in", *settings) == expected
    assert shown(broker.restart(), "PAY.in", *settings) == expected
    assert "policy pay" in broker.cli("queue", "show", "PAY.in").stdout
    assert broker.api.must("GET", "inherited", "queue", "PAY.new")["settings"]["ttl"] == "7h"
    # A change of one setting leaves the others inherited.
    broker.api.must("PATCH", "queues", "PAY.own", body={"max_priority": 3})
    broker.api.must("DELETE", "policies", "pay")
    assert [shown(broker, name, "ttl") for name in ("PAY.in", "PAY.own")] == [[("8h", "policy queue:>")], [("0", "own")]]
    assert broker.cli("queue", "alter", "PAY.own", "--unset", "ttl").returncode == 0
    assert shown(broker, "PAY.own", "ttl", "max_priority") == [("8h", "policy queue:>"), (3, "own")]
    proves("POL-1", "POL-2", "POL-3")


def test_a_change_that_discards_messages_says_how_many_and_needs_a_confirmation(open_broker):
    broker = open_broker
    broker.connect().sender("logs.a").send_all([f"m{number}" for number in range(3_000)], durable=True)
    evicting = '[[policy]]\nqueue = "logs.>"\ncapacity = 1000\nhonour_capacity = false'
    broker.configure(evicting, auto_create=True)
    for words in (["--dry-run"], []):
        done = broker.cli("config", "reload", *words)
        assert done.returncode == 1 and "2000 stored messages in queue 'logs.a'" in done.stdout
    assert broker.restart().depth("logs.a", "queues") == 3_000
    # The whole file counts: the second policy keeps what the first would evict.
    broker.configure(f'{evicting}\n[[policy]]\nqueue = "logs.a"\ncapacity = 0', auto_create=True)
    assert broker.cli("config", "reload").returncode == 0
    refused = broker.api.call("DELETE", "policies", "queue:logs.a")
    assert (refused.code, broker.depth("logs.a", "queues")) == ("WOULD_DISCARD", 3_000)
    assert broker.cli("policy", "delete", "queue:logs.a", "--discard").returncode == 0
    eventually(lambda: broker.depth("logs.a", "queues"), 1_000)
    assert broker.connect().receiver("logs.a", credit=1).receive().body == "m2000"
    planned = json.loads(broker.cli("policy", "create", "ttl", "--queue", ">", "--ttl", "1h", "--dry-run", "--json").stdout)
    assert [(it["messages"], it["expire_later"]) for it in planned["discards"]] == [(0, 1_000)]
    broker.drop_clients()
    policy(broker, "ttl", query="?discard=true", queue=">", ttl="1ms")
    eventually(lambda: broker.depth("logs.a", "queues"), 0)
    proves("POL-4", "POL-5")


EVICTING = '[[policy]]\nqueue = ">"\ncapacity = 1\nhonour_capacity = false\n'


def test_new_policies_spare_a_queue_whose_own_definition_is_held_back(make_broker):
    broker = make_broker('[[queue]]\nname = "q"')
    broker.connect().sender("q").send_all(list("abcdefghij"), durable=True)
    broker.configure(f'{EVICTING}[[queue]]\nname = "q"\ncapacity = 9\nhonour_capacity = false')
    plan = broker.api.must("POST", "config", "reload", query="?dry_run=true")
    done = broker.api.must("POST", "config", "reload")
    assert plan["created"] == done["created"] == [] and plan["refused"][0] == done["refused"][0]
    assert broker.restart().depth("q", "queues") == 10


@pytest.mark.parametrize("is_one_change", [True, False])
def test_a_former_dead_letter_queue_keeps_its_messages(make_broker, is_one_change):
    queues = '[[queue]]\nname = "dead"\n[[queue]]\nname = "source"\n'
    broker = make_broker(f'{queues}dead_letter_queue = "dead"')
    broker.connect().sender("dead").send_all(list("abc"), durable=True)
    for text in [f'{EVICTING}{queues}dead_letter_queue = "dead"', EVICTING + queues][is_one_change:]:
        broker.configure(text)
        assert broker.cli("config", "reload").returncode == 0
    assert shown(broker.restart(), "dead", "depth", "honour_capacity") == [(3, None), (True, None)]
    assert [it["setting"] for it in broker.api.must("GET", "config", "diff")["items"]] == ["capacity", "honour_capacity"]
    broker.config.write_text(broker.api.must("GET", "config", "export")["text"])
    assert broker.cli("config", "diff", "--exit-code").returncode == 0


@pytest.mark.long
def test_a_changed_policy_has_reached_every_queue_when_the_broker_is_ready(make_broker):
    queues = "".join(f'[[queue]]\nname = "q{number}"\n' for number in range(1_500))
    broker = make_broker(EVICTING + queues)
    broker.configure(EVICTING.replace("= 1", "= 9") + queues)
    broker.restart().connect().sender("q999").send_all(list("abc"), durable=True)
    assert broker.depth("q999", "queues") == 3
    assert "differ from the file" not in broker.tail(10_000)


def test_a_start_expires_nothing_by_the_former_policy(make_broker):
    lasting = '[[queue]]\nname = "q"\n[[policy]]\nqueue = "q"\nttl = "{}"'
    broker = make_broker(lasting.format("2s"))
    broker.connect().sender("q").send("kept", durable=True)
    sent = time.monotonic()
    broker.kill()
    broker.configure(lasting.format("1d"))
    eventually(lambda: time.monotonic() > sent + 2)
    assert broker.start().connect().receiver("q", credit=1).receive().body == "kept"


def test_an_inherited_limit_yields_to_an_own_one_that_contradicts_it(make_broker):
    broker = make_broker('[[queue]]\nname = "q"\nexpiry_max = "1m"\n[[policy]]\nqueue = "q"\nexpiry_min = "1h"')
    assert broker.api.must("PATCH", "queues", "q", body={"capacity": 5})["expiry_min"] == "0"


def test_dead_letter_queues_are_named_after_their_source_and_inherit_no_expiry(make_broker):
    broker = make_broker('[defaults.queue]\nttl = "1h"\n[[queue]]\nname = "dead"\n[[queue]]\nname = "own"\ndead_letter_queue = "dead"',
                         auto_create=True)
    policy(broker, "all", queue=">", dead_letter_queue="DLQ.{name}", expiry_queue="late.{name}", capacity=50, honour_capacity=False)
    sender = broker.connect().sender("orders")
    sender.send("rejected")
    reject_one(broker, "orders")
    broker.drop_clients()
    broker.api.must("PATCH", "queues", "orders", body={"ttl": "1ms"})
    broker.connect().sender("orders").send("expired")
    eventually(lambda: broker.api.call("GET", "queues", "late.orders").status, 200)
    for name, depth in (("DLQ.orders", 1), ("late.orders", 1), ("dead", 0)):
        found = shown(broker, name, "depth", "ttl", "honour_capacity", "capacity", "dead_letter_queue")
        assert [value for value, _ in found] == [depth, "0", True, 0, None], name
    proves("POL-6")


def test_a_policy_allows_or_forbids_auto_creation_for_its_pattern(broker):
    policy(broker, "tmp", queue="tmp.>", auto_create=True)
    policy(broker, "not", queue="tmp.not.>", auto_create=False)
    broker.connect().sender("tmp.a").send("x")
    for name in ("other", "tmp.not.a"):
        with pytest.raises(Refused):
            broker.connect().sender(name)
    proves("POL-7")


def test_a_limit_in_bytes_refuses_or_evicts_also_in_a_transaction(open_broker):
    broker, body = open_broker, "x" * 1_000
    policy(broker, "refuses", queue="refuses.>", max_bytes="3000B")
    policy(broker, "evicts", queue="evicts", max_bytes="3500B", honour_capacity=False)
    client = broker.connect()
    client.sender("refuses.a").send_all([body] * 3)
    with pytest.raises(Refused, match="max_bytes"):
        client.sender("refuses.a").send(body)
    client.sender("evicts").send_all([body] * 20)
    assert broker.depth("evicts", "queues") in (3, 4)
    transaction, sender = Coordinator(client).begin(), client.sender("refuses.b")
    for _ in range(3):
        transaction.send(sender, body)
    with pytest.raises(Refused, match="max_bytes"):
        transaction.send(sender, body)


def test_a_full_queue_blocks_its_producers_and_loses_nothing(open_broker):
    broker = open_broker
    policy(broker, "slow", queue="slow.>", capacity=3, block_when_full=True)
    client = broker.connect()
    sender = client.sender("slow.a")
    sender.send_all(["m0", "m1", "m2"])
    client.round_trip()
    assert (sender.link.credit, client.sender("slow.a").link.credit) == (0, 0)
    receiver = client.receiver("slow.a", credit=100)
    for number in range(3, 20):
        assert receiver.accept(1) == [f"m{number - 3}"]
        sender.send(f"m{number}")
    # A producer without a fixed address learns of the full queue from its first message.
    anonymous = broker.connect().sender(None)
    for number in range(4):
        anonymous.send(f"a{number}", address="slow.b")
    anonymous.client.round_trip()
    assert (anonymous.link.credit, broker.depth("slow.b", "queues")) == (0, 4)
    broker.api.must("DELETE", "policies", "slow")
    anonymous.send("a4", address="slow.b")
    proves("POL-8")


@pytest.mark.parametrize("address", ["slow", None])
def test_a_producer_is_refused_when_nothing_has_left_a_full_queue_for_its_timeout(open_broker, address):
    policy(open_broker, "slow", queue="slow", capacity=1, block_when_full=True, block_timeout="300ms")
    sender = open_broker.connect().sender(address)
    # A producer without a fixed address learns of the full queue from a message that goes into the reserve.
    held = ["m0"] if address else ["m0", "m1"]
    for body in held:
        sender.send(body, address="slow")
    with pytest.raises(Refused, match="QUEUE_FULL"):
        sender.send("late", address="slow")
    assert open_broker.connect().receiver("slow").accept(len(held)) == held
    eventually(lambda: open_broker.depth("slow", "queues"), 0)
    sender.send("next", address="slow")


def test_a_blocked_stomp_producer_goes_on_when_a_consumer_makes_room(open_broker):
    policy(open_broker, "slow", queue="slow", capacity=2, block_when_full=True)
    program, bodies = Program(open_broker), [f"m{number}" for number in range(50)]
    for body in bodies:
        program.client.send("/queue/slow", body)
    eventually(lambda: open_broker.api.call("GET", "queues", "slow").body.get("depth", 0) >= 2)
    receiver = open_broker.connect().receiver("slow", credit=100)
    assert [body for _ in bodies for body in receiver.accept(1)] == bodies


def test_subscriptions_and_channels_follow_their_policies(open_broker):
    broker = open_broker
    policy(broker, "log", channel="log/#", retention="log", capacity=7)
    broker.connect().receiver("log/a", capability="topic")
    assert shown(broker, "log/a", "retention", "capacity", kind="channels") == [("log", "policy log"), (7, "policy log")]
    client = broker.connect("app")
    receivers = [client.receiver(topic, credit=1, name=f"s{len(topic)}", capability="topic", durable=True)
                 for topic in ("news/eu", "news/#")]
    policy(broker, "news", topic="news/#", dead_letter_queue="dead.news")
    broker.connect().sender("news/eu", capability="topic").send("x", durable=True)
    for receiver in receivers:
        receiver.receive().reject()
    client.round_trip()
    assert broker.depth("dead.news", "queues") == 2


def test_each_broker_of_a_network_applies_its_own_policies(make_broker):
    a, b = make_broker(name="A", auto_create=True), make_broker(name="B", auto_create=True)
    policy(a, "a", queue=">", dead_letter_queue="from-a.{name}")
    policy(b, "b", queue="own.>", dead_letter_queue="from-b.{name}")
    a.link(b)
    for queue, letters in (("own.q", "from-b.own.q"), ("plain", "from-a.plain")):
        receiver = b.connect().receiver(queue, credit=1)
        a.connect().sender(queue).send("x", durable=True)
        receiver.receive().reject()
        receiver.client.round_trip()
        assert b.depth(letters, "queues") == 1
    assert shown(b, "plain", "dead_letter_queue") == [("from-a.plain", "peer")]


def test_a_policy_outlives_the_leader_of_a_cluster(make_cluster):
    cluster = make_cluster(auto_create=True)
    cluster.leader().connect().sender("q.old").send("x", durable=True)
    eventually(lambda: cluster.leader().api.call("PUT", "policies", "p", body={"queue": "q.>", "capacity": 4}).status, 201)
    cluster.kill_leader()
    cluster.leader().connect().sender("q.new").send("x", durable=True)
    assert [shown(cluster.leader(), name, "capacity") for name in ("q.old", "q.new")] == [[(4, "policy p")]] * 2


def test_an_upgrade_changes_no_stored_queue_and_a_later_policy_reaches_it(make_broker):
    """Release 0.3 did not store which values of a queue are its own."""
    broker, _ = sites.make_sites(make_broker)
    sites.unpack(RELEASES / "6809fde4/a-killed.tar.gz", broker.folder)
    broker.start()
    assert shown(broker, "jobs", "max_delivery_attempts") == [(7, "own")]
    policy(broker, "all", queue=">", max_delivery_attempts=4)
    assert [shown(broker, name, "max_delivery_attempts") for name in ("jobs", "once")] == [[(7, "own")], [(4, "policy all")]]
    proves("POL-9")


def test_only_a_manager_of_the_broker_and_of_the_pattern_changes_a_policy(make_broker):
    users = "".join(f'[[user]]\nname = "{name}"\npassword = "p"\ngroups = []\n' for name in ("team", "ops"))
    entries = [("team", 'queue = "pay.>"\nallow = ["manage"]'), ("ops", 'allow = ["manage"]'),
               ("ops", 'queue = "hr.>"\ndeny = ["manage", "send"]')]
    rights = "".join(f'[[authority]]\nwho = "user:{user}"\n{entry}\n' for user, entry in entries)
    broker = make_broker(f'{users}{rights}[[policy]]\nqueue = "pay.>"\ndead_letter_queue = "dead.{{name}}"')
    team, ops = Rest(broker.http_port), Rest(broker.http_port)
    team.login, ops.login = ("team", "p"), ("ops", "p")
    assert team.call("PUT", "policies", "p", body={"queue": "pay.x"}).status == 403
    assert team.call("GET", "inherited", "queue", "hr.x").status == 403
    assert team.must("PUT", "queues", "pay.in", body={})["dead_letter_queue"] == "dead.pay.in"
    outlets = [{"queue": "a.>", "dead_letter_queue": name} for name in ("hr.{name}", "h{name}", "{name}.x")]
    for body in [{"queue": pattern} for pattern in ("hr.>", "*.pay", "*", ">")] + outlets:
        assert ops.call("PUT", "policies", "p", body=body).status == 403, body
    ops.must("PUT", "policies", "p", body={"queue": "a.*", "dead_letter_queue": "dead.{name}"})


def test_sending_to_a_queue_is_not_enough_to_switch_off_its_policy(make_broker):
    entries = ['queue = "pay.>"\nallow = ["manage"]', 'queue = "hr.>"\nallow = ["send"]']
    rights = "".join(f'[[authority]]\nwho = "user:team"\n{entry}\n' for entry in entries)
    queues = '[[queue]]\nname = "hr.in"\n[[queue]]\nname = "hr.dead"\n[[policy]]\nqueue = "hr.in"\nttl = "1h"'
    team = Rest(make_broker(f'[[user]]\nname = "team"\npassword = "p"\ngroups = []\n{rights}{queues}').http_port)
    team.login = ("team", "p")
    assert team.call("PUT", "queues", "pay.in", body={"dead_letter_queue": "hr.in"}).status == 403
    team.must("PUT", "queues", "pay.in", body={"dead_letter_queue": "hr.dead"})


def test_a_bad_policy_is_refused_with_its_line_and_changes_nothing(broker):
    for bad in ('queue = "a.>.b"', 'queue = "a"\n[[policy]]\nname = "second"\nqueue = "a"', 'channel = "a"\nexclusive = true'):
        broker.configure(f'[[queue]]\nname = "new"\n[[policy]]\n{bad}')
        done = broker.cli("config", "reload")
        line = len(broker.config.read_text().splitlines())
        assert done.returncode == 1 and f"broker.toml:{line}:" in done.stderr, done.stderr
    assert broker.api.call("GET", "queues", "new").status == 404

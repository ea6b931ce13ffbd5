"""A link's `exclude` holds on every connection that its peer opens, and one that is misspelt is reported."""

import json

import pytest

from harness import eventually, proves

PRIVATE = [{"kind": "queue", "match": "INBOX"}, {"kind": "topic", "match": "secret/#"}]


def routes(broker, queue):
    """The links over which a queue's messages can leave."""
    return sorted(it["link"] for it in broker.api.must("GET", "network", "routes", queue)["items"] if it["state"] == "open")


@pytest.fixture
def pair(make_broker):
    brokers = make_broker(name="A"), make_broker(name="B")
    for broker in brokers:
        broker.queues("INBOX", "SHARED")
    return brokers


@pytest.mark.parametrize("order", ["defined first", "accepted first", "accepted by a defined link", "restarted"])
def test_an_accepted_connection_has_the_exclude_of_the_defined_link(pair, order):
    a, b = pair
    if order == "accepted by a defined link":
        a.api.must("PUT", "links", "B.to-a", body={"to": "B", "initiate": "never"})
    steps = [lambda: a.link(b, "to-b", exclude=PRIVATE), lambda: b.link(a, "to-a")]
    for step in reversed(steps) if order == "accepted first" else steps:
        step()
    if order == "restarted":
        a.restart("stop")
    eventually(lambda: [a.link_state(name) for name in ("B.to-a", "to-b")], ["running"] * 2)
    # So only the accepted connection carries the demand and the messages.
    a.api.must("POST", "links", "to-b", "stop")
    client = b.connect()
    client.receiver("INBOX", credit=5)
    publications = client.receiver("topic://+/x", credit=5)
    eventually(lambda: "+/x" in json.dumps(a.api.must("GET", "network", "demand")))
    client.receiver("SHARED", credit=5)
    eventually(lambda: routes(a, "SHARED"), ["B.to-a"])
    assert routes(a, "INBOX") == []
    sender = a.connect()
    for topic in ("secret/x", "open/x"):
        sender.sender(f"topic://{topic}").send(topic)
    assert publications.receive().body == "open/x"
    a.api.must("PATCH", "links", "to-b", body={"exclude": []})
    eventually(lambda: routes(a, "INBOX"), ["B.to-a"])
    proves("NET-606")


def test_opposite_one_way_links_keep_their_own_filters(pair):
    a, b = pair
    a.link(b, "to-b", direction="out", exclude=PRIVATE)
    b.link(a, "to-a", direction="out")
    b.connect().sender("INBOX").send("for A")
    assert a.connect().receiver("INBOX").accept(1) == ["for A"]


@pytest.mark.compatibility("0.4")
def test_a_misspelt_exclude_is_reported(pair):
    a, b = pair
    created = a.cli("link", "create", "B", "--address", b.url, "--set", 'exclude=[{"kind":"topic","match":"SECRET.>"}]')
    assert created.returncode == 0 and "+/$dots/SECRET.>" in created.stderr
    a.restart("stop")
    eventually(lambda: [it["code"] for it in a.api.must("GET", "overview")["alarms"]], ["LINK_WARNED"])
    a.api.must("PATCH", "links", "B", body={"exclude": [{"kind": "topic", "match": "+/$dots/SECRET.>"}]})
    assert a.api.must("GET", "status")["links_warned"] == []
    proves("NET-607")


@pytest.mark.compatibility("0.4")
def test_upgrade_check_names_the_links(pair):
    a, b = pair
    a.link(b, "to-b", exclude=[{"kind": "queue", "match": "INBOX.#"}])
    b.link(a, "to-a")
    a.stop()
    stopped = json.loads(a.cli("upgrade", "check", str(a.data), "--json").stdout)["stopped"]
    reasons = {it["name"]: it["reason"] for it in reversed(stopped)}
    assert "exclude 'INBOX.#'" in reasons["B.to-a"] and "write 'INBOX.>'" in reasons["to-b"]

"""Sites that are unlinked, replaced, renamed, copied and retired: no confirmed message ends in silence."""

import json
import shutil

import pytest

from harness import eventually
from harness.mqtt import Device
from test_topics_links import known, linked, publish, subscriber


def stuck(broker):
    return {item["queue"]: item["messages"] for item in broker.api.must("GET", "network", "resting")["items"]}


def absent_subscriber(broker, *others):
    """A durable subscription without its client, of which the other brokers have heard."""
    subscriber(broker, durable=True).detach()
    for other in others:
        known(other, "news/#", broker.name)


def has_left(broker, name):
    eventually(lambda: [it for it in broker.api.must("GET", "network", "topology")["brokers"] if it["name"] == name and it["via"]], [])


def send(broker, address, *bodies):
    broker.connect().sender(address).send_all(bodies, durable=True)


def gets(receiver, expected):
    assert receiver.accept(len(expected), timeout=30) == list(expected)
    receiver.nothing()


def wipe(broker):
    broker.kill()
    shutil.rmtree(broker.data)


def retire(broker, *arguments):
    done = broker.cli("broker", "retire", *arguments, "--json")
    assert done.returncode == 0, done.stderr
    return {view["broker"]: view for view in json.loads(done.stdout)["items"]}


@pytest.fixture
def star(make_broker):
    """Spokes A and C, which call the hub H."""
    a, hub, c = (make_broker(name=name) for name in "AHC")
    c.queues("IN")
    a.link(hub)
    c.link(hub)
    return a, hub, c


@pytest.mark.parametrize("first", ["A", "C"])
def test_a_hub_that_is_set_up_anew_loses_nothing(star, first):
    a, hub, c = star
    absent_subscriber(c, a)
    c.kill()
    has_left(a, "C")
    publish(a, 0, 1)
    eventually(lambda: a.api.must("GET", "links", "H")["forwarded_total"], 2)
    wipe(hub)
    publish(a, 2, 3)
    send(a, "IN@C", "addressed")
    a.kill()
    hub.start()
    for spoke in (a, c) if first == "A" else (c, a):
        spoke.start()
        eventually(lambda spoke=spoke: spoke.link_state("H"), "running")
    receiver = subscriber(c, durable=True)
    assert sorted(receiver.accept(4, timeout=30)) == [0, 1, 2, 3]
    receiver.nothing()
    gets(c.connect().receiver("IN", credit=9), ["addressed"])


def test_a_dead_hub_is_bypassed_and_retired(star):
    a, hub, c = star
    session = Device(c.mqtt_port, "hall", clean=False, expiry=600)
    session.connect()
    session.subscribe("news/#", qos=1)
    session.leave()
    known(a, "news/#", "C")
    hub.kill()
    has_left(a, "H")
    publish(a, b"0", b"1")
    send(a, "IN@C", "addressed")
    a.link(c)
    session.connect()
    assert session.take(2) == ["0", "1"]
    done = retire(a, "H")["A"]
    assert (done["passing"], done["dead_lettered"], done["links_deleted"]) == (1, 0, ["H"])
    gets(c.connect().receiver("IN", credit=9), ["addressed"])
    assert session.is_quiet()


def test_a_deleted_link_loses_neither_publications_nor_events(make_broker):
    a, b = linked(make_broker, "A", "B")
    for broker in (a, b):
        broker.channels("prices", can_send=True, can_receive=True)
    b.object("prices", "all")
    absent_subscriber(b, a)
    known(a, "prices", "B")
    b.kill()
    has_left(a, "B")
    publish(a, 0, 1)
    send(a, "prices", "price")
    a.api.must("DELETE", "links", "B")
    publish(a, 2)
    a.restart()
    eventually(lambda: stuck(a).get("publications for B"), 3)
    a.link(b.start())
    gets(subscriber(b, durable=True), range(3))
    gets(b.connect().receiver("prices::all", credit=9), ["price"])
    eventually(lambda: stuck(a), {})


def test_a_renamed_broker_gets_what_waited_for_its_former_name(star):
    a, hub, c = star
    absent_subscriber(c, a)
    hub.channels("events")
    hub.join("events", "IN@C")
    c.kill()
    has_left(a, "C")
    publish(a, 0)
    send(a, "IN@C", "addressed")
    send(hub, "events", "joined")
    c.name = "C2"
    c.configure()
    c.start()
    gets(subscriber(c, durable=True), [0])
    receiver = c.connect().receiver("IN", credit=9)
    assert sorted(receiver.accept(2, timeout=30)) == ["addressed", "joined"]
    send(a, "IN@C", "later")
    gets(receiver, ["later"])


def test_a_subscriber_whose_broker_is_set_up_anew_gets_its_backlog(make_broker):
    a, b = linked(make_broker, "A", "B")
    absent_subscriber(b, a)
    absent_subscriber(a, b)
    wipe(b)
    has_left(a, "B")
    publish(a, 0, 1)
    b.start()
    eventually(lambda: a.api.must("GET", "links", "B")["forwarded_total"], 2)
    gets(subscriber(b, durable=True), [0, 1])


def test_a_spoke_that_comes_late_keeps_publications_for_an_absent_one(make_broker):
    c, hub = linked(make_broker, "C", "H")
    absent_subscriber(c, hub)
    c.kill()
    has_left(hub, "C")
    a = make_broker(name="A")
    a.link(hub)
    eventually(lambda: a.cli("broker", "retire", "C", "--dry-run").returncode, 0)
    publish(a, 0)
    gets(subscriber(c.start(), durable=True), [0])


def test_a_copied_folder_is_refused_without_logins(make_broker):
    one, hub = linked(make_broker, "S1", "H")
    one.stop()
    two = make_broker(name="S2", start=False)
    shutil.copytree(one.data, two.data)
    one.start()
    eventually(lambda: one.link_state("H"), "running")
    two.start()
    eventually(lambda: "data directory was copied" in two.api.must("GET", "links", "H")["reason"], True)
    assert one.link_state("H") == hub.link_state("S1") == "running"


@pytest.mark.parametrize(("options", "outcome"), [((), "dead_lettered"), (("--discard", "99"), "discarded"), (("--to", "H"), "redirected")])
def test_a_retired_broker_leaves_nothing_behind(make_broker, options, outcome):
    a, hub, c = (make_broker(name=name) for name in "AHC")
    a.link(hub)
    c.link(hub)
    hub.queues("IN")
    absent_subscriber(c, a)
    assert "stop it before" in a.cli("broker", "retire", "C").stderr
    c.kill()
    has_left(a, "C")
    send(a, "IN@C", "addressed")
    publish(hub, 0, 1)
    publish(a, 2)
    eventually(lambda: [retire(hub, "C", "--dry-run")["H"][count] for count in ("publications", "messages")], [3, 1])
    assert "the broker was not retired" in hub.cli("broker", "retire", "C", "--discard", "3").stderr
    done = retire(hub, "C", *options)["H"]
    if outcome == "redirected":
        assert (done["redirected"], done["dead_lettered"]) == (1, 3)
        gets(hub.connect().receiver("IN", credit=9), ["addressed"])
    else:
        assert done[outcome] == 4
    assert hub.depth("DLQ", "queues") == done["dead_lettered"]
    eventually(lambda: (stuck(a), stuck(hub)), ({}, {}))
    eventually(lambda: a.api.must("GET", "topic-strings", "news/a", "subscriptions")["items"], [])
    assert "BROKER_NOT_FOUND" in a.cli("explain", "IN@C").stdout or outcome == "redirected"


def test_the_same_join_at_two_sites_gives_each_its_own_copies(make_broker):
    a, b = linked(make_broker, "A", "B")
    for broker in (a, b):
        broker.channels("events", can_send=True, can_receive=True)
        broker.queues("billing")
        broker.join("events", "billing")
    at_b = b.connect().receiver("billing", credit=9)
    known(a, "billing", "B")
    known(a, "events", "B")
    send(a, "events", 0, 1)
    gets(at_b, [0, 1])
    assert stuck(a) == {"billing": 2}
    gets(a.connect().receiver("billing", credit=9), [0, 1])

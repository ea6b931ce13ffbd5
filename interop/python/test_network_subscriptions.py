"""Topics below `net` have `subscriptions = "network"` at the linked brokers A - B - C."""

import pytest

from harness import eventually, proves
from harness.mqtt import Device
from harness.stomp import Program


@pytest.fixture(scope="module")
def shared(make_network):
    return make_network(("AB", "BC"), config='[[topic]]\nname = "net"\nsubscriptions = "network"\n')


@pytest.fixture
def line(shared):
    yield shared
    shared.drop_clients()


def await_subscriptions(line, topic, count=1):
    """Wait until all brokers have so many subscriptions with this filter."""
    def counts():
        lists = [line[name].api.must("GET", "queues")["items"] for name in "ABC"]
        return [sum(item["name"].startswith("$subscription/") and item["name"].endswith(f"/{topic}") for item in items) for items in lists]

    eventually(counts, [count] * 3)


def publish(broker, topic, *bodies):
    broker.connect().sender(topic, capability="topic").send_all(bodies, durable=True)


def device(broker, client_id, present, clean=False):
    made = Device(broker.mqtt_port, client_id, clean=clean, expiry=600)
    assert made.connect() == present
    return made


def test_a_durable_subscriber_moves_between_brokers_and_protocols(line):
    def subscriber(name):
        return line[name].connect("office").receiver("net/moves", capability="topic", name="audit", durable=True)

    subscriber("A").detach()
    await_subscriptions(line, "net/moves")
    publish(line["A"], "net/moves", "away")
    at_c = subscriber("C")
    publish(line["A"], "net/moves", "at C")
    assert at_c.accept(2) == ["away", "at C"]
    at_c.detach()
    publish(line["A"], "net/moves", "at B")
    program = Program(line["B"], **{"client-id": "office"})
    program.subscribe("/topic/net/moves", **{"durable-subscription-name": "audit"})
    assert program.take(1) == ["at B"]
    program.do("UNSUBSCRIBE", id="/topic/net/moves")
    publish(line["A"], "net/moves", "back")
    assert subscriber("A").accept(1) == ["back"]
    proves("NS-1")


def test_an_operator_deletes_a_subscription_at_any_broker(line):
    line["A"].connect("gone").receiver("net/gone/#", capability="topic", name="s", durable=True).detach()
    await_subscriptions(line, "net/gone/#")
    publish(line["C"], "net/gone/x", "dropped")
    deleted = line["C"].cli("named-object", "delete", "net/gone/#", "s", "--owner", "client:gone", "--force")
    assert deleted.returncode == 0, deleted.stderr
    await_subscriptions(line, "net/gone/#", 0)


def test_a_shared_subscription_has_one_copy_for_its_members_at_all_brokers(line):
    def member(name):
        return line[name].connect().receiver("net/tasks", capability=["shared", "global", "topic"], name="team|global", durable=True)

    at_a, at_c = member("A"), member("C")
    await_subscriptions(line, "net/tasks")
    at_a.credit(10)
    at_a.client.round_trip()
    publish(line["A"], "net/tasks", 1, 2)
    assert at_a.accept(2) == [1, 2]
    at_a.detach()
    publish(line["A"], "net/tasks", "marker")
    assert at_c.accept(1) == ["marker"]
    proves("NS-2")


def test_a_group_of_devices_has_one_copy_and_lasts_with_their_sessions(line):
    first, second = device(line["A"], "first", False), device(line["C"], "second", False)
    for each in (first, second):
        assert each.subscribe("$share/g/net/group", qos=1) == [1]
        each.leave()
    await_subscriptions(line, "net/group")
    publish(line["B"], "net/group", "1", "2")
    assert second.connect()
    assert sorted(second.take(2)) == ["1", "2"]
    publish(line["B"], "net/group", "marker")
    assert second.take(1) == ["marker"]
    second.leave()


def test_the_filter_of_a_session_follows_its_device(line):
    at_a = device(line["A"], "truck", False)
    assert at_a.subscribe("net/truck/#", qos=2) == [1]
    at_a.leave()
    await_subscriptions(line, "net/truck/#")
    publish(line["A"], "net/truck/route", "1", "2")
    at_c = device(line["C"], "truck", True)
    for payload in (b"1", b"2"):
        got = at_c.receive()
        assert (got.topic, got.payload, got.qos) == ("net/truck/route", payload, 1)
    at_c.unsubscribe("net/truck/#")
    await_subscriptions(line, "net/truck/#", 0)
    at_c.leave()
    again = device(line["A"], "truck", False)
    again.subscribe("net/truck/#", qos=1)
    again.leave()
    await_subscriptions(line, "net/truck/#")
    device(line["B"], "truck", False, clean=True).leave()
    await_subscriptions(line, "net/truck/#", 0)
    proves("NS-10")


def test_a_retained_message_and_its_removal_reach_all_brokers(line):
    def retained(name):
        reader = Device(line[name].mqtt_port)
        reader.connect()
        reader.subscribe("net/state", "marker", qos=1)
        reader.publish("marker", name, qos=1)
        got = reader.receive()
        reader.leave()
        return [] if got.topic == "marker" else [(got.payload, got.retain)]

    for name, state in (("A", "open"), ("C", "shut"), ("B", "")):
        writer = Device(line[name].mqtt_port)
        writer.connect()
        writer.publish("net/state", state, qos=1, retain=True)
        writer.leave()
        for other in "ABC":
            eventually(lambda other=other: retained(other), [(state.encode(), True)] if state else [])
    proves("NS-9")

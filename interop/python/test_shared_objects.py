"""Shared named objects and message groups (named-objects 3.4, 3.5, 5)."""

import random

import pytest

from harness import Refused, eventually, proves


def publish(broker, *bodies, channel="c", **fields):
    with broker.connect() as client:
        client.sender(channel, capability="topic").send_all(bodies, durable=True, **fields)


def attach(broker, name="s", **options):
    return broker.connect().receiver(f"c::{name}", **options)


def bodies(messages):
    return [message.body for message in messages]


def state(broker, *fields, name="s"):
    view = broker.show_object("c", name)
    return tuple(view[field] for field in fields)


@pytest.fixture
def c(broker):
    broker.channels("c", retention="interest")
    return broker


def test_two_consumers_get_odd_and_even_events(c):
    c.object("c", "s", type="shared")
    a, b = attach(c, credit=100), attach(c, credit=100)
    publish(c, *range(1, 11))
    odd, even = a.take(5), b.take(5)
    assert (bodies(odd), bodies(even)) == ([1, 3, 5, 7, 9], [2, 4, 6, 8, 10])
    assert state(c, "outstanding_events", "in_delivery", "backlog") == (10, 10, 10)
    # The events are in the object's queue, not in the channel.
    assert c.depth("c") == 0
    for message in odd:
        message.accept()
    eventually(lambda: state(c, "outstanding_events"), (5,))
    even[4].accept()
    eventually(lambda: state(c, "outstanding_events"), (4,))
    b.client.drop()
    again = a.take(4)
    assert [(m.body, m.delivery_count) for m in again] == [(2, 1), (4, 1), (6, 1), (8, 1)]
    proves("objects:T1", "SH-1", "SH-2", "SH-3", "SH-6", "SH-12")


def parity(broker, *numbers):
    for number in numbers:
        publish(broker, number, properties={"p": "odd" if number % 2 else "even"})


@pytest.mark.parametrize("binding, outstanding", [("consumer", 5), ("object", 0)])
def test_a_selector_limits_the_object_or_only_its_consumer(c, binding, outstanding):
    c.object("c", "s", type="shared", filter_binding=binding)
    receiver = attach(c, selector="p='even'")
    parity(c, *range(1, 11))
    assert receiver.accept(5) == [2, 4, 6, 8, 10]
    eventually(lambda: state(c, "outstanding_events", "stranded"), (outstanding, outstanding))
    if binding == "consumer":
        odd = attach(c, selector="p='odd'")
        assert bodies(odd.take(5)) == [1, 3, 5, 7, 9]
        odd.detach()
        eventually(lambda: state(c, "in_delivery"), (0,))
        c.api.must("POST", "channels", "c", "purge", body={})
        eventually(lambda: state(c, "outstanding_events"), (0,))
        proves("SH-7", "SH-8")
    else:
        with pytest.raises(Refused) as refused:
            attach(c, selector="p='odd'")
        assert (refused.value.condition, refused.value.reason) == ("amqp:not-allowed", "SELECTOR_CONFLICT")
        assert "p='even'" in refused.value.description
        parity(c, 11, 12)
        assert receiver.accept(1) == [12]
        proves("objects:T6", "SH-9", "ERR-6")


@pytest.mark.single_broker("a follower's /metrics has only its own figures")
def test_outstanding_events_are_counted_for_shared_objects_only(c):
    c.object("c", "x")
    c.object("c", "s", type="shared")
    publish(c, *range(7))
    receiver = attach(c)
    receiver.take(3)
    assert state(c, "outstanding_events", "backlog", name="x") == (-1, 7)
    eventually(lambda: state(c, "outstanding_events", "in_delivery", "backlog"), (7, 3, 7))
    eventually(lambda: any("outstanding_events" in name for name in c.metrics()))
    proves("objects:T7", "SH-10")


@pytest.mark.parametrize("persistent", [True, False])
def test_a_persistent_object_survives_the_broker(c, persistent):
    c.object("c", "s", type="shared", persistent=persistent)
    publish(c, *range(1, 11))
    receiver = attach(c)
    taken = receiver.take(10)
    taken[0].accept()
    taken[2].accept()
    eventually(lambda: state(c, "outstanding_events"), (8,))
    c.restart("kill")
    if persistent:
        assert state(c, "outstanding_events") == (8,)
        assert attach(c).accept(8) == [2, 4, 5, 6, 7, 8, 9, 10]
        proves("objects:T20")
    else:
        with pytest.raises(Refused) as refused:
            attach(c)
        assert refused.value.reason == "OBJECT_NOT_FOUND"
        proves("NO-3")


def test_the_brokers_default_says_whose_selectors_are(make_broker):
    broker = make_broker('[defaults.named_object]\nfilter_binding = "consumer"')
    broker.channels("c")
    broker.object("c", "s", type="shared")
    broker.object("c", "t", type="shared", filter_binding="object")
    for name in "st":
        attach(broker, name, selector="p='even'")
    parity(broker, 1, 2, 3, 4)
    eventually(lambda: state(broker, "outstanding_events", name="s"), (4,))
    eventually(lambda: state(broker, "outstanding_events", name="t"), (2,))
    attach(broker, "s", selector="p='odd'")
    proves("objects:T22", "SH-14")


def test_one_consumer_is_served_and_the_next_takes_over(c):
    c.object("c", "s", type="priority")
    a, b, standby = (attach(c, credit=10) for _ in range(3))
    publish(c, 1, 2, 3, 4)
    assert bodies(a.take(4)) == [1, 2, 3, 4]
    b.nothing()
    a.client.drop()
    assert [(m.body, m.redelivered) for m in b.take(4)] == [(1, True), (2, True), (3, True), (4, True)]
    standby.nothing()
    proves("objects:T10", "PR-1")


def group(client, queue, name, *texts, sequence=None):
    fields = {} if sequence is None else {"group_sequence": sequence}
    client.sender(queue).send_all(texts, group_id=name, **fields)


def test_a_group_stays_with_its_consumer(broker):
    broker.queues("q")
    a, b = (broker.connect().receiver("q", credit=20) for _ in range(2))
    sender = broker.connect()
    for name, text in [("g1", "m1"), ("g2", "m2"), ("g1", "m3"), ("g2", "m4"), ("g1", "m5")]:
        group(sender, "q", name, text)
    first = a.take(3)
    assert (bodies(first), bodies(b.take(2))) == (["m1", "m3", "m5"], ["m2", "m4"])
    assert [m.properties.get("JMSXGroupFirstForConsumer") for m in first] == [True, None, None]
    first[0].accept()
    first[1].accept()
    a.detach()
    taken_over = b.receive()
    assert (taken_over.body, taken_over.properties["JMSXGroupFirstForConsumer"]) == ("m5", True)
    group(sender, "q", "g1", "m6")
    assert b.receive().body == "m6"
    proves("objects:T18", "QU-11")


def test_a_group_ends_with_the_sequence_minus_one(broker):
    broker.queues("q")
    a, b = (broker.connect().receiver("q", credit=20) for _ in range(2))
    sender = broker.connect()
    group(sender, "q", "g", "m1")
    group(sender, "q", "g", "m2", sequence=0xFFFFFFFF)
    group(sender, "q", "g", "m3")
    assert bodies(a.take(2)) == ["m1", "m2"]
    anew = b.receive()
    assert (anew.body, anew.properties["JMSXGroupFirstForConsumer"]) == ("m3", True)
    proves("QU-11")


@pytest.mark.long
def test_a_thousand_consumers_come_and_go(c):
    """None of them takes anything with it, and nothing of them stays."""
    c.object("c", "s", type="shared")
    chance, total = random.Random(16), 2_000
    publish(c, *range(total))
    client, finished = c.connect(), set()
    for number in range(1_000):
        receiver = client.receiver("c::s", credit=4)
        taken = receiver.take(2)
        done = taken[: chance.randrange(3)]
        for message in done:
            assert message.body not in finished
            message.accept()
            finished.add(message.body)
        # Some crash, some leave in order, some only end their link.
        if number % 50 == 49:
            client.drop()
            client = c.connect()
        elif number % 2:
            receiver.link.close()
            receiver.link.free()
        else:
            receiver.close()
        if total - len(finished) < 8:
            break
    client.drop()
    eventually(lambda: state(c, "consumers", "in_delivery"), (0, 0))
    left = set(attach(c).accept(total - len(finished)))
    assert left == set(range(total)) - finished
    assert c.depth("DLQ", "queues") == 0


def test_a_channel_is_not_empty_while_a_shared_object_has_events(broker):
    broker.channels("jobs", retention="interest")
    broker.object("jobs", "workers", type="shared")
    broker.connect().sender("jobs").send(1)
    eventually(lambda: broker.depth("jobs"), 0)
    assert "CHANNEL_NOT_EMPTY" in broker.cli("channel", "delete", "jobs").stderr

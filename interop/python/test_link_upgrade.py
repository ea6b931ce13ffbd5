"""Linked brokers are upgraded one by one. `POSTROAD_BEFORE` names the binary of release 0.7, with which they begin."""

import contextlib

import pytest

from harness import Refused, eventually
from harness.broker import BEFORE, BINARY


def is_wanted(broker, name):
    return any(entry["name"] == name for entry in broker.api.must("GET", "network", "demand")["items"])


@pytest.mark.parametrize("order", ["ABC", "BCA"])
def test_a_line_of_brokers_carries_everything_both_ways_at_each_step(order, make_broker):
    brokers = {name: make_broker(name=name, start=False) for name in "ABC"}
    for broker in brokers.values():
        broker.program = BEFORE
        broker.start()
    a, b, c = brokers.values()
    a.link(b)
    c.link(b)
    ways = [(a, c), (c, a)]

    def subscriber(broker):
        return broker.connect("reader").receiver(f"news/{broker.name}", name="news", capability="topic", durable=True)

    for here, there in ways:
        here.channels("events", type="persistent")
        here.queues(f"work-{there.name}")
        there.queues("addressed", "joined", f"work-{there.name}")
        subscriber(there)
    for here, there in ways:
        eventually(lambda here=here, there=there: is_wanted(here, f"news/{there.name}"))
        here.join("events", f"joined@{there.name}")

    for upgraded in map(brokers.get, order):
        for broker in brokers.values():
            broker.drop_clients()
        assert upgraded.stop() == 0
        upgraded.program = BINARY
        sent = {a: [], c: []}
        for body in [f"{upgraded.name} is down", f"{upgraded.name} is new"]:
            for here, there in ways:
                if here.process.poll() is None:
                    client = here.connect()
                    for address in [f"addressed@{there.name}", "events", f"work-{there.name}"]:
                        client.sender(address).send(body, durable=True)
                    client.sender(f"news/{there.name}", capability="topic").send(body, durable=True)
                    sent[there].append(body)
            if upgraded.process.poll() is not None:
                upgraded.start()
        for there, bodies in sent.items():
            client = there.connect()
            receivers = [*(client.receiver(queue) for queue in ["addressed", "joined", f"work-{there.name}"]), subscriber(there)]
            assert [receiver.accept(len(bodies)) for receiver in receivers] == [bodies] * 4
            assert [receiver.drain(10) for receiver in receivers] == [[]] * 4
    assert [broker.depth("DLQ", "queues") for broker in brokers.values()] == [0, 0, 0]


def test_an_advertised_queue_is_found_through_an_earlier_release(make_broker):
    host, user = make_broker(name="H"), make_broker(name="U", broker="use_advertised = true")
    between = make_broker(name="B", start=False)
    between.program = BEFORE
    between.start()
    host.queues("q", advertise=True, max_delivery_attempts=3)
    between.queues("q")
    host.link(between)
    user.link(between)

    def attaches():
        with user.connect() as client, contextlib.suppress(Refused):
            return bool(client.sender("q"))
        return False

    eventually(attaches)
    user.connect().sender("q").send("for the host", durable=True)
    between.connect().sender("q").send("stays", durable=True)
    eventually(lambda: [broker.depth("q", "queues") for broker in (host, between)], [1, 1])
    assert not is_wanted(between, "$host/q")
    host.connect().sender("q").send("on demand", durable=True)
    assert between.connect().receiver("q").accept(2) == ["stays", "on demand"]
    host.queues("q", advertise=False)
    eventually(lambda: not attaches())
    assert [broker.link_state("B") for broker in (host, user)] == ["running"] * 2
    assert "ERROR" not in between.tail()


@pytest.mark.parametrize("order", ["ABC", "CBA"])
def test_a_virtual_topic_delivers_once_at_each_step_and_after_its_consumer_has_moved(order, make_broker):
    queue = "Consumer.audit.VirtualTopic.orders"
    brokers = {name: make_broker(name=name, start=False, auto_create=True) for name in "ABC"}
    for broker in brokers.values():
        broker.config.write_text(broker.config.read_text().replace('"amqp"\n', '"amqp"\ndialect = "activemq"\n'))
        broker.program = BEFORE
        broker.start()
    a, b, c = brokers.values()
    a.link(b)
    c.link(b)

    def check(step, home):
        receiver = home.connect().receiver(queue, capability="queue")
        eventually(lambda: all(is_wanted(broker, queue) for broker in brokers.values() if broker is not home))
        sent = [f"{step} at {name}" for name in brokers]
        for broker, body in zip(brokers.values(), sent, strict=True):
            broker.connect().sender("VirtualTopic.orders", capability="topic").send(body, durable=True)
        assert sorted(receiver.accept(3)) == sent
        eventually(lambda: sum(store["depth"] for it in brokers.values() for store in it.api.must("GET", "queues")["items"]), 0)
        home.drop_clients()

    check("before", c)
    for upgraded in map(brokers.get, order):
        upgraded.program = BINARY
        upgraded.restart("stop")
        check(f"{upgraded.name} is new", c)
    check("moved", a)
    check("back", c)


def test_a_leaf_works_with_an_old_broker_behind_its_hub(make_broker):
    old = make_broker(name="OLD", start=False)
    old.program = BEFORE
    old.start()
    hub = make_broker(name="HUB")
    leaf, idle = (make_broker(name=name, broker="leaf = true") for name in ("LEAF", "IDLE"))
    for broker in (old, leaf, idle):
        broker.queues("to-old", "to-leaf")
        broker.link(hub)
    for here, there, queue in ((leaf, old, "to-old"), (old, leaf, "to-leaf")):
        consumer = there.connect().receiver(queue)
        subscriber = there.connect(queue).receiver(f"news/{queue}", name="news", capability="topic", durable=True)
        eventually(lambda here=here, queue=queue: is_wanted(here, f"news/{queue}"))
        here.connect().sender(queue).send_all(["1", "2"], durable=True, group_id="g")
        assert consumer.accept(2) == ["1", "2"]
        here.connect().sender(f"news/{queue}", capability="topic").send("3", durable=True)
        assert subscriber.accept(1) == ["3"]
    assert "agreement with a broker timed out" not in old.tail() + leaf.tail()


@pytest.mark.parametrize("earlier", ["A", "B"])
def test_a_link_connects_with_a_password_that_has_a_line_end(make_broker, monkeypatch, earlier):
    monkeypatch.setenv("SECRET", "word\n")
    a = make_broker(name="A", start=False)
    b = make_broker('[[user]]\nname = "A"\ngroups = ["admin"]\npassword_env = "SECRET"\nlink = true', name="B", start=False)
    (a if earlier == "A" else b).program = BEFORE
    a.start().link(b.start(), auth={"user": "A", "password_env": "SECRET"})

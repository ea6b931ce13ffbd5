"""Queues of the same name at linked brokers act as one queue."""

import pytest

from harness import Client, eventually
from harness.links import first_to_receive
from harness.network import await_route
from harness.ports import free_ports


@pytest.mark.parametrize(("settings", "fields"), [({"exclusive": True}, {}), ({}, {"group_id": "g"})], ids=["exclusive", "group"])
def test_the_first_consumer_in_the_network_stays_the_only_one(make_broker, settings, fields):
    a, b = make_broker(name="A"), make_broker(name="B")
    for broker in (a, b):
        broker.queues("print", **settings)
    a.link(b)
    first = a.connect().receiver("print", credit=9)
    await_route(b, "print")
    b.connect().sender("print").send("one", **fields)
    assert first.accept(1) == ["one"]
    second = b.connect().receiver("print", credit=9)
    await_route(a, "print")
    b.connect().sender("print").send("two", **fields)
    assert first_to_receive(remote=first, local=second) == "remote"


def test_an_auto_created_queue_inherits_the_attempt_limit(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B", auto_create=True)
    a.queues("jobs", max_delivery_attempts=2)
    a.link(b)
    a.connect().sender("jobs").send("job")
    assert b.connect().receiver("jobs").accept(1) == ["job"]
    assert b.show("queues", "jobs")["max_delivery_attempts"] == 2


def test_a_forwarded_message_with_a_known_id_is_dropped(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    for broker in (a, b):
        broker.queues("jobs", publisher_dedupe="message-id")
        broker.connect().sender("jobs").send(f"of {broker.name}", id="1", durable=True)
    a.connect().sender("jobs").send("end", id="2", durable=True)
    a.link(b)
    receiver = b.connect().receiver("jobs")
    assert list(iter(lambda: receiver.receive().body, "end")) == ["of B"]


def test_a_queue_wildcard_finds_the_queues_of_a_linked_broker(make_broker):
    (port,) = free_ports(1)
    listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n'
    far, near = make_broker(name="far"), make_broker(name="near", config=listener + "[auto_create]\nenabled = true\n")
    near.queues("ORD.known")
    far.queues("ORD.new", "ORD.known")
    far.api.must("PUT", "links", "near", body={"address": [near.url]})
    with Client(port) as client:
        receiver = client.receiver("ORD.>", capability="queue", credit=5)
        # The second round trip follows the far broker's reply to the wildcard.
        for _ in range(2):
            far.connect().sender("ORD.known").send("order")
            receiver.accept(1)
        assert [near.api.call("GET", "queues", queue).status for queue in ("ORD.known", "ORD.new")] == [200, 200]


def test_a_message_waits_for_its_unreachable_entry_broker_when_the_consumer_changes(make_broker):
    entry, hub, first = make_broker(name="entry"), make_broker(name="hub"), make_broker(name="first")
    for broker in (entry, hub, first):
        broker.queues("jobs", exclusive=True)
    entry.link(hub)
    first.link(hub)
    first.connect().receiver("jobs", credit=0)
    await_route(entry, "jobs")
    entry.connect().sender("jobs").send("job", durable=True)
    eventually(lambda: [broker.depth("jobs", "queues") for broker in (entry, hub, first)], [0, 0, 1])
    entry.kill()
    eventually(lambda: [it["name"] for it in first.api.must("GET", "network", "topology")["brokers"] if it["via"]], ["hub"])
    hub.connect().receiver("jobs", credit=0)
    first.drop_clients()
    eventually(lambda: hub.depth("jobs", "queues") + hub.depth("entry", "queues"), 1, within=30)
    assert hub.depths("queue:jobs", "queue:entry") == [0, 1]

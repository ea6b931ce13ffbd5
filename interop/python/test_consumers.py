"""What a consumer attaches to, which selectors it may have, and what becomes of the messages that it gives back."""

import contextlib

import pytest
from proton.utils import BlockingConnection

from harness import Refused, proves
from harness.links import first_to_receive
from harness.stomp import Program
from harness.waiting import PATIENCE_S


def test_a_selector_on_the_delivery_count_is_refused(open_broker):
    with pytest.raises(Refused) as refused:
        open_broker.connect().receiver("jobs", selector="JMSXDeliveryCount < 3")
    assert refused.value.reason == "FILTER_SYNTAX"


def test_the_deepest_legal_selector_works_after_a_crash(broker):
    selector = "(n = 2 OR " * 64 + "n = 1" + ")" * 64
    broker.channels("events")

    def subscriber():
        return broker.connect("reader").receiver("events", capability="topic", name="s", durable=True, selector=selector)

    subscriber()
    for number in [0, 1]:
        broker.connect().sender("events").send(number, properties={"n": number}, durable=True)
    broker.restart()
    assert subscriber().accept(1) == [1]


def test_the_queue_of_a_virtual_topic_gets_publications_before_its_first_consumer(make_broker):
    broker = make_broker()
    queue = "Consumer.audit.VirtualTopic.orders"
    broker.queues(queue)
    client = broker.connect()
    client.sender("VirtualTopic.orders", capability="topic").send("copy", durable=True)
    client.sender(queue).send("direct", durable=True)
    assert [message.body for message in client.receiver(queue).drain()] == ["copy", "direct"]


def test_a_durable_subscriber_attaches_to_the_named_object_of_its_name(make_broker):
    broker = make_broker()
    broker.channels("orders")
    broker.object("orders", "billing")
    client = broker.connect("app")
    sender = client.sender("orders")
    sender.send("backlog", durable=True)
    receiver = client.receiver("orders", capability="topic", name="billing", durable=True)
    sender.send("new", durable=True)
    assert receiver.receive().body == "backlog"


def test_a_name_with_a_leading_slash_finds_the_defined_queue(make_broker):
    broker = make_broker(auto_create=True)
    broker.queues("eur/q")
    broker.connect().sender("/eur/q", capability="queue").send("x")
    assert broker.depth("eur/q", "queues") == 1


def test_the_consumers_of_a_serial_object_take_turns(make_broker):
    broker = make_broker()
    broker.channels("orders")
    broker.object("orders", "billing", type="serial")
    client = broker.connect()
    first, second = client.receiver("orders::billing", credit=5), client.receiver("orders::billing", credit=5)
    sender = client.sender("orders")
    sender.send(1)
    first.receive().accept()
    sender.send(2)
    assert first_to_receive(first=first, second=second) == "second"
    proves("PR-1")


def test_the_dead_letter_of_a_non_persistent_message_survives_a_restart(make_broker):
    broker = make_broker()
    broker.queues("jobs")
    program = Program(broker)
    program.subscribe("/queue/jobs", ack="client-individual")
    program.send("/queue/jobs", "job", persistent="false")
    program.do("NACK", id=program.receive().headers["ack"], requeue="false")
    assert broker.depth("DLQ", "queues") == 1
    broker.restart("stop")
    assert broker.depth("DLQ", "queues") == 1


def test_count_released_counts_modified_without_flags(make_broker):
    broker = make_broker()
    broker.queues("Q", count_released=True, max_delivery_attempts=1)
    broker.connect().sender("Q").send("poison", durable=True)
    with contextlib.closing(BlockingConnection(broker.url, timeout=PATIENCE_S)) as connection:
        receiver = connection.create_receiver("Q")
        receiver.receive()
        receiver.release()
        receiver.close()
    assert (broker.depth("DLQ", "queues"), broker.depth("Q", "queues")) == (1, 0)

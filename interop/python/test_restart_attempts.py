"""A restart uses up no delivery attempts, neither in the broker nor in a client that counts them (AK-10)."""

import pytest

from harness import Client, proves
from harness.ports import free_ports

SOURCES = {"queue": "q", "subscription": "c::o"}


def with_dialect(make_broker, name):
    """A broker, and a function that connects to its listener with ActiveMQ's dialect."""
    (port,) = free_ports(1)
    broker = make_broker(f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n', name=name)

    def connect():
        broker.clients.append(Client(port))
        return broker.clients[-1]

    return broker, connect


def restart_under_consumer(broker, how, address):
    """Ends the broker while a consumer holds three persistent messages, and starts it again."""
    broker.connect().sender(address.split("::")[0]).send_all(range(3), durable=True)
    broker.connect().receiver(address).take(3)
    getattr(broker, how)()
    broker.drop_clients()
    broker.start()


@pytest.mark.parametrize("address", SOURCES.values(), ids=SOURCES)
def test_an_orderly_stop_flags_messages_and_makes_no_dead_letter(broker, address):
    broker.queues("q", max_delivery_attempts=1)
    broker.channels("c")
    broker.object("c", "o", max_delivery_attempts=1)
    restart_under_consumer(broker, "stop", address)
    assert broker.depth("DLQ", "queues") == 0
    assert [(it.body, it.redelivered) for it in broker.connect().receiver(address).take(3)] == [(0, True), (1, True), (2, True)]
    proves("AK-10")


@pytest.mark.parametrize("how", ["stop", "kill"])
@pytest.mark.parametrize("counts_ahead", [False, True])
def test_the_dialect_counts_a_restart_only_with_persist_count_before_delivery(make_broker, how, counts_ahead):
    broker, connect = with_dialect(make_broker, "A")
    broker.queues("q", persist_count_before_delivery=counts_ahead)
    restart_under_consumer(broker, how, "q")
    messages = connect().receiver("q").take(3)
    assert [(it.delivery_count, it.wire.first_acquirer) for it in messages] == [(int(counts_ahead), False)] * 3


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_link_carries_the_flag_and_no_attempt(make_broker, how):
    first = make_broker(name="A")
    second, connect = with_dialect(make_broker, "B")
    for broker in (first, second):
        broker.queues("q")
    restart_under_consumer(first, how, "q")
    first.link(second)
    counting = connect().receiver("q", credit=1)
    assert counting.receive().delivery_count == 0
    flagged = second.connect().receiver("q")
    message = flagged.receive()
    assert message.delivery_count == 1
    message.modify(failed=True)
    again = [it for it in flagged.take(2) if it.body == message.body]
    assert [it.delivery_count for it in again] == [1]

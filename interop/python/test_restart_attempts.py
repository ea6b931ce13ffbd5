"""A restart uses up no delivery attempts, neither in the broker nor in a client that counts them (AK-10)."""

import pytest

from harness import Client, eventually, proves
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


@pytest.mark.parametrize("durable", [True, False])
def test_a_close_by_an_operator_uses_up_an_attempt(make_broker, durable):
    def workers():
        return [it for it in broker.api.must("GET", "clients")["items"] if "worker" in it.values()]

    broker = make_broker()
    broker.queues("q", max_delivery_attempts=1)
    broker.connect().sender("q").send_all(range(2), durable=durable)
    with broker.connect("worker") as worker:
        worker.receiver("q").take(2)
        eventually(lambda: len(workers()), 1)
        broker.api.must("DELETE", "clients", workers()[0]["id"])
        eventually(lambda: broker.depths("queue:q", "queue:DLQ"), [1, 1])


def test_the_end_of_a_login_uses_up_no_attempt(make_broker):
    broker = make_broker('[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n')
    broker.api.login = ("root", "r")
    broker.queues("q", max_delivery_attempts=1)
    password = broker.api.must("PUT", "users", "worker", body={"groups": ["admin"]})["password"]
    worker = broker.connect(user="worker", password=password)
    worker.sender("q").send("job", durable=True)
    worker.receiver("q").take(1)
    broker.api.must("PATCH", "users", "worker", body={"password": None})
    eventually(lambda: broker.show("queues", "q")["consumers"], 0)
    assert broker.depths("queue:q", "queue:DLQ") == [1, 0]


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_redelivery_delay_continues_through_a_restart(broker, how):
    def addresses(delay):
        return [f"q{delay}", f"c::own{delay}", f"c::shared{delay}"]

    broker.channels("c")
    client = broker.connect()
    for delay in ("10m", "2s"):
        broker.queues(f"q{delay}", redelivery_delay=delay)
        broker.object("c", f"own{delay}", redelivery_delay=delay)
        broker.object("c", f"shared{delay}", redelivery_delay=delay, type="shared")
        client.sender(f"q{delay}").send("job", durable=True)
    client.sender("c").send("job", durable=True)
    for address in addresses("10m") + addresses("2s"):
        client.receiver(address, credit=1).receive().modify(failed=True)
    # Its confirmation follows the outcomes to the disk.
    client.round_trip()
    client.sender("DLQ").send("last", durable=True)
    client = broker.restart(how).connect()
    assert [client.receiver(address, credit=1).receive().body for address in addresses("2s")] == ["job"] * 3
    assert [client.receiver(address).drain() for address in addresses("10m")] == [[]] * 3
    proves("AK-7")


def test_a_lower_size_limit_does_not_apply_to_stored_messages(broker):
    broker.queues("q")
    client = broker.connect()
    client.sender("q").send("x" * 5000, durable=True)
    client.receiver("q", credit=1).receive().reject()
    client.round_trip()
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    broker.configure(broker='max_message_size = "1KiB"')
    broker.restart("stop")
    retried = broker.cli("dlq", "retry", "--all")
    assert retried.returncode == 0, retried.stderr
    assert [len(it.body) for it in broker.connect().receiver("q").drain()] == [5000]

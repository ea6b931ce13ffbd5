"""Acknowledgements, names and wildcards on a listener with ActiveMQ's dialect."""

import pytest

from harness import Client, Refused, eventually
from harness.headers import in_dialect
from harness.ports import free_ports
from harness.stomp import Program


def test_a_nack_rejects_the_message(make_broker):
    broker = in_dialect(make_broker, "stomp")
    program = Program(broker)
    broker.queues("jobs")
    program.subscribe("/queue/jobs", ack="client")
    for body in ("held", "job"):
        program.send("/queue/jobs", body)
        delivery = program.receive()
    program.do("NACK", id=delivery.headers["ack"])
    program.send("/queue/jobs", "last")
    assert (program.receive().body, broker.depth("DLQ", "queues")) == ("last", 1)


def test_undeliverable_here_rejects_the_message(make_broker):
    (port,) = free_ports(1)
    broker = make_broker(config=f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n')
    broker.queues("jobs")
    with Client(port) as client:
        client.sender("jobs").send("poison")
        client.receiver("jobs", credit=1).receive().modify(undeliverable=True)
        client.sender("jobs").send("next")
    assert broker.depth("DLQ", "queues") == 1


def test_connected_names_activemq(make_broker):
    assert "ActiveMQ" in Program(in_dialect(make_broker)).connected["server"]


def test_a_message_stays_with_its_consumer_after_an_abort(make_broker):
    program = Program(in_dialect(make_broker, "stomp", auto_create=True))
    program.subscribe("/queue/jobs", ack="client")
    program.send("/queue/jobs", "held")
    program.do("BEGIN", transaction="t")
    program.do("ACK", id=program.receive().headers["ack"], transaction="t")
    program.do("ABORT", transaction="t")
    program.send("/queue/jobs", "next")
    assert program.receive().body == "next"


def test_a_queue_name_may_be_an_email_address(make_broker):
    program = Program(in_dialect(make_broker, "stomp", auto_create=True))
    program.client.send("/queue/in@example.com", "x", headers={"receipt": "r"})
    eventually(lambda: program.receipts.empty() and program.errors.empty(), False)
    assert program.errors.empty()


def test_a_wildcard_with_a_prefix_matches_the_dead_letter_queue(make_broker):
    broker = in_dialect(make_broker, "stomp", auto_create=True)
    program = Program(broker)
    program.send("/queue/DLQ", "x")
    program.subscribe("/queue/ActiveMQ.DLQ.>", ack="client")
    assert broker.show("queues", "DLQ")["consumers"] == 1


def test_a_queue_wildcard_is_refused_to_a_user_who_may_only_send(make_broker):
    (port,) = free_ports(1)
    listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n'
    user = '[[user]]\nname = "clerk"\npassword = "c"\ngroups = []\n'
    entry = '[[authority]]\nwho = "user:clerk"\nqueue = "ORD.>"\nallow = ["send"]\n'
    make_broker(config=listener + user + entry)
    with Client(port, user="clerk", password="c") as client, pytest.raises(Refused) as refused:
        client.receiver("ORD.*", capability="queue")
    assert refused.value.reason == "NOT_AUTHORIZED"

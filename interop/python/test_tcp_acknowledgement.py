"""Paho and stomp.py use Nagle's algorithm: they hold a frame back while TCP has not acknowledged the previous one."""

import fcntl
import struct
import termios

import pytest

from harness.cluster import Cluster
from harness.mqtt import Device
from harness.stomp import PATIENCE_S, Program

# Linux delays its acknowledgements once it has seen requests and replies.
ROUNDS = 20


@pytest.fixture(params=["single", pytest.param("follower", marks=pytest.mark.single_broker("it forms its own cluster"))])
def broker(request, make_broker):
    if request.param == "single":
        return make_broker()
    return Cluster(lambda words: make_broker(arguments=words)).followers()[0]


def unacknowledged_bytes(connection):
    return struct.unpack("i", fcntl.ioctl(connection, termios.TIOCOUTQ, bytes(4)))[0]


def test_a_stomp_frame_without_a_receipt_is_acknowledged_at_once(broker):
    broker.queues("Q", "OTHER")
    sender, receiver = Program(broker), Program(broker)
    receiver.subscribe("/queue/Q")
    for _ in range(ROUNDS):
        sender.send("/queue/OTHER", "with a receipt")
        sender.client.send("/queue/Q", "without", persistent="false")
        assert receiver.messages.get(timeout=PATIENCE_S).body == "without"
        assert unacknowledged_bytes(sender.client.transport.socket) == 0


def test_a_publication_with_qos_0_is_acknowledged_at_once(broker):
    sender, receiver = Device(broker.mqtt_port, "sender"), Device(broker.mqtt_port, "receiver")
    sender.connect()
    receiver.connect()
    receiver.subscribe("t", qos=0)
    for _ in range(ROUNDS):
        sender.publish("other", "confirmed", qos=1)
        sender.publish("t", "unconfirmed", qos=0)
        assert receiver.receive().payload == b"unconfirmed"
        assert unacknowledged_bytes(sender.paho.socket()) == 0

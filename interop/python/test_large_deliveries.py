"""`[limits] memory` covers deliveries until they are written, over each protocol and through a cluster's follower."""

import concurrent.futures
import contextlib
import socket

import pytest

from harness import Cluster, eventually, openwire
from harness.packets import Raw
from harness.ports import free_ports

SIZE = 10 << 20
CONSUMERS = 12
LIMITS = '[limits]\nmemory = "32MiB"\ncache = "1MiB"\n'


def connect(port, request):
    client = socket.create_connection(("127.0.0.1", port), 60)
    client.sendall(request)
    return client


def over_stomp(broker, _):
    subscribe = b"SUBSCRIBE\nid:1\ndestination:/queue/scans\nack:client\nprefetch-count:1\n\n\0"
    return connect(broker.stomp_port, b"CONNECT\naccept-version:1.2\nhost:localhost\n\n\0" + subscribe)


def over_openwire(broker, number):
    return connect(broker.openwire_port, openwire.subscription(f"ID:raw{number}", "scans"))


def over_mqtt(broker, number):
    device = Raw(broker.mqtt_port, f"d{number}")
    device.subscribe("scans", options=1)
    device.input.close()
    return device.socket


def over_amqp(broker, _):
    client = broker.connect()
    client.receiver("scans", credit=1)
    client.round_trip()
    return client.socket


def read_message(client):
    client.settimeout(60)
    left = SIZE
    while left > 0:
        received = client.recv(1 << 20)
        assert received
        left -= len(received)


def check_turns(leader, entrance, subscribe):
    def counted():
        return leader.api.must("GET", "status")["message_memory"] // SIZE

    leader.queues("scans")
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(subscribe(entrance, number)) for number in range(CONSUMERS)]
        is_topic = subscribe is over_mqtt
        sender = leader.connect().sender("topic://scans" if is_topic else "scans")
        for _ in range(1 if is_topic else CONSUMERS):
            sender.send(b"x" * SIZE, durable=True, inferred=True)
        eventually(lambda: counted() >= 2, True)
        assert counted() <= 8
        # The first client never reads.
        with concurrent.futures.ThreadPoolExecutor(CONSUMERS) as pool:
            list(pool.map(read_message, clients[1:]))
        # The unacknowledged publication is in memory too, once for all subscribers.
        eventually(lambda: counted() <= (2 if is_topic else 1), True)
    eventually(counted, 0)


@pytest.mark.parametrize("subscribe", [over_amqp, over_mqtt, over_openwire, over_stomp])
def test_consumers_of_large_messages_take_turns(make_broker, subscribe):
    (port,) = free_ports(1)
    broker = make_broker(f'{LIMITS}[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{port}"\n')
    broker.openwire_port = port
    check_turns(broker, broker, subscribe)


def test_the_clients_of_a_follower_take_turns(make_broker):
    leader, follower, _ = Cluster(lambda arguments: make_broker(LIMITS, arguments=arguments)).members
    check_turns(leader, follower, over_mqtt)

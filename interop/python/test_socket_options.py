"""The options of the broker's sockets, and clients whose host becomes unreachable. A socket filter plays a power failure."""

import contextlib
import ctypes
import os
import pathlib
import socket
import struct

import pytest

from harness import Cluster, eventually
from harness.mqtt import Device
from harness.openwire import subscription
from harness.ports import free_ports
from harness.stomp import Program
from harness.waiting import PATIENCE_S

pytestmark = pytest.mark.single_broker("it forms its own cluster")

LIMITS = '[limits]\nidle_timeout = "2s"\n'
SO_ATTACH_FILTER = 26
# Not every build of Python has `os.pidfd_open`.
SYS_PIDFD_OPEN = 434
SYS_PIDFD_GETFD = 438
# BPF: return 0.
DROP_ALL = ctypes.create_string_buffer(struct.pack("HBBI", 0x06, 0, 0, 0))


def drop_all_packets(connection):
    connection.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", 1, ctypes.addressof(DROP_ALL)))


@contextlib.contextmanager
def connections_of(broker):
    """Duplicates of a broker's connected TCP sockets, as (socket, local port, peer port)."""
    syscall = ctypes.CDLL(None, use_errno=True).syscall
    with contextlib.ExitStack() as stack:
        process = syscall(SYS_PIDFD_OPEN, broker.process.pid, 0)
        assert process >= 0, OSError(ctypes.get_errno(), "pidfd_open")
        stack.callback(os.close, process)
        found = []
        for path in pathlib.Path(f"/proc/{broker.process.pid}/fd").iterdir():
            duplicate = syscall(SYS_PIDFD_GETFD, process, int(path.name), 0)
            if duplicate < 0:
                assert not isinstance(error := OSError(ctypes.get_errno(), "pidfd_getfd"), PermissionError), error
            elif not os.readlink(f"/proc/self/fd/{duplicate}").startswith("socket:"):
                os.close(duplicate)
            elif (own := stack.enter_context(socket.socket(fileno=duplicate))).proto == socket.IPPROTO_TCP:
                # Listeners and closed connections have no peer.
                with contextlib.suppress(OSError):
                    found.append((own, own.getsockname()[1], own.getpeername()[1]))
        yield found


def start_member(make_broker, arguments=()):
    (port,) = free_ports(1)
    broker = make_broker(f'[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{port}"\n{LIMITS}', arguments)
    broker.openwire_port = port
    return broker


@pytest.fixture(scope="module", params=["single", "follower"])
def broker(request, make_shared_broker):
    if request.param == "single":
        return start_member(make_shared_broker)
    return Cluster(lambda words: start_member(make_shared_broker, words)).followers()[0]


def consumers(broker, queue):
    return broker.show("queues", queue)["consumers"]


def vanished_consumer(broker, queue, ack="auto"):
    """A STOMP consumer without heartbeats, and a producer. A message is in flight to the consumer."""
    broker.queues(queue)
    producer, consumer = Program(broker), Program(broker)
    consumer.subscribe(f"/queue/{queue}", ack)
    drop_all_packets(consumer.client.transport.socket)
    producer.send(f"/queue/{queue}", "first")
    return producer


def outlast_idle_timeout(broker, name):
    """Returns when the broker has dropped two vanished consumers, one after the other."""
    for queue in (f"{name}.1", f"{name}.2"):
        vanished_consumer(broker, queue)
        eventually(lambda queue=queue: consumers(broker, queue), 0)


def test_every_connection_has_nodelay(make_broker):
    cluster = Cluster(lambda words: make_broker(arguments=words))
    peer = make_broker(name="B")
    cluster.leader().link(peer)
    eventually(lambda: peer.link_state("A"), "running")
    clients = []
    for member in cluster.members:
        clients += [member.connect(), Program(member), Device(member.mqtt_port), Device(member.http_port, transport="websockets")]
        for device in clients[-2:]:
            device.connect()

    def ports_with_nagle(broker):
        with connections_of(broker) as connections:
            assert len(connections) >= (1 if broker is peer else 4)
            return [ports for own, *ports in connections if not own.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)]

    # An outgoing connection gets the option a moment after it is established.
    eventually(lambda: [ports for broker in [*cluster.members, peer] for ports in ports_with_nagle(broker)], [])


def test_a_vanished_consumer_is_dropped_while_it_is_sent_messages(broker):
    producer = vanished_consumer(broker, "busy")

    def send_and_count():
        producer.send("/queue/busy", "more")
        return consumers(broker, "busy")

    eventually(send_and_count, 0)


def test_the_unacknowledged_message_of_a_vanished_consumer_goes_to_another(broker):
    other = vanished_consumer(broker, "held", "client-individual")
    other.subscribe("/queue/held")
    assert other.take(1) == ["first"]


@pytest.mark.parametrize("transport", ["tcp", "websockets"])
def test_the_will_of_a_vanished_subscriber_is_published(broker, transport):
    port = broker.mqtt_port if transport == "tcp" else broker.http_port
    device = Device(port, will={"topic": f"{transport}/will", "payload": "gone"}, transport=transport, keep_alive=600)
    observer = Device(broker.mqtt_port)
    for client, topic in ((device, "command"), (observer, "will")):
        client.connect()
        client.subscribe(f"{transport}/{topic}")
    with socket.socket(fileno=os.dup(device.paho.socket().fileno())) as connection:
        drop_all_packets(connection)
    observer.publish(f"{transport}/command", "stop")
    assert observer.take(1) == ["gone"]


def test_a_vanished_openwire_consumer_without_keepalives_is_dropped(broker):
    broker.queues("openwire")
    producer = Program(broker)
    with socket.create_connection(("127.0.0.1", broker.openwire_port), PATIENCE_S) as connection:
        connection.sendall(subscription("ID:vanished", "openwire"))
        eventually(lambda: consumers(broker, "openwire"), 1)
        drop_all_packets(connection)
        producer.send("/queue/openwire", "first")
        eventually(lambda: consumers(broker, "openwire"), 0)


def test_a_live_consumer_with_a_zero_window_stays(broker):
    broker.queues("paused")
    # It exceeds the consumer's receive buffer, and fits into the broker's send buffer.
    body = "x" * 32_000
    Program(broker).send("/queue/paused", body)
    with socket.socket() as connection:
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
        connection.settimeout(PATIENCE_S)
        connection.connect(("127.0.0.1", broker.stomp_port))
        connection.sendall(b"CONNECT\naccept-version:1.2\nhost:localhost\n\n\0SUBSCRIBE\nid:1\ndestination:/queue/paused\n\n\0")
        eventually(lambda: consumers(broker, "paused"), 1)
        outlast_idle_timeout(broker, "paused")
        assert consumers(broker, "paused") == 1
        received = b""
        while body.encode() not in received:
            received += (piece := connection.recv(65_536))
            assert piece


def test_a_link_keeps_its_own_timeout(broker, make_broker):
    peer = make_broker(name="B")
    times = {"heartbeat": "200ms", "dead": "5m"}
    broker.api.must("PUT", "links", "B", body={"to": "B", "initiate": "never", **times})
    peer.link(broker, **times)
    eventually(lambda: broker.link_state("B"), "running")
    with connections_of(peer) as connections:
        (link,) = [own for own, _, port in connections if port == broker.amqp_port]
        drop_all_packets(link)
    outlast_idle_timeout(broker, "link")
    assert broker.link_state("B") == "running"

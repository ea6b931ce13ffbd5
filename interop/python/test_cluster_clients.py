"""A follower's clients get what those of a single broker get: attempts, sizes, and admission in a reconnect storm."""

import base64
import contextlib
import hashlib
import select
import signal
import socket

import pytest

from harness import Cluster, eventually, freeze, proves
from harness.storm import ACCEPTED, allow_many_sockets, connect_packet
from harness.tls_cluster import start_tls_cluster

WEBSOCKET = (
    b"GET /ws HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
    b"Sec-WebSocket-Protocol: mqtt\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n"
)


@pytest.fixture
def members(make_broker, request):
    if getattr(request, "param", "tls") == "plain":
        return Cluster(lambda arguments: make_broker(arguments=arguments)).members
    return start_tls_cluster(lambda: make_broker(start=False))


@pytest.fixture
def send():
    """Opens a connection, and sends these bytes on it."""
    allow_many_sockets()
    with contextlib.ExitStack() as stack:
        def connect(port, request):
            client = stack.enter_context(socket.create_connection(("127.0.0.1", port), 60))
            client.sendall(request)
            return client

        yield connect


@pytest.mark.parametrize("members, fault", [("tls", "stop"), ("plain", "kill"), ("tls", "freeze")], indirect=["members"])
def test_a_crashing_consumer_uses_up_an_attempt_and_a_failing_follower_does_not(members, fault):
    leader, follower, _ = members
    leader.queues("q", max_delivery_attempts=1)
    leader.connect().sender("q").send_all(["poison", "innocent"], durable=True)
    with follower.connect() as crashing:
        crashing.receiver("q", credit=1).receive()
    eventually(lambda: leader.depth("DLQ", "queues"), 1)
    follower.connect().receiver("q", credit=1).receive()
    freeze(follower.process) if fault == "freeze" else getattr(follower, fault)()
    eventually(lambda: leader.show("queues", "q")["consumers"], 0)
    assert [(it.body, it.redelivered) for it in leader.connect().receiver("q").drain()] == [("innocent", True)]
    proves("AK-5", "AK-10")


@pytest.mark.parametrize("members", ["plain"], indirect=True)
def test_heartbeats_that_a_frozen_follower_holds_back_use_up_no_attempt(members, send):
    leader, follower, _ = members
    leader.queues("q", max_delivery_attempts=1)
    leader.connect().sender("q").send("innocent", durable=True)
    client = send(follower.stomp_port, b"CONNECT\naccept-version:1.2\nhost:h\nheart-beat:700,0\n\n\0")
    client.sendall(b"SUBSCRIBE\nid:1\ndestination:/queue/q\nack:client\n\n\0")
    assert any(b"MESSAGE" in line for line in client.makefile("rb"))
    client.sendall(b"\n")
    freeze(follower.process)
    eventually(lambda: leader.show("queues", "q")["consumers"], 0)
    assert leader.depths("queue:q", "queue:DLQ") == [1, 0]


def test_a_cluster_announces_the_size_limit_of_its_file(members):
    members[0].queues("q")
    assert members[1].connect().sender("q").link.remote_max_message_size == 100 << 20


@pytest.mark.long
def test_a_follower_admits_a_reconnect_storm(members, send):
    clients = [send(members[1].mqtt_port, connect_packet(f"device-{n}")) for n in range(1000)]
    assert {client.recv(4) for client in clients} == {ACCEPTED}
    proves("CL-4")


def test_a_follower_admits_a_reconnect_storm_over_websocket(members, send):
    clients = [send(members[1].http_port, WEBSOCKET) for _ in range(300)]
    assert {client.recv(12) for client in clients} == {b"HTTP/1.1 101"}


def test_a_single_broker_admits_a_reconnect_storm_over_websocket(broker, send):
    freeze(broker.process)
    clients = [send(broker.http_port, WEBSOCKET) for _ in range(300)]
    broker.process.send_signal(signal.SIGCONT)
    assert {client.recv(12) for client in clients} == {b"HTTP/1.1 101"}


def hashed_user(name, rounds, digest):
    salt = base64.b64encode(name.encode().ljust(16)).decode()
    hashed = f"pbkdf2-sha256:{rounds}:{salt}:{base64.b64encode(digest).decode()}"
    return f'[[user]]\nname = "{name}"\ngroups = ["admin"]\npassword_hash = "{hashed}"\n'


def test_logins_that_wait_for_hashing_hold_up_no_other_user(make_broker, send):
    users = "".join(hashed_user(f"device-{n}", 10_000_000, bytes(32)) for n in range(200))
    broker = make_broker(users + '[[user]]\nname = "app"\ngroups = ["admin"]\npassword = "secret"\n')
    devices = select.poll()
    for n in range(200):
        devices.register(send(broker.mqtt_port, connect_packet(f"d{n}", f"device-{n}", "secret")), select.POLLIN)
    assert send(broker.mqtt_port, connect_packet("app", "app", "secret")).recv(4) == ACCEPTED
    assert devices.poll(0) == []


def test_the_wait_for_hashing_does_not_count_toward_login_timeout(make_broker, send):
    rounds = 2_000_000
    user = hashed_user("slow", rounds, hashlib.pbkdf2_hmac("sha256", b"secret", b"slow".ljust(16), rounds))
    broker = make_broker(user + '[limits]\nlogin_timeout = "500ms"\n')
    device = send(broker.mqtt_port, connect_packet("device", "slow", "secret"))
    broker.connect(user="slow", password="secret").round_trip()
    assert device.recv(4) == ACCEPTED

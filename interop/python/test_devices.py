"""Many devices with secrets and rights of their own, and devices that do harm (docs/behaviour/mqtt.md)."""

import base64
import contextlib
import http.client
import json
import os
import resource
import socket
import subprocess
import time

import pytest

from harness import Refused, eventually, proves
from harness.launcher import IS_CLUSTER
from harness.mqtt import Device

# 15,000 take minutes with a debug build, most of it to make their users.
DEVICES = int(os.environ.get("POSTROAD_DEVICES", "1000"))
FLEET = """
[limits]
max_connections = 16000
login_timeout = "2m"
[security]
mode = "secure"
[[user]]
name = "root"
groups = ["admin"]
password = "r"
[[topic]]
name = "dev"
[[authority]]
topic = "dev"
who = "group:devices"
own = true
allow = ["send", "receive"]
"""


def text(words):
    return len(words).to_bytes(2, "big") + words.encode()


def packet(kind, body):
    """A packet of MQTT 3.1.1 with less than 128 bytes. A thread of Paho for each device would be too much."""
    assert len(body) < 128
    return bytes([kind, len(body)]) + body


def read(line, length):
    got = b""
    while len(got) < length and (more := line.recv(length - len(got))):
        got += more
    return got


def make_secrets(broker, names):
    """A user for each name: their secrets."""
    headers = {"Authorization": "Basic " + base64.b64encode(b"root:r").decode(), "Content-Type": "application/json"}
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", broker.http_port, timeout=60)) as line:
        for name in names:
            line.request("PUT", f"/api/v1/users/{name}", b'{"groups": ["devices"]}', headers)
            yield name, json.load(line.getresponse())["password"]


@contextlib.contextmanager
def connected(broker, secrets, present):
    """All devices log in, 200 at a time, each with a will: their sockets."""
    with contextlib.ExitStack() as stack:
        lines, names = {}, list(secrets)
        for first in range(0, len(names), 200):
            for name in names[first:first + 200]:
                line = lines[name] = stack.enter_context(socket.create_connection(("127.0.0.1", broker.mqtt_port), timeout=120))
                # A reset leaves no port in TIME_WAIT, where later tests would miss it.
                line.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01" + bytes(7))
                said = (name, f"dev/{name}/lost", "x", name, secrets[name])
                line.sendall(packet(0x10, text("MQTT") + b"\x04\xcc\x0e\x10" + b"".join(map(text, said))))
            for name in names[first:first + 200]:
                assert read(lines[name], 4) == bytes([0x20, 2, present, 0]), name
        yield lines


def test_all_devices_are_back_after_a_kill(make_broker):
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    assert files >= DEVICES + 500, "raise the limit on open files (ulimit -n)"
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    broker = make_broker(FLEET + '[[queue]]\nname = "LOST"\n[[subscription]]\nname = "s"\ntopic = "dev/+/lost"\nto = "LOST"')
    broker.api.login = ("root", "r")
    began = time.monotonic()
    secrets = dict(make_secrets(broker, (f"d{number}" for number in range(DEVICES))))
    print(f"{DEVICES} users are made in {time.monotonic() - began:.1f} s")
    with connected(broker, secrets, present=False) as lines:
        for name, line in lines.items():
            topic = text(f"dev/{name}/in")
            line.sendall(packet(0x82, b"\0\1" + topic + b"\1") + packet(0x32, topic + b"\0\2kept"))
        for name, line in lines.items():
            assert b"\x40\x02\0\2" in read(line, 5 + 4 + 17 + len(name)), name
        broker.kill()
    began = time.monotonic()
    broker.start()
    print(f"the broker is back after {time.monotonic() - began:.1f} s")
    with connected(broker, secrets, present=True) as lines:
        for name, line in lines.items():
            assert read(line, 17 + len(name)) == packet(0x3A, text(f"dev/{name}/in") + b"\0\2kept")
        print(f"all devices have their messages after {time.monotonic() - began:.1f} s")
        assert broker.depth("LOST", "queues") == 0
        lines["d0"].close()
        eventually(lambda: broker.depth("LOST", "queues"), 1)
        broker.kill()
    proves("MQTT-15")


@pytest.mark.single_broker("it measures the memory of one process")
@pytest.mark.long
def test_a_silent_device_takes_little_memory(broker):
    def resident():
        with open(f"/proc/{broker.process.pid}/status") as status:
            return next(int(line.split()[1]) for line in status if line.startswith("RssAnon"))

    def arrive(stack, names):
        for name in names:
            line = stack.enter_context(socket.create_connection(("127.0.0.1", broker.mqtt_port), timeout=60))
            line.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\x01" + bytes(7))
            line.sendall(packet(0x10, text("MQTT") + b"\x04\0\x0e\x10" + text(name)) + packet(0x82, b"\0\1" + text(f"in/{name}") + b"\1"))
            yield line

    # The system's allocator adds a header to each block. `ci --long` runs this test with a release build, which has jemalloc.
    has_jemalloc = subprocess.run(["grep", "-q", "<jemalloc>", broker.program]).returncode == 0
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    with contextlib.ExitStack() as stack:
        for first in range(0, 3000, 50):
            # The first thousand also pay for the broker's buffers.
            if first == 1000:
                before = resident()
            for line in list(arrive(stack, (f"d{number}" for number in range(first, first + 50)))):
                assert read(line, 9) == b"\x20\2\0\0\x90\3\0\1\1"
        assert (resident() - before) / 2000 < (7 if has_jemalloc else 8), "KiB for each"


def test_a_device_has_its_own_topics_and_its_own_session(make_broker):
    broker = make_broker(FLEET)
    broker.api.login = ("root", "r")
    secrets = dict(make_secrets(broker, ["press", "saw"]))
    press, saw = (Device(broker.mqtt_port, name, clean=False, expiry=60, user=name, password=secrets[name]) for name in secrets)
    press.connect(), saw.connect()
    assert press.subscribe("dev/press/#", "dev/saw/#", "dev/+/in") == [2, 135, 135]
    saw.publish("dev/press/in", "forged", qos=1)
    press.publish("dev/press/in", "own")
    assert press.take(1) == ["own"]
    press.leave()
    with pytest.raises(Refused):
        broker.connect("press", user="saw", password=secrets["saw"]).receiver("topic://dev/saw/#", name="$mqtt", durable=True)
    assert press.connect()
    # A right that is taken away ends at once, for the topic of the last message too.
    root = Device(broker.mqtt_port, "root", user="root", password="r")
    root.connect()
    root.subscribe("dev/saw/out")
    saw.publish("dev/saw/out", "allowed")
    broker.api.must("PATCH", "users", "saw", body={"groups": []})
    saw.publish("dev/saw/out", "refused", qos=1)
    root.publish("dev/saw/out", "last")
    assert root.take(2) == ["allowed", "last"]
    broker.api.must("DELETE", "users", "saw")
    assert saw.ended.get(timeout=15) is not None
    for device in (press, saw, root):
        device.leave()
    proves("MQTT-14")


def test_a_client_that_never_reads_holds_up_nobody(make_broker):
    broker = make_broker('[limits]\nmemory = "16MiB"')
    with socket.create_connection(("127.0.0.1", broker.mqtt_port), timeout=15) as deaf:
        deaf.sendall(packet(0x10, text("MQTT") + b"\x04\x02\0\0" + text("deaf")) + packet(0x82, b"\0\1" + text("#") + b"\0"))
        assert len(read(deaf, 9)) == 9
        device = Device(broker.mqtt_port, "press")
        device.connect()
        device.subscribe("a")
        for _ in range(500):
            device.publish("a", bytes(100_000), qos=0)
            device.receive()
        eventually(lambda: broker.log.read_text().count("dropping QoS 0 messages for a slow client"), 1)
        device.leave()


@pytest.mark.parametrize("size", [500, 10_000])
def test_a_ping_is_answered_before_the_backlog_of_a_slow_client(broker, size):
    with socket.socket() as slow:
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8_192)
        slow.settimeout(15)
        slow.connect(("127.0.0.1", broker.mqtt_port))
        slow.sendall(packet(0x10, text("MQTT") + b"\x04\x02\0\0" + text("slow")) + packet(0x82, b"\0\1" + text("a") + b"\0"))
        assert len(read(slow, 9)) == 9
        device, count = Device(broker.mqtt_port, "press"), 2_000_000 // size
        device.connect()
        device.subscribe("b")
        for _ in range(count):
            device.publish("a", bytes(size), qos=0, wait=False)
        device.publish("b", "all are published", qos=0)
        device.receive()
        slow.sendall(packet(0xC0, b"") + packet(0x30, text("b") + b"the ping was read"))
        device.receive()
        # Each message has 6 bytes besides its payload.
        got = read(slow, count * (size + 6) + 2)
        before = got.index(b"\xd0\0")
        # A follower adds a second connection with its buffers.
        assert before % (size + 6) == 0 and before < 300_000 * (2 if IS_CLUSTER else 1)
        assert len(got) == count * (size + 6) + 2
        device.leave()


def test_unfinished_packets_of_all_clients_have_a_limit(make_broker):
    broker = make_broker('[limits]\nmemory = "16MiB"')
    mqtt = packet(0x10, text("MQTT") + b"\x04\x02\0\0" + text("")) + b"\x30\x80\x80\xf0\x01"
    with contextlib.ExitStack() as stack:
        for port, begin, what in [(broker.mqtt_port, mqtt, "packets"), (broker.stomp_port, b"CONNECT\n\n\0SEND\n\n", "frames")]:
            for _ in range(3):
                with contextlib.suppress(ConnectionError):
                    stack.enter_context(socket.create_connection(("127.0.0.1", port))).sendall(begin + b"x" * 3_500_000)
            eventually(lambda: f"incomplete {what} of all clients" in broker.log.read_text())
        device = Device(broker.mqtt_port)
        device.connect()
        device.publish("a", "small ones pass")
        device.leave()


def test_leaving_in_order_is_no_failed_attempt_and_a_will_has_the_limits_of_topics(broker):
    broker.queues("Q", max_delivery_attempts=1)
    broker.connect().sender("Q").send("1", durable=True)
    for _ in range(3):
        device = Device(broker.mqtt_port)
        device.paho.manual_ack_set(True)
        device.connect()
        device.subscribe("$queue/Q")
        assert device.take(1) == ["1"]
        device.leave()
    device = Device(broker.mqtt_port, will={"topic": "a/" * 300})
    assert device.try_connect()[1].value == 0x90
    device.leave()


def peak_mib(broker):
    with open(f"/proc/{broker.process.pid}/status") as status:
        return next(int(line.split()[1]) for line in status if line.startswith("VmHWM")) >> 10


@pytest.mark.single_broker("it measures the memory of one process")
def test_an_alias_does_not_multiply_a_long_topic(broker):
    before, alias, count = peak_mib(broker), b"\x03\x23\x00\x01", 1_500
    first = text("t" * 60_000) + alias
    length = bytes([len(first) & 127 | 128, len(first) >> 7 & 127 | 128, len(first) >> 14])
    with socket.create_connection(("127.0.0.1", broker.mqtt_port), timeout=120) as line:
        line.sendall(packet(0x10, text("MQTT") + b"\x05\x02\x00\x00\x00" + text("press")) + b"\x30" + length + first)
        read(line, read(line, 2)[1])
        line.sendall(packet(0x30, text("") + alias) * count + packet(0xC0, b""))
        assert read(line, 2) == b"\xd0\x00"
    assert peak_mib(broker) - before < 60


def test_a_websocket_message_is_read_before_it_is_whole(broker):
    """Else it would lie in memory outside all limits."""
    with socket.create_connection(("127.0.0.1", broker.http_port), timeout=60) as line:
        line.sendall(b"GET /ws HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                     b"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: mqtt\r\n\r\n")
        assert b" 101 " in line.recv(4_096)
        connect = packet(0x10, text("MQTT") + b"\x04\x02\x00\x00" + text("page"))
        line.sendall(b"\x82\xff" + (4_000_000).to_bytes(8, "big") + bytes(4) + connect + packet(0x30, text("t") + bytes(99)) * 200)
        assert read(line, 6) == b"\x82\x04\x20\x02\x00\x00"
    page, large = Device(broker.http_port, transport="websockets"), "".join(map(str, range(30_000)))
    page.connect()
    page.subscribe("large")
    page.publish("large", large)
    assert page.take(1) == [large]


@pytest.mark.parametrize("change", [("DELETE", None), ("PUT", {"groups": ["others"]})], ids=["deleted", "without right"])
def test_the_will_of_a_revoked_device_is_not_published(make_broker, change):
    broker = make_broker(FLEET)
    broker.api.login = ("root", "r")
    watcher = broker.connect(user="root", password="r").receiver("dev/#", credit=9, capability="topic")
    with connected(broker, dict(make_secrets(broker, ["press"])), present=False):
        broker.api.must(change[0], "users", "press", body=change[1])
    eventually(lambda: "will message not published" in broker.tail())
    watcher.nothing()


@pytest.mark.parametrize("deleted", [("users", "old"), ("subscriptions", "$topics", "client:press", "$mqtt")])
def test_a_client_id_is_free_when_its_user_or_its_session_was_deleted(make_broker, deleted):
    broker = make_broker(FLEET)
    broker.api.login = ("root", "r")
    old, new = (Device(broker.mqtt_port, "press", version=4, clean=False, user=user, password=secret)
                for user, secret in make_secrets(broker, ["old", "new"]))
    old.connect()
    old.subscribe("dev/old/#")
    old.leave()
    eventually(lambda: broker.api.call("DELETE", *deleted).status < 300)
    assert not new.connect(), "it gets nothing of the old session"


def test_nothing_overtakes_a_message_of_version_3_that_found_no_room(broker):
    broker.queues("small", "other", capacity=1)
    sent = (packet(0x34, text(f"$queue/{name}") + bytes([0, number])) for number, name in enumerate(["small", "small", "other"], 1))
    with socket.create_connection(("127.0.0.1", broker.mqtt_port), timeout=60) as line:
        line.sendall(packet(0x10, text("MQTT") + b"\x04\x00\x00\x00" + text("press")) + b"".join(sent))
        assert read(line, 99)[4:] == b"\x50\x02\x00\x01"
    assert broker.depth("other", "queues") == 0

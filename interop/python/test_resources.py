"""Budgets, a journal that waits, and the cost of large messages, seen from outside."""

import contextlib
import os
import socket
import subprocess

import pytest

from harness import Refused, eventually, proves
from harness.broker import BINARY
from harness.mqtt import Device


def alarm(broker, code):
    return next((found for found in broker.api.must("GET", "overview")["alarms"] if found["code"] == code), None)


def on_small_disk(broker, mebibytes):
    """Starts a broker whose data directory is a small file system that only it sees."""
    broker.data.mkdir()
    mount = f"mount -t tmpfs -o size={mebibytes}m,mode=700 disk {broker.data}"
    broker.program = broker.folder / "wrapped"
    broker.program.write_text(f"""#!/bin/sh\nexec unshare --user --map-root-user --mount sh -c '{mount} && exec "$@"' sh {BINARY} "$@"\n""")
    broker.program.chmod(0o755)
    return broker.start()


def test_a_message_that_does_not_fit_on_the_disk_is_refused_and_blocks_nothing(make_broker):
    broker = make_broker(start=False)
    text = broker.config.read_text()
    broker.config.write_text("\n".join('segment_size = "1MiB"' if line.startswith("segment_size") else line for line in text.split("\n")))
    sender = on_small_disk(broker, 6).connect()
    broker.queues("jobs")
    with pytest.raises(Refused) as refusal:
        sender.sender("jobs").send(b"x" * (5 << 20), durable=True)
    assert refusal.value.reason == "DISK_FULL"
    sender.sender("jobs").send("small", durable=True)
    assert sender.receiver("jobs").accept(1) == ["small"]


HANGING_SYNC = """
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>
int fdatasync(int file) {
    while (access("hang", F_OK) == 0) usleep(10000);
    return syscall(SYS_fdatasync, file);
}
"""


def test_status_and_metrics_answer_while_the_journal_waits(make_broker):
    broker = make_broker(start=False)
    library = broker.folder / "hang.so"
    subprocess.run(["cc", "-std=c23", "-shared", "-fPIC", "-xc", "-o", library, "-"], input=HANGING_SYNC, text=True, check=True)
    broker.program = broker.folder / "wrapped"
    broker.program.write_text(f'#!/bin/sh\nLD_PRELOAD={library} exec {BINARY} "$@"\n')
    broker.program.chmod(0o755)
    broker.start().queues("jobs")
    (broker.folder / "hang").touch()
    with socket.create_connection(("127.0.0.1", broker.stomp_port)) as client:
        client.sendall(b"CONNECT\naccept-version:1.2\nhost:a\n\n\0SEND\ndestination:/queue/jobs\npersistent:true\n\nx\0")
        eventually(lambda: broker.api.must("GET", "status")["journal_wait_ms"] > 0, True)
        eventually(lambda: broker.metrics()["postroad_journal_wait_seconds"] > 0, True)
        assert [broker.api.raw("GET", path).status for path in ("/healthz", "/api/v1/queues", "/api/v1/overview")] == [200] * 3
        (broker.folder / "hang").unlink()
        eventually(lambda: (broker.api.must("GET", "status")["journal_wait_ms"], broker.depth("jobs", "queues")), (0, 1))


def test_a_budget_has_gauges_and_an_alarm_before_it_refuses(make_broker):
    broker = make_broker('[limits]\nclient_memory = "1MiB"\n')

    def budget():
        return next(found for found in broker.api.must("GET", "status")["budgets"] if found["name"] == "client_state_bytes")

    device = Device(broker.mqtt_port, "device", clean=False, expiry=3_600)
    device.connect()
    for number in range(100):
        if not budget()["largest"]:
            device.subscribe(*(f"commands/{number}/{kind}/#" for kind in range(20)))
    eventually(lambda: alarm(broker, "BUDGET_LOW") is not None, True)
    why = alarm(broker, "BUDGET_LOW")["why"]
    assert "MQTT sessions" in why
    assert "client_memory" in why
    gauges = {series.split("{")[0]: value for series, value in broker.metrics().items() if '"client_state_bytes"' in series}
    assert 0.8 * gauges["postroad_budget_limit"] < gauges["postroad_budget_used"] < gauges["postroad_budget_limit"]
    proves("MON-6")


def test_the_cost_of_a_message_is_linear_in_its_properties(make_broker):
    broker = make_broker(auto_create=True, broker="activemq_tools = true")

    def cpu_seconds():
        with open(f"/proc/{broker.process.pid}/stat") as stat:
            return sum(map(int, stat.read().split()[13:15])) / os.sysconf("SC_CLK_TCK")

    def over_rest(names):
        broker.api.must("POST", "messages", body={"to": "q", "body": "x", "properties": dict.fromkeys(names, 1)})

    def over_jolokia(names):
        bean = "org.apache.activemq:type=Broker,brokerName=A,destinationType=Queue,destinationName=q"
        operation = "sendTextMessage(java.util.Map,java.lang.String)"
        request = {"type": "exec", "mbean": bean, "operation": operation, "arguments": [dict.fromkeys(names, "1"), "x"]}
        assert broker.api.raw("POST", "/api/jolokia", request).body["status"] == 200

    def over_mqtt(names):
        device.publish("t", "x", qos=1, UserProperty=[(name, "1") for name in names])

    def over_stomp(names):
        with socket.create_connection(("127.0.0.1", broker.stomp_port)) as client:
            headers = "".join(f"{name}:1\n" for name in names)
            client.sendall(f"CONNECT\naccept-version:1.2\nhost:a\n\n\0SEND\ndestination:/queue/q\n{headers}\nx\0DISCONNECT\nreceipt:r\n\n\0".encode())
            # The broker may refuse so many headers. That must be quick, too.
            with contextlib.suppress(ConnectionResetError):
                client.makefile("rb").read()

    def cost(send, count, times):
        names, before = [f"p{number:05}" for number in range(count)], cpu_seconds()
        for _ in range(times):
            send(names)
        return cpu_seconds() - before

    device = Device(broker.mqtt_port, "device")
    device.connect()
    sender = broker.connect().sender("q")
    for send in (over_rest, over_jolokia, over_mqtt, over_stomp, lambda names: sender.send("x", properties=dict.fromkeys(names, 1))):
        assert cost(send, 10_000, 1) <= 2 * cost(send, 1_000, 10) + 0.15, send.__name__

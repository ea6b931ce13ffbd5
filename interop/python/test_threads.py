"""Connections that move between threads after each of their events lose nothing, keep their order, and end when they must."""

import pathlib
import re

import pytest

from harness import eventually
from harness.mqtt import Device

CONFIG = """
[limits]
threads = 3
[security]
mode = "secure"
[[user]]
name = "root"
groups = ["admin"]
password = "r"
[[authority]]
topic = "line"
who = "group:devices"
allow = ["send", "receive"]
[[topic]]
name = "line"
"""
TLS = '[tls]\ncertificate = "tls/broker.pem"\nkey = "tls/broker.key"\n'


def wakings(broker):
    """How often each further thread has gone to sleep."""
    threads = [(task / "status").read_text() for task in pathlib.Path(f"/proc/{broker.process.pid}/task").iterdir()]
    return [int(re.search(r"\nvoluntary_ctxt_switches:\s+(\d+)", it)[1]) for it in threads if "postroad-io-" in it]


@pytest.mark.parametrize("tls", [False, True])
def test_connections_go_on_wherever_they_are_served(make_broker, monkeypatch, tls):
    monkeypatch.setenv("POSTROAD_RESTLESS", "1")
    broker = make_broker(CONFIG, start=False)
    if tls:
        assert broker.shell("postroad init made.toml").returncode == 0
        broker.config.write_text(broker.config.read_text().replace('"mqtt"\n', '"mqtt"\ntls = true\n') + TLS)
    broker.start()
    assert wakings(broker) == [], "a further thread starts with its first connection"
    broker.api.login = ("root", "r")
    secret = broker.api.must("PUT", "users", "press", body={"groups": ["devices"]})["password"]
    root = Device(broker.mqtt_port, "root", user="root", password="r")
    press = Device(broker.mqtt_port, "press", version=3, user="press", password=secret)
    for device in (root, press):
        if tls:
            device.paho.tls_set(str(broker.folder / "tls" / "ca.pem"))
        device.connect()
        device.subscribe("line/#")
    before = wakings(broker)
    texts = [f"{number}" + "x" * (300_000 if number % 50 == 0 else 0) for number in range(200)]
    for number, text in enumerate(texts):
        root.publish("line/4", text, qos=1 if number % 4 == 0 else 0)
    assert press.take(len(texts)) == texts and root.take(len(texts)) == texts
    assert [after > first for first, after in zip(before, wakings(broker), strict=True)] == [True, True]
    broker.api.must("DELETE", "users", "press")
    assert press.ended.get(timeout=15) is not None
    assert broker.stop() == 0
    assert root.ended.get(timeout=15) != "Unspecified error", "Paho's word for an end without DISCONNECT"
    assert "panicked" not in broker.tail(10_000)


def test_a_metric_counts_the_threads_in_use(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_RESTLESS", "1")
    broker = make_broker("[limits]\nthreads = 2\n")
    eventually(lambda: broker.metrics()["postroad_threads"], 1)
    device = Device(broker.mqtt_port, "restless")
    device.connect()

    def after_a_move():
        device.publish("unheard", "x", qos=0)
        return broker.metrics()["postroad_threads"]

    eventually(after_a_move, 2)
    device.leave()
    eventually(lambda: broker.metrics()["postroad_threads"], 1)

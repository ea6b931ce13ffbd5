"""Bridges on slow and metered lines."""

import random
import signal

import pytest

from harness import Line, eventually, freeze
from harness.bridges import PATIENCE_S, await_bridge, await_words, define, shown


def define_out(near, far, protocol, line, **settings):
    """A bridge that sends the channel `photos` over a line."""
    for broker in (near, far):
        broker.api.must("PUT", "channels", "photos", body={})
    if protocol == "amqp":
        rule = {"send": [{"from": "photos", "kind": "topic"}]}
    else:
        rule = {"protocol": protocol, "topics": [{"filter": "photos", "direction": "out"}]}
    define(near, f"{protocol[:4]}://127.0.0.1:{line.port}", **rule, **settings)
    return near.connect().sender("photos")


def counts(broker):
    return [shown(broker)[key] for key in ("forwarded_total", "repeated_total")]


@pytest.mark.parametrize("protocol", ["amqp", "mqtt5"])
def test_a_message_that_is_longer_on_the_line_than_dead_crosses_once(make_broker, protocol):
    near, far = make_broker(name="near"), make_broker(name="far")
    line = Line(far.amqp_port if protocol == "amqp" else far.mqtt_port, bytes_a_second=40_000, buffer=4_096)
    sender = define_out(near, far, protocol, line, dead="3s")
    sender.send_all([random.Random(1).randbytes(240_000), b"small"], durable=True)
    eventually(lambda: counts(near), [2, 0], PATIENCE_S)


def test_a_frozen_server_is_given_up_although_its_host_acknowledges_pings(make_broker):
    near, far = make_broker(name="near"), make_broker(name="far")
    define_out(near, far, "mqtt5", Line(far.mqtt_port), dead="2s")
    freeze(far.process)
    try:
        await_words(near, "no heartbeat")
    finally:
        far.process.send_signal(signal.SIGCONT)


def test_retries_of_a_lone_oversized_message_pause_and_a_later_message_passes(make_broker):
    near, far = make_broker(name="near"), make_broker(name="far", broker='max_message_size = "64KiB"')
    sender = define_out(near, far, "mqtt311", Line(far.mqtt_port))
    sender.send(bytes(400_000), durable=True)
    await_words(near, "retries are paused")
    assert counts(near)[1] <= 6
    sender.send(b"small", durable=True)
    await_bridge(near, forwarded_total=1, rejected_total=1, waiting=0)

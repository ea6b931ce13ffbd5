"""Patterns in process settings match as they do in policies, or are reported."""

import pytest

from harness import eventually, proves


@pytest.mark.parametrize(("pattern", "topic"), [("a.>", "a.eu"), ("a.#", "a.eu"), ("a/#", "a/eu")])
def test_retained_and_virtual_topics_take_each_spelling(make_broker, pattern, topic):
    broker = make_broker(broker=f'retain_topics = ["{pattern}"]', config=f'[[virtual_topic]]\ntopic = "{pattern}"')
    broker.queues(f"Consumer.A.{topic}")
    client = broker.connect()
    client.sender(f"topic://{topic}").send("42", durable=True)
    assert client.receiver(f"topic://{topic}").accept(1) == ["42"]
    assert client.receiver(f"Consumer.A.{topic}").accept(1) == ["42"]
    proves("WC-11")


@pytest.mark.parametrize(
    "config",
    [
        '[[zone]]\nname = "z"\nmembers = ["A", "B"]\nchannels = ["news.>"]',
        '[[interest.rules]]\nchannels = "news.>"\ncan_send = true\ncan_receive = true',
    ],
    ids=["zone", "interest"],
)
def test_channels_are_shared_by_a_dotted_pattern(make_broker, config):
    a, b = (make_broker(name=name, config=config) for name in "AB")
    for broker in (a, b):
        broker.channels("news.eu")
    a.link(b)
    b.connect().receiver("news.eu")
    eventually(lambda: [it["name"] for it in a.api.must("GET", "network", "demand")["items"] if it["kind"] == "channel"], ["news.eu"])


def test_auto_creation_reads_patterns_alike_at_a_start_and_a_reload(make_broker):
    broker = make_broker('[auto_create]\nenabled = true\nmatch = ["a.#"]')
    broker.connect().sender("a.eu").send("first")
    broker.configure('[auto_create]\nenabled = true\nmatch = ["b.#"]')
    assert broker.cli("config", "reload").returncode == 0
    broker.connect().sender("b.eu").send("second")
    assert [broker.depth(name, "queues") for name in ("a.eu", "b.eu")] == [1, 1]

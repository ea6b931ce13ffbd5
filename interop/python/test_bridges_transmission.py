"""A bridge that serves a transmission queue, with a second Postroad broker as the site that has not moved. Artemis is in `../bridges`."""

import pytest

from harness import Refused, eventually
from harness.bridges import await_bridge, await_words, define


@pytest.fixture
def sites(make_broker):
    near, far = make_broker(name="near"), make_broker(name="far")
    near.queues("OLD", transmission=True)
    return near, far


def test_each_message_reaches_its_own_queue_in_order(sites):
    near, far = sites
    # More queues than a rule keeps links for.
    queues = [f"Q{number}" for number in range(40)]
    far.queues(*(f"in.{queue}" for queue in queues))
    near.api.must("PUT", "broker-aliases", "BEHIND", body={"broker": "BEHIND", "xmitq": "OLD"})
    near.queues("reports")
    client = near.connect()
    sender = client.sender(None)
    sender.send("for another broker", address="Q0@BEHIND")
    for number in range(120):
        sender.send(number, address=f"{queues[number % 40]}@OLD?report=cod", reply_to="reports", durable=True)
    define(near, far.url, send=[{"from": "*@OLD", "to": "in.*"}])
    await_bridge(near, forwarded_total=120, waiting=1)
    consumer = far.connect()
    for first, queue in enumerate(queues):
        assert [message.body for message in consumer.receiver(f"in.{queue}").drain()] == [first, first + 40, first + 80]
    # Nobody has consumed them when the bridge hands them over.
    assert near.depth("reports", "queues") == 0
    assert "bridge far" in near.api.must("GET", "network", "resting")["items"][0]["reason"]
    with pytest.raises(Refused):
        client.receiver("OLD")


def test_a_missing_queue_holds_up_no_other_and_its_message_can_be_retried(sites):
    near, far = sites
    far.queues("PAY")
    define(near, far.url, send=[{"from": "*@OLD"}])
    client = near.connect()
    client.sender("MISSING@OLD").send("waits", durable=True)
    await_words(near, "MISSING")
    client.sender("PAY@OLD").send("passes", durable=True)
    assert far.connect().receiver("PAY").accept(1) == ["passes"]
    eventually(lambda: near.depths("queue:OLD", "queue:DLQ"), [0, 1])
    far.queues("MISSING")
    assert near.cli("dlq", "retry", "--all").returncode == 0
    assert far.connect().receiver("MISSING").accept(1) == ["waits"]


def test_a_queue_name_does_not_become_address_syntax_at_the_server(sites):
    near, far = sites
    far.queues("A")
    define(near, far.url, send=[{"from": "*@OLD"}])
    client = near.connect()
    for name in ("A%3Fpriority=9", "A%40far", "%2541", "A"):
        client.sender(f"{name}@OLD").send(name, durable=True)
    eventually(lambda: near.depths("queue:OLD", "queue:DLQ"), [0, 3])
    assert [message.body for message in far.connect().receiver("A").drain()] == ["A"]


def test_a_rule_without_a_transmission_queue_says_what_to_define(sites):
    near, far = sites
    define(near, far.url, send=[{"from": "*@OTHER"}])
    await_words(near, "define the queue 'OTHER' with transmission = true")

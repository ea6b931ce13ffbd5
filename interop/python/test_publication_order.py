"""The order of publications at durable subscribers, with real links (HI-8)."""

import contextlib

import pytest

from harness import await_idle, eventually
from harness.line import Line

# The bytes on a link for a publication of 100 bytes that has no order stamp.
UNSTAMPED_BYTES = 157


@pytest.mark.parametrize("small", ["relay", "far"])
def test_a_publication_that_is_too_large_for_a_link_is_resent_once_and_blocks_nothing(make_broker, small):
    entry, relay, far = (
        make_broker(broker='max_message_size = "1KiB"' if name == small else "", name=name) for name in ("entry", "relay", "far")
    )
    entry.link(relay)
    relay.link(far)
    subscriber = far.connect("app").receiver("news/#", capability="topic", name="s", durable=True)
    eventually(lambda: any(it["name"].startswith("$kept/") for it in entry.api.must("GET", "queues")["items"]))
    entry.connect().sender("topic://news/x").send_all(["x" * 200_000, "small"], durable=True)
    assert subscriber.accept(1) == ["small"]

    def depths(prefix):
        queues = [it for broker in (entry, relay, far) for it in broker.api.must("GET", "queues")["items"]]
        return sum(it["depth"] for it in queues if it["name"].startswith(prefix))

    eventually(lambda: depths(("$kept/", "$repeat/", "$held/")), 0)
    assert depths("DLQ") == 2


@pytest.mark.parametrize("role", ["", "leaf = true"], ids=["router", "leaf"])
def test_order_stamps_add_little_to_the_bytes_of_a_link(make_broker, role):
    entry, far = make_broker(name="A", broker=role), make_broker(name="B")
    with contextlib.closing(Line(far.amqp_port)) as line:
        entry.link(far, address=[line.url], compression="off")
        subscriber = far.connect("app").receiver("prices/#", capability="topic", name="s", durable=True)
        await_idle(entry, far)
        line.seen = {"there": bytearray(), "back": bytearray()}
        bodies = [f"{number:100}" for number in range(300)]
        entry.connect().sender("topic://prices/gold").send_all(bodies, durable=True)
        assert subscriber.accept(len(bodies)) == bodies
        assert len(line.seen["there"]) / len(bodies) < 1.1 * UNSTAMPED_BYTES


@contextlib.contextmanager
def linked_by_line(make_broker, **channel):
    entry, far = (make_broker(name=name) for name in "AB")
    for broker in (entry, far):
        broker.channels("prices/gold", **channel)
    with contextlib.closing(Line(far.amqp_port)) as line:
        entry.link(far, address=[line.url])
        yield entry, far, line


def test_a_filtered_join_does_not_overtake_publications_after_an_outage_and_a_kill(make_broker):
    with linked_by_line(make_broker) as (entry, far, line):
        entry.join("prices/gold", "prices/gold@B", filter="urgent = TRUE")
        subscriber = far.connect("app").receiver("prices/#", capability="topic", name="s", durable=True)
        await_idle(entry, far)
        line.down()
        client = entry.connect()
        senders = [client.sender(f"topic://prices/{name}") for name in ("gold", "oil")]
        for number in range(300):
            senders[number % 2].send(str(number), durable=True, properties={"urgent": number % 4 == 0})
        entry.restart()
        line.up()
        assert subscriber.accept(300) == [str(number) for number in range(300)]


def test_the_backlog_of_a_cleared_interest_arrives_before_later_publications(make_broker):
    with linked_by_line(make_broker, can_send=True, can_receive=True) as (entry, far, line):
        subscriber = far.connect("app").receiver("prices/gold", capability="topic", name="s", durable=True)
        await_idle(entry, far)
        line.down()
        bodies = [str(number) for number in range(300)]
        entry.connect().sender("topic://prices/gold").send_all(bodies, durable=True)
        for broker in (entry, far):
            assert broker.cli("interest", "clear", "prices/gold").returncode == 0
        entry.restart()
        line.up()
        eventually(lambda: [it.api.must("GET", "channels", "prices/gold", "interest")["mode"] for it in (entry, far)], ["topic"] * 2)
        eventually(lambda: entry.cli("interest", "explain", "prices/gold", "--to", "B").returncode, 0)
        entry.connect().sender("topic://prices/gold").send("later", durable=True)
        assert subscriber.accept(301) == [*bodies, "later"]


def test_the_backlog_of_a_leaf_reaches_a_channel_beyond_its_hub_after_a_change_of_mode_and_kills(make_broker):
    leaf = make_broker(name="L", broker="leaf = true")
    with linked_by_line(make_broker) as (hub, far, _), contextlib.closing(Line(hub.amqp_port)) as line:
        leaf.link(hub, address=[line.url])
        subscriber = far.connect("app").receiver("prices/gold", capability="topic", name="s", durable=True)
        await_idle(leaf, hub, far)
        line.down()
        bodies = [str(number) for number in range(300)]
        leaf.connect().sender("topic://prices/gold").send_all(bodies, durable=True)
        far.channels("prices/gold", can_receive=True)
        await_idle(hub, far)
        for broker in (leaf, hub):
            broker.restart()
        line.up()
        assert subscriber.accept(300) == bodies
        await_idle(leaf, hub, far)
        leaf.connect().sender("topic://prices/gold").send("cut off", durable=True)
        await_idle(leaf, hub, far)
        far.connect().sender("topic://prices/gold").send("local", durable=True)
        assert subscriber.accept(1) == ["local"]

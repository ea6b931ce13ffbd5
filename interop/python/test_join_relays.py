"""A join's events that are in doubt at a lost relay."""

import contextlib
import itertools
import signal

import pytest

from harness import await_idle, eventually, freeze, proves
from harness.line import Line


@pytest.mark.parametrize("names", ["SRD", "SHRD"], ids=["first relay", "second relay"])
def test_retiring_a_relay_sends_its_in_doubt_events_over_its_replacement(make_broker, names):
    *upstream, relay, destination = chain = [make_broker(name=name) for name in names]
    source, before = upstream[0], upstream[-1]
    for near, far in itertools.pairwise(chain):
        near.link(far)
    source.channels("sales")
    destination.queues("orders")
    await_idle(*chain)
    source.join("sales", "orders@D")
    sender = source.connect().sender("sales")
    sender.send(0, durable=True)
    await_idle(*chain)
    freeze(relay.process)
    sender.send_all([1, 2, 3], durable=True)
    eventually(lambda: before.show("links", "R")["given"], 3)
    relay.kill()
    await_idle(*upstream, destination)
    sender.send(4, durable=True)
    done = before.cli("broker", "retire", "R")
    assert done.returncode == 0, done.stderr
    before.link(destination)
    assert destination.connect().receiver("orders").accept(5) == [0, 1, 2, 3, 4]
    proves("NET-1308")


def test_in_doubt_events_take_the_other_relay_and_arrive_once_and_in_order(make_broker):
    source, relay, spare, destination = brokers = [make_broker(name=name) for name in "SRXD"]
    for end in (source, destination):
        end.link(relay)
        end.link(spare, cost=2)
    source.channels("sales")
    destination.queues("orders")
    await_idle(*brokers)
    source.join("sales", "orders@D")
    sender = source.connect().sender("sales")
    sender.send(0, durable=True)
    await_idle(*brokers)
    freeze(relay.process)
    sender.send_all([1, 2, 3], durable=True)
    eventually(lambda: source.show("links", "R")["given"], 3)
    source.api.must("PATCH", "links", "R", body={"enabled": False})
    sender.send(4, durable=True)
    eventually(lambda: destination.depth("orders", "queues"), 5)
    # The relay now reads its copies from the socket.
    relay.process.send_signal(signal.SIGCONT)
    source.api.must("PATCH", "links", "R", body={"enabled": True})
    await_idle(*brokers)
    sender.send(5, durable=True)
    await_idle(*brokers)
    assert [message.body for message in destination.connect().receiver("orders").drain()] == [0, 1, 2, 3, 4, 5]
    proves("NET-1308")


def test_in_doubt_events_for_a_broker_alias_go_to_no_second_broker(make_broker):
    source = make_broker(name="S")
    first, second = (make_broker('[[queue]]\nname = "q"\n[[broker_alias]]\nname = "ANY"\n', name=name) for name in "XY")
    with contextlib.closing(Line(first.amqp_port)) as line:
        source.link(first, address=[line.url])
        source.link(second)
        source.api.must("PUT", "broker-aliases", "ANY", body={"broker": "ANY", "xmitq": "X"})
        source.channels("sales")
        source.join("sales", "q@ANY")
        sender = source.connect().sender("sales")
        sender.send(0, durable=True)
        await_idle(source, first, second)
        line.hold("back")
        sender.send_all([1, 2], durable=True)
        eventually(lambda: first.depth("q", "queues"), 3)
        source.api.must("PATCH", "broker-aliases", "ANY", body={"xmitq": "Y"})
        line.down()
        await_idle(source, second)
        sender.send(3, durable=True)
        assert second.connect().receiver("q").accept(1) == [3]
    proves("NET-1308")

"""A join's events that are in doubt at a lost relay."""

import itertools
import signal

import pytest

from harness import await_idle, eventually, proves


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
    relay.process.send_signal(signal.SIGSTOP)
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

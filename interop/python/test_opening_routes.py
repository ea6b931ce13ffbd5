"""The choice of a route while the shortest one is still being attached."""

import signal

import pytest

from harness import await_idle, eventually, freeze, proves


@pytest.mark.parametrize("excess", [1, 3])
def test_only_messages_beyond_the_prefetch_leave_a_route_that_has_not_answered(make_broker, excess):
    source, other, consumer = brokers = [make_broker(name=name, auto_create=True) for name in "BAE"]
    for near, far in [(source, consumer), (source, other), (other, consumer)]:
        near.link(far, prefetch=20)
    receiver = consumer.connect().receiver("q")
    await_idle(*brokers)
    freeze(consumer.process)
    source.connect().sender("q").send_all(range(20 + excess), durable=True)
    eventually(lambda: source.show("links", "A")["forwarded_total"] >= excess)
    consumer.process.send_signal(signal.SIGCONT)
    assert sorted(receiver.accept(20 + excess)) == list(range(20 + excess))
    await_idle(*brokers)
    assert [source.show("links", name)["forwarded_total"] for name in "EA"] == [20, excess]
    proves("NET-402")

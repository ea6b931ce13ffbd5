"""Links with little bandwidth: the flow-control window, the order of destinations, and compression."""

import contextlib
import random

from harness.line import Line
from harness.network import await_route


@contextlib.contextmanager
def over_a_narrow_line(make_broker, bytes_a_second, *names):
    near, far = make_broker(name="near"), make_broker(name="far")
    for broker in (near, far):
        broker.queues(*names)
    with contextlib.closing(Line(far.amqp_port, bytes_a_second, delay_s=0.02)) as line:
        near.link(far, address=[line.url], dead="60s")
        yield near, far


def test_a_narrow_route_takes_less_than_its_prefetch(make_broker):
    with over_a_narrow_line(make_broker, 20_000, "jobs") as (near, far):
        remote = far.connect().receiver("jobs")
        await_route(near, "jobs")
        near.connect().receiver("jobs", credit=0)
        near.connect().sender("jobs").send_all([random.Random(number).randbytes(300) for number in range(1_200)])
        remote.accept(5)
        assert near.show("links", "far")["given"] <= 500


def test_a_reply_passes_a_file_for_another_queue(make_broker):
    with over_a_narrow_line(make_broker, 200_000, "files", "replies") as (near, far):
        client = near.connect()
        client.sender("files@far").send(random.Random(1).randbytes(600_000))
        client.sender("replies@far").send("reply")
        far.connect().receiver("replies").accept(1, timeout=60)
        assert far.depth("files", "queues") == 0


def test_a_saturated_link_is_compressed(make_broker):
    with over_a_narrow_line(make_broker, 200_000, "sales") as (near, far):
        near.connect().sender("sales@far").send_all(["<item>Hex nut</item>" * 100] * 100)
        far.connect().receiver("sales").accept(100)
        assert near.show("links", "far")["transport"]["is_compressing"]

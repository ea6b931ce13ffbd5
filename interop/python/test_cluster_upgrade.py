"""A cluster under load: its members are replaced one by one, and large messages cross a slow line.

`POSTROAD_BEFORE` names the binary of release 0.7, with which the members begin.
"""

import itertools
import threading

from harness import Cluster, Refused, eventually, proves
from harness.broker import BEFORE, BINARY
from harness.cluster import FAILOVER_S


class Producer(threading.Thread):
    """Sends numbers to the queue q at one member after the other, each until it is confirmed."""

    def __init__(self, members):
        super().__init__(daemon=True)
        self.members, self.confirmed, self.ends = members, 0, threading.Event()

    def run(self):
        for member in itertools.cycle(self.members):
            try:
                sender = member.connect().sender("q")
                while not self.ends.is_set():
                    sender.send(f"{self.confirmed:<40000}", id=f"m{self.confirmed}", durable=True)
                    self.confirmed += 1
                return
            except (OSError, Refused):
                if self.ends.wait(0.02):
                    return

    def await_more(self):
        """Waits for more than a checkpoint's worth of messages."""
        enough = self.confirmed + 40
        eventually(lambda: self.confirmed >= enough, True, FAILOVER_S)


def test_members_are_upgraded_one_by_one_under_load(make_broker, machines):
    def make_member(words):
        member = make_broker(arguments=words, machine=machines.add(), start=False)
        member.config.write_text(member.config.read_text().replace('"8MiB"', '"1MiB"\ncheckpoint_every = "1MiB"'))
        member.program = BEFORE
        return member.start()

    c = Cluster(make_member)
    c.leader().queues("q", publisher_dedupe="message-id")
    producer = Producer(c.members)
    producer.start()
    try:
        # The leader comes second: old members follow a new leader, and a new member an old one.
        one, other = c.followers()
        for member in (one, c.leader(), other):
            producer.await_more()
            assert member.stop() == 0
            member.program = BINARY
            member.start()
            eventually(lambda: c.shown(member).get("reached"), True, FAILOVER_S)
            eventually(lambda: one.api.call("POST", "members", c.shown(one).get("member"), "lead").status, 200, FAILOVER_S)
        producer.await_more()
    finally:
        producer.ends.set()
        producer.join()
    c.await_whole()
    ((level, differs),) = {(member["level"], member["differs"]) for member in c.listed()}
    assert level > 0 and not differs
    c.kill_leader()
    depth = c.leader().depth("q", "queues")
    assert depth - producer.confirmed in (0, 1)
    assert [int(body.strip()) for body in c.leader().connect().receiver("q").accept(depth)] == list(range(depth))
    proves("MEM-5", "MEM-6")


def test_a_member_of_an_older_release_is_refused(make_broker):
    """The request is that of release 0.6."""
    founder = make_broker(auto_create=True)
    info = {"address": "http://127.0.0.1:1", "version": "0.6.0", "formats": [2, 4], "level": 5, "secure": False}
    refused = founder.api.call("POST", "members", body={"info": info, "found_at": founder.api.root})
    assert refused.status in range(400, 500) and "0.8" in refused.message, refused
    assert founder.await_ready().cli("send", "jobs", "kept").returncode == 0
    proves("MEM-5")


def test_a_message_that_takes_seconds_to_reach_the_members_deposes_no_leader(make_cluster, machines):
    c = make_cluster()
    leader = c.leader()
    leader.queues("q")
    if not machines.missing:
        leader.machine.slow_down("16mbit")
    leader.connect().sender("q").send(b"x" * 3_000_000, durable=True)
    assert "no longer the leader" not in leader.tail()
    assert not any("the leader is unreachable" in member.tail(3) for member in c.followers())
    if not machines.missing:
        proves("MEM-12")

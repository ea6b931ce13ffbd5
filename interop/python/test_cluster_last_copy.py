"""A cluster keeps the last sound copy of what it has confirmed."""

import shutil

from harness import eventually
from harness.cluster import FAILOVER_S


def test_a_claimed_broker_takes_no_messages(make_cluster):
    cluster = make_cluster()
    first = cluster.members[0]
    first.kill()
    shutil.rmtree(first.data)
    first.start()
    eventually(lambda: "standalone broker refuses messages" in first.cli("send", "DLQ", "x").stderr, True, FAILOVER_S)


def test_a_recovered_member_starts_with_join_in_its_file(make_cluster):
    cluster = make_cluster()
    last = cluster.leader()
    last.queues("q")
    # Two followers alone could confirm the message before the leader's disk has it.
    first, second = cluster.followers()
    first.kill()
    last.connect().sender("q").send("kept", durable=True)
    for member in (last, second):
        member.kill()
    last.arguments = []
    last.configure('[cluster]\njoin = ["127.0.0.1:1"]')
    assert last.cli("recover", "--data-dir", str(last.data)).returncode == 0
    assert last.start().depth("q", "queues") == 1


def test_a_damaged_member_is_salvaged_as_a_single_broker(make_cluster):
    cluster = make_cluster()
    last = cluster.leader()
    last.queues("q")
    sender = last.connect().sender("q")
    for body in ("first", "damaged one", "third"):
        sender.send(body, durable=True)
    cluster.await_whole()
    for member in cluster.members:
        member.kill()
    for file in last.data.glob("*.seg"):
        file.write_bytes(file.read_bytes().replace(b"damaged one", bytes(11)))
    assert "was a member of a cluster" in last.cli("journal", "salvage", str(last.data)).stdout
    last.arguments = []
    assert [message.body for message in last.start().connect().receiver("q", credit=5).take(2)] == ["first", "third"]


def test_a_member_that_is_far_behind_catches_up_from_one_that_cannot_lead_without_it(make_cluster):
    cluster = make_cluster()
    leader = cluster.leader()
    behind, other = cluster.followers()
    leader.queues("q")
    behind.kill()
    sender = leader.connect().sender("q")
    # More than a member keeps of the log in memory.
    for _ in range(70):
        sender.send(bytes(1 << 20), durable=True)
    leader.kill()
    behind.start()
    eventually(lambda: other.cli("send", "q", "x").returncode, 0, 3 * FAILOVER_S)
    assert other.depth("q", "queues") == 71

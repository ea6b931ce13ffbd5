"""Peers and members that run release 0.7, from `POSTROAD_BEFORE`, at a lower `compatibility`: they are refused, and lose nothing."""

import pytest

from harness import Cluster, await_idle, eventually, proves
from harness.broker import BEFORE, BINARY
from harness.cluster import FAILOVER_S
from keep_migrations import append, link, publish, subscribe, subscriber, three

QUEUE = '[[queue]]\nname = "jobs"\n'


@pytest.fixture
def make_old(make_broker):
    """Release 0.7 at a value, not started."""
    def make(value, config=QUEUE, arguments=(), **options):
        broker = make_broker(config, arguments, broker=f'compatibility = "{value}"', start=False, **options)
        broker.arguments += ["--compatibility", value]
        broker.program = BEFORE
        return broker

    return make


def upgrade(broker):
    assert broker.stop() == 0
    broker.program = BINARY
    broker.start()


def link_alarms(broker):
    return [alarm for alarm in broker.api.must("GET", "overview")["alarms"] if alarm["code"].startswith("LINK_")]


@pytest.mark.parametrize("value", ["0.3", "0.6"])
@pytest.mark.parametrize("connects", ["new", "old"])
def test_a_peer_is_refused_until_its_upgrade_and_messages_wait_at_both_ends(make_old, connects, value):
    new, old = both = make_old(value, name="hamburg"), make_old(value, name="munich")
    caller, called = both if connects == "new" else reversed(both)
    append(caller, link(called.name, called))
    called.start()
    caller.start()
    for broker in both:
        subscribe(broker, f"news/{broker.name}")
    eventually(lambda: caller.link_state(called.name), "running")
    await_idle(*both)
    upgrade(new)

    # The side that accepts logs the code. The side that connects shows only the reason.
    if called is new:
        eventually(lambda: "code=LINK_PEER_MISMATCH" in new.tail())
    else:
        eventually(lambda: f"compatibility {value}" in new.show("links", old.name)["reason"])
    for here, there in (both, reversed(both)):
        here.connect().sender(f"jobs@{there.name}").send_all(three(here.name), durable=True)
        publish(here, f"news/{there.name}")
    eventually(lambda: any(old.name in str(alarm) and "0.8" in str(alarm) for alarm in link_alarms(new)), True, 60)
    assert new.link_state(old.name) != "running"
    assert [broker.depths("queue:jobs", "queue:DLQ") for broker in both] == [[0, 0]] * 2

    upgrade(old)
    for here, there in (both, reversed(both)):
        receivers = [there.connect().receiver("jobs"), subscriber(there, f"news/{there.name}")]
        assert [receiver.accept(3) for receiver in receivers] == [three(here.name), three(f"news/{there.name}")]
        await_idle(*both)
        assert [receiver.drain() for receiver in receivers] == [[], []]
    # The warning of a refused connection stays until an operator clears it.
    new.api.must("POST", "links", old.name, "start")
    eventually(lambda: link_alarms(new), [])
    proves("LNK-1")


@pytest.mark.parametrize("how", ["stop", "kill"])
@pytest.mark.parametrize("value", ["0.2", "0.3", "0.6"])
def test_a_cluster_is_stopped_upgraded_and_started(make_old, make_broker, value, how):
    peer = make_old(value, name="B").start()
    config = QUEUE + link("B", peer, 'exclude = [{ kind = "topic", match = "hr.#" }]')
    c = Cluster(lambda words: make_old(value, config, words).start())
    subscribe(peer, "hr.pay", "open")
    eventually(lambda: {"hr.pay", "open"} <= {it["name"] for it in c.leader().api.must("GET", "network", "demand")["items"]})
    assert peer.stop() == 0
    eventually(lambda: c.leader().link_state("B") != "running")
    publish(c.leader(), "hr.pay", "open")
    c.leader().connect().sender("jobs").send_all(range(100), durable=True)
    for member in [*c.followers(), c.leader()]:
        getattr(member, how)()

    # The peer is first, so that the link can connect as soon as a member leads.
    peer.program = BINARY
    peer.start()
    for member in c.members:
        member.program = BINARY
        member.launch()
    for member in c.members:
        member.await_ready()
    c.await_whole()
    assert subscriber(peer, "open").accept(3) == three("open")
    peer.drop_clients()
    eventually(lambda: peer.api.must("GET", "clients")["items"], [])
    assert subscriber(peer, "hr.pay").drain() == []
    # The next leader has the result of the migration, and does not repeat it.
    c.come_back(c.kill_leader())
    assert c.leader().api.must("GET", "status")["record_level"] == 5
    assert not any(member["differs"] for member in c.listed())
    client = c.leader().connect()
    assert client.receiver("jobs").accept(100) == list(range(100))
    # From 0.5 on, the filter has excluded these publications from the start.
    excluded = three("hr.pay") if value < "0.5" else []
    eventually(lambda: c.leader().depth("DLQ", "queues"), len(excluded))
    assert [message.body for message in client.receiver("DLQ").drain()] == excluded


def segments(member):
    """The segments of the journal that are in use."""
    return {file.name: content for file in member.data.glob("*.seg") if (content := file.read_bytes().rstrip(b"\0"))}


def test_a_new_member_exits_without_data_beside_a_running_cluster_at_a_lower_value(make_old, make_broker):
    c = Cluster(lambda words: make_old("0.6", arguments=words).start())
    c.leader().connect().sender("jobs").send_all(three("jobs"), durable=True)
    newcomer = make_broker(QUEUE, ["--join", c.leader().api.root], start=False)
    newcomer.launch()
    assert newcomer.process.wait(FAILOVER_S) == 1 and "CHANGELOG.md" in newcomer.tail()
    assert not any(b"jobs 1" in content for content in segments(newcomer).values())
    c.await_whole()
    assert c.leader().connect().receiver("jobs").accept(3) == three("jobs")


def test_an_upgraded_member_exits_without_writing_beside_a_running_cluster_at_a_lower_value(make_old):
    c = Cluster(lambda words: make_old("0.6", arguments=words).start())
    member, _ = c.followers()
    assert member.stop() == 0
    c.leader().connect().sender("jobs").send_all(three("jobs"), durable=True)
    before = segments(member)
    member.program = BINARY
    member.launch()
    assert member.process.wait(FAILOVER_S) == 1 and "CHANGELOG.md" in member.tail()
    # Opening the journal begins a new segment. Nothing of the cluster may be in it.
    after = segments(member)
    assert before and before.items() <= after.items()
    assert not any(b"jobs 1" in content for content in after.values())

    member.program = BEFORE
    c.come_back(member)
    c.hand_over(member)
    assert member.api.must("GET", "status")["compatibility"] == "0.6"
    assert member.connect().receiver("jobs").accept(3) == three("jobs")
    proves("MEM-5")

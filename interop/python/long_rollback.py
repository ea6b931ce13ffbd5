"""From release 0.7 in `POSTROAD_BEFORE` to this build and back, under load: nothing is lost, and no backup is restored."""

import contextlib
import signal

import pytest

from harness import Cluster, eventually, freeze, proves
from harness.broker import BEFORE, BINARY
from harness.cluster import FAILOVER_S
from test_cluster_upgrade import Producer

QUEUE = '[[queue]]\nname = "q"\npublisher_dedupe = "message-id"\n'


@pytest.fixture
def make_old(make_broker):
    """Starts the earlier release. Frequent checkpoints make each binary read those of the other."""
    def make(arguments=(), **options):
        broker = make_broker(QUEUE, arguments, start=False, **options)
        broker.config.write_text(broker.config.read_text().replace('"8MiB"', '"1MiB"\ncheckpoint_every = "1MiB"'))
        broker.program = BEFORE
        return broker.start()

    return make


@contextlib.contextmanager
def load(*brokers):
    producer = Producer(brokers)
    producer.start()
    try:
        yield producer
        producer.await_more()
    finally:
        producer.ends.set()
        producer.join()


def replace_binary(brokers, program, producer, how="stop", settle=lambda _: None):
    """Restarts one broker after the other with this binary."""
    for broker in brokers:
        producer.await_more()
        # `restart` would close the producer's socket from this thread.
        getattr(broker, how)()
        broker.program = program
        broker.start()
        settle(broker)


def assert_all_arrive(broker, producer):
    """The message that was in flight at the end may be stored without its confirmation."""
    receiver = broker.connect().receiver("q")
    numbers = [int(body.strip()) for body in receiver.accept(producer.confirmed)]
    assert numbers == list(range(producer.confirmed))
    assert [int(message.body.strip()) for message in receiver.drain()] in ([], [producer.confirmed])


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_single_broker(make_old, how):
    broker = make_old()
    with load(broker) as producer:
        for program in (BINARY, BEFORE):
            replace_binary([broker], program, producer, how)
    assert_all_arrive(broker, producer)
    proves("CFG-11")


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_two_linked_brokers_are_upgraded(make_old, how):
    a, b = make_old(name="A"), make_old(name="B")
    a.link(b, static=[{"kind": "queue", "match": "q"}], prefetch=10_000)
    with load(a) as producer:
        replace_binary([a, b], BINARY, producer, how, lambda _: eventually(lambda: a.link_state("B"), "running"))
    eventually(lambda: b.depth("q", "queues") >= producer.confirmed)
    assert_all_arrive(b, producer)


def test_a_backlog_keeps_its_order_on_a_static_route_while_the_sender_crashes(make_broker):
    """Each start opens the flow for the messages in doubt before it has a route. The race that follows is rare, hence the repeats."""
    a, b = make_broker(QUEUE, name="A"), make_broker(QUEUE, name="B")
    a.link(b, static=[{"kind": "queue", "match": "q"}], prefetch=10_000)
    with load(a) as producer:
        for _ in range(40):
            freeze(b.process)
            try:
                eventually(lambda enough=producer.confirmed + 3: producer.confirmed >= enough)
                a.kill()
            finally:
                b.process.send_signal(signal.SIGCONT)
            a.start()
            eventually(lambda: a.link_state("B") == "running" and b.depth("q", "queues") > producer.confirmed - 10)
    eventually(lambda: b.depth("q", "queues") >= producer.confirmed)
    assert_all_arrive(b, producer)


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_cluster_is_rolled_back_before_its_last_member_is_upgraded(make_old, how):
    c = Cluster(make_old)
    upgraded, last = c.followers(), c.leader()

    def settle(member):
        eventually(lambda: c.shown(member).get("reached"), True, FAILOVER_S)

    def let_lead(member):
        eventually(lambda: member.api.call("POST", "members", c.shown(member).get("member"), "lead").status, 200, FAILOVER_S)
        producer.await_more()

    with load(*c.members) as producer:
        replace_binary(upgraded, BINARY, producer, how, settle)
        # Release 0.7 must read what a leader of this build has written.
        let_lead(upgraded[0])
        replace_binary(upgraded, BEFORE, producer, how, settle)
        let_lead(last)
    c.await_whole()
    assert not any(member["differs"] for member in c.listed())
    assert_all_arrive(c.leader(), producer)


def test_each_member_catches_up_from_the_journal_of_the_other_release(make_broker):
    def make_member(words):
        member = make_broker(QUEUE, words, start=False)
        member.program = BEFORE
        return member.start()

    c = Cluster(make_member)
    c.leader().queues("bulk")
    first, second, _ = c.members
    steps = [(first, BINARY), (second, BINARY), (first, BEFORE), (second, BEFORE)]
    with load(*c.members) as producer:
        for member, program in steps:
            assert member.cli("member", "can-stop", member.api.root, "--wait", "50s").returncode == 0
            assert member.stop() == 0
            producer.await_more()
            if member is first:
                if program == BEFORE:
                    eventually(lambda: second.api.call("POST", "members", c.shown(second).get("member"), "lead").status, 200, FAILOVER_S)
                    eventually(c.leader, second, FAILOVER_S)
                # More than a leader has in memory.
                sender = c.leader().connect().sender("bulk")
                for _ in range(70):
                    sender.send(bytes(1 << 20), durable=True)
            member.program = program
            member.start()
    c.hand_over(first)
    assert c.leader().depth("bulk", "queues") == 140
    assert_all_arrive(c.leader(), producer)

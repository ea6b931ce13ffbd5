"""From the release in `POSTROAD_BEFORE` to this build and back, under load: nothing is lost, and no backup is restored."""

import contextlib
import signal

import pytest

from harness import Cluster, eventually, freeze, proves
from harness.broker import BEFORE, BEFORE_VERSION, BINARY
from harness.cluster import FAILOVER_S
from test_cluster_upgrade import Producer

pytestmark = pytest.mark.compatibility("unset")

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


def there_and_back(brokers, producer, how, settle):
    """Returns the number of messages that were confirmed before the rollback."""
    for program in (BINARY, BEFORE):
        for broker in brokers:
            producer.await_more()
            # `restart` would close the producer's socket from this thread.
            getattr(broker, how)()
            broker.program = program
            broker.start()
            settle(broker)
        if program == BINARY:
            # Release 0.4 also reads the data of 0.5, until a feature raises the level.
            assert {broker.api.must("GET", "status")["oldest_release"] for broker in brokers} == {min(BEFORE_VERSION, "0.4")}
            before_rollback = producer.confirmed
    return before_rollback


def assert_all_arrive(broker, producer, ordered=None):
    """The message that was in flight at the end may be stored without its confirmation."""
    receiver = broker.connect().receiver("q")
    numbers = [int(body.strip()) for body in receiver.accept(producer.confirmed)]
    assert sorted(numbers) == list(range(producer.confirmed))
    ordered = producer.confirmed if ordered is None else ordered
    assert [number for number in numbers if number < ordered] == list(range(ordered))
    assert [int(message.body.strip()) for message in receiver.drain()] in ([], [producer.confirmed])


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_single_broker(make_old, how):
    broker = make_old()
    with load(broker) as producer:
        there_and_back([broker], producer, how, lambda _: None)
    assert_all_arrive(broker, producer)
    proves("CFG-11")


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_two_linked_brokers(make_old, how):
    a, b = make_old(name="A"), make_old(name="B")
    a.link(b, static=[{"kind": "queue", "match": "q"}], prefetch=10_000)
    with load(a) as producer:
        before_rollback = there_and_back([a, b], producer, how, lambda _: eventually(lambda: a.link_state("B"), "running"))
    eventually(lambda: b.depth("q", "queues") >= producer.confirmed)
    # Releases before 0.5 can send a new message ahead of the backlog when they start.
    assert_all_arrive(b, producer, None if BEFORE_VERSION >= "0.5" else before_rollback)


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


def test_a_cluster(make_old):
    c = Cluster(make_old)
    with load(*c.members) as producer:
        there_and_back(c.members, producer, "stop", lambda member: eventually(lambda: c.shown(member).get("reached"), True, FAILOVER_S))
    c.await_whole()
    assert not any(member["differs"] for member in c.listed())
    assert_all_arrive(c.leader(), producer)


if BEFORE_VERSION == "0.4":

    def test_a_leader_of_0_4_has_the_compatibility_that_the_founder_only_remembered(make_broker, make_old):
        founder = make_broker(QUEUE, broker='compatibility = "0.4"')
        founder.configure(QUEUE)
        founder.restart("stop")
        c = Cluster(make_old, [founder])
        for old in c.members[1:]:
            c.hand_over(old)
            assert old.api.must("GET", "status")["compatibility"] == "0.4"
            c.hand_over(founder)
            founder.api.must("POST", "config", "reload")

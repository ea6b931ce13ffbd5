"""The first start on data that 0.7 has written at a lower `compatibility`: no stored message is lost or stranded.

`keep_migrations.py` shows what each directory holds.
"""

import itertools
import json
import subprocess

import pytest

from harness import Refused, await_idle, eventually, kept, proves
from harness.standby import must
from harness.stomp import Program
from keep_migrations import SELECTOR, VIRTUAL_QUEUE, append, stomp_subscriber, subscriber, three

CHECKS = {}
# The changes whose migration writes to the data directory of A.
MIGRATED = ["literal-names", "pattern-spellings", "peer-include", "inherited-off", "network-dedupe"]
# The objects that `upgrade check` names at A. It names none for the other changes.
AFFECTED = {
    "pattern-spellings": [("link", "B")],
    "peer-include": [("link", "B.to-a")],
    "virtual-topic-rule": [("link", "B")],
}
UNAFFECTED = ["stored-pattern", "leading-slash", "durable-finds-object", "transmission-priority", "channels-take-publications"]
MOST_LOG_LINES = 100


def check(*changes):
    """Registers the function that gets the running brokers of a directory, and asserts that their backlog is whole."""
    def register(function):
        CHECKS.update(dict.fromkeys(changes, function))
        return function

    return register


def bodies(receiver):
    return [message.body for message in receiver.drain()]


def stored(broker, queue):
    return bodies(broker.connect().receiver(queue, capability="queue"))


def backlog(broker, topic, **options):
    """The messages of a durable subscription, whose subscriber then disconnects."""
    found = bodies(subscriber(broker, topic, **options))
    broker.drop_clients()
    eventually(lambda: broker.api.must("GET", "clients")["items"], [])
    return found


@check("unseen-identifiers")
def stored_selectors_are_accepted(a):
    with pytest.raises(Refused) as refused:
        a.connect().receiver("news", capability="topic", name="new", durable=True, selector=SELECTOR)
    assert refused.value.reason == "FILTER_SYNTAX"
    for topic, published in [("orders", "orders"), ("news", "news"), ("rates/#", "rates/eu")]:
        assert backlog(a, topic, selector=SELECTOR) == three(published)
    assert backlog(a, "plain") == three("plain")


@check("literal-names")
def the_subscriber_of_a_name_with_options_keeps_its_backlog(a):
    program = stomp_subscriber(a)
    Program(a).send("/topic/news", "later", persistent="true")
    assert program.take(4) == [*three("news"), "later"]
    assert bodies(subscriber(a, "topic://prices", name="desk")) == three("prices")


def assert_only_open_crosses(a, b, private):
    assert subscriber(b, "open").accept(3) == three("open")
    await_idle(a, b)
    assert (stored(a, "DLQ"), stored(b, "DLQ")) == (three(private), [])
    b.drop_clients()
    eventually(lambda: b.api.must("GET", "clients")["items"], [])
    assert backlog(b, private) == []


@check("pattern-spellings", "peer-include")
def excluded_publications_are_dead_letters(a, b):
    assert_only_open_crosses(a, b, "hr.pay")


@check("stored-pattern")
def a_pattern_that_no_file_defines_stays_literal_and_raises_an_alarm(a, b):
    assert subscriber(b, "hr.pay").accept(3) == three("hr.pay")
    eventually(lambda: [alarm["code"] for alarm in a.api.must("GET", "overview")["alarms"]], ["LINK_WARNED"])
    a.api.must("PATCH", "links", "B", body={"exclude": [{"kind": "topic", "match": "hr.#"}]})
    assert a.api.must("GET", "status")["links_warned"] == []


@check("inherited-off")
def the_backlog_of_a_channel_that_is_switched_off_is_dead_letters(a, b):
    assert_only_open_crosses(a, b, "hr")


@check("network-dedupe")
def stored_messages_with_the_same_id_both_arrive(a, b):
    receiver = b.connect().receiver("jobs")
    assert receiver.accept(2) == ["of B", "of A"]
    # Messages that are sent after the upgrade are checked for duplicates.
    b.connect().sender("jobs").send("second of B", id="2", durable=True)
    for body, message_id in [("second of A", "2"), ("last", "3")]:
        a.connect().sender("jobs").send(body, id=message_id, durable=True)
    assert receiver.accept(2) == ["second of B", "last"]


@check("virtual-topic-rule")
def the_backlog_of_a_virtual_topic_arrives_once(a, b):
    receiver = b.connect().receiver(VIRTUAL_QUEUE, capability="queue")
    assert receiver.accept(6) == three("stored") + three("queued")
    await_idle(a, b)
    assert bodies(receiver) == []


@check("leading-slash")
def both_queues_keep_their_messages(a):
    assert [stored(a, queue) for queue in ("eur/q", "/eur/q")] == [three("eur/q"), three("/eur/q")]


@check("durable-finds-object")
def the_subscription_and_the_named_object_keep_their_backlogs(a):
    assert backlog(a, "orders", name="billing") == three("orders")
    assert bodies(a.connect().receiver("orders::billing")) == ["before the subscriber", *three("orders")]


@check("inbound-include")
def addressed_messages_arrive(_, b):
    assert b.connect().receiver("jobs").accept(3) == three("jobs")


@check("transmission-priority")
def the_transmission_queue_keeps_its_backlog_and_has_priorities(a, b):
    assert b.connect().receiver("jobs").accept(3) == three("bulk")
    await_idle(a, b)
    a.api.must("POST", "links", "B", "stop")
    sender = a.connect().sender("jobs@B")
    sender.send("bulk", priority=1)
    sender.send("urgent", priority=9)
    a.api.must("POST", "links", "B", "start")
    assert b.connect().receiver("jobs").accept(2) == ["urgent", "bulk"]


@check("channels-take-publications")
def the_channel_keeps_its_backlog_and_gets_publications(a, b):
    receiver = subscriber(b, "news")
    await_idle(a, b)
    a.connect().sender("topic://news").send("of A", durable=True)
    assert receiver.accept(4) == [*three("news"), "of A"]


@check("process-patterns")
def only_a_vacant_queue_is_deleted(a):
    eventually(lambda: a.api.call("GET", "queues", "tmp.empty").status, 404)
    assert stored(a, "tmp.full") == three("tmp.full")


@pytest.fixture
def unpack(make_broker):
    return lambda change: kept.unpack(kept.MIGRATIONS / f"{change}.tar.gz", make_broker)


def assert_whole(change, brokers):
    for broker in reversed(brokers):
        assert broker.start().api.must("GET", "status")["record_level"] == 5
    CHECKS[change](*brokers)


def upgrade_check(broker):
    return json.loads(must(broker, "upgrade", "check", str(broker.data), "--config", str(broker.config), "--json"))


def files(broker):
    return {file.name: file.read_bytes() for file in broker.data.glob("*") if file.is_file()}


def test_each_directory_has_a_check():
    assert {archive.name.removesuffix(".tar.gz") for archive in kept.MIGRATIONS.iterdir()} == set(CHECKS)


@pytest.mark.parametrize("change", CHECKS)
def test_the_first_start_loses_and_strands_nothing(change, unpack):
    assert_whole(change, unpack(change))
    proves("CFG-11")


@pytest.mark.parametrize("change", CHECKS)
def test_upgrade_check_names_only_affected_objects_and_writes_nothing(change, unpack):
    a, *_ = unpack(change)
    before = files(a)
    report = upgrade_check(a)
    must(a, "journal", "verify", str(a.data))
    assert before and files(a) == before
    assert set(report) == {"version", "folder", "stores", "messages", "stopped", "migration"}
    steps = report["migration"]
    assert all(set(step) == {"change", "noun", "name", "effect"} and step["change"] == change for step in steps), steps
    if change in AFFECTED or change in UNAFFECTED:
        assert [(step["noun"], step["name"]) for step in steps] == AFFECTED.get(change, [])
    if change in [*MIGRATED, "unseen-identifiers"]:
        assert steps and not [step for step in steps if "open" in step["name"] or "plain" in step["name"]], steps
    text = must(a, "upgrade", "check", str(a.data), "--config", str(a.config))
    assert [step for step in steps if step["name"] not in text] == []


def test_upgrade_check_names_a_link_whose_stored_pattern_stays_literal(unpack):
    a, _ = unpack("stored-pattern")
    assert [(it["noun"], it["name"]) for it in upgrade_check(a)["stopped"]] == [("link", "B")]
    proves("NET-607")


@pytest.mark.parametrize("change", [*MIGRATED, "unseen-identifiers", "virtual-topic-rule"])
def test_a_second_start_changes_nothing(change, unpack):
    a, *_ = brokers = unpack(change)

    def state_after_a_start():
        a.start()
        stores = {it["name"]: it["depth"] for kind in ("queues", "channels") for it in a.api.must("GET", kind)["items"]}
        state = stores, must(a, "config", "export")
        assert a.stop() == 0
        report = upgrade_check(a)
        assert report["migration"] == []
        return state, report

    assert state_after_a_start() == state_after_a_start()
    assert_whole(change, brokers)


def test_an_isolated_first_start_leaves_the_migration_to_the_next_one(unpack):
    a, *_ = unpack("literal-names")
    usual, a.arguments = a.arguments, [*a.arguments, "--isolated"]
    assert a.start().stop() == 0
    a.arguments = usual
    Program(a.start()).send("/topic/news?x=1", "later", persistent="true")
    assert stomp_subscriber(a).take(4) == [*three("news"), "later"]


def kill_at_log_line(broker, count):
    """Starts a broker, and kills it when it has logged this many lines. Returns whether it was serving by then."""
    serve = [broker.program, "serve", "--config", broker.config, "--data-dir", broker.data]
    with subprocess.Popen(serve, cwd=broker.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        try:
            return any(b" serving " in line for line in itertools.islice(process.stdout, count))
        finally:
            process.kill()


def kill_at_write(broker, count):
    """Starts a broker, and kills it when its journal has changed this many times. Returns whether it was serving by then."""
    def look():
        return {file.name: file.stat().st_mtime_ns for file in broker.data.glob("*.seg")}

    last = look()
    broker.launch()
    # `eventually` would pause for longer than a migration takes. The loop ends with the start, at the latest.
    while count and broker.process.poll() is None and not (broker.log.exists() and " serving " in broker.log.read_text()):
        if (now := look()) != last:
            last, count = now, count - 1
    assert broker.process.poll() is None, broker.tail()
    broker.kill()
    return count > 0


@pytest.mark.parametrize("change", MIGRATED)
def test_starts_that_are_killed_one_after_the_other_lose_nothing(change, unpack):
    brokers = unpack(change)
    for broker in brokers:
        kill_at_write(broker, 1)
        assert any(kill_at_log_line(broker, count) for count in range(1, MOST_LOG_LINES))
    assert_whole(change, brokers)


@pytest.mark.long
@pytest.mark.parametrize("kill", [kill_at_log_line, kill_at_write])
@pytest.mark.parametrize("change", CHECKS)
def test_a_kill_at_any_point_of_the_first_start_loses_nothing(change, kill, unpack):
    for count in range(1, MOST_LOG_LINES):
        brokers = unpack(change)
        were_serving = [kill(broker, count) for broker in brokers]
        assert_whole(change, brokers)
        for broker in brokers:
            broker.end()
        if all(were_serving):
            return
    pytest.fail("the first start did not end")


@pytest.mark.parametrize("change", MIGRATED)
def test_a_file_without_the_key_is_migrated_alike(change, unpack):
    brokers = unpack(change)
    for broker in brokers:
        lines = broker.config.read_text().splitlines(keepends=True)
        broker.config.write_text("".join(line for line in lines if not line.startswith("compatibility")))
    assert_whole(change, brokers)


def test_a_misplaced_wildcard_in_the_file_stops_the_start_before_the_migration(unpack):
    a, _ = brokers = unpack("pattern-spellings")
    valid, before = a.config.read_text(), files(a)
    append(a, '[[authority]]\nwho = "anyone"\nqueue = "orders*"\nallow = ["send"]\n')
    a.launch()
    assert a.process.wait(60) != 0 and "orders*" in a.tail()
    assert files(a) == before
    a.config.write_text(valid)
    assert_whole("pattern-spellings", brokers)
    proves("WC-10")

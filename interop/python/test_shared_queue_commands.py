"""`queue show`, `purge`, `move` and `export` on a queue whose messages are at several brokers."""

import json
import signal
import time

import pytest

from harness import await_idle, eventually, freeze, proves


@pytest.fixture
def line(make_broker):
    """Brokers A, B and C in a line. They hold 1, 2 and 3 messages of `jobs`, and the link to C excludes `INBOX`."""
    brokers = a, b, c = [make_broker(name=name) for name in "ABC"]
    for count, broker in enumerate(brokers, 1):
        broker.queues("jobs", "INBOX")
        for queue in ("jobs", "INBOX"):
            broker.connect().sender(queue).send_all(["x"] * count)
    b.link(a, operators="manage")
    c.link(b, operators="manage", exclude=[{"kind": "queue", "match": "INBOX"}])
    await_idle(*brokers)
    return brokers


def depths(brokers, queue):
    return [broker.api.must("GET", "queues", queue)["depth"] for broker in brokers]


def test_commands_name_the_brokers_with_further_messages(line):
    for command in (["export", "jobs"], ["move", "jobs", "INBOX", "--all"], ["purge", "jobs", "--all"]):
        done = line[0].cli("queue", *command)
        assert done.returncode == 0 and "other brokers hold messages for 'jobs': B (2), C (3)" in done.stderr, done.stderr
    assert depths(line, "jobs") == [0, 2, 3]
    proves("NET-1108")


def test_a_network_purge_leaves_an_unrelated_queue_of_that_name(line):
    assert json.loads(line[0].cli("queue", "purge", "INBOX", "--all", "--network", "--json").stdout)["purged"] == 3
    assert depths(line, "INBOX") == [0, 0, 3]


def test_a_network_purge_says_what_stays_in_delivery(line):
    line[2].connect().receiver("jobs").receive()
    eventually(lambda: depths(line, "jobs"), [0, 0, 6])
    done = line[2].cli("queue", "purge", "jobs", "--filter", "FALSE", "--network")
    assert done.returncode == 0 and "consumer were skipped: 1" in done.stderr, done.stderr
    done = line[0].cli("queue", "purge", "jobs", "--all", "--network")
    assert done.returncode == 0 and "other brokers hold messages for 'jobs': C (1)" in done.stderr, done.stderr


def test_a_network_move_collects_the_messages_at_one_broker(line):
    line[0].queues("later")
    done = line[0].cli("queue", "move", "jobs", "later", "--all", "--network")
    assert done.stdout.splitlines() == ["1 resent here", "2 resent at B", "3 resent at C"], done.stderr
    eventually(lambda: depths(line[:1], "later"), [6])
    assert depths(line, "jobs") == [0, 0, 0]


def test_a_network_purge_fails_for_a_broker_that_refuses_or_is_down(line):
    a, b, c = line
    # The links towards A let no operators manage.
    done = c.cli("queue", "purge", "jobs", "--all", "--network")
    assert done.returncode == 1 and "messages may remain on these brokers: A (" in done.stderr, done.stderr
    assert depths(line, "jobs") == [1, 2, 0]
    c.stop()
    done = a.cli("queue", "purge", "jobs", "--all", "--network")
    assert done.returncode == 1 and "messages may remain on these brokers: C (" in done.stderr, done.stderr
    assert depths([a, b], "jobs") == [0, 0]


def test_a_network_move_needs_a_destination_that_exists(make_broker):
    a, b = make_broker(name="A", auto_create=True), make_broker(name="B")
    a.queues("jobs")
    b.queues("jobs")
    b.link(a, operators="manage")
    b.connect().sender("jobs").send("x")
    done = a.cli("queue", "move", "jobs", "later", "--all", "--network")
    assert done.returncode == 1 and "create the queue first" in done.stderr, done.stderr
    assert depths([b], "jobs") == [1]


def test_a_network_purge_leaves_a_transmission_queue_of_that_name(line):
    a, b, _ = line
    a.queues("far")
    b.api.must("PUT", "links", "far", body={"address": [a.url], "to": "far", "enabled": False})
    b.connect().sender("jobs@far").send("x")
    done = a.cli("queue", "purge", "far", "--all", "--network")
    assert done.stdout.splitlines() == ["0 removed here"], done.stderr
    assert depths([b], "far") == [1]


def test_an_unreachable_broker_counts_only_if_it_could_hold_the_queue(line):
    a, b, c = line
    c.stop()
    await_idle(a, b)
    for broker, queue, code in ((b, "INBOX", 0), (a, "INBOX", 0), (a, "jobs", 1)):
        done = broker.cli("queue", "export" if broker is b else "purge", queue, "--network", *([] if broker is b else ["--all"]))
        assert done.returncode == code, done.stderr


def test_a_broker_that_hangs_delays_a_plain_purge_only_briefly(line):
    a, b, c = line
    freeze(c.process)
    try:
        began = time.monotonic()
        done = a.cli("queue", "purge", "jobs", "--all")
        took = time.monotonic() - began
    finally:
        c.process.send_signal(signal.SIGCONT)
    assert done.returncode == 0 and "C (request timed out)" in done.stderr, done.stderr
    assert took < 2.5
    assert depths([a, b], "jobs") == [0, 2]


def test_a_network_export_has_the_whole_messages_of_all_brokers(line, tmp_path):
    a, _, c = line
    large = "y" * 300_000
    c.connect().sender("jobs").send(large, durable=True, priority=7, group_id="g", properties={"n": 1})
    done = a.cli("queue", "export", "jobs", str(tmp_path / "jobs.jsonl"), "--network")
    assert done.returncode == 0 and "other brokers hold" not in done.stderr, done.stderr
    lines = [json.loads(it) for it in (tmp_path / "jobs.jsonl").read_text().splitlines()]
    assert sorted(it["body"] for it in lines) == ["x"] * 6 + [large]
    assert depths(line, "jobs") == [1, 2, 4]
    (only,) = a.cli("queue", "export", "jobs", "--network", "--filter", "n = 1").stdout.splitlines()
    assert json.loads(only) == json.loads(c.cli("queue", "export", "jobs", "--filter", "n = 1").stdout) | {"amqp": json.loads(only)["amqp"]}
    a.queues("copy")
    assert a.cli("queue", "import", "copy", str(tmp_path / "jobs.jsonl")).returncode == 0
    assert depths([a], "copy") == [7]
    c.stop()
    done = a.cli("queue", "export", "jobs", "--network")
    assert done.returncode == 1 and len(done.stdout.splitlines()) == 3 and "these brokers: C (" in done.stderr, done.stderr


def test_network_commands_work_at_a_broker_without_the_queue(line, make_broker):
    hub = make_broker(name="hub")
    line[0].link(hub, operators="manage")
    eventually(lambda: json.loads(hub.cli("queue", "show", "jobs", "--network", "--json").stdout or "{}").get("network_depth"), 6)
    assert len(hub.cli("queue", "export", "jobs", "--network").stdout.splitlines()) == 6
    assert json.loads(hub.cli("queue", "purge", "jobs", "--all", "--network", "--json").stdout)["purged"] == 6
    assert "there is no queue 'typo'" in hub.cli("queue", "purge", "typo", "--all", "--network").stderr


def test_a_paused_queue_on_the_route_is_named_as_the_reason(line):
    a, b, c = line
    assert b.cli("queue", "pause", "jobs").returncode == 0
    consumer = c.connect().receiver("jobs")
    eventually(lambda: [it["messages"] for it in b.api.must("GET", "network", "resting")["items"] if it["queue"] == "jobs"], [2])
    assert "paused here" in b.cli("net", "stuck").stdout
    assert b.cli("queue", "resume", "jobs").returncode == 0
    assert len(consumer.accept(6)) == 6
    eventually(lambda: depths([a, b], "jobs"), [0, 0])


@pytest.mark.parametrize(("settings", "facts"), [({"exclusive": True}, {}), ({}, {"group_id": "g"})])
def test_network_commands_keep_the_order_of_messages_along_a_route(make_broker, settings, facts):
    brokers = a, b, c = [make_broker(name=name) for name in "ABC"]
    for broker in brokers:
        broker.queues("jobs", "later", **settings)
    b.link(a, operators="manage")
    c.link(b, operators="manage")
    c.connect().receiver("jobs", credit=0)
    sender = a.connect().sender("jobs")
    for first, holder in enumerate((c, b, a)):
        for number in (2 * first, 2 * first + 1):
            sender.send(str(number), durable=True, **facts)
        eventually(lambda first=first: depths(brokers, "jobs"), [0] * (2 - first) + [2] * (first + 1))
        assert holder.cli("queue", "pause", "jobs").returncode == 0
    for broker in brokers:
        done = broker.cli("queue", "export", "jobs", "--network")
        assert [json.loads(it)["body"] for it in done.stdout.splitlines()] == list("012345"), done.stderr
        done = broker.cli("queue", "move", "jobs", "later", "--all", "--network")
        assert done.returncode == 1 and "(oldest first): C (2), B (2), A (2)" in done.stderr, done.stderr
    for count, name in enumerate("CBA", 1):
        done = a.cli("queue", "move", "jobs", "later@A", "--all", "--at", name)
        assert done.returncode == 0, done.stderr
        eventually(lambda: depths([a], "later"), [2 * count])
    assert a.connect().receiver("later", credit=6).accept(6) == list("012345")


def test_a_network_move_checks_a_destination_at_another_broker(line):
    done = line[0].cli("queue", "move", "jobs", "typo@C", "--all", "--network")
    assert done.returncode == 1 and "'typo@C' does not exist there" in done.stderr, done.stderr
    assert depths(line, "jobs") == [1, 2, 3]

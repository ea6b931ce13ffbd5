"""Triggering: trigger messages on an initiation queue, and `postroad trigger-monitor`."""

import json
import os
import subprocess
import sys

import pytest

from harness import Coordinator, eventually, proves
from harness.broker import BINARY
from harness.cluster import Cluster
from harness.rest import Rest


def define(broker, name="WORK", **trigger):
    broker.queues(name, trigger={"initiation_queue": "INIT", **trigger})


def written(broker):
    """How many trigger messages there have been."""
    return broker.show("queues", "INIT")["last_event_id"]


@pytest.fixture
def client(broker):
    """A client that holds the initiation queue open, and takes nothing from it."""
    broker.queues("INIT")
    client = broker.connect()
    client.monitor = client.receiver("INIT")
    return client


def test_first_fires_once_and_again_when_the_last_consumer_leaves_messages(broker, client):
    define(broker, process="BILL", data="d", application_type=6, application_id="/opt/bill", environment_data="e", user_data="ü")
    sender = client.sender("WORK")
    sender.send_all([1, 2])
    assert written(broker) == 1
    assert client.monitor.receive().properties == {
        "postroad_msg_type": "trigger", "postroad_trigger_queue": "WORK", "postroad_trigger_process": "BILL",
        "postroad_trigger_data": "d", "postroad_trigger_application_type": 6, "postroad_trigger_application_id": "/opt/bill",
        "postroad_trigger_environment_data": "e", "postroad_trigger_user_data": "ü", "postroad_trigger_broker": "A",
    }
    one, other = client.receiver("WORK"), client.receiver("WORK")
    assert one.accept(2) == [1, 2]
    sender.send(3)
    one.close()
    assert written(broker) == 1
    other.close()
    eventually(lambda: written(broker), 2)
    proves("TRG-2", "TRG-3", "TRG-5")


@pytest.mark.parametrize(("trigger", "expected"), [
    ({"type": "every"}, [1, 2, 3, 4, 5]),
    ({"type": "every", "min_priority": 5}, [0, 1, 1, 2, 3]),
    ({"type": "first", "min_priority": 5}, [0, 1, 1, 1, 1]),
    ({"type": "depth", "depth": 3}, [0, 0, 1, 1, 1]),
    ({"type": "depth", "depth": 2, "min_priority": 5}, [0, 0, 0, 1, 1]),
    ({"type": "off"}, [0, 0, 0, 0, 0]),
])
def test_type_depth_and_priority_decide(broker, client, trigger, expected):
    define(broker, **trigger)
    sender, seen = client.sender("WORK"), []
    for priority in (4, 5, 0, 9, 7):
        sender.send("x", priority=priority)
        seen.append(written(broker))
    assert seen == expected
    proves("TRG-2")


def test_the_interval_repeats_a_trigger_that_started_nothing(broker, client):
    define(broker, interval="20ms")
    sender = client.sender("WORK")
    eventually(lambda: (sender.send("x"), written(broker) >= 2)[1], True)


def test_only_a_commit_triggers_and_a_rollback_without_a_consumer_triggers_again(broker, client):
    define(broker)
    coordinator, sender = Coordinator(client), client.sender("WORK")
    undone, done = coordinator.begin(), coordinator.begin()
    undone.send(sender, "a")
    done.send(sender, "b")
    undone.roll_back()
    assert written(broker) == 0
    done.commit()
    assert written(broker) == 1
    receiver, taking = client.receiver("WORK"), coordinator.begin()
    taking.accept(receiver.receive())
    receiver.close()
    assert written(broker) == 1
    taking.roll_back()
    eventually(lambda: written(broker), 2)
    proves("TRG-3")


def test_a_new_trigger_and_a_resumed_or_undeleted_queue_act_on_waiting_messages(broker, client):
    broker.queues("WORK")
    client.sender("WORK").send("x")
    define(broker)
    eventually(lambda: written(broker), 1)
    assert client.monitor.accept(1) == ["WORK"]
    client.round_trip()
    broker.api.must("PATCH", "queues", "WORK", body={"capacity": 9})
    broker.api.must("PATCH", "queues", "WORK", body={"paused": True})
    assert written(broker) == 1
    broker.api.must("PATCH", "queues", "WORK", body={"paused": False})
    eventually(lambda: written(broker), 2)
    client.receiver("WORK")
    broker.api.must("DELETE", "queues", "WORK", query="?force=true&discard=true")
    assert written(broker) == 2
    assert client.monitor.accept(1) == ["WORK"]
    client.round_trip()
    assert broker.cli("undelete", "WORK").returncode == 0
    eventually(lambda: written(broker), 3)


def test_a_crash_neither_loses_nor_duplicates_a_trigger(broker, client):
    for name in ("WORK", "UNWATCHED"):
        define(broker, name)
    client.sender("WORK").send("x", durable=True)
    broker.restart()
    client = broker.connect()
    client.sender("UNWATCHED").send("x", durable=True)
    assert broker.depth("INIT", "queues") == 1
    assert client.receiver("INIT").accept(2) == ["WORK", "UNWATCHED"]
    eventually(lambda: broker.depth("INIT", "queues"), 0)
    proves("TRG-4")


@pytest.mark.parametrize("honour_capacity", [True, False])
def test_a_full_initiation_queue_delays_triggers_and_refuses_no_message(broker, client, honour_capacity):
    broker.queues("INIT", capacity=1, honour_capacity=honour_capacity)
    define(broker, type="every")
    client.sender("WORK").send_all([1, 2, 3], durable=True)
    assert written(broker) == 1
    assert [client.monitor.accept(1) for _ in range(3)] == [["WORK"]] * 3
    assert broker.tail().count("trigger message delayed") >= 1
    proves("TRG-6")


def test_queues_that_name_each_other_do_not_loop(broker, client):
    define(broker, type="every")
    broker.queues("INIT", trigger={"type": "every", "initiation_queue": "WORK"})
    client.receiver("WORK")
    client.sender("WORK").send("x")
    assert written(broker) == 0
    eventually(lambda: "set initiation_queue to an ordinary queue" in broker.tail(), True)


def test_a_rejected_trigger_message_does_not_trigger_its_dead_letter_queue(broker, client):
    define(broker, "DLQ", type="every")
    client.sender("DLQ").send("x")
    client.monitor.receive().reject()
    client.round_trip()
    eventually(lambda: broker.depth("DLQ", "queues"), 2)
    assert written(broker) == 1


def test_messages_and_triggers_cross_links(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    for broker in (a, b):
        broker.queues("INIT")
    define(b)
    a.link(b)
    monitor = a.connect().receiver("INIT", credit=1)
    a.connect().sender("WORK@B").send("x", durable=True)
    assert monitor.receive().properties["postroad_trigger_broker"] == "B"


def test_a_new_leader_has_the_trigger_and_its_message(make_broker):
    cluster = Cluster(lambda words: make_broker(arguments=words))
    leader = cluster.leader()
    leader.queues("INIT")
    define(leader, type="every")
    client = leader.connect()
    client.receiver("INIT")
    client.sender("WORK").send(1, durable=True)
    cluster.kill_leader()
    leader = cluster.leader()
    client = leader.connect()
    client.receiver("INIT")
    client.sender("WORK").send(2, durable=True)
    assert leader.depth("INIT", "queues") == 2


def test_a_trigger_needs_send_permission_on_its_initiation_queue(make_broker):
    root = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n'
    broker = make_broker(root + '[[user]]\nname = "app"\npassword = "p"\ngroups = []\n')
    broker.api.login = ("root", "r")
    app = Rest(broker.http_port)
    app.login = ("app", "p")
    broker.queues("INIT")
    define(broker, process="BILL")
    broker.api.must("PUT", "authorities", "own", body={"who": "user:app", "queue": "WORK", "allow": ["manage"]})

    def change(**settings):
        return app.call("PATCH", "queues", "WORK", body=settings)

    for trigger in ({"process": "OTHER"}, {"type": "every"}, {"initiation_queue": "PAY"}):
        assert change(trigger=trigger).code == "NOT_AUTHORIZED"
    assert change(capacity=5).status == change(trigger={"type": "off"}).status == 200
    assert change(trigger={"type": "first"}).code == "NOT_AUTHORIZED"
    broker.api.must("PUT", "authorities", "sends", body={"who": "user:app", "queue": "INIT", "allow": ["send"]})
    assert change(trigger={"type": "first"}).status == 200
    proves("TRG-7")


def test_unusable_triggers_are_refused(broker):
    for kind, settings, words in [
        ("queues", {"trigger": {"type": "first"}}, "is missing"),
        ("queues", {"trigger": {"initiation_queue": "Q"}}, "its own"),
        ("queues", {"trigger": {"initiation_queue": "I", "data": "x" * 65}}, "the limit is 64"),
        ("queues", {"trigger": {"initiation_queue": "I"}, "transmission": True}, "itself consumes"),
        ("templates", {"trigger": {"initiation_queue": "I"}}, "temporary"),
    ]:
        assert words in broker.api.call("PUT", kind, "Q", body=settings).message
    broker.configure('[defaults.queue]\ntrigger = { initiation_queue = "I" }')
    assert "can't be set as a default" in broker.cli("check", str(broker.config)).stdout
    proves("TRG-1")


RECORD = """
import json, os, sys
print(json.dumps([sys.argv[1:], os.environ["POSTROAD_TRIGGER_QUEUE"], os.environ["POSTROAD_TRIGGER_DATA"]]))
"""


def test_the_monitor_starts_only_listed_commands_and_survives_a_restart(broker, tmp_path):
    hostile, commands, output = "$(touch started); `touch started`", tmp_path / "commands.toml", tmp_path / "output"
    commands.write_text(f'[[command]]\nprocess = "BILL"\nrun = {json.dumps([sys.executable, "-c", RECORD, "a b", "$HOME"])}\n'
                        '[[command]]\nqueue = "BROKEN"\nrun = ["/no/such/binary"]\n')
    broker.queues("INIT")
    define(broker, type="every", process="BILL", data=hostile)
    define(broker, "OTHER", process="SHELL", application_id="touch started")
    define(broker, "BROKEN")
    with open(output, "w") as out:
        monitor = subprocess.Popen([BINARY, "trigger-monitor", "INIT", "--commands", commands, "--max-running", "1"], cwd=tmp_path,
                                   env={**os.environ, "POSTROAD_URL": f"amqp://127.0.0.1:{broker.amqp_port}"}, stdout=out)
    try:
        client = broker.connect()
        for queue in ("WORK", "OTHER", "BROKEN"):
            client.sender(queue).send("x")
        client.sender("INIT").send("no trigger")
        eventually(lambda: broker.depth("DLQ", "queues"), 3)
        eventually(lambda: (broker.depth("INIT", "queues"), output.read_text().count("\n")), (0, 1))
        broker.restart("stop")
        broker.connect().sender("WORK").send("x")
        eventually(lambda: output.read_text().count("\n"), 2)
    finally:
        monitor.kill()
        monitor.wait()
    assert [json.loads(line) for line in output.read_text().splitlines()] == [[["a b", "$HOME"], "WORK", hostile]] * 2
    assert not (tmp_path / "started").exists()
    for text, words in [('[[command]]\nrun = ["/bin/true"]', "a process or a queue"),
                        ('[[command]]\nqueue = "Q"\nrun = ["true"]', "absolute"),
                        ('[[command]]\nqueue = "Q"\nrun = "true; true"', "line 3")]:
        commands.write_text(text)
        refused = broker.cli("trigger-monitor", "INIT", "--commands", str(commands))
        assert refused.returncode == 2 and words in refused.stderr
    proves("TRG-8")


def test_an_interrupted_monitor_acknowledges_every_command_that_it_started(broker, client, tmp_path):
    commands, count, started = tmp_path / "commands.toml", 60, 0
    # The command interrupts its monitor.
    commands.write_text('[[command]]\nqueue = "WORK"\nrun = ["/bin/sh", "-c", "kill -INT $PPID"]\n')
    define(broker, type="every")
    client.sender("WORK").send_all(range(count))
    while started < count // 2:
        done = broker.cli("trigger-monitor", "INIT", "--commands", str(commands))
        assert done.returncode == 0 and "started /bin/sh" in done.stderr, done.stderr
        started += done.stderr.count("started /bin/sh")
        eventually(lambda: broker.depth("INIT", "queues"), count - started)

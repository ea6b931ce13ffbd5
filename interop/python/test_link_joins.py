"""Joins to another broker: over two links, through cuts, crashes and restores (joins-and-interest 6)."""

import json
import os
import shutil
import subprocess

import pytest

from harness import Line, await_idle, eventually, proves
from harness.broker import ROOT


@pytest.fixture(scope="module")
def pair(make_shared_broker):
    """Brokers A and B with two links, over TCP and over WebSocket. The first one crosses a line that tests can cut."""
    a, b = make_shared_broker(name="A"), make_shared_broker(name="B")
    a.line = Line(b.amqp_port)
    a.link(b, "tcp", address=[a.line.url])
    a.link(b, "web", address=[f"ws://127.0.0.1:{b.http_port}"])
    yield a, b
    a.line.up()


def publisher(broker, channel, **options):
    return broker.connect().sender(channel, capability="topic", **options)


def bodies(broker, channel):
    return [message.body for message in broker.contents(channel)]


def test_two_links_deliver_each_event_once_also_when_one_is_gone_for_good(pair):
    a, b = pair
    for broker in pair:
        broker.channels("orders")
    for link in ("tcp", "web"):
        a.join("orders", "orders@B", f"orders-{link}", via=link)
    sender = publisher(a, "orders")
    sender.send_all(range(1000), durable=True)
    eventually(lambda: [a.show_join(f"orders-{link}")["lag_events"] for link in ("tcp", "web")], [0, 0])
    assert b.depth("orders") == 1000
    proves("joins:P1")
    sender.send_all(range(1000, 1500), durable=True)
    # Not before everything that it was given is confirmed.
    eventually(lambda: a.api.call("DELETE", "links", "tcp").status < 300)
    sender.send_all(range(1500, 2000), durable=True)
    eventually(lambda: b.depth("orders"), 2000)
    assert sorted(bodies(b, "orders")) == list(range(2000))
    assert b.contents("orders")[0].annotations["x-opt-postroad-origin-place"] == "A"
    proves("joins:P2")
    a.link(b, "tcp", address=[a.line.url])


def test_channels_joined_both_ways_have_all_events_once_through_five_cuts(pair):
    a, b = pair
    each = 10_000
    for broker, other in (pair, pair[::-1]):
        broker.channels("ring")
        other.channels("ring")
        broker.join("ring", f"ring@{other.name}", "ring")
    senders = [publisher(broker, "ring") for broker in pair]
    for round_ in range(5):
        part = range(round_ * each // 5, (round_ + 1) * each // 5)
        for sender in senders:
            sender.send_all(part, durable=False)
        a.line.cut()
    eventually(lambda: (a.depth("ring"), b.depth("ring")), (2 * each, 2 * each), within=60)
    a.settled()
    assert (a.depth("ring"), b.depth("ring")) == (2 * each, 2 * each)
    proves("joins:L6")


def test_an_archive_at_another_broker_records_every_arrival_through_three_cuts(pair):
    a, b = pair
    a.channels("watched")
    b.queues("archive")
    a.join("watched", "archive@B", "archive", archive=True, via="tcp")
    sender = publisher(a, "watched")
    for round_ in range(4):
        sender.send_all(range(round_ * 25, round_ * 25 + 25), durable=True)
        a.line.cut()
    eventually(lambda: b.depth("archive", "queues"), 100)
    assert b.connect().receiver("archive").accept(100) == list(range(100))
    proves("joins:A5")


def test_a_deleted_join_says_what_the_other_broker_will_not_get(pair):
    a, b = pair
    b.channels("left", "drained")
    a.channels("source")
    a.line.down()
    for name in ("left", "drained"):
        a.join("source", f"{name}@B", name, via="tcp")
    publisher(a, "source").send_all(range(50), durable=True)
    eventually(lambda: a.link_state("tcp") != "running")
    answer = a.cli("join", "delete", "left", "--discard")
    assert (answer.returncode, "50 not forwarded" in answer.stdout) == (0, True), answer.stdout + answer.stderr
    a.line.up()
    answer = a.cli("join", "delete", "drained", "--drain")
    assert answer.returncode == 0, answer.stderr
    assert (b.depth("left"), b.depth("drained")) == (0, 50)
    proves("joins:D2")


def test_a_channel_has_its_own_identity_at_each_broker(pair):
    a, b = pair
    for broker in pair:
        broker.channels("same")
    a.join("same", "same@B", "same")
    publisher(a, "same").send("from A")
    eventually(lambda: (a.depth("same"), b.depth("same")), (1, 1))
    publisher(b, "same").send("from B")
    assert (bodies(a, "same"), bodies(b, "same")) == (["from A"], ["from A", "from B"])
    proves("joins:C1")


def test_a_join_needs_a_link_and_a_source_at_its_own_broker(make_broker):
    x, y = make_broker(name="X"), make_broker(name="Y")
    x.channels("orders")
    y.channels("orders", "only-there")
    join = {"source": "orders", "destination": "orders@Y"}
    assert x.api.call("POST", "joins", body=join).code == "LINK_MISSING"
    x.link(y)
    x.api.must("POST", "joins", body=join)
    publisher(x, "orders").send("found")
    eventually(lambda: y.depth("orders"), 1)
    refused = x.api.call("POST", "joins", body={"source": "only-there", "destination": "orders@Y"})
    assert refused.code == "JOIN_SOURCE_NOT_FOUND" and "broker X" in refused.message, refused
    proves("joins:C3")


def test_a_diamond_to_another_broker_survives_that_brokers_death(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    a.channels("a", "b", "c")
    b.channels("d")
    a.link(b)
    for middle in ("b", "c"):
        a.join("a", middle)
        a.join(middle, "d@B", f"{middle}-d")
    sender = publisher(a, "a")
    for part in range(4):
        sender.send_all(range(part * 250, part * 250 + 250), durable=True)
        b.restart("kill")
    eventually(lambda: b.depth("d"), 1000)
    eventually(lambda: [a.show_join(f"{middle}-d")["lag_events"] for middle in ("b", "c")], [0, 0])
    assert sorted(bodies(b, "d")) == list(range(1000))
    proves("joins:P4")


def test_a_join_goes_back_for_a_broker_that_was_restored_from_an_old_copy(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    a.channels("source")
    b.channels("d")
    a.link(b)
    a.join("source", "d@B", "copy")
    sender = publisher(a, "source")
    sender.send_all(range(300), durable=True)
    await_idle(a, b)
    assert b.depth("d") == 300
    b.stop()
    shutil.copytree(b.data, b.folder / "copy")
    b.start()
    sender.send_all(range(300, 500), durable=True)
    await_idle(a, b)
    assert b.depth("d") == 500
    b.kill()
    shutil.rmtree(b.data)
    shutil.copytree(b.folder / "copy", b.data)
    b.start()
    eventually(lambda: b.depth("d"), 500)
    assert bodies(b, "d") == list(range(500))
    proves("joins:P13", "DUP-9")


# A program that runs for a moment is not worth the second compiler.
JAVA = ("java", "-XX:TieredStopAtLevel=1")


def example(broker, *command):
    """Run an example program against a broker; what it says."""
    environment = {**os.environ, "POSTROAD_URL": f"http://127.0.0.1:{broker.http_port}"}
    return subprocess.run(command, cwd=ROOT / "examples", env=environment, capture_output=True, text=True, timeout=60)


def test_example_programs_make_and_delete_the_same_join_as_operators_do(pair):
    a, b = pair
    a.channels("eu")
    b.channels("eu")
    file = '[[join]]\nname = "eu"\nsource = "eu"\ndestination = "eu@B"\nfilter = "x = 1"\n'
    a.join("eu", "eu@B", "eu", filter="x = 1")
    publisher(a, "eu").send("crosses", properties={"x": 1})
    eventually(lambda: b.depth("eu"), 1)

    def shown():
        """What there is to see of the join, and then it is deleted."""
        view = a.show_join("eu")
        changing = ("made_by", "cursor", "lag_events", "lag_seconds")
        return {name: value for name, value in view.items()
                if name not in changing and not name.endswith("_total")}

    def gone():
        return "eu" not in [join["name"] for join in a.api.must("GET", "joins")["items"]]

    by_rest = shown()
    assert (by_rest["filter"], by_rest["destination"]) == ("x = 1", "eu@B")
    a.api.must("DELETE", "joins", "eu", query="?discard=true")
    made = example(a, "python3", "join.py", "make", "eu", "eu@B", "--filter", "x = 1", "--name", "eu")
    assert (made.stdout, made.stderr) == ("made eu\n", "")
    assert shown() == by_rest
    deleted = example(a, "python3", "join.py", "delete", "eu", "eu@B")
    assert "deleted eu, 0 events were not forwarded" in deleted.stdout and gone(), deleted.stderr
    refused = example(a, "python3", "join.py", "make", "nothing", "eu@B")
    assert refused.returncode == 1 and refused.stderr.startswith("JOIN_SOURCE_NOT_FOUND: ")

    assert example(a, *JAVA, "Join.java", "make", "eu", "eu", "eu@B", "x = 1").stdout == "made eu\n"
    assert shown() == by_rest
    assert example(a, *JAVA, "Join.java", "delete", "eu").stdout == "deleted eu\n" and gone()

    assert a.cli("join", "create", "eu", "eu@B", "--name", "eu", "--filter", "x = 1").returncode == 0
    assert shown() == by_rest
    assert a.cli("join", "delete", "eu", "--discard").returncode == 0 and gone()

    a.configure(file)
    assert json.loads(a.cli("config", "reload", "--json").stdout or "{}") is not None
    eventually(lambda: not gone())
    assert shown() == by_rest
    a.configure()
    a.cli("config", "reload")
    eventually(gone)
    proves("joins:J4", "JOIN-13")

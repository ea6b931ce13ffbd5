"""Release 9d49bd3: its data folders, which have records of format 1, and the input that it accepted."""

import pathlib

import pytest

from harness import eventually, sites

KEPT = pathlib.Path(__file__).parent / "releases" / "9d49bd3"
ORDERS = [f"order-{number}" for number in range(1, 7)]


def text(message):
    return message.body if isinstance(message.body, str) else bytes(message.body).decode()


def take(broker, address, client=None, **options):
    """Everything that waits there."""
    return broker.connect(client).receiver(address, **options).drain(1000)


def bodies(broker, address, client=None, **options):
    return [text(message) for message in take(broker, address, client, **options)]


def old_broker(make_broker, ended):
    broker = sites.small(make_broker('[[queue]]\nname = "from.file"\ncapacity = 77\n', name="old", start=False))
    sites.unpack(KEPT / f"{ended}.tar.gz", broker.folder)
    return broker


def crash_while_starting(broker):
    """Kills it as soon as it has written anything."""
    def written():
        return {file.name: file.stat().st_mtime_ns for file in broker.data.glob("*.seg")}

    before = written()
    broker.launch()
    eventually(lambda: written() != before)
    broker.kill()
    broker.start()


def crash_with_both_formats(broker):
    broker.start().queues("new")
    broker.connect().sender("new").send("new", durable=True)
    assert bodies(broker.restart(), "new") == ["new"]


def crash_behind_a_checkpoint(broker):
    broker.start().queues("ballast")
    broker.connect().sender("ballast").send_all(["x" * 100_000] * 12, durable=True)
    eventually(lambda: "checkpoint complete" in broker.tail())
    broker.restart()


@pytest.mark.parametrize("ended", ["stopped", "killed"])
@pytest.mark.parametrize("history", [crash_while_starting, crash_with_both_formats, crash_behind_a_checkpoint])
def test_a_folder_opens_whole(make_broker, ended, history):
    broker = old_broker(make_broker, ended)
    checked = broker.cli("upgrade", "check", str(broker.data))
    assert checked.returncode == 0, checked.stderr
    history(broker)

    ids = [event["id"] for event in broker.api.must("GET", "queues", "backlog", "browse", query="?max=500")["items"]]
    assert ids == [*range(21, 100), *range(200, 601)]
    assert bodies(broker, "backlog") == ["waiting"] * 480
    assert bodies(broker, "priorities") == ["high", "high-2", "usual", "low"]
    (rich,) = take(broker, "rich")
    assert (rich.wire.id, rich.wire.subject, rich.wire.reply_to, rich.wire.correlation_id) == ("id-1", "s", "answers", "c")
    assert (rich.body, rich.properties) == ("text", {"n": 5, "region": "EU", "urgent": True})
    dead = [message.annotations for queue in ["DLQ", "DLQ.fragile"] for message in take(broker, queue)]
    assert [each["x-opt-postroad-dl-dest"] for each in dead] == ["doomed", "doomed", "fragile"]
    assert [each["x-opt-postroad-dl-reason"] for each in dead[:2]] == ["REJECTED"] * 2
    broker.connect().sender("once").send("second", id="m-1", durable=True)
    assert bodies(broker, "once") == ["first"]
    assert [broker.show("queues", "later")["scheduled"], broker.show("channels", "rates")["scheduled"]] == [2, 1]
    from_file = broker.show("queues", "from.file")
    assert (from_file["capacity"], from_file["depth"]) == (77, 1)

    def contents(channel):
        return [text(message) for message in broker.contents(channel)]

    assert (contents("prices"), contents("orders"), bodies(broker, "orders.archive")) == (["b-1", "a-2"], ORDERS, ORDERS)
    assert contents("ring.a") == contents("ring.b") == ["round-1", "round-2"]
    assert bodies(broker, "orders::billing") == ORDERS[3:]
    assert bodies(broker, "orders", "reports", name="nightly", capability="topic", durable=True) == ORDERS[2:]
    joins = {join["destination"].split("://")[-1]: join for join in broker.api.must("GET", "joins")["items"]}
    assert (joins["orders.eu"]["filter"], joins["orders.eu"]["max_hops"]) == ("region = 'EU'", 3)
    assert broker.stored("queue:orders.slow") == [3]
    broker.api.must("POST", "joins", joins["orders.slow"]["name"], "resume")
    broker.join("orders", "orders.copy", start="all")
    broker.settled()
    assert bodies(broker, "orders.eu") == ["order-1", "order-3", "order-5", "order-6"]
    assert bodies(broker, "orders.slow") == bodies(broker, "orders.copy") == ORDERS


def test_numbers_without_a_unit_in_the_file_are_milliseconds_and_bytes(make_broker):
    file = '[limits]\nidle_timeout = 60000\n[[queue]]\nname = "q"\nredelivery_delay = 1500\nmax_message_size = 2048\nttl = "5min"\n'
    broker = make_broker(file)
    shown = broker.show("queues", "q")
    assert (shown["redelivery_delay"], shown["max_message_size"], shown["ttl"]) == ("1500ms", "2KiB", "5m")
    checked = broker.cli("check", str(broker.config))
    assert (checked.returncode, (checked.stdout + checked.stderr).count("has no unit")) == (0, 3)
    assert broker.tail().count("has no unit") == 3


def test_numbers_without_a_unit_in_requests_are_taken_with_a_warning(broker):
    made = broker.api.must("PUT", "channels", "c", body={"ttl": 5000, "dedupe": {"min_age": 60000}})
    assert made["warnings"] == [
        "dedupe.min_age of channel 'c' has no unit, and is interpreted as 60000 milliseconds: write \"1m\"",
        "ttl of channel 'c' has no unit, and is interpreted as 5000 milliseconds: write \"5s\"",
    ]
    assert broker.show("channels", "c")["ttl"] == "5s"
    assert not broker.api.must("PATCH", "channels", "c", body={"ttl": "6s"}).get("warnings")
    for words, shown, setting in [
        (["queue", "create", "q"], lambda: broker.show("queues", "q"), "ttl"),
        (["queue", "alter", "q"], lambda: broker.show("queues", "q"), "expiry_default"),
        (["named-object", "create", "c", "o"], lambda: broker.show_object("c", "o"), "redelivery_delay"),
        (["join", "create", "c", "q", "--name", "j"], lambda: broker.show_join("j"), "standby_delay"),
    ]:
        answer = broker.cli(*words, "--set", f"{setting}=7000")
        assert (answer.returncode, shown()[setting]) == (0, "7s"), answer.stderr
        assert "is interpreted as 7000 milliseconds" in answer.stderr
    assert [broker.api.call("PUT", "queues", "bad", body={"ttl": ttl}).code for ttl in [-1, 1.5, "5"]] == ["BAD_VALUE"] * 3


def test_the_flags_of_the_release_are_taken(broker):
    broker.channels("a")
    broker.queues("b")
    for name, flags, persistent in [
        ("gone", ["--no-persistent"], False), ("kept", ["--no-persistent", "--persistent"], True),
        ("last", ["--persistent", "--no-persistent"], False), ("told", ["--persistent", "false"], False),
    ]:
        answer = broker.cli("named-object", "create", *flags, "a", name)
        assert (answer.returncode, broker.show_object("a", name)["persistent"]) == (0, persistent), answer.stderr
    assert broker.cli("join", "create", "--name", "j", "--archive", "a", "--allow-missing", "b").returncode == 0
    assert [broker.show_join("j")[setting] for setting in ["archive", "allow_missing"]] == [True, True]
    assert "'--typo'" in broker.cli("join", "create", "--archive", "a", "b", "--typo").stderr
    assert broker.cli("join", "create", "--archive", "a", "b", "--help").returncode == 0
    refused = broker.cli("queue", "create", "q", "--exclusive", "yes")
    assert refused.returncode == 2 and "invalid value 'yes'" in refused.stderr

"""Lists and `show` on a terminal and in a pipe: headings, hidden rows and settings, sorting and filtering."""

import contextlib
import json
import os
import pty
import re
import subprocess

import pytest

from harness import eventually
from harness.mqtt import Device


@pytest.fixture
def stocked(make_broker):
    """A broker whose queues `few`, `many` and `SYSTEM.X` hold 1, 3 and 0 messages."""
    broker = make_broker()
    broker.queues("few", "SYSTEM.X")
    broker.queues("many", ttl="5m")
    for queue, count in (("few", 1), ("many", 3)):
        broker.connect().sender(queue).send_all(["x"] * count)
    return broker


def on_terminal(broker, *arguments):
    """The lines that a command prints on a terminal."""
    reader, terminal = pty.openpty()
    with subprocess.Popen([broker.program, *arguments, "--url", broker.api.root], stdout=terminal, stderr=terminal) as process:
        os.close(terminal)
        output = b""
        # Linux reports the end of a terminal's output as an error.
        with contextlib.suppress(OSError), open(reader, "rb", buffering=0) as screen:
            while piece := screen.read(4096):
                output += piece
    assert process.returncode == 0, output
    return output.decode().splitlines()


def piped(broker, *arguments):
    done = broker.cli(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout.splitlines()


def first_words(lines):
    return [line.split()[0] for line in lines]


def headings(lines):
    return re.split(r"\s{2,}", lines[0])


def test_a_terminal_hides_internal_objects_unless_asked(stocked):
    shown = on_terminal(stocked, "queue", "list")
    assert "SYSTEM.X" not in first_words(shown) and "few" in first_words(shown)
    assert "--verbose" in shown[-1]
    assert "SYSTEM.X" in first_words(on_terminal(stocked, "queue", "list", "--verbose"))
    assert "SYSTEM.X" in first_words(on_terminal(stocked, "queue", "list", "SYSTEM"))
    assert "SYSTEM.X" in first_words(piped(stocked, "queue", "list"))


def test_a_terminal_shows_state_and_the_settings_that_are_not_defaults(stocked):
    shown = set(first_words(on_terminal(stocked, "queue", "show", "many")))
    assert {"depth", "first_event_id", "ttl"} <= shown and not {"capacity", "dedupe.late", "configured_first_event_id"} & shown
    everything = first_words(piped(stocked, "queue", "show", "many"))
    assert "capacity" in everything
    assert first_words(on_terminal(stocked, "queue", "show", "many", "--verbose")) == everything


def test_piped_tables_keep_their_headings(stocked):
    plain = ["QUEUE", "TYPE", "MESSAGES", "SCHEDULED", "SIZE", "IN DELIVERY", "STRANDED", "CONSUMERS", "MADE BY"]
    assert headings(piped(stocked, "queue", "list")) == plain
    assert "UNACKED" in headings(on_terminal(stocked, "queue", "list"))
    eventually(lambda: first_words(piped(stocked, "queue", "list", "--sort=-waits", "--limit=1"))[1:], ["many"])
    live = ["NAME", "WAIT", "OLDEST", "IN/S", "OUT/S", "CONSUMERS", "WHY IT WAITS"]
    assert headings(piped(stocked, "queue", "list", "--filter", "waits > 0")) == live
    assert "STATE" not in headings(piped(stocked, "queue", "browse", "many"))


def test_every_printed_column_sorts_and_filters(stocked):
    stocked.channels("orders")
    stocked.join("orders", "few")
    stocked.object("orders", "billing")
    eventually(lambda: len(piped(stocked, "client", "list")) > 1, True)
    for noun, *options in (["queue"], ["queue", "--limit=9"], ["channel"], ["join"], ["named-object"], ["client"]):
        printed = headings(piped(stocked, noun, "list", *options)) + headings(on_terminal(stocked, noun, "list", *options))
        for column in dict.fromkeys(re.sub("[ /]", "_", heading.lower()) for heading in printed):
            always = f"{column} IS NULL OR {column} IS NOT NULL"
            assert len(piped(stocked, noun, "list", "--sort", column, "--filter", always)) > 1, (noun, column)


def test_rows_are_selected_by_the_values_of_their_columns(stocked):
    assert first_words(piped(stocked, "queue", "list", "--filter", "messages > 0", "--sort=-messages"))[1:] == ["many", "few"]
    eventually(lambda: first_words(piped(stocked, "queue", "list", "--filter", "backlog > 2"))[1:], ["many"])
    listed = json.loads(stocked.cli("queue", "list", "--sort=-size", "--limit=1", "--json").stdout)
    assert [queue["name"] for queue in listed["items"]] == ["many"]


@pytest.mark.parametrize("noun", ["queue", "client", "link", "join"])
@pytest.mark.parametrize("option", ["--sort=lenght", "--filter=lenght > 0"])
def test_an_unknown_column_is_an_error(broker, noun, option):
    done = broker.cli(noun, "list", option)
    assert (done.returncode, done.stdout) == (1, "")
    assert "unknown column 'lenght'" in done.stderr and "the columns are" in done.stderr


def test_columns_of_two_tables_are_refused_together(broker):
    done = broker.cli("queue", "list", "--filter", "messages > 0", "--sort", "oldest")
    assert (done.returncode, done.stdout) == (1, "")
    assert "'oldest' can't be combined with 'messages'" in done.stderr


def test_a_browse_marks_the_messages_that_a_consumer_holds(stocked):
    stocked.connect().receiver("many", credit=1).receive()
    lines = on_terminal(stocked, "queue", "browse", "many")
    state = headings(lines).index("STATE")
    assert [line.split()[state] for line in lines[1:]] == ["unacked", "ready", "ready"]


def test_status_fits_on_a_screen(stocked):
    assert len(on_terminal(stocked, "status")) < 24 < len(on_terminal(stocked, "status", "--verbose"))
    assert "budgets.1.name" in stocked.cli("status").stdout


def test_an_mqtt_session_is_listed_with_its_filters(broker):
    device = Device(broker.mqtt_port, "van")
    device.connect()
    device.subscribe("news/+")
    assert on_terminal(broker, "subscription", "list")[1].split()[:3] == ["$mqtt", "client:van", "news/+"]
    assert broker.cli("subscription", "list").stdout.splitlines()[1].split() == ["$mqtt", "client:van", "$topics", "-", "0"]


def test_an_mqtt_session_is_found_by_its_client_id(broker):
    for client in ("van", "truck"):
        device = Device(broker.mqtt_port, client)
        device.connect()
        device.subscribe("news/+")
    assert [line.split()[1] for line in piped(broker, "subscription", "list", "van")[1:]] == ["client:van"]
    assert json.loads(broker.cli("subscription", "show", "truck", "--json").stdout)["owner"] == "client:truck"
    assert "SUBSCRIPTION_NOT_FOUND" in broker.cli("subscription", "browse", "va").stderr
    # A script that deletes a definition twice must not hit a device of that name.
    assert broker.cli("subscription", "delete", "van", "--force").returncode == 1
    piped(broker, "subscription", "delete", "van", "--force", "--owner", "client:van")
    assert [line.split()[1] for line in piped(broker, "subscription", "list")[1:]] == ["client:truck"]


def test_status_shows_the_codes_of_alarms_on_a_terminal(stocked):
    stocked.connect().receiver("few").receive().reject()
    eventually(lambda: any("[DEAD_LETTERS]" in line for line in on_terminal(stocked, "status")))
    assert "[DEAD_LETTERS]" not in stocked.cli("status").stdout


def test_a_client_is_shown_with_a_table_of_its_producers_and_consumers(stocked):
    client = stocked.connect("billing")
    client.sender("few")
    client.receiver("many", credit=2, selector="1 = 1").take(2)
    expected = [["consumer", "queue", "many", "-", "2", "2", "1", "=", "1"], ["producer", "queue", "few", "-", "-", "-", "-"]]
    eventually(lambda: "links.2.link" in stocked.cli("client", "show", "billing").stdout)
    eventually(lambda: sorted(line.split() for line in on_terminal(stocked, "client", "show", "billing")[-2:]), expected)
    assert on_terminal(stocked, "client", "show", "billing")[0].split() == ["name", "billing"]


def test_a_client_is_shown_with_its_heartbeat_and_bytes(stocked):
    stocked.connect("billing").sender("few").send("x" * 50_000)
    Device(stocked.mqtt_port, "van", keep_alive=20).connect()
    eventually(lambda: len(stocked.api.must("GET", "clients", query="?match=van")["items"]), 1)
    transport = stocked.api.must("GET", "clients", "billing")["transport"]
    assert 0 < transport["bytes_sent"] < 50_000 < transport["bytes_received"] < 55_000
    lines = [line.split() for line in on_terminal(stocked, "client", "show", "van")]
    assert ["TLS", "no"] in lines and ["heartbeat", "timeout", "30s"] in lines


@pytest.mark.parametrize(("written", "sent"), [
    ("5", 5), ("-5", -5), ("1.5", 1.5), ("2.0", 2.0), ("'01234'", "01234"),
    ("01234", "01234"), ("+15550100", "+15550100"), ("1.10", "1.10"), ("1.0e3", "1.0e3"),
])
def test_send_keeps_the_characters_of_a_property(stocked, written, sent):
    assert stocked.cli("send", "SYSTEM.X", "x", "--property", f"code={written}").returncode == 0
    assert stocked.connect().receiver("SYSTEM.X").receive().properties == {"code": sent}

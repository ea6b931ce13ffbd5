"""`postroad bench` reports stalls, cleans up, leaves other applications' messages alone, and refuses options that can't work."""

import contextlib
import json
import signal
import subprocess

import pytest

from harness import Line, eventually
from harness.broker import BINARY


@pytest.fixture(scope="module")
def broker(make_shared_broker):
    return make_shared_broker(auto_create=True)


def bench(broker, options):
    return broker.cli("bench", "--url", broker.url, *options.split())


def report(broker, options):
    result = bench(broker, f"--json {options}")
    assert result.returncode == 0, result.stderr
    return json.loads(result.stdout)


@contextlib.contextmanager
def running(broker, options):
    command = [BINARY, "bench", "--url", broker.url, *options.split()]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def subscriptions(broker):
    return json.loads(broker.cli("subscription", "list", "--json").stdout)["items"]


def waiting(broker, queue):
    """The body and the delivery count of each message that is not the benchmark's."""
    messages = broker.connect().receiver(queue).drain(1000)
    return [(message.body, message.delivery_count) for message in messages if isinstance(message.body, str)]


def test_messages_that_are_due_but_not_sent_count_in_the_percentiles(broker):
    # With a round trip of 100 ms and a window of 1, the producer is stalled until the end of the run.
    with contextlib.closing(Line(broker.amqp_port, delay_s=0.05)) as line:
        options = "--json --address stalled --consumers 0 --window 1 --rate 1000 --warmup 0s --duration 500ms"
        result = json.loads(broker.cli("bench", "--url", line.url, *options.split()).stdout)
    assert result["unsent"] == 500 - broker.depth("stalled", "queues") > 490
    # A lower bound from the schedule, which holds at any speed: half of the messages were due in the first 250 ms.
    assert result["confirm_us"]["p50"] >= 240_000


def test_an_unreachable_rate_ends_and_counts_every_due_message(broker):
    result = report(broker, "--address fast --rate 1e9 --producers 2 --window 5 --warmup 0s --duration 200ms")
    assert 199_000_000 < result["unsent"] <= 200_000_000
    assert result["latency_us"]["p50"] >= 90_000


def test_a_run_that_sends_all_messages_has_none_unsent(broker):
    result = report(broker, "--address paced --rate 1000 --messages 20 --producers 3 --consumers 2 --threads 2")
    assert (result["received"], result["unsent"]) == (20, 0)


@pytest.mark.parametrize("options", ["", "--wildcards --threads 2"])
def test_subscriptions_are_deleted_on_request(open_broker, options):
    options += " --topic --address news --subscriptions 70 --messages 3"
    assert bench(open_broker, f"{options} --delete-subscriptions").stderr == ""
    assert subscriptions(open_broker) == []
    report(open_broker, options)
    assert len(subscriptions(open_broker)) == 70


def test_subscriptions_are_deleted_after_a_failure_and_an_interrupt(open_broker):
    options = "--topic --address news --subscriptions 2 --delete-subscriptions --consumers 0"
    assert bench(open_broker, f"{options} --size 200000000").returncode == 1
    assert subscriptions(open_broker) == []
    with running(open_broker, f"{options} --rate 10 --duration 1h") as process:
        eventually(lambda: [row["backlog"] > 0 for row in subscriptions(open_broker)], [True, True])
        process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=30)[1] == "error: interrupted\n"
    assert subscriptions(open_broker) == []


@pytest.mark.parametrize("queue, options", [("orders", ""), ("settled", "--presettled --consumers 4 --threads 2")])
def test_waiting_messages_of_an_application_are_left_alone(broker, queue, options):
    broker.cli("send", queue, "order", "--count", "5")
    result = bench(broker, f"--address {queue} --messages 10 {options}")
    assert result.returncode == 1
    assert f"'{queue}' has messages of another application, which were not consumed" in result.stderr
    assert broker.depth(queue, "queues") == 5
    assert waiting(broker, queue) == [("order", 0)] * 5


def test_a_message_that_arrives_during_the_run_is_released(broker):
    broker.queues("live")
    with running(broker, "--address live --producers 0 --consumers 2 --warmup 1h") as process:
        eventually(lambda: broker.show("queues", "live")["consumers"], 2)
        broker.cli("send", "live", "order", "--count", "5")
        assert "which were not consumed" in process.communicate(timeout=30)[1]
        assert process.returncode == 1
    assert waiting(broker, "live") == [("order", 0)] * 5


def test_a_shared_named_object_keeps_the_publications_of_an_application(broker):
    broker.channels("prices")
    broker.object("prices", "all")
    broker.cli("publish", "prices", "price")
    assert bench(broker, "--topic --address prices --shared all --messages 1").returncode == 1
    assert waiting(broker, "prices::all") == [("price", 0)]
    broker.channels("quotes")
    broker.object("quotes", "all")
    assert report(broker, "--topic --address quotes --shared all --messages 9")["received"] == 9


def test_other_publications_on_a_topic_do_not_end_the_run(broker):
    broker.channels("weather")
    publisher = broker.connect().sender("weather")
    with running(broker, "--json --topic --address weather --producers 0 --warmup 0s --duration 500ms") as process:
        # The run has no observable start, so the publications continue until its end.
        eventually(lambda: (publisher.send("rain"), process.poll())[1], 0)
        result = json.load(process.stdout)
    assert result["of_other_applications"] > 0
    assert result["of_older_runs"] == 0


def test_the_backlog_of_an_earlier_run_is_consumed(broker):
    report(broker, "--address backlog --consumers 0 --messages 7 --size 16")
    # The format of release 0.4: filler, a run id without a marker, and the time.
    broker.connect().sender("backlog").send(b"x" * 100 + b"12345678" + bytes(8))
    assert report(broker, "--address backlog --messages 3")["of_older_runs"] == 8
    assert broker.depth("backlog", "queues") == 0


def test_unused_addresses_cause_a_warning(broker):
    result = bench(broker, "--address spread --addresses 3 --messages 5")
    assert result.returncode == 0
    assert "only 1 of 3 addresses have a producer" in result.stderr
    assert bench(broker, "--address spread --addresses 2 --producers 2 --consumers 2 --messages 4").stderr == ""


@pytest.mark.parametrize("options, code, error", [
    ("--addresses 2 --producers 2 --messages 2", 2, "'bench-1' would have a producer but no consumer"),
    ("--ahead 5 --consumers 0 --warmup 0s --duration 100ms", 2, "--ahead requires at least one consumer"),
    ("--size 200000000 --warmup 0s --duration 1ms", 1, "a body of 200000000 bytes exceeds the limit"),
    ("--size 18446744073709551615", 2, "set --size to at most"),
    ("--duration 10000000000000000s", 2, "set --duration to at most"),
    ("--warmup 10000000000000000s", 2, "set --warmup to at most"),
    ("--rate 1e-300 --messages 5", 2, "set --rate to at least"),
])
def test_options_that_cannot_work_are_refused(broker, options, code, error):
    result = bench(broker, options)
    assert (result.returncode, result.stdout) == (code, "")
    assert error in result.stderr

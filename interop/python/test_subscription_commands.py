"""Operators find every form of subscription under one noun, and write patterns in either spelling."""

import json

import pytest

from harness import Refused, eventually, proves
from harness.mqtt import Device


def run(broker, *arguments):
    done = broker.cli(*arguments)
    assert done.returncode == 0, done.stderr
    return done.stdout


def rows(broker):
    return json.loads(run(broker, "subscription", "list", "--json"))["items"]


@pytest.fixture
def subscribed(make_broker):
    """A broker with one subscription of each form, each with a backlog of one publication on `news/eu`."""
    broker = make_broker()
    broker.channels("news/eu")
    broker.queues("archive")
    broker.object("news/eu", "object")
    run(broker, "subscription", "create", "binding", "--topic", "news/#", "--to", "archive")
    for client_id, topic in [("desk", "news/#"), ("night/shift", "news/eu")]:
        run(broker, "subscribe", topic, "--durable", "daily", "--client-id", client_id, "--timeout", "1ms")
    device = Device(broker.mqtt_port, "van", clean=False, expiry=600)
    device.connect()
    device.subscribe("news/+", qos=1)
    device.leave()
    run(broker, "publish", "topic://news/eu", "headline")
    eventually(lambda: sorted(row["backlog"] for row in rows(broker)), [0, 1, 1, 1, 1])
    return broker


def test_each_row_is_shown_browsed_purged_and_deleted_under_its_name(subscribed):
    assert "--owner" in subscribed.cli("subscription", "show", "daily").stderr
    for row in rows(subscribed):
        choice = [row["name"], *(["--owner", row["owner"]] if row["name"] == "daily" else [])]
        assert json.loads(run(subscribed, "subscription", "show", *choice, "--json"))["name"] == row["name"]
        assert ("headline" in run(subscribed, "subscription", "browse", *choice)) == (row["backlog"] == 1)
        run(subscribed, "subscription", "purge", *choice, "--all")
        assert "headline" not in run(subscribed, "subscription", "browse", *choice)
        run(subscribed, "subscription", "delete", *choice)
    assert rows(subscribed) == []
    assert subscribed.api.must("GET", "subscriptions")["items"] == []


def test_a_backlog_is_not_deleted_by_its_name_alone(subscribed):
    assert "WOULD_DISCARD" in subscribed.cli("subscription", "delete", "object").stderr
    assert "object" in [row["name"] for row in rows(subscribed)]
    run(subscribed, "subscription", "delete", "object", "--discard")
    assert "object" not in [row["name"] for row in rows(subscribed)]


def test_explain_names_each_receiver(subscribed):
    explanation = run(subscribed, "explain", "topic://news/eu")
    for receiver in ("archive", "object", "desk", "night%2Fshift", "van"):
        assert receiver in explanation
    proves("EXP-1")


def test_create_defines_an_auto_created_channel(make_broker):
    broker = make_broker(auto_create=True)
    broker.connect().receiver("topic://news").close()
    assert broker.show("channels", "news")["made_by"] != "operator"
    run(broker, "channel", "create", "news")
    assert [broker.show("channels", "news")[it] for it in ("made_by", "retention")] == ["operator", "log"]


def test_a_pattern_matches_in_either_spelling_or_is_refused_with_the_right_one(make_broker):
    config = '[[queue]]\nname = "q0"\n[[subscription]]\nname = "q0"\ntopic = "order.>"\nto = "q0"\n'
    broker = make_broker(config)
    for queue, pattern in [("q1", "order.#"), ("q2", "order.*.eu"), ("q3", "order.*")]:
        broker.queues(queue)
        for _ in range(2):
            run(broker, "subscription", "create", queue, "--topic", pattern, "--to", queue)
    run(broker, "publish", "topic://order.created.eu", "x")
    eventually(lambda: broker.depths("queue:q0", "queue:q1", "queue:q2", "queue:q3"), [1, 1, 1, 0])
    refused = broker.cli("subscription", "create", "wrong", "--topic", "order/*", "--to", "q0")
    assert refused.returncode == 1 and "'order/+'" in refused.stderr
    proves("WC-10")


def test_a_session_shows_its_filters(subscribed):
    assert "news/+" in run(subscribed, "subscription", "show", "$mqtt")


def test_a_filter_in_another_spelling_is_refused_or_reported(make_broker):
    broker = make_broker()
    for written, right in (("order.#", "order/#"), ("order.+.eu", "order/+/eu")):
        with pytest.raises(Refused) as refusal:
            broker.connect().receiver(written, capability="topic")
        assert f"subscribe to '{right}'" in str(refusal.value)
    broker.connect().receiver("news/*", capability="topic")
    eventually(lambda: "use + to match one topic level" in broker.tail(), True)


def test_the_suggested_options_select_an_owner_with_an_apostrophe(broker):
    for client_id in ("a'; touch ran; '", "b"):
        run(broker, "subscribe", "news/#", "--durable", "daily", "--client-id", client_id, "--timeout", "1ms")
    options = broker.cli("subscription", "show", "daily").stderr.partition("--owner")[2].strip()
    done = broker.shell(f"postroad subscription show daily --json --url {broker.api.root} --owner {options}")
    assert json.loads(done.stdout)["owner"] == "client:a'; touch ran; '"
    assert not (broker.folder / "ran").exists()

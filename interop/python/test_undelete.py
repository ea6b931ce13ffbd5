"""Deleted queues and channels come back with their messages."""

import pytest

from harness import eventually, proves


def must(answer):
    assert answer.returncode == 0, answer.stderr
    return answer


def kept(broker):
    return [(one["name"], one["messages"]) for one in broker.api.must("GET", "deleted")["items"]]


def fill_and_delete(broker, name, bodies):
    broker.queues(name, type="persistent", max_delivery_attempts=7)
    client = broker.connect()
    client.sender(name).send_all(bodies)
    client.receiver(name).receive()
    must(broker.cli("queue", "delete", name, "--discard", "--force"))


@pytest.mark.parametrize("killed", [False, True])
def test_a_queue_comes_back_as_it_was(broker, killed):
    fill_and_delete(broker, "jobs", range(600))
    if killed:
        broker.restart()
    assert broker.api.call("GET", "queues", "jobs").status == 404 and kept(broker) == [("jobs", 600)]
    must(broker.cli("undelete", "jobs"))
    if killed:
        broker.restart()
    assert broker.show("queues", "jobs")["max_delivery_attempts"] == 7 and kept(broker) == []
    broker.connect().sender("jobs").send(600)
    assert broker.connect().receiver("jobs").accept(601) == list(range(601))
    proves("UND-1")


def test_a_name_that_was_used_again(broker):
    fill_and_delete(broker, "jobs", ["first"])
    fill_and_delete(broker, "jobs", ["second"])
    broker.queues("jobs")
    assert "--number" in broker.cli("undelete", "jobs").stderr
    must(broker.cli("undelete", "jobs", "--forget", "--number", str(broker.api.must("GET", "deleted")["items"][1]["number"])))
    assert "--as" in broker.cli("undelete", "jobs").stderr
    must(broker.cli("undelete", "jobs", "--as", "rescued"))
    broker.restart()
    assert broker.connect().receiver("rescued").accept(1) == ["first"] and broker.depth("jobs", "queues") == 0


def test_a_channel_keeps_its_events_although_its_readers_are_gone(broker):
    broker.channels("orders", retention="interest")
    broker.object("orders", "billing")
    broker.connect().sender("orders").send_all(["a", "b"])
    must(broker.cli("channel", "delete", "orders", "--discard"))
    assert "retention is now 'log'" in must(broker.cli("undelete", "orders")).stderr
    assert [message.body for message in broker.contents("orders")] == ["a", "b"]


def test_it_goes_for_good_after_its_time(make_broker):
    broker = make_broker(broker='keep_deleted = "1s"')
    fill_and_delete(broker, "jobs", range(600))
    eventually(lambda: "keep_deleted is over" in broker.tail())
    eventually(lambda: broker.api.must("GET", "status")["messages"], 0)
    assert kept(broker.restart()) == []
    proves("UND-2")

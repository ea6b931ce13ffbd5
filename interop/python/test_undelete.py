"""Deleted queues and channels come back with their messages."""

import re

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


@pytest.mark.parametrize("restart", [None, "kill", "stop"])
def test_readers_go_on_where_they_stood(broker, restart):
    broker.channels("orders", retention="interest", type="persistent")
    broker.queues("copy", type="persistent")
    broker.object("orders", "billing")
    broker.object("orders", "workers", type="shared")
    broker.join("orders", "copy", name="j")
    client = broker.connect()
    client.sender("orders").send_all("abc")
    assert client.receiver("orders::billing").accept(2) + client.receiver("orders::workers").accept(1) == list("aba")
    client.close()
    must(broker.cli("channel", "delete", "orders", "--discard", "--cascade"))
    if restart:
        broker.restart(restart)
    assert must(broker.cli("undelete", "orders")).stderr == ""
    if restart:
        broker.restart(restart)
    client = broker.connect()
    client.sender("orders").send("d")
    for address, rest in [("orders::billing", "cd"), ("orders::workers", "bcd"), ("copy", "abcd")]:
        assert client.receiver(address).accept(len(rest)) == list(rest)
    client.close()
    eventually(lambda: broker.api.must("GET", "status")["messages"], 0)
    proves("UND-3")


@pytest.mark.parametrize("order", [["copy", "orders"], ["orders", "copy"]])
def test_a_join_catches_up_when_both_its_ends_are_back(broker, order):
    broker.channels("orders")
    broker.queues("copy")
    broker.join("orders", "copy")
    for body, kind, name in [("before", "queue", "copy"), ("meanwhile", "channel", "orders")]:
        broker.connect().sender("orders").send(body)
        broker.settled()
        must(broker.cli(kind, "delete", name, "--discard", "--cascade"))
    for name in order:
        must(broker.cli("undelete", name))
    assert broker.connect().receiver("copy").accept(2) == ["before", "meanwhile"]


def test_a_join_sends_the_events_that_waited_for_its_link(make_broker):
    a, b = make_broker(), make_broker(name="B")
    a.channels("orders")
    b.queues("copy")
    a.link(b)
    a.join("orders", "copy@B")
    a.connect().sender("orders").send("crossed")
    eventually(lambda: b.depth("copy", "queues"), 1)
    must(a.cli("link", "stop", "B"))
    a.connect().sender("orders").send("waited")
    for command in ["channel delete orders --discard --cascade", "undelete orders", "link start B"]:
        must(a.cli(*command.split()))
    assert b.connect().receiver("copy").accept(2) == ["crossed", "waited"]


@pytest.mark.parametrize("retention, bodies", [("log", "abc"), ("interest", "ac")])
def test_a_join_comes_back_after_a_crash_and_tells_of_a_gap(broker, retention, bodies):
    broker.channels("orders", type="persistent", retention=retention)
    broker.queues("copy", type="persistent")
    broker.join("orders", "copy")
    broker.connect().sender("orders").send("a")
    broker.settled()
    must(broker.cli("queue", "delete", "copy", "--discard", "--cascade"))
    broker.restart().connect().sender("orders").send("b")
    eventually(lambda: broker.depth("orders"), 2 if retention == "log" else 0)
    assert ("may miss" in must(broker.cli("undelete", "copy")).stderr) == (retention == "interest")
    broker.connect().sender("orders").send("c")
    assert broker.connect().receiver("copy").accept(len(bodies)) == list(bodies)


def test_events_that_wait_for_a_link_go_only_with_discard(broker):
    broker.channels("orders", retention="interest")
    broker.api.must("PUT", "links", "B", body={"to": "B", "initiate": "never"})
    broker.join("orders", "copy@B")
    broker.connect().sender("orders").send("waits")
    eventually(lambda: broker.depth("orders"), 0)
    refusal = broker.cli("channel", "delete", "orders", "--cascade").stderr
    assert "CHANNEL_NOT_EMPTY" in refusal and "1 message of 'orders::" in refusal


def test_a_client_that_subscribed_again_loses_no_backlog(broker):
    def subscribe():
        broker.channels("orders", retention="interest")
        with broker.connect("shop") as client:
            client.receiver("orders", name="all", durable=True)

    subscribe()
    broker.connect().sender("orders").send("old")
    must(broker.cli("channel", "delete", "orders", "--discard", "--force"))
    subscribe()
    [name] = re.findall(r"undeleted-\w+", must(broker.cli("undelete", "orders", "--as", "rescued")).stderr)
    assert broker.connect().receiver(f"rescued::{name}").accept(1) == ["old"]


def test_it_goes_for_good_after_its_time(make_broker):
    broker = make_broker(broker='keep_deleted = "1s"')
    fill_and_delete(broker, "jobs", range(600))
    eventually(lambda: "keep_deleted period expired" in broker.tail())
    eventually(lambda: broker.api.must("GET", "status")["messages"], 0)
    assert kept(broker.restart()) == []
    proves("UND-2")

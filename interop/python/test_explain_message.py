"""`postroad explain message`: where a message is, and which joins did not take it, over two brokers."""

import re

from harness import eventually, proves
from harness.mqtt import Device


def test_a_message_is_followed_over_joins_and_links(make_broker):
    a, b = make_broker(name="a"), make_broker(name="b")
    b.queues("EU")
    a.link(b)
    a.channels("rates")
    a.queues("ALL", "US")
    a.join("rates", "ALL")
    a.join("rates", "US", filter="CCY = 'USD' AND size > 5")
    a.join("rates", "EU@b", filter="CCY = 'EUR'")
    a.connect().sender("rates").send("1.08", id="ID:quote-7", properties={"CCY": "EUR", "size": 9})
    eventually(lambda: b.depth("EU", "queues"), 1)
    eventually(lambda: a.depth("ALL", "queues"), 1)

    def said(*more):
        return a.cli("explain", "message", "ID:quote-7", *more).stdout

    eventually(lambda: "b: queue 'EU' contains the message" in said("--trace"), True)
    text = said("--trace")
    assert "a: channel 'rates' contains the message as event 1" in text and "a: queue 'ALL' contains the message" in text, text
    assert "to US: not forwarded, because its filter requires CCY = 'USD'" in text, text
    assert "b:   the message came from a" in text, text
    # A client holds it now.
    held = b.connect().receiver("EU", credit=1)
    held.receive()
    eventually(lambda: "queue 'EU' contains the message as event 1: delivered to a client" in said("--trace"), True)
    assert "no queue or channel contains the message" in a.cli("explain", "message", "other").stdout
    assert a.cli("explain", "message", "other").returncode == 1
    proves("EXP-5")


def test_the_clients_that_had_a_message_are_named(broker):
    broker.queues("jobs")
    broker.connect().sender("jobs").send("work", id="job-1")
    crashing = broker.connect("crashing")
    crashing.receiver("jobs").receive()
    crashing.drop()
    strict = broker.connect("strict")
    message = strict.receiver("jobs").receive()
    said = broker.cli("explain", "message", "job-1").stdout
    assert re.search(r"client 'crashing' .* lost its connection.*\n.*client 'strict' .* has received the message, but not acknowledged it", said), said
    message.reject()
    strict.round_trip()
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    [dead] = broker.api.must("GET", "explain", "message", query="?id=job-1")["found"]
    assert [(one["store"], one["how"]) for one in dead["returns"]] == [("jobs", "lost its connection"), ("jobs", "rejected it")]
    assert dead["held_by"] == []


def test_a_consumed_message_has_a_history(make_broker):
    a, b = make_broker(name="a"), make_broker(name="b")
    b.queues("PAY")
    a.link(b)
    sender = a.connect("shop").sender("PAY@b")
    for id in ["ID:pay-1", "ID:pay-2"]:
        sender.send("x", id=id)
    b.connect("looking").receiver("PAY", browse=True).receive()
    with b.connect("unwilling") as client:
        client.receiver("PAY").receive().release()
    with b.connect("bank") as client:
        client.receiver("PAY").accept(2)

    def said():
        answer = a.cli("explain", "message", "pay-1", "--trace")
        assert answer.returncode == 0
        return re.sub(r", [^,\n]* ago", "", answer.stdout).splitlines()

    eventually(said, [
        "a: client 'shop' sent the message to 'PAY@b'", "a: the message was forwarded over the link to b", "a: no queue or channel contains the message",
        "b: the message arrived over the link from a", "b: client 'unwilling' received the message from 'PAY' and released it",
        "b: client 'bank' received the message from 'PAY' and accepted it", "b: no queue or channel contains the message",
    ])
    proves("EXP-6")


def test_a_join_that_was_made_later_did_not_take_it(broker):
    broker.channels("c", "d")
    broker.connect().sender("c").send("x", id="early")
    broker.join("c", "d")
    [found] = broker.api.must("GET", "explain", "message", query="?id=early")["found"]
    assert [join["taken"] for join in found["joins"]] == [False]


def test_a_publication_is_followed_into_subscriptions_and_sessions_of_devices(broker):
    away, here, once = (Device(broker.mqtt_port, name, clean=False, expiry=60) for name in ("away", "here", "once"))
    for device, qos in ((away, 1), (here, 1), (once, 2)):
        device.connect()
        device.subscribe("line/#", qos=qos)
    away.leave()
    program = broker.connect("program").receiver("topic://line/+")
    with broker.connect("audit") as client:
        client.receiver("topic://line/#", name="all", durable=True)
    broker.connect("shop").sender("topic://line/4").send("x", id="m-1", durable=True)
    program.accept(1)
    here.receive(), once.receive()

    def said(id):
        return sorted(re.sub(r", [^,\n]* ago|^\w+: | as event \d+", "", line) for line in broker.cli("explain", "message", id).stdout.splitlines())

    eventually(lambda: said("m-1"), [
        "client 'here' received the message from 'line/4' and accepted it", "client 'once' received the message from 'line/4' and accepted it",
        "client 'program' received the message from 'line/4' and accepted it", "client 'shop' sent the message to 'line/4'",
        "subscription 'all' of client 'audit' contains the message, on topic 'line/4': stored",
        "the MQTT session of client 'away' contains the message, on topic 'line/4': stored",
    ])
    once.publish("line/5", "y", UserProperty=("message-id", "m-2"), retain=True)
    eventually(lambda: "client 'once' sent the message to 'line/5'" in said("m-2"))
    assert "the store of retained publications contains the message, on topic 'line/5': stored" in said("m-2")
    proves("EXP-5", "EXP-6")

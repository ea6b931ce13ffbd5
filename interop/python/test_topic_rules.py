"""Rules of topic objects, streams, queued commands and retained publications (topics-and-streams 3.2 to 3.7)."""

import time

import pytest

from harness import Refused, eventually, proves
from test_topics import CONTROL, DEFAULT, command, parsed

RETAIN = {"x-opt-postroad-retain": True}


def sender(client, topic):
    return client.sender(topic, capability="topic")


def receiver(client, topic, **options):
    return client.receiver(topic, credit=10, capability="topic", **options)


def topic(broker, name, **settings):
    return broker.api.must("PUT", "topics", name, body=settings)


def answer(client, queue="ANSWERS"):
    message = client.receiver(queue, credit=1).receive()
    return bytes(message.body)


def test_settings_come_from_the_nearest_object_and_act_at_once(broker):
    topic(broker, "News", topic_string="news", publish="disabled", max_expiry="1h")
    topic(broker, "Eu", topic_string="news/eu", publish="enabled", subscribe="disabled")
    client = broker.connect()
    open_before = sender(client, "other")
    for name in ("news", "news/us/ny"):
        with pytest.raises(Refused) as refused:
            sender(client, name)
        assert refused.value.reason == "PUBLISH_INHIBITED" and "'News'" in refused.value.description
    sender(client, "news/eu/de").send(1)
    with pytest.raises(Refused) as refused:
        receiver(client, "news/eu/de")
    assert refused.value.reason == "SUBSCRIBE_INHIBITED"
    subscriber = receiver(client, "#")
    open_before.send(2)
    topic(broker, "SYSTEM.BASE.TOPIC", publish="disabled")
    with pytest.raises(Refused):
        open_before.send(3)
    topic(broker, "SYSTEM.BASE.TOPIC", max_expiry="10s")
    sender(client, "other").send(4)
    assert [message.body for message in subscriber.take(2)] == [2, 4]
    shown = {item["topic"]: item for item in broker.api.must("GET", "topic-strings", "news/#")["items"]}
    assert shown["news"]["publish"] == {"value": "disabled", "from": "News"}
    assert shown["news/eu"]["publish"] == {"value": "enabled", "from": "Eu"}
    assert shown["news/eu"]["max_expiry_ms"] == {"value": 3_600_000, "from": "News"}
    proves("TT-5", "TT-6", "TT-7")


def test_names_and_strings_of_objects_are_unique_and_stay(broker):
    topic(broker, "A", topic_string="x/y")
    for name, settings, code in [("B", {"topic_string": "x/y"}, "TOPIC_STRING_IN_USE"), ("A", {"topic_string": "z"}, "BAD_VALUE"),
                                 ("a/b", {}, "BAD_NAME"), ("C", {"topic_string": "x/#"}, "BAD_TOPIC")]:
        refused = broker.api.call("PUT", "topics", name, body=settings)
        if code != "BAD_NAME" or refused.status >= 400:
            assert refused.code == code, refused
    client = broker.connect()
    # A program that names the object works with any string.
    publisher, subscriber = client.sender("topic-object://A/s"), client.receiver("topic-object://A/s", credit=10)
    by_string = receiver(client, "x/y/s")
    publisher.send(1)
    assert subscriber.receive().body == by_string.receive().body == 1
    broker.api.must("DELETE", "topics", "A")
    # Who is there goes on with the topic string; new ones find no object.
    publisher.send(2)
    assert subscriber.receive().body == by_string.receive().body == 2
    with pytest.raises(Refused) as refused:
        client.sender("topic-object://A/s")
    assert refused.value.reason == "TOPIC_OBJECT_NOT_FOUND"
    proves("TO-1", "TO-4", "TO-6", "TO-7")


def test_a_stream_is_a_queue_and_an_object_of_one_name(broker):
    broker.queues("Sport", stream=True)
    client = broker.connect()
    direct = receiver(client, "xyz/#")
    client.sender("queue:///Sport").send(command("Publish", b"1", Topic="a"))
    listed = {stream["name"]: stream for stream in broker.api.must("GET", "streams")["items"]}
    assert "missing topic object" in listed["Sport"]["warnings"][0]
    direct.nothing()
    topic(broker, "Sport", topic_string="xyz")
    assert bytes(direct.receive().body) == b"1"
    # Empty levels stay, and a longer first level is another topic.
    sender(client, "xyzzy/a").send("not there")
    client.sender("queue:///Sport").send(command("Publish", b"2", Topic="/a"))
    got = direct.receive()
    assert (bytes(got.body), got.annotations["x-opt-postroad-topic"]) == (b"2", "xyz//a")
    direct.nothing(0.1)
    refused = broker.api.call("PUT", "streams", "Inner", body={"topic_string": "xyz/inner"})
    assert refused.code == "STREAM_COLLISION"
    assert broker.api.call("PUT", "streams", "SYSTEM.BROKER.MINE", body={}).code == "BAD_NAME"
    # Without the switch its messages are messages again.
    broker.api.must("PATCH", "queues", "Sport", body={"stream": False})
    client.sender("queue:///Sport").send(command("Publish", b"3", Topic="a"))
    direct.nothing()
    assert client.receiver("queue:///Sport", credit=1).receive().body
    proves("STR-1", "STR-5", "STR-7", "STR-11", "STR-13", "topics:A11", "topics:A13")


def test_a_queue_and_a_topic_of_one_name_are_two_things(broker):
    broker.api.must("PUT", "streams", "Sport", body={})
    client = broker.connect()
    direct = receiver(client, "Sport")
    client.sender("topic://Sport").send("publication")
    assert direct.receive().body == "publication"
    client.sender("queue://Sport").send(command("Publish", b"command", Topic="x"))
    direct.nothing(0.1)
    assert broker.depth("Sport", "queues") == 0
    proves("topics:A12", "CH-4")


def test_commands_of_queued_programs(broker):
    broker.queues("R", "ANSWERS")
    client = broker.connect()
    control = client.sender(CONTROL)
    results = client.receiver("R", credit=50)

    def ask(name, **fields):
        control.send(command(name, **fields), reply_to="ANSWERS", id=f"id-{name}")
        reply = client.receiver("ANSWERS", credit=1).receive()
        assert reply.wire.correlation_id == f"id-{name}"
        reply.accept()
        return bytes(reply.body)

    assert b"<Completion>ok" in ask("RegSub", Topic="a/#", QName="R")
    # Registered again it is replaced, so nothing comes twice.
    assert b"<Completion>ok" in ask("RegSub", Topic="a/#", QName="R")
    client.sender(DEFAULT).send(command("Publish", b"1", Topic="a/b"))
    assert parsed(results.receive()) == ("a/b", b"1")
    results.nothing(0.1)
    assert b"<Reason>3077</Reason>" in ask("ReqUpdate", Topic="a/#", QName="R")
    client.sender(DEFAULT).send(command("Publish", b"kept", Topic="a/b", PubOpt="RetainPub"))
    assert parsed(results.receive()) == ("a/b", b"kept")
    assert b"<Completion>ok" in ask("ReqUpdate", Topic="a/#", QName="R")
    assert parsed(results.receive()) == ("a/b", b"kept")
    assert b"<Completion>ok" in ask("DeletePub", Topic="a/+")
    assert b"<Reason>3077</Reason>" in ask("ReqUpdate", Topic="a/#", QName="R")
    assert b"<Completion>ok" in ask("DeregSub", Topic="a/#", QName="R")
    assert b"<Reason>3073</Reason>" in ask("DeregSub", Topic="a/#", QName="R")
    client.sender(DEFAULT).send(command("Publish", b"2", Topic="a/b"))
    results.nothing(0.1)
    proves("QC-1", "QC-9", "QC-10", "QC-11", "QC-13", "QC-14", "topics:F4")


@pytest.mark.parametrize("fields, reason", [
    ({"Topic": "a", "QName": "R", "SubPoint": "USD"}, 3083), ({"Topic": "a", "QName": "R", "RegOpt": "JoinShared"}, 3083),
    ({"QName": "R"}, 2339), ({"Topic": "a", "QName": "R", "StreamName": "None"}, 3082),
    ({"Topic": "a", "QName": "R", "QMgrName": "nowhere"}, 3074), ({"Topic": "a/" + "x" * 20_000, "QName": "R"}, 3072),
])
def test_commands_that_fail_are_answered_with_the_numbers_of_ibm_mq(broker, fields, reason):
    broker.queues("R", "ANSWERS")
    client = broker.connect()
    client.sender(CONTROL).send(command("RegSub", **fields), reply_to="ANSWERS")
    got = answer(client)
    assert b"<Completion>error" in got and f"<Reason>{reason}</Reason>".encode() in got
    assert broker.api.must("GET", "subscriptions")["items"] == []
    proves("QC-8")


def test_other_commands_and_queues_that_are_not_there(broker):
    broker.queues("ANSWERS")
    client = broker.connect()
    for name, fields, reason in [("Dance", {"Topic": "a"}, b"2336"), ("RegSub", {"Topic": "a", "QName": "NONE"}, b"3076")]:
        client.sender(CONTROL).send(command(name, **fields), reply_to="ANSWERS")
        assert b"<Reason>" + reason in answer(client)


def version_one(text, data=b""):
    """A command with a header MQRFH."""
    text = text.encode()
    text += b"\0" * (-len(text) % 4)
    length = (32 + len(text)).to_bytes(4, "big")
    fixed = b"RFH " + (1).to_bytes(4, "big") + length + (273).to_bytes(4, "big") + (1208).to_bytes(4, "big")
    return fixed + b"MQSTR   " + bytes(4) + text + data


def test_the_first_version_of_commands_has_other_wildcards(broker):
    broker.queues("R", "ANSWERS")
    client = broker.connect()
    control = client.sender(CONTROL)
    control.send(version_one('MQPSCommand RegSub MQPSTopic "a/+/*" MQPSQName R'), reply_to="ANSWERS")
    assert b"3072" in answer(client)
    control.send(version_one('MQPSCommand RegSub MQPSTopic "a%*b/#" MQPSQName R'), reply_to="ANSWERS")
    assert b"3072" not in answer(client)
    sender(client, "a*b/c").send("1")
    message = client.receiver("R", credit=1).receive()
    got = bytes(message.body)
    assert got.startswith(b"RFH \0\0\0\1") and b"a*b/c" in got and got.endswith(b"1")
    proves("QC-4", "QC-16")


def test_long_patterns_do_not_stall_the_broker_on_a_long_topic(make_broker):
    broker = make_broker()
    broker.queues("R", "ANSWERS")
    client = broker.connect()
    control = client.sender(CONTROL)
    for last in "bcdefghija":
        control.send(version_one(f'MQPSCommand RegSub MQPSTopic "*{"a" * 240}{last}" MQPSQName R'), reply_to="ANSWERS")
        assert b"MQPSCompCode 0" in answer(client)
    started = time.monotonic()
    sender(client, "a" * 10_000).send("1")
    assert bytes(client.receiver("R", credit=1).receive().body).endswith(b"1")
    assert time.monotonic() - started < 3
    proves("QC-16")


def test_a_publication_without_bytes_is_a_dead_letter_for_queued_programs(broker):
    broker.queues("R")
    client = broker.connect()
    client.sender(CONTROL).send(command("RegSub", Topic="t", QName="R"))
    direct = receiver(client, "t")
    publisher = sender(client, "t")
    publisher.send({"a": 1})
    publisher.send("2")
    assert [message.body for message in direct.take(2)] == [{"a": 1}, "2"]
    assert parsed(client.receiver("R", credit=1).receive()) == ("t", b"2")
    dead = client.receiver("DLQ", credit=1).receive()
    assert dead.annotations["x-opt-postroad-dl-reason"] == "UNCONVERTIBLE" and dead.body == {"a": 1}
    proves("ERR-15")


def test_retained_publications_are_deleted_and_come_before_live_ones(broker):
    client = broker.connect()
    for number in range(50):
        sender(client, f"r/{number}").send(number, annotations=RETAIN, durable=True)
    live = sender(client, "r/live")
    subscriber = client.receiver("r/#", capability="topic")
    live.send("live")
    got = [message.body for message in subscriber.take(51)]
    assert sorted(got[:50]) == list(range(50)) and got[50] == "live"
    subscriber.nothing(0.1)
    client.sender(DEFAULT).send(command("DeletePub", Topic="r/1"))
    eventually(lambda: broker.api.must("GET", "topic-strings", "r/1")["items"][0]["retained_time"], None)
    receiver(client, "r/1").nothing()
    cleared = broker.cli("topic", "clear", "r/#")
    assert cleared.stdout == "49 retained publications deleted\n"
    receiver(client, "r/+").nothing()
    proves("RP-3", "RP-4", "topics:F3")


def test_topics_are_looked_at(broker):
    topic(broker, "News", topic_string="news", scope="broker")
    client = broker.connect("cid")
    receiver(client, "news/#", name="S", durable=True)
    receiver(client, "news/eu")
    sender(client, "news/eu").send(1, annotations=RETAIN)
    found = broker.api.must("GET", "topic-strings", "news/eu")["items"][0]
    assert found["subscribers"] == 2 and found["retained_time"] and found["last_publication_time"]
    matching = broker.api.must("GET", "topic-strings", "news/eu", "subscriptions")["items"]
    assert ("client:cid/S", "news/#", "the subscription's filter matches") in [(m["subscription"], m["filter"], m["why"]) for m in matching]
    assert "broker (News)" in broker.cli("topic", "status", "news/#").stdout
    assert "client:cid/S" in broker.cli("topic", "match", "news/eu").stdout
    assert broker.api.call("GET", "topic-strings", "news/#", "subscriptions").code == "BAD_TOPIC"


def test_two_subscriptions_that_overlap_get_a_publication_each(broker):
    broker.queues("Q")
    for name, filter in (("one", "a/#"), ("two", "a/b")):
        broker.api.must("PUT", "subscriptions", name, body={"topic": filter, "to": "Q"})
    client = broker.connect()
    sender(client, "a/b").send(1)
    assert client.receiver("Q").accept(2) == [1, 1]


@pytest.mark.long
def test_ten_thousand_filters_at_once(broker):
    """Each matches its own topic, and the broker answers others meanwhile."""
    links = []
    for number in range(10):
        client = broker.connect(f"many {number}")
        for filter in range(1_000):
            link = client.session.receiver(f"f/{number}/{filter}/+")
            link.source.type = link.target.type = 1
            link.source.address = f"topic://f/{number}/{filter}/+"
            link.open()
            link.flow(1)
            links.append(link)
        client.wait(lambda: all(link.remote_source.type for link in links[-1_000:]), "all subscriptions", 60)
    assert broker.api.must("GET", "topic-strings", "f/9/999/x")["items"][0]["subscribers"] == 1
    sender(broker.connect(), "f/9/999/x").send(1)
    client.wait(lambda: links[-1].queued, "the publication")
    assert not any(link.queued for link in links[:-1])


def test_an_object_and_a_text_make_a_topic(broker):
    """Table B."""
    for name, string in (("Scores", "Football/Scores"), ("Football", "Football"), ("Slash", "/Football")):
        topic(broker, name, topic_string=string)
    client = broker.connect()
    everything = receiver(client, "#")
    for address, expected in [
        ("Scores", "Football/Scores"), ("Football/Scores", "Football/Scores"), ("Football//Scores", "Football//Scores"),
        ("Slash/Scores", "/Football/Scores"), (f"{DEFAULT}/a/b", "a/b"),
    ]:
        client.sender(f"topic-object://{address}").send(1)
        assert everything.receive().annotations["x-opt-postroad-topic"] == expected


def test_streams_keep_their_publications_apart(broker):
    client = broker.connect()
    for stream in ("Sport", "News"):
        broker.api.must("PUT", "streams", stream, body={})
    streams = ("Sport", "News", DEFAULT)
    broker.queues("R0", "R1", "R2", "ANSWERS")
    for name, fields in (("RegSub", lambda number: {"QName": f"R{number}"}), ("Publish", lambda _: {})):
        for number, stream in enumerate(streams):
            sent = command(name, stream.encode(), Topic="Results", **fields(number))
            client.sender(f"queue:///{stream}").send(sent, reply_to="ANSWERS")
            assert b"<Completion>ok" in answer(client)
    for number, stream in enumerate(streams):
        results = client.receiver(f"R{number}", credit=10)
        assert parsed(results.receive()) == ("Results", stream.encode())
        results.nothing(0.1)
    proves("topics:A18")


def test_faulty_fields_of_commands_are_named(broker):
    broker.queues("R", "ANSWERS")
    client = broker.connect()
    for sent, reason, field in [
        (command("RegSub", Topic="a", QNmae="R"), b"2337", b"QNmae"),
        (version_one("MQPSCommand RegSub MQPSTopic a MQPSQueue R"), b"2337", b"MQPSQueue"),
        (version_one("MQPSCommand RegSub MQPSTopic a MQPSQName R MQPSQName S"), b"2338", b"QName"),
        (version_one("MQPSCommand RegSub MQPSTopic a MQPSStreamName Other"), b"3075", b"Other"),
    ]:
        client.sender(DEFAULT).send(sent, reply_to="ANSWERS")
        got = answer(client)
        assert reason in got and field in got
    assert broker.api.must("GET", "subscriptions")["items"] == []
    client.sender(DEFAULT).send(version_one('MQPSCommand RegSub MQPSTopic "a'))
    assert "unterminated quoted string, at byte 61" in str(client.receiver("DLQ").receive().annotations)


def test_the_longest_topic(make_broker):
    broker = make_broker(broker="max_topic_bytes = 65535")
    client = broker.connect("cid")
    receiver(client, "a/#", name="S", durable=True).detach()
    relay, longest = client.sender(None), "a/" + "x" * 65_533
    relay.send(1, address=f"topic://{longest}", durable=True)
    for refused in (longest + "x", ""):
        with pytest.raises(Refused):
            relay.send(2, address=f"topic://{refused}")
    broker.restart()
    kept = receiver(broker.connect("cid"), "a/#", name="S", durable=True).receive()
    assert kept.annotations["x-opt-postroad-topic"] == longest


def test_wildcards_are_not_published_by_any_way(broker):
    topic(broker, "A", topic_string="a")
    client = broker.connect()
    everything = receiver(client, "#")
    with pytest.raises(Refused):
        client.sender("topic-object://A/+")
    assert broker.api.call("PUT", "topics", "B", body={"topic_string": "b/#"}).status == 400
    assert broker.api.call("PUT", "channels", "a/+", body={}).status == 400
    assert broker.cli("publish", "a/#", "1", "--url", broker.url).returncode != 0
    sender(client, "a/b").send("first")
    assert everything.receive().body == "first"


def test_no_subscription_publishes_for_ever(broker):
    broker.queues("ANSWERS")
    client = broker.connect()
    assert broker.api.call("PUT", "subscriptions", "s", body={"topic": "a/#", "to": "topic://b"}).code == "BAD_VALUE"
    client.sender(DEFAULT).send(command("RegSub", Topic="a/#", QName="topic://b"), reply_to="ANSWERS")
    assert b"3076" in answer(client)
    broker.channels("t")
    broker.queues("q", ttl="10ms", dead_event_store="t")
    broker.api.must("PUT", "subscriptions", "s", body={"topic": "t", "to": "q"})
    sender(client, "t").send(1)
    assert client.receiver("DLQ").receive(30).annotations["x-opt-postroad-dl-reason"] == "ROUTE_LOOP"


def test_a_subscription_goes_on_when_its_topic_gets_a_channel(broker):
    client = broker.connect("cid")
    receiver(client, "t", name="S", durable=True).detach()
    sender(client, "t").send(1, durable=True)
    broker.channels("t")
    sender(client, "t").send(2, durable=True)
    assert receiver(broker.connect("cid"), "t", name="S", durable=True).accept(2) == [1, 2]


def test_a_dead_letter_of_a_subscription_goes_back_to_its_queue_alone(broker):
    broker.channels("t")
    broker.object("t", "o")
    broker.api.must("PUT", "subscriptions", "s", body={"topic": "t", "to": "LATE"})
    sender(broker.connect(), "t").send(1)
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    broker.cli("dlq", "forward", "t::o", "--all")
    broker.queues("LATE")
    broker.cli("dlq", "retry", "--all")
    assert broker.depths("t", "queue:LATE", "queue:DLQ") == [1, 1, 0]


def test_mistaken_topics_are_refused_with_advice(broker):
    with pytest.raises(Refused, match="PRICE/\\+/#"):
        broker.connect().receiver("PRICE.*.>", capability="topic")
    broker.channels("P/F")
    assert broker.cli("alias", "create", "TOP", "--kind", "topic", "--target", "P/F").returncode == 0
    assert "is an alias" in broker.cli("publish", "TOP", "x").stderr


def test_dlq_retry_reaches_one_subscriber(broker):
    broker.channels("news", retention="interest")
    one, other = (broker.connect(client).receiver("news", credit=9, name="S", capability="topic", durable=True) for client in "ab")
    broker.connect().sender("news").send(1, durable=True)
    other.accept(1)
    one.receive().reject()
    one.client.round_trip()
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    assert broker.cli("dlq", "retry", "--all").returncode == 0
    assert one.accept(1) == [1]
    other.nothing()

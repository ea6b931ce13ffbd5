"""ActiveMQ's rules over STOMP, AMQP, MQTT and HTTP: rollback, dead letters, advisories, maps and literal names."""

import json
import math
import re
import socket
import time
import urllib.parse

import pytest
from proton import byte, float32, ubyte

from harness import Refused, eventually, proves
from harness.broker import ROOT
from harness.headers import in_dialect
from harness.mqtt import Device
from harness.stomp import Program
from harness.tools import Tools, queue
from harness.waiting import PATIENCE_S

ADVISORY = "/topic/ActiveMQ.Advisory."


@pytest.fixture(scope="module")
def broker(make_shared_broker):
    return in_dialect(make_shared_broker, "amqp|stomp|mqtt", auto_create=True, broker='activemq_tools = true\nactivemq_name = "localhost"')


def test_an_abort_leaves_messages_with_their_consumer(broker):
    program = Program(broker)
    program.subscribe("/queue/abort", ack="client", **{"activemq.prefetchSize": "2"})
    for body in "abc":
        program.send("/queue/abort", body)
    first, second = program.receive(), program.receive()
    program.do("BEGIN", transaction="t")
    program.do("ACK", id=second.headers["ack"], transaction="t")
    assert program.take(1) == ["c"]
    program.do("ABORT", transaction="t")
    program.do("BEGIN", transaction="t")
    program.do("ACK", id=first.headers["ack"], transaction="t")
    program.do("COMMIT", transaction="t")
    assert program.messages.empty()
    program.do("DISCONNECT")
    assert broker.connect().receiver("queue://abort").accept(2) == ["b", "c"]
    proves("STOMP-17")


@pytest.mark.parametrize(("end", "left"), [("COMMIT", "next"), ("ABORT", "held")])
def test_a_transaction_outlives_the_subscription_of_its_acknowledgement(broker, end, left):
    program, name = Program(broker), f"/queue/outlives-{end},/queue/other"
    program.subscribe(name, ack="client-individual")
    program.send(f"/queue/outlives-{end}", "held")
    program.do("BEGIN", transaction="t")
    program.do("ACK", id=program.receive().headers["ack"], transaction="t")
    program.do("UNSUBSCRIBE", id=name)
    program.do(end, transaction="t")
    program.send(f"/queue/outlives-{end}", "next")
    program.subscribe(f"/queue/outlives-{end}")
    assert program.take(1) == [left]


def test_dead_letters_name_their_source_and_reach_a_wildcard(broker):
    program = Program(broker)
    program.subscribe("/queue/ActiveMQ.DLQ.>", selector="batch = 'stomp'")
    program.subscribe("/queue/my jobs", ack="client-individual")
    receiver = broker.connect().receiver("ActiveMQ.DLQ", selector="batch = 'amqp'")
    for batch in ("amqp", "stomp"):
        program.send("/queue/my jobs", "x", batch=batch)
        program.do("NACK", id=program.receive().headers["ack"], message="no stock")
    headers = program.receive().headers
    added = {"originalExpiration": 0, "originalDeliveryMode": "NON_PERSISTENT"}
    assert headers["original-destination"] == "/queue/my jobs" and "no stock" in headers["dlqDeliveryFailureCause"]
    assert {name: headers[name] for name in added} == {name: str(value) for name, value in added.items()}
    assert added.items() <= receiver.receive().properties.items()
    proves("DIA-10")


def test_advisories_over_stomp(broker):
    watcher, worker = Program(broker), Program(broker)
    watcher.subscribe(f"{ADVISORY}Consumer.Queue.watched.>,{ADVISORY}Expired.Queue.watched.>", ack="client")
    worker.subscribe("/queue/watched.a b")
    worker.do("UNSUBSCRIBE", id="/queue/watched.a b")
    came, left = watcher.receive(), watcher.receive()
    assert [it.headers["consumerCount"] for it in (came, left)] == ["1", "0"]
    assert came.headers["destination"] == f"{ADVISORY}Consumer.Queue.watched.a b"
    assert json.loads(came.body)["ConsumerInfo"]["destination"] == {"@class": "ActiveMQQueue", "string": "watched.a b"}
    assert list(json.loads(left.body)) == ["RemoveInfo"]
    watcher.do("ACK", id=came.headers["ack"])
    watcher.do("DISCONNECT")
    worker.subscribe(f"{ADVISORY}Queue", transformation="jms-xml")
    assert worker.receive().body.startswith("<DestinationInfo>")
    assert "selector" in Program(broker).refusal("SUBSCRIBE", id="1", destination=f"{ADVISORY}Queue", selector="a = 1")
    proves("STOMP-19")


@pytest.mark.parametrize("name", ["seen", "$seen"])
def test_advisories_are_the_same_over_every_protocol(broker, name):
    topic = f"ActiveMQ.Advisory.Consumer.Queue.{name}"
    watcher, worker, device = Program(broker), Program(broker), Device(broker.mqtt_port, f"watcher-{name}")
    watcher.subscribe(f"/topic/{topic}")
    receiver = broker.connect().receiver(f"topic://{topic}", credit=1)
    device.connect()
    device.subscribe(topic.replace(".", "/"))
    worker.subscribe(f"/queue/{name}")
    worker.do("DISCONNECT")
    assert [watcher.receive().headers["consumerCount"] for _ in range(2)] == ["1", "0"]
    assert [(it.topic, it.payload) for it in (device.receive(), device.receive())] == [(topic.replace(".", "/"), b"")] * 2
    assert receiver.receive().properties == {"consumerCount": 1, "ActiveMqDataStructureType": "ConsumerInfo"}
    assert [it.properties for it in receiver.drain(5)] == [{"consumerCount": 0, "ActiveMqDataStructureType": "RemoveInfo"}]
    receiver.close()
    device.leave()
    proves("DIA-11")


def test_an_amqp_client_is_advised_of_connections(broker):
    client = broker.connect()
    client.receiver("topic://ActiveMQ.Advisory.TempQueue").close()
    client.receiver("topic://ActiveMQ.Advisory.TempTopic").close()
    receiver = client.receiver("topic://ActiveMQ.Advisory.Connection", credit=1_000)
    Program(broker, **{"client-id": "newcomer"})
    assert any(receiver.receive().body.get("ClientId") == "newcomer" for _ in range(1_000))
    with pytest.raises(Refused, match="without a selector"):
        client.receiver("topic://ActiveMQ.Advisory.Queue", selector="a = 1")


def test_an_mqtt_session_resumes_and_ends_its_advisories(broker):
    device = Device(broker.mqtt_port, "resumes", clean=False, expiry=60)
    device.connect()
    device.subscribe("ActiveMQ/Advisory/Consumer/Queue/resumed/#", "end")
    device.leave()
    device = Device(broker.mqtt_port, "resumes", clean=False, expiry=60)
    device.connect()
    program = Program(broker)
    program.subscribe("/queue/resumed.a")
    assert device.receive().topic == "ActiveMQ/Advisory/Consumer/Queue/resumed/a"
    device.unsubscribe("ActiveMQ/Advisory/Consumer/Queue/resumed/#")
    program.subscribe("/queue/resumed.b")
    program.send("/topic/end", "x")
    assert device.receive().topic == "end"


def test_mqtt_advisories_need_the_permission_at_subscribe_and_resume(make_broker):
    topic = "ActiveMQ/Advisory/Consumer/Queue/pay"
    config = (
        '[[user]]\nname = "ann"\npassword = "secret"\ngroups = ["pay"]\n[[queue]]\nname = "pay"\n'
        '[[authority]]\nwho = "user:ann"\nqueue = "pay"\nallow = ["receive"]\n'
        f'[[topic]]\nname = "advice"\ntopic_string = "{topic.replace("/", ".")}"\n'
        '[[authority]]\nwho = "user:ann"\ntopic = "advice"\nallow = ["receive"] # advice\n'
    )
    broker, login = in_dialect(make_broker, "stomp|mqtt", config=config), {"user": "ann", "password": "secret"}

    def connect():
        Program(broker, **login).subscribe("/queue/pay")
        device = Device(broker.mqtt_port, "ann", clean=False, expiry=600, **login)
        return device, device.connect()

    device, _ = connect()
    assert device.subscribe(topic) == [2] and device.receive().topic == topic
    assert device.subscribe("ActiveMQ/Advisory/Queue") == [0x87] and device.is_quiet()
    device.leave()
    broker.stop()
    broker.config.write_text(broker.config.read_text().replace('allow = ["receive"] # advice', 'deny = ["receive"]'))
    broker.start()
    device, is_resumed = connect()
    assert is_resumed and device.subscribe("other") == [0x87] and device.is_quiet()


def test_an_mqtt_client_cannot_publish_advisories(broker):
    topic, device, reasons = "ActiveMQ/Advisory/MessageDLQd/Queue/forged", Device(broker.mqtt_port, "forger"), []
    device.paho.on_publish = lambda _, __, ___, reason, ____: reasons.append(reason.value)
    device.connect()
    device.subscribe(topic, "after")
    device.publish(topic, "forged", qos=1)
    device.publish("after", "x", qos=1)
    assert (device.receive().topic, reasons) == ("after", [0x87, 0])
    device.leave()
    assert Device(broker.mqtt_port, "testator", will={"topic": topic}).try_connect()[1].value == 0x87


def test_a_wildcard_for_temporary_queues_matches_no_others(broker):
    watcher, worker = Program(broker), Program(broker)
    watcher.subscribe(f"{ADVISORY}Consumer.Queue.$tmp.>")
    worker.subscribe("/queue/lasting")
    worker.subscribe("/temp-queue/short")
    worker.do("DISCONNECT")
    while (frame := watcher.receive()).headers["consumerCount"] != "0":
        assert "$tmp." in frame.body or "ActiveMQTempQueue" in frame.body, frame.body


@pytest.mark.parametrize("protocol", ["stomp", "mqtt"])
def test_an_amqp_client_reaches_a_topic_by_a_message_s_address(broker, protocol):
    client, name = broker.connect(), f"events-{protocol}"
    receiver = client.receiver(f"topic://{name}", credit=2)
    if protocol == "stomp":
        Program(broker).send(f"/topic/{name}", "first")
    else:
        device = Device(broker.mqtt_port, name)
        device.connect()
        device.publish(name, "first")
    address = receiver.receive().wire.address
    assert address == f"topic://{name}"
    client.sender(address).send("again")
    assert receiver.receive().body == "again"


@pytest.mark.parametrize("number", [byte, ubyte])
def test_the_kind_of_an_address_may_be_signed_or_unsigned(broker, number):
    client, name = broker.connect(), f"kind-{number.__name__}"
    receiver = client.receiver(f"topic://{name}", credit=1)
    client.sender(None).send("x", address=name, annotations={"x-opt-jms-dest": number(1)})
    assert receiver.receive().wire.address == f"topic://{name}"


def test_an_amqp_service_replies_to_a_queue_with_mqtt_s_wildcards(broker):
    program, service = Program(broker), broker.connect()
    program.subscribe("/queue/a/+/b")
    program.send("/queue/plus", "question", **{"reply-to": "/queue/a/+/b"})
    service.sender(service.receiver("plus").receive().wire.reply_to).send("answer")
    assert program.take(1) == ["answer"]


def test_jms_reply_to_replaces_reply_to_and_needs_a_name(broker):
    program = Program(broker)
    program.subscribe("/queue/replaced")
    program.send("/queue/replaced", "x", JMSReplyTo="topic://z", **{"reply-to": "a"})
    assert program.receive().headers["reply-to"] == "/topic/z"
    assert "JMSReplyTo" in program.refusal("SEND", destination="/queue/replaced", JMSReplyTo="")


@pytest.mark.parametrize("protocol", ["amqp", "stomp"])
def test_a_name_without_a_prefix_is_a_queue_beside_a_topic(broker, protocol):
    name, program = f"bare-{protocol}", Program(broker)
    broker.channels(name)
    (broker.connect().sender(name).send if protocol == "amqp" else lambda body: program.send(name, body))("x")
    assert broker.depth(name, "queues") == 1
    proves("DIA-12")


def test_an_amqp_service_replies_to_a_topic(broker):
    program, service = Program(broker), broker.connect()
    program.subscribe("/topic/replies.>?jms.prefetchPolicy.all=1")
    program.send("/queue/service", "question", n="1", **{"reply-to": "/topic/replies.1"})
    request = service.receiver("service").receive()
    assert (request.body, request.properties, request.wire.reply_to) == ("question", {"n": "1"}, "topic://replies.1")
    service.sender(request.wire.reply_to).send("answer")
    assert program.take(1) == ["answer"]


def test_dead_letters_of_escaped_names_are_retried(make_broker):
    broker = in_dialect(make_broker, auto_create=True)
    program, names = Program(broker), [f"/queue/{it}" for it in ("a b", "in@example.com", "$x", "a+b")]
    for name in names:
        program.subscribe(name, ack="client-individual")
        program.send(name, "x")
        program.do("NACK", id=program.receive().headers["ack"])
    assert broker.cli("dlq", "retry", "--all").returncode == 0
    assert sorted(program.receive().headers["destination"] for _ in names) == sorted(names)


def test_stomp_headers_mean_what_they_mean_in_activemq(broker):
    program, own = Program(broker), {"ttl": "1", "expiration": "2027-05-01", "transformation": "mine"}
    program.send("/queue/jms", "x", JMSDeliveryMode="PERSISTENT", JMSCorrelationID="c", JMSType="t", JMSPriority="8", JMSReplyTo="r", **own)
    message = broker.connect().receiver("jms").receive()
    fields = {"durable": True, "correlation_id": "c", "subject": "t", "priority": 8, "reply_to": "r", "ttl": 0}
    assert {name: getattr(message.wire, name) for name in fields} == fields
    assert message.properties == own
    eventually(lambda: "treats these headers as ordinary properties" in broker.tail())
    assert "JMSPriority" in program.refusal("SEND", destination="/queue/jms", JMSPriority="high")


def test_the_wildcard_queue_of_a_virtual_topic_names_the_topic(broker):
    program = Program(broker)
    program.subscribe("/queue/Consumer.A.VirtualTopic.wild.>")
    program.send("/topic/VirtualTopic.wild.a", "x")
    assert program.receive().headers["original-destination"] == "/topic/VirtualTopic.wild.a"


def test_an_attached_durable_subscription_is_not_deleted(broker):
    program, durable = Program(broker, **{"client-id": "keeper"}), {"activemq.subscriptionName": "kept"}
    program.subscribe("/topic/kept", **durable)
    assert "in use" in program.refusal("UNSUBSCRIBE", id="/topic/kept", **durable)
    program.send("/topic/kept", "x")
    assert program.take(1) == ["x"]
    program.do("UNSUBSCRIBE", id="/topic/kept")
    program.do("UNSUBSCRIBE", id="/topic/kept", **durable)


def test_the_first_message_follows_the_receipt_after_a_pause(broker):
    Program(broker).send("/queue/paused", "waiting")
    with socket.create_connection(("127.0.0.1", broker.stomp_port), PATIENCE_S) as connection:
        start, received = time.monotonic(), b""
        connection.sendall(b"CONNECT\n\n\0SUBSCRIBE\ndestination:/queue/paused\nreceipt:r\n\n\0")
        while b"waiting" not in received:
            received += (more := connection.recv(4096))
            assert more
    assert received.index(b"RECEIPT") < received.index(b"MESSAGE") and time.monotonic() - start >= 0.004


def test_numbers_keep_their_digits_over_stomp(broker):
    program = Program(broker)
    broker.connect().sender("numbers").send({"f": float32(0.1), "d": -math.inf}, properties={"p": float32(0.1)})
    program.subscribe("/queue/numbers", transformation="jms-map-json")
    frame = program.receive()
    assert json.loads(frame.body)["map"]["entry"] == [{"string": "f", "float": 0.1}, {"string": "d", "double": "-Infinity"}]
    assert frame.headers["p"] == "0.1"


def test_tools_set_the_expiry_as_activemq_does(broker):
    tools = Tools(broker.http_port)
    tools.send("expiry", "stays", "type=queue&JMSExpiration=60000")
    tools.run(queue("expiry"), "sendTextMessage", {"timeToLive": "600000"}, "expires")
    messages = broker.connect().receiver("expiry").take(2)
    assert [(it.body, it.wire.expiry_time > 0) for it in messages] == [("stays", False), ("expires", True)]


def test_maps_are_converted_in_both_directions(broker):
    program = Program(broker)
    xml = "<map>\n  <entry>\n    <string>a&amp;b</string>\n    <int>7</int>\n  </entry>\n</map>"
    for name in ("amqp", "json"):
        program.send(f"/queue/map-{name}", xml, transformation="jms-map-xml")
    assert broker.connect().receiver("map-amqp").receive().body == {"a&b": 7}
    program.subscribe("/queue/map-json", transformation="jms-json")
    frame = program.receive()
    assert (frame.headers["transformation"], frame.body) == ("jms-map-json", '{"map":{"entry":{"string":"a&b","int":7}}}')
    program.send("/queue/map-json", '{"item": "bolt"}', transformation="jms-map-json")
    frame = program.receive()
    assert frame.body == '{"item": "bolt"}' and "transformation-error" in frame.headers
    proves("STOMP-18")


def test_frames_have_the_headers_of_activemq(broker):
    program = Program(broker, "1.0")
    assert "ActiveMQ" in program.connected["server"]
    program.do("SUBSCRIBE", destination="/frames")
    program.send("/frames", "x", **{"content-type": "text/plain", "reply-to": "JustAString"})
    headers = program.receive().headers
    assert headers.keys() == {"destination", "message-id", "content-type", "reply-to", "timestamp", "priority", "expires"}
    assert headers["reply-to"] == "JustAString"
    program.send("/frames", "x", **{"content-type": "text/plain", "content-length": "1"})
    assert program.receive().headers["content-length"] == "1"
    proves("STOMP-20")


@pytest.mark.parametrize("name", ["queue/in@example.com", "queue/a@", "queue/$sys", "topic/$sys", "topic/C++/+", "topic/a/#"])
def test_a_literal_name_is_the_same_over_every_protocol(broker, name):
    program, (kind, bare) = Program(broker), name.split("/", 1)
    program.subscribe(f"/{name}")
    program.send(f"/{name}", "stomp")
    client = broker.connect()
    client.sender(f"{kind}://{bare}").send("amqp")
    client.sender(None).send("relay", address=f"{kind}://{bare}")
    query = urllib.parse.urlencode({"destination": f"{kind}://{bare}"})
    assert Tools(broker.http_port).http("POST", f"/api/message?{query}", b"http").status == 200
    frames = [program.receive() for _ in range(4)]
    assert [(it.headers["destination"], it.body) for it in frames] == [(f"/{name}", it) for it in ("stomp", "amqp", "relay", "http")]
    program.do("DISCONNECT")


def test_an_at_sign_names_a_broker_in_a_network(make_broker):
    hub, branch = in_dialect(make_broker, auto_create=True), make_broker(name="B")
    Program(hub).send("/queue/in@example.com", "alone", persistent="true")
    eventually(lambda: "has an at sign" in hub.tail())
    branch.queues("orders")
    branch.link(hub)
    eventually(lambda: hub.api.call("POST", "messages", body={"to": "orders@B"}).status, 200)
    for _ in range(2):
        Program(hub).send("/queue/orders@B", "remote", persistent="true")
        Program(hub).send("/queue/in@example.com", "local", persistent="true")
        assert "munich" in Program(hub).refusal("SEND", destination="/queue/orders@munich")
        # A hub that only accepts links must remember its network.
        branch.kill()
        hub.restart("stop")
    branch.start()
    assert branch.connect().receiver("orders").accept(3) == ["", "remote", "remote"]
    assert hub.connect().receiver("in@example.com").accept(3) == ["alone", "local", "local"]
    proves("DIA-9")


def test_an_at_sign_gives_no_access_to_another_queue(make_broker):
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n[[user]]\nname = "u"\npassword = "p"\ngroups = []\n'
    entries = "".join(f'[[authority]]\nqueue = "{name}"\nwho = "user:u"\nallow = ["send"]\n' for name in ("a", "b%40x"))
    broker = in_dialect(make_broker, config=users + entries, auto_create=True)
    Program(broker, user="u", password="p").send("/queue/b@x", "allowed")
    assert "a%40x" in Program(broker, user="u", password="p").refusal("SEND", destination="/queue/a@x")


def test_no_selector_waits_for_a_delivery_count(broker):
    for source in ("counted", "queue://counted.>"):
        with pytest.raises(Refused, match="JMSXDeliveryCount can't be used"):
            broker.connect().receiver(source, selector="JMSXDeliveryCount < 3")


def test_a_composite_send_over_http_reaches_all_destinations_or_none(broker):
    broker.queues("small", capacity=1)
    tools = Tools(broker.http_port)
    tools.send("small", "filler")
    assert tools.http("POST", "/api/message/large,small?type=queue", b"refused").status >= 400
    tools.receive("small")
    tools.send("large,small", "accepted")
    for name in ("large", "small"):
        assert [tools.receive(name).body, tools.receive(name).status] == [b"accepted", 204]
    proves("DIA-3")


def test_sends_over_http_have_a_destination_and_a_group(broker):
    program, tools = Program(broker), Tools(broker.http_port)
    program.subscribe("/queue/http", selector="JMSDestination = 'queue://http'")
    tools.send("http", "servlet", "type=queue&_AMQ_GROUP_ID=g")
    tools.run(queue("http"), "sendTextMessage", {"_AMQ_GROUP_ID": "g"}, "jolokia")
    broker.api.must("POST", "messages", body={"to": "http", "body": "rest", "properties": {"_AMQ_GROUP_ID": "g"}})
    frames = [program.receive() for _ in range(3)]
    assert [(it.body, it.headers["JMSXGroupID"]) for it in frames] == [("servlet", "g"), ("jolokia", "g"), ("rest", "g")]
    broker.channels("events")
    program.subscribe("/topic/events", selector="JMSDestination = 'topic://events'")
    for to in ("events", "topic://events"):
        broker.api.must("POST", "messages", body={"to": to, "body": to})
        assert program.take(1) == [to]


def test_each_failing_test_of_activemq_is_on_the_list_of_differences():
    headings = re.findall(r"(?m)^## (.*)", (ROOT / "interop/activemq/differences.txt").read_text())
    page = (ROOT / "docs/coming-from/activemq.md").read_text()
    assert headings and [it for it in headings if f"\n| {it} |" not in page] == []


def test_a_wildcard_matches_a_topic_that_begins_with_a_dollar(broker):
    program = Program(broker)
    program.subscribe("/topic/$app/+")
    program.send("/topic/$app/x", "found")
    assert program.take(1) == ["found"]
    program.do("DISCONNECT")


def test_the_import_reads_the_console_of_activemq_6_3(broker, tmp_path):
    users = "<plugins><jaasAuthenticationPlugin configuration='activemq'/></plugins>"
    (tmp_path / "activemq.xml").write_text(f"<beans><broker>{users}</broker><import resource='jetty-spring.xml'/></beans>")
    for name, text in {"jetty-spring": "jetty.http.port=8999", "users": "ann=secret", "groups": "admins=ann"}.items():
        (tmp_path / f"{name}.properties").write_text(text)
    result = broker.cli("import", "activemq", tmp_path / "activemq.xml")
    config = result.stdout
    assert "add its administrators to the group admin" in " ".join((config + result.stderr).split())
    assert "127.0.0.1:8999" in config and 'groups = ["admins"]' in config

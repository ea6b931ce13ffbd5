"""Headers, options and names of other brokers have their effect or get a warning: the rows of docs/reference/headers.md."""

import re

import pytest
from proton import Described, int32, symbol

from harness import eventually, proves
from harness.headers import in_dialect, rows, warnings
from harness.mqtt import Device
from harness.stomp import Program

ANY = ".*"


@pytest.fixture(scope="module")
def shared(make_shared_broker):
    return in_dialect(make_shared_broker, auto_create=True)


@pytest.fixture(scope="module")
def plain(make_shared_broker):
    return make_shared_broker(auto_create=True)


@pytest.mark.parametrize("row", rows("STOMP: headers", "warning"))
def test_a_header_without_effect_is_in_the_log(shared, row):
    name, value = row.split(":")
    Program(shared, **{"client-id": row}).subscribe("/queue/warned", **{name: value})
    eventually(lambda: warnings(shared, row, name), 1)
    proves("STOMP-13")


def test_values_without_effect_are_in_the_log_for_each_kind_of_frame(make_broker):
    broker = in_dialect(make_broker, auto_create=True)
    program = Program(broker, **{"client-id": "frames"})
    program.subscribe("/queue/frames", ack="client", **{"subscription-type": "ANYCAST", "auto-delete": "False"})
    program.send("/queue/frames", "x", expiration="0", expires="0", JMSXGroupSeq="-1")
    program.do("NACK", id=program.receive().headers["ack"], requeue="no")
    program.send("/queue/frames", "y")
    assert program.take(1) == ["y"]
    names = ("requeue", "expiration", "expires", "JMSXGroupSeq", "subscription-type", "auto-delete", "heart-beat")
    eventually(lambda: [warnings(broker, "frames", name) for name in names], [1, 1, 0, 0, 0, 0, 0])


@pytest.mark.parametrize("row", rows("Properties of all protocols", "warning"))
def test_a_property_without_effect_is_in_the_log_once_for_each_connection_and_in_the_answer_of_rest(plain, row):
    name, _, value = row.partition(":")
    bad, good = {name: value or "1"}, {name if value else "JMS_own": "0"}
    program, sender = Program(plain), plain.connect().sender(name, capability="queue")
    program.subscribe(f"/queue/{name}")
    Program(plain).send(f"/queue/{name}", "good", **good)
    for _ in range(2):
        program.send(f"/queue/{name}", "stomp", **bad)
        sender.send("amqp", properties=bad)
    assert program.take(5) == ["good", "stomp", "amqp", "stomp", "amqp"]
    eventually(lambda: warnings(plain, "", name), 2)
    answers = [plain.api.must("POST", "messages", body={"to": name, "properties": it}) for it in (bad, bad, good)]
    assert [[name in warning for warning in answer.get("warnings", [])] for answer in answers] == [[True], [True], []]
    eventually(lambda: len(re.findall(f'(?:without|no) effect.*header="?{name}[" ]', plain.tail(1_000))), 3)
    proves("DIA-8")


@pytest.mark.parametrize("name", rows("AMQP: properties", "warning"))
def test_a_group_that_is_only_a_property_is_in_the_log(plain, name):
    for client, fields in (("grouped", {"group_id": "g"}), ("loose", {})):
        plain.connect(client + name).sender("groups", capability="queue").send("x", properties={name: "g"}, **fields)
    eventually(lambda: [warnings(plain, client, name) for client in ("grouped", "loose")], [0, 1])
    receiver = plain.connect().receiver(name, credit=1, capability="queue")
    assert "warnings" not in plain.api.must("POST", "messages", body={"to": name, "properties": {name: "g", "JMSXGroupSeq": 2}})
    message = receiver.receive().wire
    assert (message.group_id, message.group_sequence) == ("g", 2)


def test_properties_of_ibm_mq_reach_the_consumer_and_none_is_added(plain):
    properties, client = dict.fromkeys(rows("IBM MQ: properties", "works"), 1), plain.connect()
    client.sender("ibm", capability="queue").send("x", properties=properties)
    selector = " AND ".join(f"{name} = 1" for name in properties)
    assert client.receiver("ibm", credit=1, selector=selector).receive().properties == properties


def test_heart_beats_over_stomp_1_0_are_in_the_log(plain):
    for beats in ("0,0", "5000,0"):
        Program(plain, "1.0", **{"client-id": f"old-{beats}", "heart-beat": beats})
    eventually(lambda: [warnings(plain, f"old-{beats}", "heart-beat") for beats in ("0,0", "5000,0")], [0, 1])


def test_each_property_that_cannot_be_read_is_named_and_capitals_are_read(make_broker):
    broker = make_broker()
    program = Program(broker)
    program.send("/topic/caps", "kept", **{"ActiveMQ.Retain": "True", "amq-msg-type": "TEXT", "content-length": "4"})
    program.send("/topic/other", "x", _AMQ_SCHED_DELIVERY="soon", retain_publication="yes")
    assert broker.connect().receiver("topic://caps").receive().body == "kept"
    names = ("_AMQ_SCHED_DELIVERY", "retain_publication", "ActiveMQ.Retain", "amq-msg-type")
    eventually(lambda: [warnings(broker, "", name) for name in names], [1, 1, 0, 0])


def test_a_priority_above_9_is_in_the_log(plain):
    for priority in (9, 10):
        Program(plain, **{"client-id": f"rank-{priority}"}).send("/queue/ranks", "x", priority=str(priority))
        plain.connect(f"rank-{priority}-amqp").sender("ranks").send("x", priority=priority)
        answer = plain.api.must("POST", "messages", body={"to": "ranks", "priority": priority})
        assert ("warnings" in answer) == (priority > 9)
    eventually(lambda: [warnings(plain, f"rank-{priority}", "priority") for priority in (9, 10)], [0, 2])


@pytest.mark.parametrize("address", rows("AMQP: names", "warning") + rows("Names of services", "warning"))
def test_an_address_of_another_broker_is_in_the_log(plain, shared, address):
    for broker in (plain, shared):
        broker.connect(f"{address}~1").receiver(address)
        broker.connect(f"{address}~2").sender(address)
        broker.connect(f"{address}~3").sender(None).send("x", address=address)
        eventually(lambda broker=broker: warnings(broker, f"{address}~", ANY), 3)


@pytest.mark.parametrize("name", rows("Names of services", "warning"))
def test_a_service_of_another_broker_is_in_the_log_over_stomp(shared, name):
    Program(shared, **{"client-id": f"stomp-{name}"}).send(f"/queue/{name}", "x")
    eventually(lambda: warnings(shared, f"stomp-{name}", ANY), 1)


def credit_without_a_source(client):
    client.receiver("topic://kept", name="kept", durable=True).detach()
    client.lookup("kept").credit(1)
    client.sender("links")


LINKS = {
    "filter": lambda client: client.receiver("links", filter_set={"f": Described(symbol("amqp:sql-filter"), "a = 1")}),
    "timeout": lambda client: client.receiver("topic://links", timeout_s=600),
    "share:": lambda client: client.receiver("topic://links", name="share:g:links"),
    "link-credit": credit_without_a_source,
    "exclusive": lambda client: client.sender("links?exclusive=true"),
    "hostname": lambda client: client.sender("links"),
}


@pytest.mark.parametrize("name", rows("AMQP: connections and links", "warning"))
def test_a_setting_of_amqp_without_effect_is_in_the_log(shared, name):
    client = shared.connect(f"link-{name}", open_now=False)
    client.connection.hostname = "vhost:shop" if name == "hostname" else "vhost:/"
    client.open()
    LINKS[name](client)
    eventually(lambda: [warnings(shared, f"link-{name}", header) for header in (name, ANY)], [1, 1])


def test_an_ordinary_program_gets_no_warning(shared):
    client = shared.connect("ordinary")
    client.receiver("topic://why?me=1", durable=True, timeout_s=600, no_local=True, selector="a = 'AMQSize'")
    client.receiver("topic://private:x")
    program = Program(shared, **{"client-id": "ordinary-stomp"})
    program.send("/queue/share:a", "x", browser="Firefox", shared="ann", persistent="true", **{"x-queue-type": "quorum"})
    client.receiver("ActiveMQ.Agents?exclusive=true")
    sender = client.sender("usual?CCSID=1208&targetClient=1&priority=3")
    sender.send("x", annotations={"x-opt-jms-dest": 0, "x-delay": None})
    sender.send("last", priority=10)
    eventually(lambda: [warnings(shared, "ordinary", header) for header in ("priority", ANY)], [1, 1])


@pytest.mark.parametrize("name", rows("AMQP: annotations", "warning"))
def test_an_annotation_without_effect_is_in_the_log(shared, name):
    shared.connect(f"noted-{name}").sender("noted").send("x", annotations={name: "topic"})
    eventually(lambda: warnings(shared, f"noted-{name}", name), 1)


@pytest.mark.parametrize("selector", rows("Selectors", "works"))
def test_a_selector_sees_a_field_by_the_name_of_another_broker(plain, selector):
    client, queue = plain.connect(), selector.split()[0] + ".selected"
    sender = client.sender(queue)
    sender.send("other", durable=False)
    sender.send("meant", id="m1", group_id="g", group_sequence=2, user_id=b"ann", priority=7, durable=True, ttl=600, creation_time=5)
    assert client.receiver(queue, credit=1, selector=selector).receive().body == "meant"


@pytest.mark.parametrize("name", rows("Selectors", "warning"))
def test_an_identifier_without_a_value_is_in_the_log(plain, name):
    plain.connect(f"selects-{name}").receiver("unseen", selector=f'a = 1 OR "{name}" > 0')
    eventually(lambda: warnings(plain, f"selects-{name}", ANY), 1)


def test_a_durable_source_that_asks_for_copies_leaves_the_messages_in_their_queue(plain):
    client = plain.connect()
    client.sender("queue://copied").send("x")
    client.receiver("queue://copied", credit=1, durable=True, browse=True).accept(1)
    assert client.receiver("queue://copied", credit=1).receive().body == "x"


def test_the_consumer_priority_of_rabbitmq(plain):
    client = plain.connect("rabbit")
    _, preferred = (client.receiver("preferred", credit=4, properties={symbol("rabbitmq:priority"): it}) for it in ("x", int32(5)))
    client.sender("preferred").send_all("abcd")
    assert [preferred.receive().body for _ in range(4)] == list("abcd")
    eventually(lambda: warnings(plain, "rabbit", "rabbitmq:priority"), 1)


def test_a_message_that_is_too_large_for_its_receiver_is_in_the_log(plain):
    client = plain.connect()
    link = client.session.receiver("small")
    link.source.address, link.max_message_size = "large", 500
    link.open()
    link.flow(1)
    client.sender("large").send("x" * 1_000)
    eventually(lambda: "exceeds the receiver's max-message-size" in plain.tail(1_000))


def test_a_consumer_that_is_not_retroactive_gets_no_retained_publication(shared):
    program = Program(shared)
    program.send("/topic/past", "old", retain="true")
    program.subscribe("/topic/past", **{"activemq.retroactive": "false"})
    receiver = shared.connect().receiver("topic://past?consumer.retroactive=false", credit=1)
    program.send("/topic/past", "new")
    assert [program.receive().body, receiver.receive().body] == ["new", "new"]


def test_fields_of_amqp_are_headers_of_stomp(plain):
    program, client = Program(plain), plain.connect()
    receiver = client.receiver("queue://from.stomp", credit=2)
    for timestamp in ("1700000000", "1700000000000"):
        program.send("/queue/from.stomp", "x", timestamp=timestamp, **{"content-encoding": "gzip"})
        message = receiver.receive().wire
        assert (message.creation_time, message.content_encoding) == (1_700_000_000, "gzip")
    program.subscribe("/queue/to.stomp")
    client.sender("to.stomp").send("x", content_encoding="gzip", user_id=b"ann")
    headers = program.receive().headers
    assert (headers.get("content-encoding"), headers.get("JMSXUserID")) == ("gzip", "ann")


def test_headers_of_connect_and_a_browser_of_a_topic(plain):
    program = Program(plain, **{"client-id": "caller", "request-id": "r1", "host": "/shop"})
    program.subscribe("/topic/browsed", browser="true")
    assert program.connected.get("response-id") == "r1"
    eventually(lambda: [warnings(plain, "caller", name) for name in ("host", "browser")], [1, 1])


def test_first_use_of_a_special_name_is_in_the_log(plain):
    for name in ("SYSTEM.DEAD.LETTER.QUEUE", "jms.topic.news"):
        Program(plain).subscribe(name)
        eventually(lambda name=name: bool(re.search(f"special in other products.*{name}", plain.tail(1_000))))


def test_a_subscriber_to_the_figures_of_ibm_mq_is_in_the_log(plain):
    plain.connect("figures").receiver("topic://$SYS/MQ/INFO/#")
    eventually(lambda: warnings(plain, "figures", ANY), 1)


def test_a_report_option_of_ibm_mq_works_over_stomp(plain):
    program = Program(plain)
    program.send("/queue/reported", "x", JMS_IBM_Report_COA="256", **{"reply-to": "/temp-queue/r", "message-id": "m1"})
    assert program.receive().headers["correlation-id"] == "m1"


def device(broker, client_id):
    made = Device(broker.mqtt_port, client_id)
    made.connect()
    return made


@pytest.mark.parametrize("topic", rows("MQTT: names of services", "warning"))
def test_a_service_of_another_broker_is_in_the_log_over_mqtt(plain, topic):
    device(plain, topic).subscribe(topic)
    eventually(lambda: warnings(plain, topic, ANY), 1)


def test_options_of_mqtt_without_effect_are_in_the_log(plain):
    lives = (4_294_967, 4_294_968, 0)
    for seconds in lives:
        device(plain, f"life-{seconds}").publish("lives", "x", MessageExpiryInterval=seconds)
    device(plain, "own").subscribe("$queue/own", noLocal=True)
    eventually(lambda: [warnings(plain, f"life-{seconds}", ANY) for seconds in lives], [0, 1, 1])
    eventually(lambda: warnings(plain, "own", "No Local"), 1)

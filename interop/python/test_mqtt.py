"""Devices that speak MQTT, and programs that speak AMQP, on the same names (docs/behaviour/mqtt.md)."""

import socket
import subprocess
import threading

import pytest

from harness import eventually, proves
from harness.mqtt import Device
from harness.packets import Raw

PATIENCE_S = 20


def clients(broker, *arguments):
    """One of mosquitto's clients against a broker."""
    program, *rest = arguments
    return subprocess.run(
        [program, "-h", "127.0.0.1", "-p", str(broker.mqtt_port), *rest],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=PATIENCE_S,
    )


@pytest.mark.parametrize("version", [4, 5])
def test_a_publication_reaches_programs_that_read_topics(broker, version):
    program = broker.connect()
    exact = program.receiver("line/4/events", credit=10, capability="topic")
    wild = program.receiver("line/+/events", credit=10, capability="topic")
    device = Device(broker.mqtt_port, "press", version=version)
    device.connect()
    for qos in (0, 1, 2):
        device.publish("line/4/events", f"qos {qos}", qos)
    for receiver in (exact, wild):
        assert [bytes(message.body).decode() for message in receiver.take(3)] == ["qos 0", "qos 1", "qos 2"]
    proves("MQTT-1")


def test_a_publication_reaches_channels_joins_and_queues(broker):
    broker.channels("line/4/events")
    broker.queues("copy", "EVENTS", "direct")
    broker.join("line/4/events", "copy")
    broker.api.must("PUT", "subscriptions", "events", body={"topic": "line/+/events", "to": "EVENTS"})
    device = Device(broker.mqtt_port, "press")
    device.connect()
    device.publish("line/4/events", "hot", 2)
    device.publish("$queue/direct", "for one", 1)
    eventually(lambda: broker.stored("line/4/events", "queue:copy", "queue:EVENTS", "queue:direct"), [1, 1, 1, 1])
    got = broker.connect().receiver("EVENTS", credit=1).receive()
    assert bytes(got.body) == b"hot"
    proves("MQTT-2", "MQTT-3")


def test_programs_and_devices_answer_each_other(broker):
    """A JMS program asks with a reply-to; the device answers with response topic and correlation data."""
    broker.queues("ANSWERS")
    device = Device(broker.mqtt_port, "press")
    device.connect()
    assert device.subscribe("cmd/press") == [2]
    program = broker.connect()
    program.sender("cmd/press", capability="topic").send(
        "stop", reply_to="ANSWERS", id="ID:question", properties={"urgent": True}, durable=True)
    question = device.receive()
    assert (question.payload, question.topic, question.qos) == (b"stop", "cmd/press", 2)
    assert question.properties.ResponseTopic == "$queue/ANSWERS"
    assert question.properties.UserProperty == [("urgent", "true")]
    device.publish(question.properties.ResponseTopic, "stopped", 2, CorrelationData=bytes(question.properties.CorrelationData))
    answer = program.receiver("ANSWERS", credit=1).receive()
    assert (bytes(answer.body), answer.wire.correlation_id) == (b"stopped", "ID:question")
    proves("MQTT-4")


def test_a_binary_correlation_id_comes_back_binary_though_it_reads_as_text(broker):
    broker.queues("BINARY")
    device, program = Device(broker.mqtt_port, "binary"), broker.connect()
    device.connect()
    device.subscribe("cmd/binary")
    program.sender("cmd/binary", capability="topic").send("ask", reply_to="BINARY", correlation_id=b"\0\0\0\1")
    asked = device.receive().properties
    device.publish(asked.ResponseTopic, "answer", 1, CorrelationData=bytes(asked.CorrelationData))
    assert program.receiver("BINARY", credit=1).receive().wire.correlation_id == b"\0\0\0\1"


def test_mosquittos_clients_work(broker):
    subscriber = subprocess.Popen(
        ["stdbuf", "-oL", "mosquitto_sub", "-h", "127.0.0.1", "-p", str(broker.mqtt_port), "-t", "a/#", "-q", "2", "-C", "3", "-W", str(PATIENCE_S), "-d"],
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    lines = iter(subscriber.stdout.readline, "")
    assert any("SUBACK" in line or "Subscribed" in line for line in lines)
    for qos in "012":
        done = clients(broker, "mosquitto_pub", "-t", "a/b", "-m", f"message {qos}", "-q", qos)
        assert done.returncode == 0, done.stderr
    got = [line.strip() for line in lines if line.startswith("message")]
    assert got == ["message 0", "message 1", "message 2"]
    assert subscriber.wait(PATIENCE_S) == 0


def test_users_log_in_and_need_rights(make_broker):
    broker = make_broker("""
[security]
mode = "secure"
[[user]]
name = "admin"
password = "a"
[[user]]
name = "jo"
password = "right"
groups = ["devices"]
[[channel]]
name = "line"
[[authority]]
name = "devices"
topic = "line"
who = "group:devices"
allow = ["send", "receive"]
""")
    for user, password, code in [(None, None, 135), ("jo", "wrong", 134), ("ed", "right", 134)]:
        _, reason, _ = Device(broker.mqtt_port, "x", user=user, password=password).try_connect()
        assert reason.value == code
    device = Device(broker.mqtt_port, "press", user="jo", password="right")
    device.connect()
    assert device.subscribe("line/#", "other/#") == [2, 135]
    device.publish("line/1", "ok")
    assert device.take(1) == ["ok"]
    # Another user can't have the session of this client id.
    _, reason, _ = Device(broker.mqtt_port, "press", user="admin", password="a").try_connect()
    assert reason.value == 135
    proves("MQTT-5")


def test_a_message_reaches_a_queue_at_another_site(make_broker):
    plant, hq = make_broker(name="plant"), make_broker(name="hq")
    hq.queues("EVENTS")
    program = hq.connect()
    subscriber = program.receiver("line/#", credit=100, capability="topic")
    plant.link(hq)
    plant.api.must("PUT", "subscriptions", "events", body={"topic": "line/+/events", "to": "EVENTS@hq"})
    device = Device(plant.mqtt_port, "press")
    device.connect()
    # Until the other broker has told what it wants, publications stay here.
    first = eventually(lambda: (device.publish("line/4/state", "hello"), subscriber.drain(1))[1] != [], True)
    assert first
    for number in range(20):
        device.publish("line/4/events", str(number), qos=number % 3)
    queue = program.receiver("EVENTS", credit=100)
    assert [bytes(message.body).decode() for message in queue.take(20)] == [str(number) for number in range(20)]


def test_qos_2_is_exactly_once_while_the_broker_is_killed(broker):
    """A publisher and a subscriber of Paho keep their state; the broker is killed again and again between them."""
    count = 300
    broker.queues("EVENTS")
    broker.api.must("PUT", "subscriptions", "events", body={"topic": "line/4/events", "to": "EVENTS"})
    reader = Device(broker.mqtt_port, "hall", version=4, clean=False)
    reader.connect()
    reader.subscribe("line/+/events")
    writer = Device(broker.mqtt_port, "press", version=4, clean=False)
    writer.connect()
    sent = []
    working = threading.Thread(
        target=lambda: [sent.append(writer.publish("line/4/events", str(n), 2, wait=True)) for n in range(count)])
    working.start()
    for third in range(1, 4):
        eventually(lambda done=third: len(sent) >= done * count // 4, within=60)
        broker.kill()
        broker.start()
    working.join(60)
    assert len(sent) == count
    expected = [str(number) for number in range(count)]
    queue = broker.connect().receiver("EVENTS", credit=count + 10)
    assert [bytes(message.body).decode() for message in queue.take(count)] == expected
    assert queue.drain(1) == []
    assert reader.take(count) == expected and reader.is_quiet()
    proves("MQTT-6")


def test_a_bridge_does_not_get_its_own_messages_back(broker):
    bridge, other = Device(broker.mqtt_port, "bridge", version=3), Device(broker.mqtt_port, "other")
    bridge.paho.enable_bridge_mode()
    bridge.connect(), other.connect()
    bridge.subscribe("loop/#")
    bridge.publish("loop/a", "own")
    other.publish("loop/a", "foreign", retain=True)
    message = bridge.receive()
    assert (message.payload, message.retain) == (b"foreign", True)


def test_a_client_that_never_logs_in_is_logged_as_a_login_timeout(make_broker):
    broker = make_broker('[limits]\nlogin_timeout = "1s"')
    with socket.create_connection(("127.0.0.1", broker.mqtt_port), timeout=60) as line:
        assert line.recv(1) == b""
    eventually(lambda: "login timed out" in broker.tail())
    assert "keep-alive" not in broker.tail()


@pytest.mark.parametrize("qos", [0, 1])
def test_no_local_omits_the_identifier_of_its_subscription(broker, qos):
    own, other = Device(broker.mqtt_port, "own"), Device(broker.mqtt_port, "other")
    for device in (own, other):
        device.connect()
        device.subscribe("a/#", subscription_id=1, noLocal=True)
        device.subscribe("a/+", subscription_id=2)
    own.publish("a/b", "x", qos=qos)
    assert [sorted(device.receive().properties.SubscriptionIdentifier) for device in (own, other)] == [[2], [1, 2]]


def test_only_mqtt_3_1_may_set_flags_in_the_first_byte_of_connect(broker):
    assert Raw(broker.mqtt_port, "old", version=3, first=0x12).answer == bytes(2)
    for version in (4, 5):
        with pytest.raises(AssertionError, match="None"):
            Raw(broker.mqtt_port, "new", version=version, first=0x12)


def test_a_connack_omits_the_limits_to_fit_a_small_maximum_packet_size(broker):
    answers = [Raw(broker.mqtt_port, "small", properties=b"\x27" + size.to_bytes(4)).answer for size in (15, 16)]
    assert (answers[0], len(answers[1])) == (bytes(3), 14)

"""Each protocol sends to each, over topics and queues, and gets an answer."""

import itertools
import random

import pytest

from harness import proves
from harness.mqtt import Device
from harness.stomp import Program

BODY = b"\x00\xff\n\n\x00"
KIND = "application/x-test"
PROPERTIES = {"region": "süd: a\\b"}


class Amqp:
    """`receive` gives body, content type, properties, correlation id, and the address for answers as `send` takes it."""

    names = {"topic": "topic://{}", "queue": "{}"}

    def __init__(self, broker):
        self.client = broker.connect()

    def subscribe(self, address):
        self.receiver = self.client.receiver(address, credit=10)

    def send(self, address, reply_to):
        self.client.sender(address).send(
            BODY, inferred=True, content_type=KIND, properties=PROPERTIES, correlation_id="7", reply_to=reply_to, durable=True)

    def receive(self):
        got = self.receiver.receive()
        is_topic = got.annotations.get("x-opt-jms-reply-to") == 1
        reply_to = f"topic://{got.wire.reply_to}" if is_topic else got.wire.reply_to
        return bytes(got.body), got.wire.content_type, got.properties, got.wire.correlation_id, reply_to


class Mqtt:
    names = {"topic": "{}", "queue": "$queue/{}"}

    def __init__(self, broker):
        self.device = Device(broker.mqtt_port)
        self.device.connect()

    def subscribe(self, address):
        self.address = address
        self.device.subscribe(address)

    def send(self, address, reply_to):
        self.device.publish(
            address, BODY, ContentType=KIND, UserProperty=list(PROPERTIES.items()), CorrelationData=b"7", ResponseTopic=reply_to)

    def receive(self):
        got = self.device.receive()
        more = got.properties
        assert got.topic == self.address
        return got.payload, more.ContentType, dict(more.UserProperty), str(more.CorrelationData, "utf-8"), more.ResponseTopic


class Stomp:
    names = {"topic": "/topic/{}", "queue": "/queue/{}"}

    def __init__(self, broker):
        self.program = Program(broker, text=False)

    def subscribe(self, address):
        self.address = address
        self.program.subscribe(address)

    def send(self, address, reply_to):
        headers = {"content-length": len(BODY), "content-type": KIND, "correlation-id": "7", "reply-to": reply_to}
        self.program.send(address, BODY, persistent="true", **headers, **PROPERTIES)

    def receive(self):
        got = self.program.receive()
        more = got.headers
        assert more["destination"] == self.address
        return got.body, more["content-type"], {"region": more["region"]}, more["correlation-id"], more["reply-to"]


@pytest.fixture(scope="module")
def shared(make_shared_broker):
    return make_shared_broker()


@pytest.mark.parametrize("kind", ["topic", "queue"])
@pytest.mark.parametrize("first, second", list(itertools.product([Amqp, Mqtt, Stomp], repeat=2)))
def test_question_and_answer(shared, first, second, kind):
    questions, answers = (f"{first.__name__}-{second.__name__}-{kind}-{way}" for way in ("there", "back"))
    if kind == "queue":
        shared.queues(questions, answers)
    asking, service = first(shared), second(shared)
    service.subscribe(second.names[kind].format(questions))
    asking.subscribe(first.names[kind].format(answers))
    asking.send(first.names[kind].format(questions), first.names[kind].format(answers))
    *question, reply_to = service.receive()
    assert reply_to == second.names[kind].format(answers)
    service.send(reply_to, reply_to)
    assert tuple(question) == asking.receive()[:4] == (BODY, KIND, PROPERTIES, "7")


def test_what_came_in_over_stomp_goes_out_unchanged(shared):
    chance, program = random.Random(22), Program(shared, text=False)
    program.subscribe("/topic/same")
    texts = ["", "a:b\\c\nd", "größe", "text/plain", "ID:AMQP_ULONG:7", "ID:AMQP_ULONG:07"]
    values = {name: texts for name in ("content-type", "correlation-id", "type", "JMSXGroupID", "own", "ä")}
    values |= {"message-id": texts[2:], "reply-to": ["/topic/a", "/queue/b@c"], "expires": ["0", "99999999999999"],
               "priority": ["0", "4", "9"], "persistent": ["true", "false"], "retain": ["true"]}
    added = {"subscription", "destination", "message-id", "timestamp", "priority", "persistent", "content-length"}
    for _ in range(100):
        body = chance.choice([b"", b"text", BODY])
        headers = {name: chance.choice(some) for name, some in values.items() if chance.random() < 0.5}
        if body == BODY or chance.random() < 0.5:
            headers["content-length"] = str(len(body))
        program.send("/topic/same", body, **headers)
        got = program.receive()
        assert got.body == body
        assert {name: value for name, value in got.headers.items() if name in headers or name not in added} == headers
    proves("STOMP-9")

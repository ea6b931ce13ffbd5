"""Artemis as a site of IBM MQ or Universal Messaging that has not moved: `QUEUE@OLD` over a bridge, and the Camel example."""

import subprocess
import uuid

import pytest
from proton import byte
from test_servers import QUEUES, START_S, Artemis, near, put, running  # noqa: F401

from harness import Line, eventually
from harness.bridges import accepting, await_bridge, define, gather
from harness.broker import ROOT

EXAMPLE = ROOT / "examples" / "camel-bridge"
OWN_QUEUES = ("BRIDGE.RECEIPTS", "BRIDGE.REQUESTS", "BRIDGE.REPLIES")
COUNT = 150


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    yield from running(Artemis(tmp_path_factory.mktemp("server"), (*QUEUES, *OWN_QUEUES, "PAY", "STOCK", "ASK", "QUERY", "ANSWERS")))


def test_a_bridge_serves_the_transmission_queue_of_a_site(near, old):  # noqa: F811
    near.queues("OLD", transmission=True), near.queues("R")
    near.api.must("PUT", "remotes", "PAYMENTS", body={"queue": "PAY", "broker": "OLD"})
    sender = near.connect().sender(None)
    for number in range(COUNT):
        sender.send(str(number), address=["PAYMENTS", "STOCK@OLD"][number % 2], durable=True, reply_to="R")
    sender.send("nowhere", address="missing@OLD", durable=True)
    line = Line(old.port, bytes_a_second=20_000)
    define(near, line.url, auth=near.auth, prefetch=20, send=[{"from": "*@OLD"}], fetch=[{"from": "ANSWERS", "to": "R"}])
    eventually(lambda: near.depth("OLD", "queues") < COUNT * 0.9, True, START_S)
    near.kill(), near.start()
    eventually(lambda: near.depth("OLD", "queues"), 1, START_S)
    for first, queue in enumerate(["PAY", "STOCK"]):
        with old.connect() as client:
            gather(accepting(client.receiver(queue, capability="queue")), map(str, range(first, COUNT, 2)))
    near.connect().sender("good@OLD").send("later", durable=True)
    assert near.connect().receiver("DLQ").accept(1, START_S) == ["nowhere"]
    put(old.connect(), "ANSWERS", ["paid"])
    assert near.connect().receiver("R").accept(1) == ["paid"]
    await_bridge(near, waiting=0)
    line.close()


@pytest.fixture(scope="module")
def libraries(tmp_path_factory):
    folder = tmp_path_factory.mktemp("lib")
    fetch = ["mvn", "--batch-mode", "--quiet", "dependency:copy-dependencies"]
    subprocess.run([*fetch, f"-DoutputDirectory={folder}", f"-DmarkersDirectory={folder}"], cwd=EXAMPLE, check=True)
    javac = ["javac", "-Xlint:all,-path,-processing", "-Werror"]
    subprocess.run([*javac, "-cp", f"{folder}/*", "-d", folder, "CamelBridge.java"], cwd=EXAMPLE, check=True)
    return folder


class Camel:
    """The example, which reaches each broker over a connection that the test can cut."""

    def __init__(self, libraries, broker, server, rules):
        self.lines = [Line(server.port), Line(broker.amqp_port)]
        self.folder = broker.folder
        (self.folder / "old.properties").write_text(
            "java.naming.factory.initial = org.apache.activemq.artemis.jndi.ActiveMQInitialContextFactory\n"
            f"connectionFactory.ConnectionFactory = tcp://127.0.0.1:{self.lines[0].port}?user=guest&password=guest&callTimeout=5000\n"
        )
        (self.folder / "postroad.properties").write_text(
            "java.naming.factory.initial = org.apache.qpid.jms.jndi.JmsInitialContextFactory\n"
            f"connectionfactory.ConnectionFactory = {self.lines[1].url}?jms.validatePropertyNames=false\n"
        )
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{libraries}:{libraries}/*"]
        self.command = [*java, "CamelBridge", "old.properties", "postroad.properties", *rules]
        self.start()

    def start(self):
        with open(self.folder / "camel.log", "ab") as log:
            self.process = subprocess.Popen(self.command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def kill(self):
        self.process.kill()
        self.process.wait()


@pytest.fixture
def camel(libraries, near, old):  # noqa: F811
    near.queues(*OWN_QUEUES, "there", "back", "ASK", "QUERY", "ANSWERS")
    bridge = Camel(libraries, near, old, ["to-old:there", "from-old:back", "to-old:ASK", "from-old:QUERY"])
    yield bridge
    bridge.kill()
    for line in bridge.lines:
        line.close()
    print((near.folder / "camel.log").read_text()[-5_000:])


def id_for(text):
    """Artemis shows an AMQP message's own id to a JMS client only if that is a UUID of version 1."""
    return uuid.UUID(bytes=uuid.uuid5(uuid.NAMESPACE_URL, text).bytes, version=1)


def put_with_ids(client, queue, bodies):
    sender = client.sender(queue, "queue")
    for body in bodies:
        sender.send(body, id=id_for(f"{queue}/{body}"), durable=True)
    client.close()


def test_camel_carries_each_message_once_in_both_directions(camel, near, old):  # noqa: F811
    bodies = [str(number) for number in range(COUNT)]
    put_with_ids(near.connect(), "there", bodies), put_with_ids(old.connect(), "back", bodies)
    failures = [camel.lines[0].cut, camel.lines[1].cut, lambda: (camel.kill(), camel.start())]
    for part, fail in enumerate(failures, 1):
        eventually(lambda part=part: near.depth("back", "queues") >= part * COUNT // 5, True, START_S)
        fail()
    eventually(lambda: near.depths("queue:there", "queue:back"), [0, COUNT], START_S)
    # A new process knows from the receipts that the last message has crossed.
    camel.kill(), camel.start()
    put_with_ids(near.connect(), "there", [bodies[-1], "end"]), put_with_ids(old.connect(), "back", [bodies[-1], "end"])
    for receiver in [old.connect().receiver("there", capability="queue"), near.connect().receiver("back")]:
        assert list(iter(lambda receiver=receiver: receiver.accept(1, START_S)[0], "end")) == bodies
    assert near.depth("BRIDGE.RECEIPTS", "queues") == 100


def ask(requester, responder, queue):
    requests, replies = responder.receiver(queue, capability="queue"), requester.receiver("ANSWERS", capability="queue")
    for number, (quoted, own) in enumerate([("id", "own"), ("correlation_id", "own"), ("correlation_id", None)]):
        request_id = id_for(f"{queue}/{number}")
        fields = {"id": request_id, "correlation_id": own, "reply_to": "ANSWERS", "properties": {"n": number}, "priority": 7}
        requester.sender(queue, "queue").send("how many?", durable=True, annotations={"x-opt-jms-reply-to": byte(0)}, **fields)
        request = requests.receive(START_S)
        request.accept()
        assert (request.body, request.properties["n"], request.wire.priority) == ("how many?", number, 7)
        fields = {"id": id_for(f"reply to {request_id}"), "correlation_id": getattr(request.wire, quoted)}
        responder.sender(request.wire.reply_to.removeprefix("queue://"), "queue").send("seven", durable=True, **fields)
        reply = replies.receive(START_S)
        reply.accept()
        expected = own if own and quoted == "correlation_id" else str(request_id)
        assert (reply.body, str(reply.wire.correlation_id).removeprefix("ID:")) == ("seven", expected)
    requester.close(), responder.close()


def test_camel_brings_replies_back_with_the_id_that_the_requester_expects(camel, near, old):  # noqa: F811
    ask(near.connect(), old.connect(), "ASK")
    ask(old.connect(), near.connect(), "QUERY")

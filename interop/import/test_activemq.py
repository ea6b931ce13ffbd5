"""Two linked brokers of ActiveMQ, and two that are imported from the same files. Each test asks both pairs for the same result."""

import contextlib
import pathlib
import socket
import subprocess
import time
from types import SimpleNamespace

import pytest
from harness import Broker, eventually
from harness.ports import free_ports
from harness.stomp import Program
from stomp.exception import ConnectFailedException

PASSWORD = "made-up"
START_PATIENCE_S = 180

BROKER = """<beans xmlns="http://www.springframework.org/schema/beans" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
  xsi:schemaLocation="http://www.springframework.org/schema/beans http://www.springframework.org/schema/beans/spring-beans.xsd
  http://activemq.apache.org/schema/core http://activemq.apache.org/schema/core/activemq-core.xsd">
<broker xmlns="http://activemq.apache.org/schema/core" brokerName="{name}" useJmx="false">
  {body}
  <transportConnectors>
    <transportConnector uri="tcp://127.0.0.1:{broker.amqp_port}"/>
    <transportConnector uri="stomp://127.0.0.1:{broker.stomp_port}"/>
  </transportConnectors>
</broker></beans>"""

EAST = """
<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
  <compositeTopic name="orders">
    <forwardTo><queue physicalName="billing"/><queue physicalName="audit"/></forwardTo>
  </compositeTopic>
  <compositeQueue name="shop.in"><forwardTo>
    <queue physicalName="both"/><filteredDestination selector="size = 'big'" queue="big"/>
  </forwardTo></compositeQueue>
  <compositeQueue name="both" forwardOnly="false"><forwardTo><queue physicalName="copies"/></forwardTo></compositeQueue>
</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>
<destinationPolicy><policyMap><policyEntries>
  <policyEntry topic=">">
    <pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="3"/></pendingMessageLimitStrategy>
  </policyEntry>
  <policyEntry queue="urgent" prioritizedMessages="true"/>
  <policyEntry queue="brief" expireMessagesPeriod="100"/>
  <policyEntry queue="own" expireMessagesPeriod="100"><deadLetterStrategy><sharedDeadLetterStrategy>
    <deadLetterQueue><queue physicalName="DEAD"/></deadLetterQueue>
  </sharedDeadLetterStrategy></deadLetterStrategy></policyEntry>
</policyEntries></policyMap></destinationPolicy>
<networkConnectors>
  <networkConnector name="west" uri="static:(tcp://127.0.0.1:{port})" duplex="true" userName="ops" password="{password}">
    <excludedDestinations><queue physicalName="private.>"/></excludedDestinations>
  </networkConnector>
</networkConnectors>
<plugins>
  <simpleAuthenticationPlugin><users>
    <authenticationUser username="ops" password="{password}" groups="operators"/>
    <authenticationUser username="till" password="{password}" groups="tills"/>
  </users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue=">" read="operators" write="operators" admin="operators,tills"/>
    <authorizationEntry topic=">" read="operators" write="operators" admin="operators,tills"/>
    <authorizationEntry topic="ActiveMQ.Advisory.>" read="tills" write="tills" admin="tills"/>
    <authorizationEntry queue="shop.>" write="tills"/>
    <authorizationEntry queue="shop.prices,rates" read="tills"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin>
</plugins>"""

SMALL = """
<persistenceAdapter><kahaDB directory="store" journalMaxFileLength="1mb"/></persistenceAdapter>
<systemUsage><systemUsage sendFailIfNoSpace="true"><storeUsage><storeUsage limit="4 mb"/></storeUsage></systemUsage></systemUsage>"""


def write_file(folder, name, broker, neighbour):
    body = EAST.format(port=neighbour.amqp_port, password=PASSWORD) if neighbour else {"small": SMALL}.get(name, "")
    (folder / "activemq.xml").write_text(BROKER.format(name=name, body=body, broker=broker))


def listens(port):
    with socket.socket() as line:
        return line.connect_ex(("127.0.0.1", port)) == 0


def original(stack, folder, name, neighbour):
    jars = folder / "class-path"
    maven = ["mvn", "--batch-mode", "--quiet", "dependency:build-classpath", f"-Dmdep.outputFile={jars}"]
    subprocess.run(maven, cwd=pathlib.Path(__file__).parent, check=True)
    broker = SimpleNamespace(**dict(zip(("amqp_port", "stomp_port"), free_ports(2), strict=True)))
    write_file(folder, name, broker, neighbour)
    java = ["java", "-XX:TieredStopAtLevel=1", "-Dactivemq.idgenerator.hostname=h", "-Dactivemq.idgenerator.localport=1"]
    start = ["org.apache.activemq.console.command.ShellCommand", "start", "xbean:file:activemq.xml"]
    process = stack.enter_context(subprocess.Popen([*java, "-cp", jars.read_text(), *start], cwd=folder))
    stack.callback(process.kill)
    eventually(lambda: process.poll() is not None or listens(broker.stomp_port), within=START_PATIENCE_S)
    assert process.poll() is None
    return broker


def imported(stack, folder, name, neighbour):
    broker = Broker(folder, name=name)
    stack.callback(broker.end)
    write_file(folder, name, broker, neighbour)
    result = broker.cli("import", "activemq", str(folder / "activemq.xml"))
    assert result.returncode == 0, result.stderr
    broker.config.write_text(result.stdout.replace("127.0.0.1:8161", f"127.0.0.1:{broker.http_port}"))
    (folder / "secrets").mkdir()
    (folder / "secrets" / "ops").write_text(PASSWORD)
    return broker.start()


@pytest.fixture(scope="module", params=[original, imported])
def pair(request, tmp_path_factory):
    with contextlib.ExitStack() as stack:
        west = request.param(stack, tmp_path_factory.mktemp("west"), "west", None)
        yield {"west": west, "east": request.param(stack, tmp_path_factory.mktemp("east"), "east", west)}


@pytest.fixture
def at(pair):
    """Connect to a broker of the pair."""
    programs = []

    def connect(name, user="ops", password=PASSWORD):
        programs.append(Program(pair[name], user=user, password=password))
        return programs[-1]

    yield connect
    for program in programs:
        program.client.transport.disconnect_socket()


@pytest.mark.parametrize(("queue", "order"), [("jobs", ["1", "8"]), ("urgent", ["8", "1"])])
def test_priorities_count_only_where_a_policy_says_so(at, queue, order):
    east = at("east")
    for priority in ("1", "8"):
        east.send(f"/queue/{queue}", priority, priority=priority, persistent="true")
    east.subscribe(f"/queue/{queue}")
    assert east.take(2) == order


@pytest.mark.parametrize(("queue", "letters"), [("brief", "ActiveMQ.DLQ"), ("own", "DEAD")])
def test_an_expired_message_goes_to_the_dead_letter_queue_of_its_policy(at, queue, letters):
    east = at("east")
    east.send(f"/queue/{queue}", queue, persistent="true", expires=str(int(time.time() * 1000) + 3000))
    east.subscribe(f"/queue/{letters}")
    assert east.take(1) == [queue]


def test_a_composite_topic_fills_each_of_its_queues(at):
    east = at("east")
    east.send("/topic/orders", "order", persistent="true")
    for queue in ("billing", "audit"):
        east.subscribe(f"/queue/{queue}")
        assert east.take(1) == ["order"]


def test_a_composite_queue_fills_its_destinations(at):
    east = at("east")
    for size in ("small", "big"):
        east.send("/queue/shop.in", size, size=size, persistent="true")
    for queue, bodies in [("both", ["small", "big"]), ("copies", ["small", "big"]), ("big", ["big"])]:
        east.subscribe(f"/queue/{queue}")
        assert east.take(len(bodies)) == bodies


def test_a_slow_subscriber_gets_the_newest_publications(at):
    slow, fast, bodies = at("east"), at("east"), [str(number) for number in range(10)]
    slow.subscribe("/topic/prices", ack="client-individual", **{"activemq.prefetchSize": "1"})
    fast.subscribe("/topic/prices")
    for body in bodies:
        fast.send("/topic/prices", body)
        assert fast.take(1) == [body]
    fast.send("/queue/marker", "all are published")
    got = []
    while "9" not in got:
        message = slow.receive()
        got.append(message.body)
        slow.do("ACK", id=message.headers["ack"])
    assert got == ["0", "7", "8", "9"]


@pytest.mark.parametrize("start", [original, imported])
def test_a_full_store_refuses_senders_and_loses_nothing(start, tmp_path):
    with contextlib.ExitStack() as stack:
        broker, taken = start(stack, tmp_path, "small", None), []
        sender, receiver = Program(broker), Program(broker)
        for number in range(100):
            body = f"{number:02}" * 50_000
            sender.client.send("/queue/full", body, headers={"receipt": "sent", "persistent": "true"})
            eventually(lambda: not (sender.receipts.empty() and sender.errors.empty()))
            if not sender.errors.empty():
                break
            sender.receipts.get()
            taken.append(body)
        assert 20 < len(taken) < 60
        receiver.subscribe("/queue/full")
        assert receiver.take(len(taken)) == taken


@pytest.mark.parametrize(("source", "destination"), [("east", "west"), ("west", "east")])
def test_an_excluded_queue_stays_at_its_broker(at, source, destination):
    here, there = at(source), at(destination)
    for queue in (f"private.{source}", f"open.{source}"):
        there.subscribe(f"/queue/{queue}")
        here.send(f"/queue/{queue}", queue, persistent="true")
    assert there.take(1) == [f"open.{source}"]
    here.subscribe(f"/queue/private.{source}")
    assert here.take(1) == [f"private.{source}"]


@pytest.mark.parametrize(
    ("command", "destination", "allowed"),
    [
        ("SEND", "/queue/shop.sales", True),
        ("SEND", "/queue/rates", False),
        ("SEND", "/queue/both", False),
        ("SEND", "/topic/orders", False),
        ("SUBSCRIBE", "/queue/shop.prices", True),
        ("SUBSCRIBE", "/queue/rates", True),
        ("SUBSCRIBE", "/queue/shop.sales", False),
    ],
)
def test_a_user_has_the_rights_of_its_groups(at, command, destination, allowed):
    till = at("east", "till")
    (till.do if allowed else till.refusal)(command, destination=destination, id="1")
    assert till.errors.empty()


def test_a_wrong_password_is_refused(at):
    with pytest.raises(ConnectFailedException):
        at("east", password="another")

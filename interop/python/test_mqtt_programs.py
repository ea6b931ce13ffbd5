"""Programs that were written for Mosquitto: its options, its health check, its bridge, and WebSocket at their own paths."""

import http.client
import re
import subprocess

import pytest

import mqtt_probes
from harness import eventually, proves
from harness.bridges import Mosquitto
from harness.broker import ROOT
from harness.mqtt import Device
from harness.packets import PINGRESP, PUBCOMP, SUBACK, UNSUBACK, Raw, text
from harness.ports import free_ports
from harness.stomp import Program
from harness.waiting import PATIENCE_S

OFTEN = '[mqtt]\nsys_interval = "100ms"\n'
SECTION = (ROOT / "docs/reference/headers.md").read_text().split("\n## MQTT\n")[1].split("\n## ")[0]
ROWS = re.findall(r"^\| (.+?) \| \w+ \| (works|dialect|absent|refused) \|", SECTION, re.MULTILINE)


@pytest.fixture(scope="module")
def shared(make_shared_broker):
    made = make_shared_broker(OFTEN)
    await_figures(device(made))
    return made


@pytest.fixture(scope="module")
def dotted(make_shared_broker):
    [port] = free_ports(1)
    made = make_shared_broker(f'[[listener]]\nprotocol = "mqtt"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n{OFTEN}')
    made.dialect_port = port
    await_figures(device(made))
    return made


def device(broker, client_id="", **options):
    made = Device(broker.mqtt_port, client_id, **options)
    made.connect()
    return made


def await_figures(reader):
    reader.subscribe("$SYS/broker/uptime")
    reader.receive()
    reader.leave()


def await_values(reader, wanted):
    seen = {}

    def look():
        while not reader.messages.empty():
            message = reader.receive()
            seen[message.topic.removeprefix("$SYS/broker/")] = message.payload.decode()
        return {name: seen.get(name) for name in wanted}

    eventually(look, wanted)


def test_each_probe_has_its_row():
    assert dict(ROWS) == {row: probe["verdict"] for row, probe in mqtt_probes.PROBES.items()}


@pytest.mark.parametrize("row", [row for row, _ in ROWS if row not in mqtt_probes.OF_DIALECT])
def test_a_row_of_the_table(shared, row):
    assert mqtt_probes.run(row, shared.mqtt_port) == mqtt_probes.PROBES[row]["postroad"]


@pytest.mark.parametrize("row", [row for row, _ in ROWS])
def test_a_row_of_the_table_in_the_dialect(dotted, row):
    programs = []

    def stomp():
        programs.append(Program(dotted))
        return programs[-1]

    version = 4 if row in mqtt_probes.OF_VERSION_3 else 5
    assert mqtt_probes.run(row, dotted.dialect_port, stomp, version=version) == mqtt_probes.PROBES[row]["postroad"]
    for program in programs:
        program.client.transport.disconnect_socket()


def test_the_dialect_holds_for_wills_and_response_topics_and_its_lack_is_logged(dotted):
    reader = dotted.connect().receiver("VirtualTopic.a", credit=1, capability="topic")
    Raw(dotted.dialect_port, "asks", will=("VirtualTopic/a", 0, b"\x08" + text("re/b"))).drop()
    assert reader.receive().wire.reply_to.endswith("re.b")
    device(dotted).publish("VirtualTopic/a", "lost", 1)
    eventually(lambda: 'set dialect = "activemq"' in dotted.tail(1_000))
    program = dotted.connect()
    for name in ("PRICE.sent", "PRICE.asked"):
        program.receiver(name, capability="topic")
    device(dotted).publish("PRICE/sent", "lost", 1)
    device(dotted).subscribe("PRICE/asked")
    eventually(lambda: re.findall(r"twin=\W?(PRICE.\w+)", dotted.tail(1_000)), ["PRICE.sent", "PRICE.asked"])
    proves("MQTT-17")


def test_a_limit_of_the_qos_without_the_dialect_is_logged(dotted):
    reader = device(dotted)
    reader.subscribe("limited", qos=1)
    Program(dotted).send("/topic/limited", "x", persistent="true", **{"ActiveMQ.MQTT.QoS": "0"})
    assert reader.receive().qos == 1
    eventually(lambda: "ActiveMQ.MQTT.QoS, which has no effect here" in dotted.tail(1_000))
    reader.publish("VirtualTopic/limited", "x", 1)
    eventually(lambda: bool(re.search("set dialect.*VirtualTopic/limited", dotted.tail(1_000))))


def test_the_figures_follow_what_clients_do(make_broker):
    broker = make_broker(OFTEN)
    away = device(broker, "away", clean=False, expiry=600)
    away.subscribe("a", "b")
    away.publish("kept", "12345", 1, retain=True)
    away.leave()
    reader = device(broker)
    reader.subscribe("$SYS/#")
    await_values(reader, {
        "clients/connected": "1", "clients/disconnected": "1", "clients/total": "2", "subscriptions/count": "3",
        "retained messages/count": "1", "publish/messages/received": "1", "publish/bytes/received": "5",
    })
    device(broker).publish("kept", "", 1, retain=True)
    await_values(reader, {"clients/connected": "2", "retained messages/count": "0", "publish/messages/received": "2"})
    away = device(broker, "away", clean=False, expiry=600)
    await_values(reader, {"clients/connected": "3", "clients/maximum": "3"})
    away.leave()
    await_values(reader, {"clients/connected": "2"})
    reader.subscribe("$SYS/broker/clients/maximum")
    await_values(reader, {"clients/maximum": "3"})
    message = broker.connect().receiver("$SYS/broker/version", credit=1, capability="topic").receive()
    assert bytes(message.body).startswith(b"postroad version ")
    proves("MQTT-16")


@pytest.mark.single_broker("a follower's /metrics has only its own figures")
def test_the_figures_count_what_a_slow_client_does_not_get(make_broker):
    broker = make_broker(OFTEN)
    slow, writer = Raw(broker.mqtt_port, "slow", properties=b"\x21\0\1"), Raw(broker.mqtt_port, "writer")
    slow.subscribe("flood", options=1)
    # It answers nothing, so all but the first few messages wait.
    for _ in range(40):
        writer.publish("flood", b"x" * (1 << 20))
    for topic in ("flood", "other", "flood", "flood"):
        writer.post(topic)
    writer.publish("other")
    reader = device(broker)
    reader.subscribe("$SYS/broker/publish/messages/dropped")
    await_values(reader, {"publish/messages/dropped": "3"})
    eventually(lambda: broker.metrics()["postroad_mqtt_dropped_total"], 3)


def test_the_figures_stay_at_their_broker(make_broker):
    near, far = make_broker('[mqtt]\nsys_interval = "0s"\n', name="near"), make_broker(OFTEN, name="far")
    near.link(far)
    reader, witness, writer = device(near), device(far), device(far)
    reader.subscribe("$SYS/#")

    def crosses():
        writer.publish("$SYS/mark", "early", 1)
        return not reader.messages.empty()

    eventually(crosses)
    witness.subscribe("$SYS/broker/bytes/sent")
    witness.take(3)
    writer.publish("$SYS/mark", "end", 1)
    assert set(iter(lambda: reader.receive().payload, b"end")) == {b"early"}


def administer(broker, *commands):
    login = f"export POSTROAD_URL=http://127.0.0.1:{broker.http_port} POSTROAD_USER=admin POSTROAD_PASSWORD=$(cat secrets/admin)"
    done = broker.shell("\n".join([login, *commands]))
    assert done.returncode == 0, done.stderr


@pytest.fixture
def secured(make_broker):
    """A broker of `postroad init` with a listener for MQTT, and the commands of the manual."""
    broker = make_broker(start=False)
    assert broker.shell("postroad init init.toml --host localhost").returncode == 0

    def own_port(found):
        return f"{found[1]}{broker.http_port if found[2] == '8161' else free_ports(1)[0]}"

    written = re.sub(r'(?m)^(address = "127.0.0.1:)(\d+)', own_port, (broker.folder / "init.toml").read_text())
    broker.config.write_text(f'{written}\n[[listener]]\nprotocol = "mqtt"\naddress = "127.0.0.1:{broker.mqtt_port}"\n')
    broker.start()
    page = (ROOT / "docs/clients/mqtt.md").read_text().split("## Mosquitto's health check")[1]
    broker.password = (broker.folder / "secrets/admin").read_text().strip()
    for name in ("health", "edge"):
        (broker.folder / f"{name}.password").write_text("a long enough secret")
    commands = [line for line in page.splitlines() if line.startswith("postroad ")]
    administer(broker, *commands)
    return broker


def test_mosquittos_health_check_and_bridge_work_after_init(secured, tmp_path):
    def check(user):
        words = ["-p", str(secured.mqtt_port), "-t", "$SYS/#", "-C", "1", "-i", "healthcheck", "-W", str(int(PATIENCE_S))]
        login = ["-u", user, "-P", "a long enough secret"]
        return subprocess.run(["mosquitto_sub", "-h", "127.0.0.1", *words, *login], capture_output=True, text=True)

    healthy = check("health")
    assert healthy.returncode == 0 and healthy.stdout
    assert "denied" in check("edge").stderr
    hall = device(secured, user="admin", password=secured.password)
    hall.subscribe("$SYS/broker/connection/+/state", "site/up/#")
    edge = Mosquitto(tmp_path, (
        f"allow_anonymous true\nconnection centre\naddress 127.0.0.1:{secured.mqtt_port}\nremote_clientid edge\nremote_username edge\n"
        "remote_password a long enough secret\ntopic site/up/# out 1\ntopic site/down/# in 1\n"
    ))
    hall.publish("site/down/order", "stop", 1, retain=True)
    try:
        edge.start()
        assert hall.take(1) == ["1"]
        machine = Device(edge.port)
        machine.connect()
        machine.subscribe("site/down/#")
        assert machine.take(1) == ["stop"]
        machine.publish("site/up/state", "stopped", 1)
        assert hall.take(1) == ["stopped"]
    finally:
        edge.kill()
    message = hall.receive()
    assert (message.topic, message.payload) == ("$SYS/broker/connection/edge/state", b"0")
    proves("MQTT-16")


def test_a_user_gets_only_the_figures_that_it_may_receive(secured):
    administer(
        secured, "postroad topic create clients --topic-string '$SYS/broker/clients'",
        "postroad authority create no-clients --topic clients --who user:health --deny receive",
    )
    await_figures(device(secured, user="health", password="a long enough secret"))
    reader = device(secured, user="health", password="a long enough secret")
    reader.subscribe("$SYS/#")
    topics = list(iter(lambda: reader.receive().topic, "$SYS/broker/version"))
    assert "$SYS/broker/bytes/sent" in topics and not [topic for topic in topics if "/clients/" in topic]


def test_many_searches_among_retained_messages_are_granted(broker):
    writer = Raw(broker.mqtt_port, "writer")
    for number in range(2_000):
        writer.post(f"home/{number}/config", retain=True)
    writer.publish("last")
    reader = Raw(broker.mqtt_port, "reader")
    reader.ask("+/7/#", *[f"+/+/other/{number}" for number in range(600)], "+/9/#")
    assert reader.expect(SUBACK)[3:] == bytes(602)
    assert [(each.topic, each.retain) for each in (reader.receive(), reader.receive())] == [("home/7/config", 1), ("home/9/config", 1)]
    proves("RP-3")


@pytest.mark.parametrize("path", ["/", "/any/path?key=1", "/api/v1/queues"])
@pytest.mark.parametrize(("offered", "status"), [("mqtt", 101), ("amqp", 101), ("v12.stomp", 101), ("chat", 426)])
def test_the_subprotocol_chooses_at_any_path(shared, path, offered, status):
    line = http.client.HTTPConnection("127.0.0.1", shared.http_port, timeout=PATIENCE_S)
    headers = {"Upgrade": "websocket", "Connection": "Upgrade", "Sec-WebSocket-Version": "13", "Sec-WebSocket-Key": "A" * 22 + "=="}
    line.request("GET", path, headers={**headers, "Sec-WebSocket-Protocol": offered})
    answer = line.getresponse()
    assert (answer.status, answer.getheader("Sec-WebSocket-Protocol")) == (status, offered if status == 101 else None)
    line.close()


def test_a_message_crosses_a_websocket_at_the_root(shared):
    browser = Device(shared.http_port, transport="websockets")
    browser.paho.ws_set_options(path="/")
    browser.connect()
    reader = Raw(shared.mqtt_port, "large-reader")
    reader.subscribe("from/browser", options=1)
    browser.publish("from/browser", "x" * 300_000, 1)
    assert len(reader.receive().payload) == 300_000
    proves("MQTT-13")


@pytest.mark.parametrize(
    ("first", "body", "reply"),
    [(0x6A, b"\0\1", PUBCOMP), (0x8A, b"\0\1" + text("t") + b"\0", SUBACK), (0xAA, b"\0\1" + text("t"), UNSUBACK)],
)
def test_only_mqtt_3_1_may_set_dup_on_a_resent_packet(shared, first, body, reply):
    old, new = (Raw(shared.mqtt_port, f"resent{version}", version=version) for version in (3, 4))
    for client in (old, new):
        client.send(first, body)
    assert old.expect(reply)[:2] == b"\0\1"
    assert (old.fate(), new.fate()) == ("open", "closed")
    old.drop()
    new.drop()


def test_a_pubrec_with_an_error_gets_no_pubrel(shared):
    client = Raw(shared.mqtt_port, "refusing")
    client.send(0x50, b"\0\1\x80")
    client.send(0xC0)
    assert client.expect(PINGRESP) == b""
    client.drop()

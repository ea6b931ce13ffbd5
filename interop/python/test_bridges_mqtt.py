"""Bridges over MQTT 3.1.1 and 5, with Mosquitto as the server."""

import socket
import ssl
import subprocess

import pytest

from harness import Line, await_idle, eventually, freeze
from harness.bridges import PATIENCE_S, Mosquitto, await_bridge, await_words, define, gather, shown
from harness.mqtt import Device

BOTH_VERSIONS = pytest.mark.parametrize("protocol", ["mqtt5", "mqtt311"])


@pytest.fixture
def make_mosquitto(tmp_path):
    made = []

    def make(*config):
        made.append(Mosquitto(tmp_path, *config))
        assert made[-1].program, "this machine has no Mosquitto: `cargo xtask setup` installs it"
        return made[-1].start()

    yield make
    for server in made:
        if server.process:
            server.kill()


def device(port, *filters, **options):
    made = Device(port, **options)
    made.connect()
    if filters:
        made.subscribe(*filters, qos=1)
    return made


def heard(client):
    message = client.receive(PATIENCE_S)
    return message.topic, message.payload.decode()


def publish_all(client, topic, bodies):
    for sent in [client.publish(topic, body, qos=1, wait=False) for body in bodies]:
        sent.wait_for_publish(PATIENCE_S)


@BOTH_VERSIONS
def test_topics_cross_with_prefixes_and_retained_messages_and_nothing_comes_back(broker, make_mosquitto, protocol):
    far = make_mosquitto()
    here, there = device(broker.mqtt_port), device(far.port)
    here.publish("plant/line/state", "kept here", qos=1, retain=True)
    there.publish("site/line/plan", "kept there", qos=1, retain=True)
    here.subscribe("#", qos=1), there.subscribe("#", qos=1)
    heard(here), heard(there)
    topics = [{"filter": "line/#", "local_prefix": "plant/", "remote_prefix": "site/"}, {"filter": "up/+", "direction": "out", "qos": 0}]
    define(broker, far.url, protocol=protocol, topics=topics)
    assert (heard(there), heard(here)) == (("site/line/state", "kept here"), ("plant/line/plan", "kept there"))
    assert heard(device(far.port, "site/line/state")) == ("site/line/state", "kept here")
    assert heard(device(broker.mqtt_port, "plant/line/plan")) == ("plant/line/plan", "kept there")
    # Each side hears each message once. An echo would come before the next one.
    sent = [(here, "plant/line/1", "a", False), (there, "site/line/plan", "", True), (here, "plant/line/state", "", True)]
    for sender, topic, body, retain in sent:
        sender.publish(topic, body, qos=1, retain=retain)
        rest = topic.split("/", 1)[1]
        assert (heard(here), heard(there)) == ((f"plant/{rest}", body), (f"site/{rest}", body))
    for port, topic in [(far.port, "site/line/end"), (broker.mqtt_port, "plant/line/end")]:
        late = device(port, topic.replace("end", "state"), topic.replace("end", "plan"), "marker")
        late.publish("marker", "no retained message", qos=1)
        assert heard(late) == ("marker", "no retained message")
    assert heard(here)[0] == heard(there)[0] == "marker"
    here.publish("up/1", "one way", qos=1, UserProperty=[("k", "v")])
    message = there.receive()
    assert (message.topic, message.qos) == ("up/1", 0)
    assert (("k", "v") in getattr(message.properties, "UserProperty", [])) == (protocol == "mqtt5")


@BOTH_VERSIONS
def test_nothing_is_lost_when_each_end_is_killed(broker, make_mosquitto, protocol, record_property):
    far, bodies = make_mosquitto(), [str(number) for number in range(60)]
    line = Line(far.port)
    lasting = {"client_id": "reader", "clean": False, "expiry": 3_600}
    device(far.port, "up", **lasting).leave(), device(broker.mqtt_port, "down", **lasting).leave()
    topics = [{"filter": "up", "direction": "out"}, {"filter": "down", "direction": "in"}]
    define(broker, line.url.replace("amqp", "mqtt"), protocol=protocol, topics=topics)
    far.await_subscription("down")
    # Mosquitto ends with messages that it has not confirmed, and a backlog grows while it is away.
    far.save()
    freeze(far.process)
    sender = device(broker.mqtt_port)
    publish_all(sender, "up", bodies[:30])
    eventually(lambda: shown(broker)["given"] > 0)
    line.down(), far.kill(), line.up()
    publish_all(sender, "up", bodies[30:])
    sender.leave()
    await_bridge(broker, waiting=60)
    # The backlog is on disk.
    broker.restart()
    far.start()
    await_bridge(broker, state="running", waiting=0, given=0)
    # This broker ends with messages that Mosquitto has no confirmation of. Then Mosquitto ends, with the rest in the session.
    sender = device(far.port)
    sender.publish("down", "first", qos=1)
    await_bridge(broker, fetched_total=1)
    line.hold("there")
    publish_all(sender, "down", bodies)
    sender.leave()
    eventually(lambda: shown(broker)["fetched_total"] > 1)
    line.down(), broker.kill(), far.save(), far.kill(), line.up()
    far.start(), broker.start()
    for name, port, wanted in [("sent", far.port, bodies), ("fetched", broker.mqtt_port, ["first", *bodies])]:
        reader = device(port, **lasting)
        record_property(f"repeats {name}", gather(lambda reader=reader: heard(reader)[1], wanted))
    eventually(lambda: shown(broker)["repeated_total"] > 0)
    line.close()


def test_a_refused_login_or_topic_is_named_and_others_go_on(broker, make_mosquitto, tmp_path):
    (tmp_path / "users").write_text("plant:right-word\n")
    (tmp_path / "rights").write_text("user plant\ntopic readwrite open/#\n")
    if subprocess.run(["sh", "-c", "command -v mosquitto_passwd"], capture_output=True, check=False).returncode == 0:
        subprocess.run(["mosquitto_passwd", "-U", tmp_path / "users"], check=True)
    far = make_mosquitto(f"password_file {tmp_path}/users\nacl_file {tmp_path}/rights\nmax_packet_size 1000")
    secret = tmp_path / "password"
    secret.write_text("wrong-word")
    define(broker, far.url, wait=False, topics=[{"filter": "#", "direction": "out"}], auth={"user": "plant", "password_file": str(secret)})
    sender = device(broker.mqtt_port)
    for topic, body in [("closed/1", "forbidden"), ("open/1", "x" * 2_000), ("open/2", "passes")]:
        sender.publish(topic, body, qos=1)
    await_words(broker, "refuses the login")
    there = device(far.port, "open/#", user="plant", password="right-word")
    secret.write_text("right-word")
    assert heard(there) == ("open/2", "passes")
    dead = broker.connect().receiver(broker.api.must("GET", "status")["dead_letter_queue"]).accept(2, PATIENCE_S)
    assert sorted(dead) == [b"forbidden", b"x" * 2_000]
    assert "-word" not in f"{shown(broker)} {broker.tail(10_000)}"


def test_a_message_that_ends_the_connection_becomes_a_dead_letter_and_no_other_does(make_broker, make_mosquitto):
    broker, far = make_broker(), make_mosquitto("allow_anonymous true\nmax_packet_size 1000")
    there, sender = device(far.port, "#"), device(broker.mqtt_port)
    topics = [{"filter": name, "direction": "out"} for name in ("a", "b")]
    define(broker, far.url, wait=False, enabled=False, protocol="mqtt311", topics=topics, backoff={"first": "10ms", "max": "50ms"})
    for topic, body in [("a", "before"), ("a", "x" * 2_000), ("a", "behind"), ("b", "beside")]:
        sender.publish(topic, body, qos=1)
    broker.api.must("POST", "bridges", "far", "start")
    gather(lambda: heard(there)[1], ["before", "behind", "beside"])
    await_bridge(broker, waiting=0, given=0)
    dead = broker.connect().receiver(broker.api.must("GET", "status")["dead_letter_queue"]).drain()
    assert [message.body for message in dead] == [b"x" * 2_000]
    await_words(broker, "does not accept a message")


@BOTH_VERSIONS
def test_two_brokers_whose_bridges_face_each_other_make_no_loop(make_broker, protocol):
    a, b = make_broker(name="A"), make_broker(name="B")
    for one, other in [(a, b), (b, a)]:
        define(one, f"mqtt://127.0.0.1:{other.mqtt_port}", protocol=protocol, topics=[{"filter": "t/#", "direction": "out"}])
    at_a, at_b = device(a.mqtt_port, "t/#"), device(b.mqtt_port, "t/#")
    for sender, body in [(at_a, "from A"), (at_b, "from B"), (at_a, "last")]:
        sender.publish("t/1", body, qos=1)
        assert heard(at_a) == heard(at_b) == ("t/1", body)
    await_bridge(a, forwarded_total=2, looped_total=1)
    await_bridge(b, forwarded_total=1, looped_total=2)


def test_a_bridge_that_faces_the_bridge_of_mosquitto_makes_no_loop(broker, make_mosquitto):
    own = f"connection back\naddress 127.0.0.1:{broker.mqtt_port}\nremote_clientid postroad:hub:back\nnotifications false\ntopic t/# out 1"
    far = make_mosquitto(f"allow_anonymous true\n{own}")
    eventually(lambda: broker.api.must("GET", "status")["connections"], 1)
    define(broker, far.url, protocol="mqtt311", peer_client_id="postroad:hub:back", topics=[{"filter": "t/#", "direction": "out"}])
    there = device(far.port, "t/#")
    device(broker.mqtt_port).publish("t/1", "once", qos=1)
    await_bridge(broker, forwarded_total=1, looped_total=1, waiting=0, given=0)
    assert heard(there) == ("t/1", "once")


def test_the_messages_of_an_ordinary_bridge_of_mosquitto_are_stored_as_they_came(broker, make_mosquitto):
    broker.channels("t")
    far = make_mosquitto(f"allow_anonymous true\nconnection back\naddress 127.0.0.1:{broker.mqtt_port}\nnotifications false\ntopic t out 1")
    device(far.port).publish("t", "plain", qos=1, retain=True)
    eventually(lambda: broker.depth("t") > 0, True, PATIENCE_S)
    assert "x-opt-bridged-from" not in broker.contents("t")[0].annotations


def test_a_session_that_is_lost_in_an_outage_at_the_start_raises_an_alarm(broker, hub):
    define(broker, f"mqtt://127.0.0.1:{hub.getsockname()[1]}", wait=False, protocol="mqtt311", topics=[{"filter": "t", "direction": "in"}])
    with hub.accept()[0] as line, line.makefile("rb") as stream:
        stream.read(stream.read(2)[1])
        line.sendall(b"\x20\x02\x00\x00")
        subscribe = stream.read(stream.read(2)[1])
        line.sendall(b"\x90\x03" + subscribe[:2] + b"\x01" + b"\x32\x06\x00\x01t\x00\x01x")
        await_bridge(broker, fetched_total=1)
        broker.restart()
    for session_present in (None, None, 0, 1):
        with hub.accept()[0] as line, line.makefile("rb") as stream:
            stream.read(stream.read(2)[1])
            if session_present is not None:
                line.sendall(bytes([0x20, 2, session_present, 0]))
                stream.read(1)
    eventually(lambda: "lost the session" in shown(broker)["session_warning"])


def test_a_session_that_is_lost_while_this_broker_is_down_raises_an_alarm(broker, make_mosquitto):
    far = make_mosquitto()
    define(broker, far.url, topics=[{"filter": "t", "direction": "in"}])
    far.await_subscription("t")
    device(far.port).publish("t", "x", qos=1)
    await_bridge(broker, fetched_total=1, session_warning="")
    broker.restart("stop")
    await_bridge(broker, state="running", session_warning="")
    broker.stop(), far.kill(), (far.folder / "mosquitto.db").unlink(missing_ok=True), far.start(), broker.start()
    eventually(lambda: "BRIDGE_SESSION" in str(broker.api.must("GET", "overview")["alarms"]), True, PATIENCE_S)
    broker.api.must("POST", "bridges", "far", "start")
    await_bridge(broker, session_warning="")


def test_a_full_queue_here_loses_no_publication(make_broker, make_mosquitto):
    broker = make_broker('[[channel]]\nname = "t"\ncapacity = 5\nhonour_capacity = true\n')
    far, bodies = make_mosquitto(), [str(number) for number in range(40)]
    receiver = broker.connect("reader").receiver("t", name="all", durable=True, capability="topic")
    define(broker, far.url, topics=[{"filter": "t", "direction": "in"}])
    far.await_subscription("t")
    publish_all(device(far.port), "t", bodies)
    await_words(broker, "full")
    broker.api.must("PATCH", "channels", "t", body={"capacity": 0})
    assert [bytes(body).decode() for body in receiver.accept(40, PATIENCE_S)] == bodies


def bridged_pair(make_broker, far, link=(), config_of_a="", config_of_b=""):
    """Linked brokers: A sends `t/#` to the server, and B fetches it."""
    a, b = make_broker(config_of_a, name="A"), make_broker(config_of_b, name="B")
    define(a, far.url, server_name="hub", topics=[{"filter": "t/#", "direction": "out"}])
    define(b, far.url, server_name="hub", topics=[{"filter": "t/#", "direction": "in"}])
    far.await_subscription("t/#")
    at_a, at_b = device(a.mqtt_port, "t/#", "ready"), device(b.mqtt_port, "t/#", "ready")
    a.api.must("PUT", "links", "B", body={"to": "B", "address": [b.url], **dict(link)})
    await_idle(a, b)
    at_a.publish("ready", "linked", qos=1)
    assert heard(at_a) == heard(at_b) == ("ready", "linked")
    return a, b, at_a, at_b


def test_two_bridges_of_a_network_send_nothing_back_in_either_direction(make_broker, make_mosquitto):
    far = make_mosquitto()
    a, b, at_a, at_b = bridged_pair(make_broker, far)
    there = device(far.port, "t/#")
    at_a.publish("t/1", "ours", qos=1)
    at_a.publish("t/state", "retained", qos=1, retain=True)
    await_bridge(b, looped_total=2, fetched_total=0)
    there.publish("t/1", "theirs", qos=1)
    await_bridge(a, looped_total=1, forwarded_total=2)
    for client in (at_a, at_b, there):
        assert [heard(client)[1] for _ in range(3)] == ["ours", "retained", "theirs"]
    assert heard(device(b.mqtt_port, "t/state")) == ("t/state", "retained")


LOCAL_TOPIC = '[[topic]]\nname = "t/local"\nscope = "broker"\n'


@pytest.mark.parametrize(
    "obstacle",
    [
        {"link": {"exclude": [{"kind": "topic", "match": "t/local"}]}},
        {"config_of_a": LOCAL_TOPIC},
        {"config_of_b": LOCAL_TOPIC},
        {"config_of_b": '[[channel]]\nname = "t/local"\ncan_send = true\n'},
    ],
)
def test_a_bridge_fetches_the_publications_of_its_network_that_no_link_carries(make_broker, make_mosquitto, obstacle):
    _, b, at_a, _ = bridged_pair(make_broker, make_mosquitto(), **obstacle)
    reader = device(b.mqtt_port, "t/local")
    at_a.publish("t/carried", "by the link", qos=1)
    at_a.publish("t/local", "by the server", qos=1)
    await_bridge(b, looped_total=1, fetched_total=1)
    assert heard(reader) == ("t/local", "by the server")


@pytest.mark.parametrize(("config_of_hub", "counter"), [("", "looped_total"), (LOCAL_TOPIC, "fetched_total")])
def test_a_broker_on_the_route_decides_whether_an_echo_is_needed(make_broker, make_mosquitto, config_of_hub, counter):
    far, a, hub, b = make_mosquitto(), make_broker(name="A"), make_broker(config_of_hub, name="HUB"), make_broker(name="B")
    define(a, far.url, topics=[{"filter": "t/#", "direction": "out"}])
    define(b, far.url, topics=[{"filter": "t/#", "direction": "in"}])
    far.await_subscription("t/#")
    sender, reader = device(a.mqtt_port), device(b.mqtt_port, "t/#", "ready")
    a.api.must("PUT", "links", "HUB", body={"to": "HUB", "address": [hub.url], "direction": "out"})
    b.api.must("PUT", "links", "HUB", body={"to": "HUB", "address": [hub.url]})
    await_idle(a, hub, b)
    sender.publish("ready", "linked", qos=1)
    assert heard(reader) == ("ready", "linked")
    sender.publish("t/local", "once", qos=1)
    await_bridge(b, **{"looped_total": 0, "fetched_total": 0, counter: 1})
    assert heard(reader) == ("t/local", "once")


def test_a_restart_does_not_bring_old_retained_messages_back(broker, make_mosquitto):
    far = make_mosquitto()
    define(broker, far.url, protocol="mqtt311", topics=[{"filter": "r/#"}])
    device(broker.mqtt_port).publish("r/z", "old", qos=1, retain=True)
    await_bridge(broker, forwarded_total=1, waiting=0, given=0)
    broker.api.must("POST", "bridges", "far", "stop")
    device(broker.mqtt_port).publish("r/z", "new", qos=1, retain=True)
    broker.restart()
    here = device(broker.mqtt_port, "r/#")
    broker.api.must("POST", "bridges", "far", "start")
    await_bridge(broker, state="running", waiting=0, given=0)
    device(far.port).publish("r/end", "last", qos=1)
    assert [heard(here), heard(here)] == [("r/z", "new"), ("r/end", "last")]


def test_a_backlog_from_before_the_link_is_fetched(make_broker, make_mosquitto):
    far, a, b = make_mosquitto(), make_broker(name="A"), make_broker(name="B")
    define(a, far.url, wait=False, enabled=False, topics=[{"filter": "t", "direction": "out"}])
    define(b, far.url, topics=[{"filter": "t", "direction": "in"}])
    far.await_subscription("t")
    reader = device(b.mqtt_port, "t")
    device(a.mqtt_port).publish("t", "early", qos=1)
    a.api.must("PUT", "links", "B", body={"to": "B", "address": [b.url]})
    await_idle(a, b)
    a.api.must("POST", "bridges", "far", "start")
    assert heard(reader) == ("t", "early")


@pytest.fixture
def hub():
    """A listener on which the test plays the server."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE_S)
        yield listener


def test_a_hub_that_refuses_the_bridge_bit_and_discards_a_message_gets_it_again(broker, hub):
    define(
        broker,
        f"mqtt://127.0.0.1:{hub.getsockname()[1]}",
        wait=False,
        protocol="mqtt311",
        dead="1s",
        topics=[{"filter": "t", "direction": "out"}],
    )
    device(broker.mqtt_port).publish("t", "payload", qos=1)
    for level, is_discarded in [(0x84, None), (0x84, None), (4, True), (0x84, None), (4, True), (4, False)]:
        with hub.accept()[0] as line, line.makefile("rb") as stream:
            line.settimeout(PATIENCE_S)
            assert stream.read(stream.read(2)[1])[6] == level
            if level != 4:
                continue
            line.sendall(b"\x20\x02\x00\x00")
            for _ in range(100):
                kind, size = stream.read(2)
                data = stream.read(size)
                if kind == 0xC0:
                    line.sendall(b"\xd0\x00")
                elif kind == 0xE0:
                    break
                elif not is_discarded:
                    line.sendall(b"\x40\x02" + data[3:5])
                    await_bridge(broker, forwarded_total=1)
                    break
            assert kind == (0xE0 if is_discarded else 0x32)


def test_an_outage_at_the_start_does_not_cost_the_bridge_bit(broker, hub):
    define(broker, f"mqtt://127.0.0.1:{hub.getsockname()[1]}", wait=False, protocol="mqtt311", topics=[{"filter": "t"}])
    logins = []
    for is_up in (False, False, True, True):
        with hub.accept()[0] as line, line.makefile("rb") as stream:
            line.settimeout(PATIENCE_S)
            level = stream.read(stream.read(2)[1])[6]
            if is_up:
                line.sendall(b"\x20\x02\x00\x00")
                logins.append((level, stream.read(1)[0]))
    disconnect, subscribe = 0xE0, 0x82
    assert logins == [(4, disconnect), (0x84, subscribe)]


def test_a_hub_with_a_public_ca_gets_alpn_certificate_and_password_and_shortens_the_session(make_broker, hub, monkeypatch):
    broker = make_broker('[tls]\ncertificate = "tls/broker.pem"\nkey = "tls/broker.key"\nca = "tls/ca.pem"\n', start=False)
    made = broker.shell("""postroad init init.toml --host localhost && mkdir hub && cd hub && postroad init init.toml --host 127.0.0.1 &&
        openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=plant -keyout key -out certificate &&
        echo word > password_file""")
    assert made.returncode == 0, made.stderr
    files, context = broker.folder / "hub", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(files / "tls/broker.pem", files / "tls/broker.key")
    context.load_verify_locations(files / "certificate"), context.set_alpn_protocols(["x-amzn-mqtt-ca"])
    context.verify_mode = ssl.CERT_REQUIRED
    monkeypatch.setenv("SSL_CERT_FILE", str(files / "tls/ca.pem"))
    auth = {"user": "plant", **{name: str(files / name) for name in ("password_file", "certificate", "key")}}
    define(
        broker.start(), f"mqtts://127.0.0.1:{hub.getsockname()[1]}", wait=False, alpn="x-amzn-mqtt-ca", auth=auth, topics=[{"filter": "t"}]
    )
    with context.wrap_socket(hub.accept()[0], server_side=True) as line:
        assert line.selected_alpn_protocol() == "x-amzn-mqtt-ca" and line.recv(4096).endswith(b"plant\x00\x04word")
        line.sendall(b"\x20\x08\x00\x00\x05\x11\x00\x00\x0e\x10")
        eventually(lambda: "to 3600 s" in shown(broker)["session_warning"])

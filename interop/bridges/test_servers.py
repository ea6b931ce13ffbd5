"""Bridges to Artemis, RabbitMQ 3 and RabbitMQ 4. `cargo xtask ci --only bridges` fetches them, and names them in the environment."""

import json
import os
import signal
import subprocess

import pytest

from harness import Broker, Client, Line, eventually, symbol
from harness.bridges import accepting, await_bridge, await_words, define, gather, listens, shown
from harness.ports import free_ports

START_S = 180.0
COUNT = 3_000
QUEUES = ("there", "back", "good", "small", "large")


class Server:
    """A server with the durable queues `QUEUES`, and the user guest."""

    def __init__(self, folder):
        self.folder, [self.port] = folder, free_ports(1)
        self.url = f"amqp://127.0.0.1:{self.port}"
        self.process = None

    def spawn(self, words, **environment):
        with open(self.folder / "log", "ab") as log:
            return subprocess.Popen(words, env={**os.environ, **environment}, cwd=self.folder, stdin=subprocess.DEVNULL,
                                    stdout=log, stderr=log, start_new_session=True)

    def connect(self):
        return Client(self.port, user="guest", password="guest")

    def await_start(self):
        def answers():
            try:
                with self.connect() as client:
                    client.sender(self.queue("good"), "queue")
                    return True
            except Exception:
                return False

        eventually(lambda: listens(self.port) and answers(), True, START_S)

    def kill(self):
        os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        eventually(lambda: listens(self.port), False)

    end = kill


class Artemis(Server):
    # A full address refuses messages, and no address is made by its first use.
    SETTINGS = """
        maxDiskUsage=-1
        addressSettings.small.maxSizeMessages=5
        addressSettings.small.addressFullMessagePolicy=FAIL
        addressSettings.missing.autoCreateAddresses=false
        addressSettings.missing.autoCreateQueues=false
    """

    def __init__(self, folder, queues=QUEUES):
        super().__init__(folder)
        others = [f"--no-{name}-acceptor" for name in ("amqp", "hornetq", "mqtt", "stomp")]
        create = [f"{os.environ['ARTEMIS_HOME']}/bin/artemis", "create", "--silent", "--user", "guest", "--password", "guest",
                  "--require-login", "--nio", "--no-autotune", "--no-web", "--queues", ",".join(queues), "--addresses", "news",
                  "--host", "127.0.0.1", "--default-port", str(self.port), *others, "broker"]
        assert self.spawn(create).wait() == 0
        (folder / "more.properties").write_text(self.SETTINGS)

    def queue(self, name):
        return name

    def start(self):
        self.process = self.spawn(["broker/bin/artemis", "run", "--properties", self.folder / "more.properties"])
        self.await_start()


class RabbitMq(Server):
    def programs(self):
        """The directories with Erlang's programs, and RabbitMQ's own."""
        return os.environ["ERLANG_PATH"], os.environ["RABBITMQ_HOME"]

    def __init__(self, folder):
        super().__init__(folder)
        mapper, nodes = free_ports(2)
        limits = {"small": {"x-max-length": 5, "x-overflow": "reject-publish"}}
        queues = [{"name": name, "vhost": "/", "durable": True, "auto_delete": False, "arguments": limits.get(name, {})} for name in QUEUES]
        (folder / "definitions.json").write_text(json.dumps({
            "users": [{"name": "guest", "password": "guest", "tags": "", "limits": {}}], "vhosts": [{"name": "/"}], "queues": queues,
            "permissions": [{"user": "guest", "vhost": "/", "configure": ".*", "write": ".*", "read": ".*"}],
        }))
        (folder / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = 127.0.0.1:{self.port}\nload_definitions = {folder}/definitions.json\n"
            "distribution.listener.interface = 127.0.0.1\n"
        )
        (folder / "plugins").write_text("[rabbitmq_amqp1_0].")
        files = {"MNESIA_BASE": "data", "CONFIG_FILE": "rabbitmq.conf", "ENABLED_PLUGINS_FILE": "plugins", "LOG_BASE": ""}
        self.environment = {
            "PATH": f"{self.programs()[0]}:{os.environ['PATH']}", "HOME": str(folder), "ERL_EPMD_PORT": str(mapper),
            "ERL_EPMD_ADDRESS": "127.0.0.1", "RABBITMQ_NODENAME": "test@localhost", "RABBITMQ_DIST_PORT": str(nodes),
            "RABBITMQ_LOGS": "-", "RABBITMQ_CONF_ENV_FILE": "/dev/null",
            **{f"RABBITMQ_{name}": str(folder / file) for name, file in files.items()},
        }
        self.mapper = self.spawn(["epmd"], **self.environment)

    def queue(self, name):
        return f"/amq/queue/{name}"

    def start(self):
        self.process = self.spawn([f"{self.programs()[1]}/sbin/rabbitmq-server"], **self.environment)
        self.await_start()

    def end(self):
        self.kill()
        self.mapper.kill()
        self.mapper.wait()


class RabbitMq4(RabbitMq):
    """Its queues are quorum queues. It also has the stream `events`, a classic queue in the virtual host `prod`, and MQTT."""

    def __init__(self, folder):
        super().__init__(folder)
        [self.mqtt_port] = free_ports(1)
        defined = json.loads((folder / "definitions.json").read_text())
        for queue in defined["queues"]:
            queue["arguments"]["x-queue-type"] = "quorum"
        for name, host, kind in [("events", "/", "stream"), ("inner", "prod", "classic")]:
            defined["queues"].append({**defined["queues"][0], "name": name, "vhost": host, "arguments": {"x-queue-type": kind}})
        defined["vhosts"].append({"name": "prod"})
        defined["permissions"].append({**defined["permissions"][0], "vhost": "prod"})
        (folder / "definitions.json").write_text(json.dumps(defined))
        (folder / "plugins").write_text("[rabbitmq_mqtt].")
        with open(folder / "rabbitmq.conf", "a") as config:
            config.write(f"mqtt.listeners.tcp.1 = 127.0.0.1:{self.mqtt_port}\n")

    def programs(self):
        prefix = os.environ["RABBITMQ4_PREFIX"]
        return f"{prefix}/bin", f"{prefix}/lib/rabbitmq"

    def queue(self, name):
        return f"/queues/{name}"


@pytest.fixture(scope="module")
def rabbit(tmp_path_factory):
    yield from running(RabbitMq4(tmp_path_factory.mktemp("server")))


@pytest.fixture(scope="module", params=[Artemis, RabbitMq, RabbitMq4])
def far(request, tmp_path_factory):
    yield from running(request.param(tmp_path_factory.mktemp("server")))


def running(server):
    try:
        server.start()
        yield server
    finally:
        server.end()


@pytest.fixture
def near(tmp_path):
    broker = Broker(tmp_path, name="near").start()
    (tmp_path / "password").write_text("guest")
    broker.auth = {"user": "guest", "password_file": str(tmp_path / "password")}
    yield broker
    print(broker.tail())
    broker.end()


def put(client, address, bodies, kind="queue"):
    """Durable messages, each with its body as message-id."""
    sender = client.sender(address, kind)
    deliveries = [sender.start(body, id=f"{address}-{body}", durable=True, timeout=60) for body in bodies]
    client.wait(lambda: all(delivery.remote_state for delivery in deliveries), "the outcomes", 120)
    assert all(delivery.remote_state == delivery.ACCEPTED for delivery in deliveries)
    client.close()


def empty(far, name, wanted):
    """Take these messages and all their repeats from a queue of the server; the number of the repeats."""
    put(far.connect(), far.queue(name), ["end"])
    client = far.connect()
    receive = accepting(client.receiver(far.queue(name), capability="queue"))
    bodies = list(iter(receive, "end"))
    client.round_trip(), client.close()
    assert set(bodies) == set(wanted)
    return len(bodies) - len(wanted)


def test_nothing_is_lost_when_each_end_is_killed_under_load(near, far, capsys):
    near.queues("out"), near.queues("in", publisher_dedupe="message-id")
    bodies = [str(number) for number in range(COUNT)]
    put(near.connect(), "out", bodies), put(far.connect(), far.queue("back"), bodies)
    # The line is so slow that each kill finds messages under way.
    line = Line(far.port, bytes_a_second=20_000)
    define(near, line.url, auth=near.auth, prefetch=200,
           send=[{"from": "out", "to": far.queue("there")}], fetch=[{"from": far.queue("back"), "to": "in"}])
    for part, victim in enumerate([far, near], 1):
        least = part * COUNT // 10
        eventually(lambda least=least: min(COUNT - near.depth("out", "queues"), near.depth("in", "queues")) >= least, True, START_S)
        assert near.depth("out", "queues") > 0 and near.depth("in", "queues") < COUNT
        victim.kill(), line.cut(), victim.start()
    near.api.must("PATCH", "bridges", "far", body={"address": [far.url]})
    eventually(lambda: near.depths("queue:out", "queue:in"), [0, COUNT], START_S)
    put(far.connect(), far.queue("back"), ["end"])
    assert gather(accepting(near.connect().receiver("in")), [*bodies, "end"]) == 0
    recognised = shown(near)["duplicates_total"]
    near.api.must("POST", "bridges", "far", "stop")
    with capsys.disabled():
        print(f"\n{type(far).__name__}: {empty(far, 'there', bodies)} of {COUNT} sent twice; {recognised} fetched again and recognised")
    line.close()


def test_a_message_that_is_fetched_back_is_not_sent_again(near, far):
    near.queues("ring")
    ring = far.queue("good")
    define(near, far.url, auth=near.auth, send=[{"from": "ring", "to": ring}], fetch=[{"from": ring, "to": "ring"}])
    near.connect().sender("ring").send("x" * 500_000, durable=True, properties={"n": 1}, correlation_id="c")
    await_bridge(near, forwarded_total=1, fetched_total=1, looped_total=1)
    message = near.connect().receiver("ring").receive()
    assert (message.body, message.properties["n"], message.wire.correlation_id) == ("x" * 500_000, 1, "c")
    assert message.annotations["x-opt-bridged-from"].startswith("ring@near|")


def test_a_refused_login_or_address_and_a_full_queue_hold_up_no_other(near, far):
    near.queues("good", "in"), near.queues("small", max_delivery_attempts=2)
    put(near.connect(), "small", map(str, range(20)))
    (near.folder / "password").write_text("wrong")
    define(near, far.url, wait=False, auth=near.auth, send=[{"from": name, "to": far.queue(name)} for name in ("small", "good")],
           fetch=[{"from": far.queue("missing"), "to": "in"}], prefetch=4)  # A quorum queue takes a whole burst beyond its limit.
    await_words(near, "refuses the login")
    (near.folder / "password").write_text("guest")
    await_words(near, "amqp:not-found")
    # RabbitMQ 3 has no word for a full queue, and drops the connection.
    await_words(near, {Artemis: "full", RabbitMq: "connection", RabbitMq4: "rejected"}[type(far)])
    put(near.connect(), "good", ["passes"])
    eventually(lambda: near.depth("good", "queues"), 0, START_S)
    empty(far, "good", ["passes"])
    receiver, dead_letters = far.connect().receiver(far.queue("small"), credit=1_000, capability="queue"), near.connect()
    dead_letters = dead_letters.receiver(near.api.must("GET", "status")["dead_letter_queue"])
    arrived, dead = set(), set()

    def look():
        receiver.client.pump()
        while receiver.link.queued:
            arrived.update(receiver.accept(1))
        dead.update(message.body for message in dead_letters.drain())
        return arrived | dead

    eventually(look, set(map(str, range(20))), START_S)
    assert not dead
    receiver.client.close()


@pytest.mark.parametrize("far", [Artemis], indirect=True)
def test_a_durable_subscription_with_a_selector_over_websocket(near, far):
    near.queues("in")
    define(near, far.url.replace("amqp", "ws"), auth=near.auth, fetch=[{"from": "news", "to": "in", "kind": "topic", "selector": "n = 1"}])
    sender = far.connect().sender("news", "topic")
    eventually(lambda: bool(sender.send("probe", properties={"n": 1})) and near.depth("in", "queues") > 0, True, 60)
    near.api.must("POST", "bridges", "far", "stop")
    for number in (2, 1):
        sender.send(f"n is {number}", durable=True, properties={"n": number})
    near.api.must("POST", "bridges", "far", "start")
    assert next(body for body in iter(accepting(near.connect().receiver("in")), None) if body != "probe") == "n is 1"


def test_a_full_queue_here_loses_nothing(near, far):
    near.queues("in", capacity=5)
    with far.connect() as client:
        client.sender(far.queue("large"), "queue").send_all([f"{number:<100000}" for number in range(120)], durable=True)
    define(near, far.url, auth=near.auth, fetch=[{"from": far.queue("large"), "to": "in"}])
    await_words(near, "'in' is full")
    receiver = near.connect().receiver("in")
    assert [int(receiver.accept(1, 60)[0]) for _ in range(120)] == list(range(120))
    await_bridge(near, fetched_total=120, repeated_total=0)


def test_a_full_queue_there_with_a_slow_consumer_makes_no_dead_letter(near, far):
    near.queues("out")
    bodies, arrived = [f"slow {number}" for number in range(60)], set()
    put(near.connect(), "out", bodies)
    define(near, far.url, wait=False, auth=near.auth, send=[{"from": "out", "to": far.queue("small")}], prefetch=10)
    eventually(lambda: shown(near)["flows"][0]["refused"] != "", True, START_S)
    with far.connect() as client:
        receiver = client.receiver(far.queue("small"), capability="queue")
        eventually(lambda: arrived.update(receiver.accept(1, 60)) or arrived >= set(bodies), True, START_S)
    await_bridge(near, waiting=0, given=0, rejected_total=0)


def test_a_stream_resumes_where_the_bridge_has_stopped(near, rabbit):
    near.queues("in", capacity=3), put(near.connect(), "in", "xyz")
    define(near, rabbit.url, auth=near.auth, fetch=[{"from": "/queues/events", "to": "in"}])
    await_words(near, "'in' is full")
    assert near.cli("queue", "purge", "in", "--all").returncode == 0
    # The first restart comes before any offset is known.
    for bodies in ("abcde", "fghij", "klmno"):
        near.stop(), put(rabbit.connect(), "/queues/events", bodies), near.start()
        with near.connect() as client:
            receiver = client.receiver("in")
            assert [receiver.accept(1, 60)[0] for _ in bodies] == list(bodies)
            client.close()
        await_bridge(near, fetched_total=5, warning="")


def test_messages_that_rabbitmq_refuses_do_not_block_a_rule_to_a_virtual_host(near, rabbit):
    near.queues("out", "in", "DLQ")
    sender = near.connect().sender("out")
    sender.send("user", user_id=b"shop", durable=True), sender.send("annotation", annotations={symbol("plain"): 1}, durable=True)
    put(near.connect(), "out", "abcde")
    define(near, rabbit.url, wait=False, auth=near.auth, virtual_host="prod",
           send=[{"from": "out", "to": "/queues/inner"}], fetch=[{"from": "/queues/inner", "to": "in"}])
    gather(accepting(near.connect().receiver("in")), "abcde")
    assert sorted(near.connect().receiver("DLQ").accept(2, 60)) == ["annotation", "user"]


def test_rabbitmq_is_reached_over_mqtt_without_the_bridge_bit(near, rabbit):
    define(near, f"mqtt://127.0.0.1:{rabbit.mqtt_port}", auth=near.auth, protocol="mqtt311", topics=[{"filter": "t", "direction": "out"}])
    put(near.connect(), "topic://t", ["x"], "topic")
    await_bridge(near, forwarded_total=1)

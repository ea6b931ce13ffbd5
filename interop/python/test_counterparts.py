"""Limits, address rules, composite queues and cluster queues, as imports write them."""

import contextlib
import re
import socket
from types import SimpleNamespace

import pytest

from harness import Cluster, Refused, eventually, imports, proves
from harness.imports import add_root, remove_logins, switch_activemq
from harness.mqtt import Device
from harness.ports import free_ports
from harness.rest import Rest
from harness.waiting import PATIENCE_S


def imported(broker, kind, text):
    """Give a broker that is not started the import of a text, with its own port for operators."""
    (broker.folder / "source").write_text(text)
    result = broker.cli("import", kind, str(broker.folder / "source"), "--name", broker.name)
    assert result.returncode == 0, result.stderr
    config = result.stdout.replace("127.0.0.1:8161", f"127.0.0.1:{broker.http_port}").replace("0.0.0.0:", "127.0.0.1:")
    broker.config.write_text(config + '\n[storage]\nsegment_size = "8MiB"\n')
    (broker.folder / "secrets").mkdir()
    for file in re.findall(r'password_file = "([^"]+)"', config):
        (broker.folder / file).write_text("made-up")
    if imports.SWITCHED and kind == "mqsc":
        remove_logins(broker)
    return broker


def activemq(make_broker, body, attributes="", connector=""):
    broker = make_broker(start=False)
    connectors = f'<transportConnectors>{connector}<transportConnector uri="amqp://127.0.0.1:{broker.amqp_port}"/></transportConnectors>'
    imported(broker, "activemq", switch_activemq(broker, f"<broker {attributes}>{body}{connectors}</broker>"))
    if broker.credentials:
        add_root(broker)
    return broker.start()


def policies(entries):
    return f"<destinationPolicy><policyMap><policyEntries>{entries}</policyEntries></policyMap></destinationPolicy>"


def reason(action):
    """The code with which the broker refuses something; None if it does not."""
    try:
        action()
    except Refused as refused:
        return refused.reason
    return None


def test_at_the_limit_of_the_disk_senders_are_refused_and_consumers_go_on(make_broker):
    usage = '<systemUsage><systemUsage><storeUsage><storeUsage limit="100 kb"/></storeUsage></systemUsage></systemUsage>'
    broker = activemq(make_broker, usage)
    bodies = [str(number) * 40_000 for number in range(3)]

    def send(body, queue="q"):
        return reason(lambda: broker.connect().sender(queue).send(body, durable=True))

    assert [send(body) for body in [*bodies, "more"]] == [None, None, None, "DISK_FULL"]
    broker.restart()
    assert send("more", "other") == "DISK_FULL"
    assert broker.connect().receiver("q").accept(3) == bodies
    eventually(lambda: send("more"), None)
    proves("LIM-1")


@pytest.mark.parametrize("address", ["prices/eu", "prices/#"])
def test_only_a_slow_subscriber_that_is_not_durable_loses_publications(make_broker, address):
    limit = '<pendingMessageLimitStrategy><constantPendingMessageLimitStrategy limit="3"/></pendingMessageLimitStrategy>'
    broker = activemq(make_broker, policies(f'<policyEntry topic=">">{limit}</policyEntry>'))
    client, bodies = broker.connect(), [str(number) for number in range(400)]
    slow = client.receiver(address, capability="topic", credit=1)
    fast = client.receiver(address, capability="topic", credit=400)
    durable = client.receiver(address, capability="topic", durable=True, name="kept")
    sender = client.sender("prices/eu", capability="topic")
    sender.send(bodies[0], durable=True)
    assert slow.receive().body == "0"
    sender.send_all(bodies[1:], durable=True)
    assert fast.accept(400) == bodies
    assert durable.accept(400) == bodies
    eventually(lambda: sum(item["skipped_events"] for item in broker.api.must("GET", "subscriptions")["items"]), 396)
    assert slow.accept(3) == bodies[-3:]
    eventually(lambda: "publications of a slow subscriber" in broker.tail())
    proves("LIM-2")


def test_only_empty_idle_queues_of_the_policy_go(make_broker):
    entry = '<policyEntry queue="tmp.>" gcInactiveDestinations="true" inactiveTimeoutBeforeGC="1000"/>'
    broker = activemq(make_broker, policies(entry), 'schedulePeriodForDestinationPurge="1000"')
    client = broker.connect()
    client.sender("kept").close()
    full = client.sender("tmp.full")
    full.send("stays")
    full.close()
    client.sender("tmp.idle").close()
    eventually(lambda: broker.api.call("GET", "queues", "tmp.idle").status, 404)
    assert [broker.depth(name, "queues") for name in ("kept", "tmp.full")] == [0, 1]


COMPOSITES = """<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
  <compositeQueue name="shop.in"><forwardTo>
    <queue physicalName="shop.both"/><filteredDestination selector="n > 1" queue="big"/><topic physicalName="seen"/>
  </forwardTo></compositeQueue>
  <compositeQueue name="shop.both" forwardOnly="false"><forwardTo><queue physicalName="audit"/></forwardTo></compositeQueue>
</virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>
<plugins>
  <simpleAuthenticationPlugin><users>
    <authenticationUser username="shop" password="shop" groups="shops"/>
    <authenticationUser username="press" password="press" groups="press"/>
  </users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue="shop.>" write="shops"/><authorizationEntry queue=">" read="shops"/>
    <authorizationEntry topic=">" read="press" write="press"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin>
</plugins>"""


def test_a_composite_queue_fills_its_destinations_and_keeps_its_rights(make_broker):
    broker = activemq(make_broker, COMPOSITES)
    shop, press = (broker.connect(user=user, password=user) for user in ("shop", "press"))
    topics = press.receiver("#", capability="topic", credit=10)
    for n in (1, 2):
        shop.sender("shop.in", capability="queue").send(str(n), durable=True, properties={"n": n})
    assert topics.accept(2) == ["1", "2"]
    press.sender("marker", capability="topic").send("marker")
    assert topics.accept(1) == ["marker"]
    assert reason(lambda: press.sender("shop.in").send("no")) == "NOT_AUTHORIZED"
    assert reason(lambda: press.sender("composite-queues/shop.in", capability="topic").send("no")) == "NOT_AUTHORIZED"
    assert reason(lambda: press.receiver("shop.both")) == "NOT_AUTHORIZED"
    assert reason(lambda: shop.receiver("shop.in")) == "GET_INHIBITED"
    broker.restart()
    shop = broker.connect(user="shop", password="shop")
    for queue, bodies in [("shop.both", ["1", "2"]), ("audit", ["1", "2"]), ("big", ["2"])]:
        assert shop.receiver(queue, capability="queue").accept(len(bodies)) == bodies


def serves_websocket_only(port, **credentials):
    device = Device(port, "browser", transport="websockets", **credentials)
    device.paho.ws_set_options(path="/")
    device.connect()
    return [Rest(port).raw("GET", path).status for path in ("/api/v1/queues", "/metrics", "/")] == [404] * 3


def test_a_connector_for_websocket_serves_nothing_else(make_broker):
    (port,) = free_ports(1)
    broker = activemq(make_broker, "", connector=f'<transportConnector uri="ws://127.0.0.1:{port}"/>')
    assert serves_websocket_only(port, **broker.credentials)
    proves("LIM-4")


def test_every_member_of_a_cluster_serves_websocket_only(make_broker):
    ports = []

    def member(words):
        ports.extend(free_ports(1))
        listener = f'[[listener]]\nprotocol = "http"\naddress = "127.0.0.1:{ports[-1]}"\nwebsocket_only = true\n'
        return make_broker(listener, arguments=words)

    Cluster(member)
    assert [serves_websocket_only(port) for port in ports] == [True] * 3


def is_answered(port, source):
    with socket.create_connection(("127.0.0.1", port), PATIENCE_S, (source, 0)) as line, contextlib.suppress(ConnectionError):
        line.sendall(b"AMQP\x03\x01\x00\x00")
        return bool(line.recv(8))
    return False


def test_address_rules_of_ibm_mq_keep_clients_out(make_broker):
    broker = make_broker(start=False)
    imported(broker, "mqsc", f"""DEFINE LISTENER(L) TRPTYPE(TCP) PORT({broker.amqp_port})
DEFINE CHANNEL(APP) CHLTYPE(SVRCONN)
SET CHLAUTH('*') TYPE(ADDRESSMAP) ADDRESS('*') USERSRC(NOACCESS)
SET CHLAUTH(APP) TYPE(ADDRESSMAP) ADDRESS('127.0.0.1-5') USERSRC(CHANNEL)
SET CHLAUTH('*') TYPE(BLOCKADDR) ADDRLIST('127.0.0.3')
""").start()
    assert [is_answered(broker.amqp_port, f"127.0.0.{last}") for last in (1, 3, 5, 6)] == [True, False, True, False]
    eventually(lambda: bool(re.search("blocks the address.*127.0.0.3", broker.tail())))
    proves("LIM-3")


@pytest.fixture
def members(make_broker):
    """Three queue managers of a cluster. The two full repositories call each other, and the third one calls one of them."""
    brokers = {name: make_broker(name=name, start=False) for name in ("EAST", "WEST", "SHOP")}
    own = {
        "EAST": "DEFINE QLOCAL(ORDERS) CLUSTER(C)\nDEFINE QLOCAL(LOG)",
        "WEST": "DEFINE QLOCAL(LOG)",
        "SHOP": "DEFINE QALIAS(BUY) TARGET(ORDERS)",
    }
    for name, called in [("EAST", "WEST"), ("WEST", "EAST"), ("SHOP", "WEST")]:
        imported(brokers[name], "mqsc", f"""{own[name]}
DEFINE CHANNEL(TO.{name}) CHLTYPE(CLUSRCVR) CONNAME('127.0.0.1({brokers[name].amqp_port})') CLUSTER(C)
DEFINE CHANNEL(TO.{called}) CHLTYPE(CLUSSDR) CONNAME('127.0.0.1({brokers[called].amqp_port})') CLUSTER(C)
""").start().api.login = ("postroad", "made-up")
    return SimpleNamespace(**brokers)


def client(broker):
    return broker.connect(user="postroad", password="made-up")


def put(broker, queue, body):
    with client(broker) as connection:
        return reason(lambda: connection.sender(queue).send(body, durable=True))


def test_a_cluster_queue_gets_messages_from_every_member_without_a_consumer(members):
    assert [broker.show("links", link)["to"] for broker, link in [(members.EAST, "TO.WEST"), (members.WEST, "TO.EAST")]] == ["WEST", "EAST"]
    for broker, queue in [(members.EAST, "ORDERS"), (members.WEST, "ORDERS"), (members.SHOP, "ORDERS"), (members.SHOP, "BUY")]:
        eventually(lambda broker=broker, queue=queue: put(broker, queue, f"{queue} at {broker.name}"), None)
    eventually(lambda: members.EAST.depth("ORDERS", "queues"), 4)
    assert put(members.SHOP, "LOG", "not in the cluster") == "QUEUE_NOT_FOUND"
    members.EAST.kill()
    assert put(members.SHOP, "ORDERS", "while it is away") is None
    members.EAST.start()
    wanted = {"ORDERS at EAST", "ORDERS at WEST", "ORDERS at SHOP", "BUY at SHOP", "while it is away"}
    assert set(client(members.EAST).receiver("ORDERS").accept(5)) == wanted
    proves("RES-L7", "IMP-11")


def test_the_defaults_of_an_alias_hold_for_an_advertised_queue(make_broker):
    host, user = make_broker(name="H"), make_broker(name="U", broker="use_advertised = true")
    user.link(host)
    user.api.must("PUT", "aliases", "buy", body={"target": "q", "default_priority": 7})
    host.queues("q", advertise=True)
    connection = user.connect()
    eventually(lambda: reason(lambda: connection.sender("q")), None)
    connection.sender("buy").send("order")
    assert host.connect().receiver("q").receive().wire.priority == 7


def test_an_attached_producer_moves_to_the_next_host_and_what_waits_for_a_lost_one_stays(make_broker):
    first, second, user = make_broker(name="F"), make_broker(name="S"), make_broker(name="U", broker="use_advertised = true")
    user.link(first)
    user.link(second)
    first.queues("q", advertise=True)
    connection = user.connect()
    eventually(lambda: reason(lambda: connection.sender("q")), None)
    sender = connection.sender("q")
    first.kill()
    eventually(lambda: user.link_state("F") != "running")
    sender.send("waits", durable=True)
    second.queues("q", advertise=True)
    eventually(lambda: (sender.send("moves", durable=True), second.depth("q", "queues") > 0)[1])
    assert [item["queue"] for item in user.api.must("GET", "network", "resting")["items"]] == ["F"]
    first.start()
    assert first.connect().receiver("q").accept(1) == ["waits"]
    second.kill()
    eventually(lambda: user.link_state("S") != "running")
    sender.send("back", durable=True)
    receiver = first.connect().receiver("q")
    eventually(lambda: receiver.accept(1), ["back"])


def test_the_log_names_a_queue_of_first_use_that_hides_an_advertised_one(make_broker):
    host, user = make_broker(name="H"), make_broker(auto_create=True, name="U", broker="use_advertised = true")
    user.link(host)
    user.connect().sender("q.early").send("stays")
    host.queues("q.late", "q.early", advertise=True)
    eventually(lambda: bool(re.search("hides a queue advertised by another broker.*q.early", user.tail())))
    user.connect().receiver("q.late")
    eventually(lambda: bool(re.search("hides a queue advertised by another broker.*q.late", user.tail())))


def test_a_queue_is_found_only_while_both_brokers_say_so(make_broker):
    host, user, other = make_broker(name="H"), make_broker(name="U", broker="use_advertised = true"), make_broker(name="O")
    host.link(other)
    other.link(user)

    def attach(broker):
        with broker.connect() as connection:
            return reason(lambda: connection.sender("q"))

    for advertise, refusal in [(True, None), (False, "QUEUE_NOT_FOUND"), (True, None)]:
        host.queues("q", advertise=advertise)
        eventually(lambda: attach(user), refusal)
        assert attach(other) == "QUEUE_NOT_FOUND"
    host.api.must("DELETE", "queues", "q")
    eventually(lambda: attach(user), "QUEUE_NOT_FOUND")

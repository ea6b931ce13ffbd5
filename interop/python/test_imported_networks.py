"""Networks of ActiveMQ and IBM MQ: their configurations are imported and started, and messages take the ways that these promise."""

import pytest

from harness import eventually, proves
from harness.imports import JO, PASSWORD, admit_peers, import_into, remove_logins, with_logins


@pytest.fixture
def moved(make_broker, logins):
    """Import a configuration, and start a broker with what came out, on ports and in a folder of its own."""

    def move(product, text, name, *flags):
        broker = make_broker(name=name, start=False)
        is_activemq = product == "activemq"
        import_into(broker, product, with_logins(text) if logins and is_activemq else text, *flags)
        if logins:
            admit_peers(broker)
            broker.credentials = JO if is_activemq else {"user": "root", "password": PASSWORD}
        else:
            remove_logins(broker)
        return broker.start()

    return move


def test_a_duplex_connector_of_activemq_carries_queues_both_ways(moved):
    a = moved("activemq", """<broker xmlns="http://activemq.apache.org/schema/core" brokerName="A">
      <transportConnectors><transportConnector name="openwire" uri="tcp://0.0.0.0:61616"/></transportConnectors>
    </broker>""", "A")
    b = moved("activemq", f"""<broker xmlns="http://activemq.apache.org/schema/core" brokerName="B">
      <networkConnectors>
        <networkConnector name="to A" uri="static:(tcp://127.0.0.1:{a.amqp_port})" duplex="true" networkTTL="2">
          <excludedDestinations><queue physicalName="private.>"/></excludedDestinations>
        </networkConnector>
      </networkConnectors>
    </broker>""", "B")
    eventually(lambda: b.api.must("GET", "links")["items"][0]["state"], "running")
    for sender, receiver in ((a, b), (b, a)):
        queue = f"orders.{receiver.name}"
        there = receiver.connect().receiver(queue, credit=10)
        sender.connect().sender(queue).send("to whoever consumes", durable=True)
        assert there.receive().body == "to whoever consumes"
    private = a.connect().receiver("private.mail", credit=10)
    b.connect().sender("private.mail").send("stays", durable=True)
    private.nothing()


def test_two_connectors_of_activemq_face_each_other(moved, logins):
    text = '<broker><networkConnectors><networkConnector uri="static:(tcp://127.0.0.1:{})"/></networkConnectors></broker>'.format
    a = moved("activemq", text(1), "A")
    b = moved("activemq", text(a.amqp_port), "B")
    a.config.write_text(a.config.read_text().replace('amqp://127.0.0.1:1"', f'{b.url}"'))
    for broker, peer in ((a, b), (b, a)):
        if logins:
            # The import report asks for this.
            broker.config.write_text(broker.config.read_text().replace("\n[[link]]\n", f'\n[[link]]\nto = "{peer.name}"\n'))
        broker.api.must("POST", "config", "reload")
    for sender, receiver in ((a, b), (b, a)):
        queue = f"orders.{receiver.name}"
        for broker in (a, b):
            broker.queues(queue)
        sender.connect().sender(queue).send("over", durable=True)
        assert receiver.connect().receiver(queue).receive(30).body == "over"


def test_channels_of_ibm_mq_carry_requests_and_answers(moved):
    cloud = moved("mqsc", """
DEFINE QLOCAL(TO.SITE) USAGE(XMITQ)
DEFINE QREMOTE(STOCK) RNAME(STOCK.IN) RQMNAME(SITE) XMITQ(TO.SITE)
DEFINE QLOCAL(ANSWERS)
DEFINE CHANNEL(CLOUD.SITE) CHLTYPE(SVR) TRPTYPE(TCP) XMITQ(TO.SITE)
DEFINE CHANNEL(SITE.CLOUD) CHLTYPE(RCVR) TRPTYPE(TCP)
""", "CLOUD")
    site = moved("mqsc", f"""
DEFINE QLOCAL(STOCK.IN)
DEFINE QLOCAL(TO.CLOUD) USAGE(XMITQ)
DEFINE QREMOTE(STOCK.OUT) RNAME(ANSWERS) RQMNAME(CLOUD) XMITQ(TO.CLOUD)
DEFINE CHANNEL(SITE.CLOUD) CHLTYPE(SDR) TRPTYPE(TCP) +
       CONNAME('127.0.0.1({cloud.amqp_port})') XMITQ(TO.CLOUD)
DEFINE CHANNEL(CLOUD.SITE) CHLTYPE(RQSTR) TRPTYPE(TCP) CONNAME('127.0.0.1({cloud.amqp_port})')
""", "SITE")
    for link in ("SITE.CLOUD", "CLOUD.SITE"):
        eventually(lambda: site.link_state(link), "running")
    cloud.connect().sender("STOCK").send("how many?", durable=True)
    assert site.connect().receiver("STOCK.IN").accept(1) == ["how many?"]
    site.connect().sender("STOCK.OUT").send("seven", durable=True)
    assert cloud.connect().receiver("ANSWERS").accept(1) == ["seven"]
    proves("IMP-2")


def channels(own, other, port=None):
    """The channels of `own` for both directions. Only a side that knows the other's port calls."""
    sender, receiver = ("SDR", "RQSTR") if port else ("SVR", "RCVR")
    address = f"CONNAME('127.0.0.1({port})')" if port else ""
    return f"""
DEFINE QLOCAL({other}) USAGE(XMITQ)
DEFINE CHANNEL({own}.{other}) CHLTYPE({sender}) {address} XMITQ({other})
DEFINE CHANNEL({other}.{own}) CHLTYPE({receiver}) {address}
"""


def test_a_hub_sends_back_to_a_queue_of_the_senders_broker(moved):
    hub = moved("mqsc", channels("HUB", "SPOKE") + """
DEFINE QREMOTE(PAY) RNAME(PAY.IN) RQMNAME(SPOKE)
DEFINE QREMOTE(ROUND) RNAME(ROUND) RQMNAME(SPOKE)
""", "HUB")
    spoke = moved("mqsc", channels("SPOKE", "HUB", hub.amqp_port) + """
DEFINE QLOCAL(PAY.IN)
DEFINE QREMOTE(PAY.OUT) RNAME(PAY) RQMNAME(HUB)
DEFINE QREMOTE(ROUND) RNAME(ROUND) RQMNAME(HUB)
""", "SPOKE")
    client = spoke.connect()
    client.sender("PAY.OUT").send("back", durable=True)
    assert client.receiver("PAY.IN").accept(1) == ["back"]
    assert spoke.cli("explain", "PAY.OUT", "--trace", *(f"--{key}={it}" for key, it in spoke.credentials.items())).returncode == 0
    client.sender("ROUND").send("loops", durable=True)
    assert client.receiver("DLQ").receive().annotations["x-opt-postroad-dl-reason"] == "ROUTE_LOOP"


def test_a_hierarchy_carries_publications_with_their_exact_topic_strings(moved):
    parent = moved("mqsc", channels("PARENT", "CHILD"), "PARENT", "--child", "CHILD")
    child = moved("mqsc", channels("CHILD", "PARENT", parent.amqp_port) + """
ALTER QMGR PARENT(PARENT)
DEFINE TOPIC(STOCK) TOPICSTR('/Stock')
DEFINE QLOCAL(APPLES)
DEFINE SUB(APPLES) TOPICOBJ(STOCK) TOPICSTR('#') DEST(APPLES)
""", "CHILD")
    publisher = parent.connect()
    # Publications cross once the parent has learned of the subscription.
    eventually(lambda: publisher.sender("topic:///Stock/Apples").send("probe") and child.depth("APPLES", "queues") > 0, True)
    for topic in ("Stock/Apples", "/Stock/Apples"):
        publisher.sender(f"topic://{topic}").send(topic)
    receiver = child.connect().receiver("APPLES")
    assert next(body for body in iter(lambda: receiver.accept(1)[0], None) if body != "probe") == "/Stock/Apples"

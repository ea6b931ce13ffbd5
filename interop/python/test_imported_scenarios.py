"""The founding scenarios, each set up only by importing its vendor's format."""

import pytest

from harness import Refused, eventually, proves
from harness.imports import admit_peers, connect, import_into, start_all, with_logins
from test_queued_publications import rfh1


@pytest.fixture
def imported_site(make_broker):
    """Imports and starts brokers. Each source is a function of the brokers' ports, with further flags of the import."""
    def start(product, **sources):
        brokers = {name: make_broker(name=name, start=False) for name in sources}
        ports = {name: broker.amqp_port for name, broker in brokers.items()}
        for name, (source, *flags) in sources.items():
            import_into(brokers[name], product, source(ports), *flags)
            admit_peers(brokers[name])
        start_all(brokers.values())
        for broker in brokers.values():
            eventually(lambda broker=broker: {link["state"] for link in broker.api.must("GET", "links")["items"]} <= {"running"})
        return brokers
    return start


def realm(imported_site, channels, queues=()):
    """A broker for a realm with these channels, each given as its attributes and its other elements."""
    def entry(kind, attributes, body=""):
        return f'<{kind}Entry><ChannelAttributesEntry {attributes} type="PERSISTENT_TYPE"/>{body}</{kind}Entry>'

    stores = "".join(entry("Channel", *channel) for channel in channels)
    queue_set = "".join(entry("Queue", f'name="/{name}"') for name in queues)
    text = f'<NirvanaRealm name="um"><ChannelSet>{stores}</ChannelSet><QueueSet>{queue_set}</QueueSet></NirvanaRealm>'
    return imported_site("um", um=[lambda _: text])["um"]


def joins(source, *joined):
    entries = "".join(f'<ChannelJoinEntry from="/{source}" to="/{to}" {more}/>' for to, more in joined)
    return f'name="/{source}"', f"<ChannelJoinSet>{entries}</ChannelJoinSet>"


def test_channel_joins_keep_their_hop_counts_filters_and_archives(imported_site):
    chain = [joins(f"c{at}", (f"c{at + 1}", 'hopcount="5"' if at == 0 else "")) for at in range(9)]
    filtered = joins("a", ("eu", "filter=\"region = 'EU'\""), ("us", "filter=\"region = 'US'\""), ("all", 'archival="true"'))
    broker = realm(imported_site, [*chain, ('name="/c9"',), filtered, joins("eu", ("a", ""))], ["us", "all"])
    client = connect(broker)
    client.sender("c0").send("hops")
    assert broker.stored(*(f"c{at}" for at in range(10))) == [1] * 7 + [0] * 3
    for region in ("EU", "US", "ASIA"):
        client.sender("a").send(region, properties={"region": region})
    assert broker.stored("a", "eu", "queue:us") == [3, 1, 1]
    assert {message.body for message in client.receiver("all").drain()} == {"EU", "US", "ASIA"}


def test_named_objects_of_each_kind_keep_their_positions(imported_site):
    kinds = {"one": 'shared="false"', "many": 'shared="true"', "serial": 'shared="false" serial="true"'}
    durables = "".join(f'<durableEntry name="{name}" persistent="true" {kind}/>' for name, kind in kinds.items())
    broker = realm(imported_site, [('name="/orders" jmsEngine="true"', f"<DurableSet>{durables}</DurableSet>")])
    client = connect(broker)
    shared = [client.receiver("orders::many", credit=10) for _ in range(2)]
    client.round_trip()
    client.sender("orders").send_all(range(1, 11), durable=True)
    assert [receiver.accept(5) for receiver in shared] == [[1, 3, 5, 7, 9], [2, 4, 6, 8, 10]]
    assert client.receiver("orders::one").accept(4) == [1, 2, 3, 4]
    with pytest.raises(Refused):
        connect(broker).receiver("orders::one")
    client.close()
    client = connect(broker.restart("stop"))
    assert client.receiver("orders::one").accept(6) == [5, 6, 7, 8, 9, 10]
    serial = client.receiver("orders::serial")
    assert [serial.accept(1)[0] for _ in range(10)] == list(range(1, 11))
    eventually(lambda: broker.depth("orders"), 0)


def channels(own, ports, *others):
    return "".join(f"""
DEFINE QLOCAL({other}) USAGE(XMITQ)
DEFINE CHANNEL({own}.{other}) CHLTYPE(SDR) CONNAME('127.0.0.1({ports[other]})') XMITQ({other})
DEFINE CHANNEL({other}.{own}) CHLTYPE(RCVR)
""" for other in others)


def test_distributed_queuing_crosses_a_hub_and_reports_what_it_cannot_deliver(imported_site):
    requester = "ALTER QMGR DEFXMITQ(B)\nDEFINE QREMOTE(ASK) RNAME(PAY) RQMNAME(C) XMITQ(B)\nDEFINE QLOCAL(R)"
    brokers = imported_site(
        "mqsc",
        A=[lambda ports: channels("A", ports, "B") + requester],
        B=[lambda ports: channels("B", ports, "A", "C") + "DEFINE QREMOTE(PAY) RNAME(R) RQMNAME(A)"],
        C=[lambda ports: channels("C", ports, "B") + "DEFINE QLOCAL(PAY)\nDEFINE QREMOTE(A) RQMNAME(A) XMITQ(B)"],
    )
    a, c = connect(brokers["A"]), connect(brokers["C"])
    a.sender("ASK").send("request", reply_to="R", durable=True)
    request = c.receiver("PAY").receive()
    c.sender(request.wire.reply_to).send("reply", durable=True)
    replies = a.receiver("R")
    assert (request.body, replies.accept(1)) == ("request", ["reply"])
    a.sender("PAY@GONE?report=exception").send("lost", id="m1", reply_to="R", durable=True)
    assert replies.receive().wire.correlation_id == "m1"
    assert connect(brokers["B"]).receiver("DLQ").receive().annotations["x-opt-postroad-dl-reason"] == "BROKER_NOT_FOUND"
    proves("IMP-2")


def test_a_mesh_of_activemq_takes_the_shortest_route(imported_site, logins):
    def source(name):
        def connectors(ports):
            called = [link[1] for link in ("AB", "BC", "CD", "DE", "BE", "EF", "AF") if link[0] == name]
            entries = "".join(
                f'<networkConnector name="{name}{other}" uri="static:(tcp://127.0.0.1:{ports[other]})" duplex="true" networkTTL="3" '
                'decreaseNetworkConsumerPriority="true"/>' for other in called
            )
            xml = f'<broker brokerName="{name}"><networkConnectors>{entries}</networkConnectors></broker>'
            return with_logins(xml) if logins else xml
        return [connectors]

    brokers = imported_site("activemq", **{name: source(name) for name in "ABCDEF"})
    receiver = connect(brokers["E"]).receiver("Q", credit=100)
    sender = connect(brokers["B"]).sender("Q")

    def priorities():
        routes = brokers["B"].api.must("GET", "network", "routes", "Q")["items"]
        return sorted(route["priority"] for route in routes if route["state"] != "closed")

    eventually(priorities, [-7, -7, -5])
    for number in range(50):
        sender.send(number)
        assert receiver.accept(1) == [number]

    def forwarded():
        links = brokers["B"].api.must("GET", "links")["items"]
        return {link["name"]: link["forwarded_total"] for link in links if link["forwarded_total"]}

    # The peer's confirmation of the last message may come after its delivery.
    eventually(forwarded, {"BE": 50})


def test_a_stream_has_its_own_topic_string_at_each_member_of_a_hierarchy(imported_site):
    def stream(topic):
        return f"""
DEFINE QLOCAL('Sport')
DEFINE TOPIC('Sport') TOPICSTR('{topic}')
ALTER NAMELIST(SYSTEM.QPUBSUB.QUEUE.NAMELIST) NAMES('Sport', SYSTEM.BROKER.DEFAULT.STREAM)
DEFINE QLOCAL(RESULTS)
"""

    brokers = imported_site(
        "mqsc",
        A=[lambda ports: channels("A", ports, "B") + stream("xyz"), "--child", "B"],
        B=[lambda ports: channels("B", ports, "A") + stream("games") + "ALTER QMGR PARENT(A)"],
    )
    a, b = connect(brokers["A"]), connect(brokers["B"])
    direct = b.receiver("topic://games/Soccer/Results")
    b.sender("Sport").send(rfh1(b"MQPSCommand RegSub MQPSTopic Soccer/Results MQPSQName RESULTS"), inferred=True)
    queued = a.sender("Sport")
    publication = rfh1(b"MQPSCommand Publish MQPSTopic Soccer/Results") + b"1:0"
    eventually(lambda: bool(queued.send(publication, inferred=True)) and brokers["B"].depth("RESULTS", "queues") > 0)
    assert direct.receive().body == b"1:0"
    a.sender("topic-object://Sport/Soccer/Results").send(b"2:0", inferred=True)
    results = b.receiver("RESULTS")
    assert next(body for body in iter(lambda: results.accept(1)[0], None) if not body.endswith(b"1:0")).endswith(b"2:0")


def test_a_uniform_cluster_strands_no_message(make_broker, tmp_path):
    template = tmp_path / "uniform.mqsc"
    template.write_text("""
        DEFINE CHANNEL('+AUTOCL+_+QMNAME+') CHLTYPE(CLUSRCVR) CLUSTER('+AUTOCL+') CONNAME('+CONNAME+')
        DEFINE QLOCAL(WORK) CLUSTER(SHOP) DEFBIND(NOTFIXED)
        DEFINE QLOCAL(PLAIN)""")
    members = [make_broker(name=name, start=False) for name in ("ONE", "TWO", "THREE")]
    flags = ["--uniform", "SHOP"]
    for it in members:
        flags += ["--member", f"{it.name}={template}", "--variable", f"{it.name}:CONNAME=127.0.0.1({it.amqp_port})"]
    for member in members:
        import_into(member, "mqsc", template.read_text(), *flags)
    start_all(members)
    for queue in ("WORK", "PLAIN"):
        for member in members:
            connect(member).sender(queue).send(member.name, durable=True)
        assert sorted(connect(members[0]).receiver(queue).accept(3, 30)) == ["ONE", "THREE", "TWO"]
    proves("IMP-15")

"""Postroad between real ActiveMQ brokers. One process runs all of those.

duplex ──calls──▶ P ──calls──▶ called          B ──▶ E
oneway ◀──each calls──▶ P ◀── near ── Q        B ──▶ A ──▶ E
"""

import contextlib
import json
import socket
import threading
from types import SimpleNamespace

import pytest
from harness import Line, proves
from harness.ports import free_ports
from sites import (
    ActiveMq,
    Jvm,
    Postroad,
    await_way,
    connector,
    leave,
    numbered,
    receive,
    send,
    send_blob,
    subscribe_durably,
    take_all,
    take_until,
    until,
)

PASSWORD = "made-up secret=1"
LOGINS = f"""<plugins>
  <simpleAuthenticationPlugin><users>
    <authenticationUser username="ops" password="{PASSWORD}" groups="links,operators"/>
    <authenticationUser username="link" password="{PASSWORD}" groups="links"/>
  </users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue=">" read="links" admin="links"/>
    <authorizationEntry queue="*" read="links" write="links" admin="links"/>
    <authorizationEntry queue="*.called" read="links" write="links" admin="links"/>
    <authorizationEntry queue="closed.>" read="operators" write="operators" admin="operators"/>
    <authorizationEntry topic=">" read="links" write="links" admin="links"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin>
</plugins>"""
FULL = """<destinationPolicy><policyMap><policyEntries>
  <policyEntry queue="tiny" producerFlowControl="true" memoryLimit="8kb">
    <pendingQueuePolicy><vmQueueCursor/></pendingQueuePolicy>
  </policyEntry>
</policyEntries></policyMap></destinationPolicy>"""
EXCLUDED = '<excludedDestinations><queue physicalName="private.>"/></excludedDestinations>'
USERS = f"""
[[user]]
name = "root"
groups = ["admin"]
password = "r"
[[user]]
name = "site"
password = "{PASSWORD}"
link = true
brokers = ["guest"]
groups = []
[[user]]
name = "clerk"
password = "{PASSWORD}"
groups = []
[[authority]]
name = "open"
who = "user:site"
queue = "open.>"
allow = ["send", "receive"]
"""
NEIGHBOURS = ["duplex", "oneway", "called"]
LINKS = {"duplex.NC", "oneway.NC", "oneway", "called", "Q", "near.NC"}


@pytest.fixture(scope="module")
def net(tmp_path_factory):
    with contextlib.ExitStack() as stack:
        p, q, b = (Postroad(tmp_path_factory.mktemp(name), name) for name in "PQB")
        duplex, oneway, near, a, e = (ActiveMq(name, policy=FULL) for name in ("duplex", "oneway", "near", "A", "E"))
        oneway.options = "?wireFormat.maxFrameSize=100000"
        called = ActiveMq("called", plugins=LOGINS, login={"user": "ops", "password": PASSWORD})
        lines = {
            name: Line(port)
            for name, port in [("duplex", p.port), ("in", p.port), ("oneway", oneway.port), ("called", called.port), ("E", e.port)]
        }
        for line in lines.values():
            stack.callback(line.close)
        duplex.connectors = connector(lines["duplex"].port, inside=EXCLUDED, duplex="true", networkTTL=4)
        oneway.connectors = connector(lines["in"].port, networkTTL=4)
        near.connectors = connector(p.port, duplex="true", checkDuplicateMessagesOnDuplex="true")
        a.connectors = connector(e.port, duplex="true", networkTTL=4) + connector(b.port, "B", duplex="true", networkTTL=4)
        secure, guest = Postroad(tmp_path_factory.mktemp("S"), "S", USERS, 'max_message_size = "64KiB"'), ActiveMq("guest")
        secure.login, secure.api.login = {"user": "root", "password": "r"}, ("root", "r")
        for name, user, password in [("good", "site", PASSWORD), ("client", "clerk", PASSWORD), ("wrong", "nobody", PASSWORD)]:
            guest.connectors += connector(secure.port, name, retry_ms=5_000, duplex="true", userName=user, password=password)
        (audited_port,) = free_ports(1)
        guest.transports = f'<transportConnector uri="tcp://127.0.0.1:{audited_port}" auditNetworkProducers="true"/>'
        jvm = Jvm(tmp_path_factory.mktemp("activemq"), duplex, oneway, called, near, e, a, guest)
        stack.callback(jvm.kill)
        jvm.start()
        for broker in (p, q, b, secure):
            stack.callback(broker.end)
            broker.start()
        jvm.await_ready()
        (p.folder / "password").write_text(PASSWORD)
        p.call("oneway", lines["oneway"].port, direction="out")
        p.call("called", lines["called"].port, auth={"user": "link", "password_file": str(p.folder / "password")})
        p.call("Q", q.port)
        b.call("E", lines["E"].port, prefetch=10)
        until(p.running, LINKS)
        until(b.running, {"E", "A"})
        sites = {"S": secure, "guest": guest, "P": p, "Q": q, "B": b, "A": a, "E": e, "duplex": duplex, "oneway": oneway}
        yield SimpleNamespace(jvm=jvm, called=called, near=near, lines=lines, audited_port=audited_port, **sites)


def lines_of(net, name):
    return [net.lines[name], *([net.lines["in"]] if name == "oneway" else [])]


def cut_all(net):
    """A line does not pass on that its far end was killed."""
    for name in ("duplex", "in"):
        net.lines[name].cut()


def shown(broker, link):
    return json.dumps(broker.api.must("GET", "links", link))


@pytest.mark.parametrize("name", NEIGHBOURS)
def test_queues_cross_on_demand_in_both_directions(net, at, name):
    for source, sink, queue in [(net.Q, getattr(net, name), f"out.{name}"), (getattr(net, name), net.Q, f"in.{name}")]:
        bodies, consumer = numbered("m", 200), at(sink)
        send(at(source), f"/queue/{queue}", bodies, colour="red")
        consumer.subscribe(f"/queue/{queue}")
        first = receive(consumer)
        assert [first.body, *take_until(consumer, bodies[-1])] == bodies
        assert first.headers["colour"] == "red"
        leave(consumer)
        until(lambda queue=queue: net.P.wanting(queue), set())
    proves("OW-30", "OW-31")


def test_an_addressed_message_reaches_activemq_without_escapes(net, at):
    consumer = at(net.called)
    consumer.subscribe("/queue/R&D")
    net.P.connect().sender("R%2526D@called").send("as written", durable=True)
    assert receive(consumer).body == "as written"


def test_messages_pass_from_one_activemq_to_another_with_their_ids(net, at):
    consumer = at(net.called)
    consumer.subscribe("/queue/through")
    send(at(net.duplex), "/queue/through", ["x"])
    assert receive(consumer).headers["message-id"].startswith(f"ID:h-{net.duplex.port}-")


def test_a_message_that_returns_to_activemq_is_not_taken_for_a_repeat(net, at):
    holder = at(net.P)
    holder.subscribe("/queue/returning", ack="client")
    send(at(net.duplex), "/queue/returning", ["x"])
    receive(holder)
    leave(holder)
    consumer = at(net.duplex)
    consumer.subscribe("/queue/returning")
    assert receive(consumer).body == "x"
    proves("OW-34")


@pytest.mark.parametrize(("asks", "answers"), [("Q", "duplex"), ("duplex", "Q"), ("oneway", "P"), ("P", "oneway"), ("duplex", "oneway")])
def test_a_reply_finds_its_temporary_queue(net, at, asks, answers):
    client, server, queue = at(getattr(net, asks)), at(getattr(net, answers)), f"/queue/ask.{asks}.{answers}"
    client.subscribe("/temp-queue/answers")
    server.subscribe(queue)
    client.send(queue, "question", **{"reply-to": "/temp-queue/answers"})
    reply_to = receive(server).headers["reply-to"]

    def is_answered():
        # As between brokers of ActiveMQ, the request may be faster than the advisory of its temporary queue.
        at(getattr(net, answers)).client.send(reply_to, "answer")
        with contextlib.suppress(Exception):
            return client.messages.get(timeout=1).body

    until(is_answered, "answer")
    proves("OW-36")


def test_a_reply_to_names_no_broker_at_activemq(net, at):
    server = at(net.duplex)
    server.subscribe("/queue/asked")
    at(net.Q).send("/queue/asked", "question", **{"reply-to": "/queue/REPLIES"})
    assert receive(server).headers["reply-to"] == "/queue/REPLIES"


@pytest.mark.parametrize("name", NEIGHBOURS)
def test_messages_whose_answers_are_lost_arrive_once(net, at, name):
    other, inward, outward = getattr(net, name), f"/queue/cutin.{name}", f"/queue/cutout.{name}"
    for source, sink, queue, line, answers in [
        (other, net.P, inward, lines_of(net, name)[-1], "there" if name == "called" else "back"),
        (net.P, other, outward, net.lines[name], "there" if name == "duplex" else "back"),
    ]:
        producer, consumer, bodies = at(source), at(sink), numbered("m", 20)
        consumer.subscribe(queue)
        send(producer, queue, ["first"])
        take_until(consumer, "first")
        repeats = lambda: sum(link["duplicates_total"] for link in net.P.links().values())  # noqa: E731
        before = repeats()
        line.hold(answers)
        send(producer, queue, bodies)
        assert take_until(consumer, bodies[-1]) == bodies
        line.cut()
        send(producer, queue, ["last"])
        rest = take_until(consumer, "last")
        # ActiveMQ may deliver a repeat of what was consumed before the cut.
        assert rest == ["last"] if sink is net.P else set(rest) <= {"first", *bodies, "last"}
        if sink is net.P:
            counted = before + len(bodies)
    until(net.P.running, LINKS)
    # The count outlives the connection.
    until(lambda: repeats() >= counted)
    proves("OW-33")


def test_repeats_are_known_after_a_kill(net, at):
    producer, bodies = at(net.duplex), numbered("m", 20)
    net.P.queues("killed")
    at(net.P).subscribe("/queue/killed", ack="client")
    send(producer, "/queue/killed", ["first"])
    until(lambda: net.P.depth("killed", "queues"), 1)
    net.lines["duplex"].hold("back")
    send(producer, "/queue/killed", bodies)
    until(lambda: net.P.depth("killed", "queues"), 21)
    net.P.restart()
    cut_all(net)
    send(producer, "/queue/killed", ["last"])
    consumer = at(net.P)
    consumer.subscribe("/queue/killed")
    assert take_until(consumer, "last") == ["first", *bodies, "last"]
    until(net.P.running, LINKS)


@pytest.mark.parametrize("name", NEIGHBOURS)
def test_durable_subscribers_miss_nothing_while_the_link_is_down(net, at, name):
    ends = [(net.Q, getattr(net, name), f"/topic/OUT.{name}"), (getattr(net, name), net.Q, f"/topic/IN.{name}")]
    for source, sink, topic in ends:
        subscriber = subscribe_durably(at, sink, topic, name)
        await_way(at(source), topic, subscriber)
        leave(subscriber)
    for line in lines_of(net, name):
        line.down()
    net.P.restart()
    cut_all(net)
    bodies = numbered("p", 30)
    for source, _, topic in ends:
        send(at(source), topic, bodies)
    for line in lines_of(net, name):
        line.up()
    until(net.P.running, LINKS)
    for source, sink, topic in ends:
        send(at(source), topic, ["last"])
        subscriber = subscribe_durably(at, sink, topic, name)
        assert take_until(subscriber, "last") == [*bodies, "last"]
    proves("OW-35")


def test_the_end_of_a_durable_subscription_crosses_activemq(net, at, stack, tmp_path):
    beyond = Postroad(tmp_path, "beyond")
    stack.callback(beyond.end)
    beyond.start().call("near", net.near.port)
    subscriber = subscribe_durably(at, net.P, "/topic/ENDING", "ending")
    until(lambda: beyond.wanting("ENDING"), {"near"})
    subscriber.do("UNSUBSCRIBE", id="/topic/ENDING", **{"activemq.subscriptionName": "kept"})
    until(lambda: beyond.wanting("ENDING"), set())
    proves("OW-35")


def test_wildcards_and_virtual_topics_of_activemq_count(net, at):
    producer, consumer = at(net.P), at(net.duplex)
    consumer.subscribe("/topic/PRICE.>")
    await_way(producer, "/topic/PRICE.IBM", consumer)
    consumer.subscribe("/queue/jobs.*")
    send(producer, "/queue/jobs.1", ["job"])
    assert take_until(consumer, "job") == ["job"]
    consumer.subscribe("/queue/Consumer.audit.VirtualTopic.orders")
    until(lambda: net.P.wanting("Consumer.audit.VirtualTopic.orders"), {"duplex"})
    send(producer, "/topic/VirtualTopic.orders", ["order"])
    assert take_until(consumer, "order") == ["order"]


@pytest.fixture(scope="module")
def dotted(net, tmp_path_factory):
    """A broker with ActiveMQ's dialect and virtual topics, linked to `guest`."""
    broker = Postroad(tmp_path_factory.mktemp("D"), "D")
    broker.config.write_text(broker.config.read_text().replace('protocol = "stomp"', 'protocol = "stomp"\ndialect = "activemq"'))
    try:
        broker.start().call("guest", net.guest.port)
        yield broker
    finally:
        broker.end()


@pytest.mark.parametrize(
    ("written", "stored"), [("my queue", "my%20queue"), ("at@home", "at%40home"), ("its%20own", "its%20own"), ("50% off", "50% off")]
)
def test_a_queue_crosses_both_ways_with_characters_that_need_escapes(net, dotted, at, written, stored):
    here, there = at(dotted), at(net.guest)
    here.subscribe(f"/queue/in.{stored}")
    await_way(there, f"/queue/in.{written}", here)
    there.subscribe(f"/queue/out.{written}")
    send(here, f"/queue/out.{stored}", ["out"])
    assert take_until(there, "out") == ["out"]


def test_messages_of_activemq_pass_through_in_the_order_that_the_policies_ask_for(net, at):
    net.P.api.must("PUT", "policies", "fifo", body={"queue": "fifo.>", "max_priority": 0, "expiry_queue": "expired.{name}"})
    consumer = at(net.Q)
    consumer.subscribe("/queue/fifo.a")
    await_way(at(net.duplex), "/queue/fifo.a", consumer)
    in_transit = net.P.api.must("GET", "queues", "fifo.a")
    assert (in_transit["made_by"], in_transit["max_priority"], in_transit["expiry_queue"]) == ("transit", 0, "expired.fifo.a")


def test_a_wildcard_consumer_of_virtual_topics_gets_the_publications_of_activemq(net, dotted, at):
    consumer = at(dotted)
    consumer.subscribe("/queue/Consumer.wild.VirtualTopic.wild.>")
    await_way(at(net.guest), "/topic/VirtualTopic.wild.eu", consumer)


@pytest.mark.parametrize("link", ["duplex", "oneway", "audited"])
def test_a_virtual_topic_with_a_subscriber_at_activemq_fills_its_queue_there_once(net, at, stack, tmp_path, link):
    """ActiveMQ copies the publication that it gets for the subscriber, too. Its audit must not drop the publication."""
    entry = Postroad(tmp_path, f"V{link}", '[[virtual_topic]]\ntopic = "VirtualTopic.>"\n')
    stack.callback(entry.end)
    port = net.audited_port if link == "audited" else net.guest.port
    entry.start().call("guest", port, direction="both" if link == "duplex" else "out")
    topic, queue = f"/topic/VirtualTopic.{link}", f"Consumer.x.VirtualTopic.{link}"
    producer, subscriber, consumer = at(entry), at(net.guest), at(net.guest)
    subscriber.subscribe(topic)
    await_way(producer, topic, subscriber)
    consumer.subscribe(f"/queue/{queue}")
    until(lambda: entry.wanting(queue), {"guest"})
    bodies = ["same", "same", *numbered("event", 5)]
    send(producer, topic, bodies)
    assert take_until(subscriber, bodies[-1]) == bodies
    send(producer, f"/queue/{queue}", ["last"])
    got = take_until(consumer, "last")
    # With the audit, only local="true" at ActiveMQ prevents its own copies.
    assert set(got) == {*bodies, "last"} if link == "audited" else sorted(got) == sorted([*bodies, "last"])


def test_the_limits_of_a_connector_hold_for_the_way_back(net, at):
    near, far = at(net.near), at(net.duplex)
    near.subscribe("/queue/limited")
    for queue in ("private.x", "public.x"):
        far.subscribe(f"/queue/{queue}")
    until(lambda: net.Q.wanting("limited") | net.Q.wanting("public.x"), {"near", "duplex"})
    assert net.Q.wanting("private.x") == set()
    send(at(net.Q), "/queue/limited", ["two hops"])
    until(lambda: net.Q.routes("limited")["P"]["reason"], "the hop limits of the links are too low")
    send(at(net.P), "/queue/limited", ["one hop"])
    assert receive(near).body == "one hop"
    proves("OW-32")


def test_the_short_way_is_first_and_overflows_when_it_is_full(net, at):
    producer, consumer = at(net.B), at(net.E)
    net.B.queues("orders")
    consumer.subscribe("/queue/orders")
    until(
        lambda: {link: (route["state"], route["hops"]) for link, route in net.B.routes("orders").items()},
        {"E": ("open", 1), "A": ("open", 2)},
    )
    for body in numbered("light", 20):
        send(producer, "/queue/orders", [body])
        assert receive(consumer).body == body
        until(lambda: net.B.depth("orders", "queues"), 0)
    until(lambda: [net.B.links()[link]["forwarded_total"] for link in ("E", "A")], [20, 0])
    until(lambda: net.B.routes("orders")["E"]["window"], 10)
    net.lines["E"].hold("there")
    bodies = numbered("heavy", 50)
    send(producer, "/queue/orders", bodies)
    assert take_until(consumer, bodies[-1]) == bodies[10:]
    net.lines["E"].cut()
    take_all(consumer, bodies[:10])
    proves("OW-32")


def test_a_subscriber_in_a_mesh_gets_each_publication_once(net, at):
    subscriber, publisher, bodies = at(net.B), at(net.E), numbered("p", 50)
    subscriber.subscribe("/topic/NEWS")
    before = net.B.links()
    repeats = lambda: sum(link["duplicates_total"] - before[name]["duplicates_total"] for name, link in net.B.links().items())  # noqa: E731
    until(lambda: publisher.send("/topic/NEWS", "probe", persistent="true") or repeats() > 0)
    send(publisher, "/topic/NEWS", bodies)
    until(lambda: repeats() > len(bodies))
    send(publisher, "/topic/NEWS", ["last"])
    assert take_until(subscriber, "last") == [*bodies, "last"]
    proves("OW-33")


def test_refusals_and_full_queues_hold_up_nobody_else(net, at):
    producer, closed = at(net.P), at(net.called)
    closed.subscribe("/queue/closed.x")
    send(producer, "/queue/closed.x", ["waits"])
    until(lambda: "not authorized" in shown(net.P, "called"))

    at(net.oneway).subscribe("/queue/tiny", ack="client")
    send(producer, "/queue/tiny", ["x" * 4_000] * 20)
    until(lambda: "it may be full" in shown(net.P, "oneway"))

    net.P.queues("small", capacity=2, honour_capacity=True)
    holder, bodies = at(net.P), numbered("m", 10)
    holder.subscribe("/queue/small", ack="client-individual")
    send(at(net.duplex), "/queue/small", bodies)
    until(lambda: "messages are blocked at ActiveMQ" in shown(net.P, "duplex.NC"))

    for source, sink in [(net.P, net.called), (net.P, net.oneway), (net.duplex, net.P)]:
        consumer, queue = at(sink), f"/queue/free{sink.name}"
        consumer.subscribe(queue)
        send(at(source), queue, ["x" * 200_000, "free"] if sink is net.oneway else ["free"])
        assert receive(consumer).body == "free"
    assert net.P.depth("closed.x", "queues") == 1
    until(lambda: "MSG_TOO_BIG" in net.P.cli("dlq", "list", "--json").stdout)
    net.P.queues("small", capacity=100)
    assert take_until(holder, bodies[-1]) == bodies
    proves("OW-37")


def test_a_refused_login_and_another_server_are_named(net, stack):
    wrong = net.B.folder / "wrong"
    wrong.write_text("wrong-" + PASSWORD)
    auth = {"user": "link", "password_file": str(wrong)}
    silent, other = (stack.enter_context(socket.create_server(("127.0.0.1", 0))) for _ in range(2))

    def greet():
        with contextlib.suppress(OSError):
            while True:
                stack.enter_context(other.accept()[0]).sendall(b"220 mail is ready\r\n")

    threading.Thread(target=greet, daemon=True).start()
    for name, port, settings, reason in [
        ("out", net.called.port, {"auth": auth, "direction": "out"}, "password is invalid"),
        ("both", net.called.port, {"auth": auth}, "check the link's 'auth' setting"),
        ("silent", silent.getsockname()[1], {"heartbeat": "50ms", "dead": "100ms"}, "did not respond in time"),
        ("other", other.getsockname()[1], {}, "does not speak OpenWire"),
    ]:
        net.B.call(name, port, **settings)
        until(lambda name=name, reason=reason: reason in shown(net.B, name))
        assert PASSWORD not in shown(net.B, name)
        net.B.api.must("DELETE", "links", name)
    assert PASSWORD not in net.B.log.read_text() + net.P.log.read_text()
    proves("OW-37")


def test_a_caller_needs_a_login_and_has_its_rights(net, at):
    until(lambda: all(text in net.S.log.read_text() for text in ("may not connect as a broker", "unknown user or wrong password")))
    until(net.S.running, {"guest.good"})
    assert set(net.S.links()) == {"guest.good"}
    producer, consumer = at(net.S), at(net.guest)
    for queue in ("/queue/secret", "/queue/open.out"):
        consumer.subscribe(queue)
        send(producer, queue, [queue])
    assert receive(consumer).body == "/queue/open.out"
    until(lambda: "lacks the permission" in net.S.routes("secret")["guest.good"]["reason"])
    assert PASSWORD not in net.S.log.read_text() + shown(net.S, "guest.good")
    proves("OW-30")


def test_a_message_that_is_too_large_or_does_not_convert_holds_up_no_other(net, at):
    producer, consumer = at(net.guest), at(net.S)
    consumer.subscribe("/queue/open.in")
    send(producer, "/queue/open.in", ["x" * 300_000])
    send_blob(net.guest, "open.in", "file:/blob")
    send(producer, "/queue/open.in", ["usual"])
    assert receive(consumer).body == "usual"
    until(lambda: "raise max_message_size" in shown(net.S, "guest.good"))
    until(lambda: "BAD_MESSAGE" in json.dumps(net.S.api.must("GET", "dead-letters")))
    proves("OW-37")


def test_a_connector_that_checks_for_duplicates_takes_messages_that_were_overtaken(net, at):
    producer, holder, consumer = at(net.P), at(net.P), at(net.near)
    holder.subscribe("/queue/overtaken", ack="client", selector="held = 'yes'")
    send(producer, "/queue/overtaken", ["first"], held="yes")
    receive(holder)
    consumer.subscribe("/queue/overtaken")
    send(producer, "/queue/overtaken", ["second"])
    assert receive(consumer).body == "second"
    leave(holder)
    assert receive(consumer).body == "first"


def test_the_importer_writes_links_to_activemq_only_when_it_is_told_to(net):
    command = ["import", "activemq", str(net.jvm.folder / "near.xml")]
    assert f'"amqp://127.0.0.1:{net.P.port}"' in net.P.cli(*command).stdout
    assert f'"openwire://127.0.0.1:{net.P.port}"' in net.P.cli(*command, "--neighbours", "activemq").stdout


def test_the_importer_warns_of_the_audit_that_other_activemq_brokers_may_have(net, tmp_path):
    file = tmp_path / "activemq.xml"
    file.write_text(
        (net.jvm.folder / "near.xml").read_text().replace("<transportConnector ", '<transportConnector auditNetworkProducers="true" ')
    )
    for options, is_warned in [([], False), (["--neighbours", "activemq"], True)]:
        assert ("Disable it on the remaining" in net.P.cli("import", "activemq", str(file), *options).stdout) == is_warned


def test_operators_see_the_make_and_the_promise(net, at):
    until(net.P.running, LINKS)
    at(net.duplex).subscribe("/queue/explained")
    net.P.queues("explained")
    for command in (
        ["link", "list"],
        ["link", "show", "called"],
        ["net", "topology"],
        ["explain", "explained"],
        ["explain", "x@called", "--trace"],
    ):
        until(lambda command=command: "at least once" in net.P.cli(*command).stdout)
    until(
        lambda: {broker["name"] for broker in net.Q.api.must("GET", "network")["brokers"] if broker.get("activemq")}, {*NEIGHBOURS, "near"}
    )
    until(lambda: [alarm for alarm in net.Q.api.must("GET", "network")["alarms"] if alarm["code"] == "BROKER_SILENT"], [])
    proves("OW-38")

"""Clusters: one broker on three machines, whose leader is killed, as real clients see it."""

import signal

import pytest

from harness import Refused, eventually, freeze, proves


@pytest.fixture
def c(make_cluster):
    return make_cluster()


def publish(broker, address, bodies, capability="topic"):
    client = broker.connect()
    client.sender(address, capability=capability).send_all(bodies, durable=True)
    client.close()


def refused_everywhere(cluster, address):
    """Whether a second consumer is turned away at every member that runs."""
    for member in cluster.members:
        if member.process.poll() is None:
            with pytest.raises(Refused) as refusal:
                member.connect().receiver(address)
            assert refusal.value.reason == "OBJECT_IN_USE"
    return True


def test_a_named_object_goes_on_where_it_was_when_the_leader_is_killed(c):
    leader, (one, other) = c.leader(), c.followers()
    one.channels("c", retention="interest")
    other.object("c", "d", start_event_id=0)
    publish(one, "c", range(1, 11))
    receiver = other.connect().receiver("c::d", credit=6)
    taken = receiver.take(6)
    for message in taken[:4]:
        message.accept()
    eventually(lambda: leader.show_object("c", "d")["last_event_id"], 4)
    assert refused_everywhere(c, "c::d")
    killed = c.kill_leader()
    receiver = other.connect().receiver("c::d")
    again = receiver.take(6)
    assert [message.body for message in again] == [5, 6, 7, 8, 9, 10]
    assert again[0].redelivered and again[1].redelivered
    assert refused_everywhere(c, "c::d")
    for message in again:
        message.accept()
    publish(other, "c", [11])
    c.come_back(killed)
    assert receiver.accept(1) == [11]
    assert refused_everywhere(c, "c::d")
    proves("objects:T3", "NO-4", "CL-1", "CL-4")


def test_a_shared_object_owes_the_same_after_the_leader_is_killed(c):
    one, other = c.followers()
    one.channels("c", retention="interest")
    one.object("c", "s", type="shared", start_event_id=0)
    publish(other, "c", range(1, 11))
    receiver = one.connect().receiver("c::s")
    taken = receiver.take(3)
    taken[0].accept()
    taken[2].accept()
    eventually(lambda: other.show_object("c", "s")["outstanding_events"], 8)
    c.kill_leader()
    assert [member.show_object("c", "s")["outstanding_events"] for member in (one, other)] == [8, 8]
    assert other.connect().receiver("c::s").accept(8) == [2, 4, 5, 6, 7, 8, 9, 10]
    proves("objects:T21")


def test_joins_queues_and_transactions_are_the_clusters(c):
    one, other = c.followers()
    one.channels("a", "b")
    one.queues("q")
    other.join("a", "b")
    other.join("b", "q")
    publish(one, "a", range(1, 301))
    c.kill_leader()
    publish(other, "a", range(301, 501))
    assert one.stored("a", "b", "queue:q") == [500, 500, 500]
    assert other.connect().receiver("q").accept(500) == list(range(1, 501))


def test_clients_that_came_by_the_name_of_a_member_are_told_all_members(c):
    def told(member, name):
        client = member.connect(open_now=False)
        client.connection.hostname = name
        client.open()
        servers = client.connection.remote_properties.get("failover-server-list", [])
        return [f"amqp://{server['network-host']}:{int(server['port'])}" for server in servers]

    members = [c.leader(), *c.followers()]
    for member in members:
        assert told(member, member.machine.host) == [each.url for each in members]
        assert told(member, "balancer.example") == []
    proves("MEM-10")


def test_a_minority_hands_out_nothing(c):
    one, other = c.followers()
    one.queues("q")
    publish(one, "q", [1, 2], capability="queue")
    one.kill()
    other.kill()
    leader = next(member for member in c.members if member not in (one, other))
    eventually(lambda: leader.api.raw("GET", "/readyz").status, 503)
    eventually(lambda: f"{one.api.root} does not respond" in leader.cli("member", "list").stderr)
    one.start()
    eventually(lambda: one.ready() and len(c.listed()) == 3)
    assert one.connect().receiver("q").accept(2) == [1, 2]
    proves("CL-3")


def test_a_leader_that_is_cut_off_with_its_clients_confirms_and_delivers_nothing(c, machines):
    old, (one, other) = c.leader(), c.followers()
    old.queues("q")
    publish(old, "q", [1, 2], capability="queue")
    sender, receiver = old.connect().sender("q"), old.connect().receiver("q")
    for member in (one, other):
        member.kill() if machines.missing else old.machine.cut(member.machine)
    with pytest.raises((ConnectionError, Refused)):
        sender.send("to the minority", durable=True)
    with pytest.raises((ConnectionError, Refused)):
        receiver.take(1)
    eventually(lambda: "no longer the leader" in old.tail() and not old.ready() and old.api.call("GET", "queues").code, "NO_QUORUM")
    if machines.missing:
        # No line can be cut, so the two sides run one after the other.
        old.kill()
        one.launch()
        other.start()
    eventually(lambda: c.leader() is not old, True, 30)
    publish(c.leader(), "q", [3], capability="queue")
    if machines.missing:
        old.start()
    else:
        for member in c.members:
            member.machine.mend()
    c.await_whole()
    assert old.depth("q", "queues") == 3
    assert old.connect().receiver("q").accept(3) == [1, 2, 3]


def test_events_go_to_subscribers_in_a_cluster_and_come_from_one(c, machines, make_broker):
    single, (one, other) = make_broker(name="S", machine=machines.add()), c.followers()
    single.link(one, address=[member.url for member in c.members])
    ways = (("inward", single, other), ("outward", other, single))
    for channel, source, target in ways:
        source.channels(channel, can_send=True)
        target.channels(channel, can_receive=True)
        target.object(channel, "desk")
        eventually(lambda: [n["state"] for n in source.api.must("GET", "channels", channel, "interest")["neighbours"]], ["forwarding"])
        publish(source, channel, range(100))
    c.kill_leader()
    for channel, source, target in ways:
        publish(source, channel, range(100, 200))
        assert target.connect().receiver(f"{channel}::desk").accept(200) == list(range(200))
        assert target.depth(channel) == 200
    proves("joins:I20")


def test_clusters_are_joined_as_brokers_are(make_cluster):
    x, y = make_cluster("X"), make_cluster("Y")
    at_x, at_y = x.followers()[0], y.followers()[0]
    at_x.channels("orders")
    at_y.channels("orders")
    refusal = at_x.api.call("POST", "joins", body={"source": "orders", "destination": "orders@Y"})
    assert refusal.code == "LINK_MISSING"
    addresses = [member.url for member in y.members]
    body = {"to": "Y", "address": addresses, "backoff": {"first": "50ms", "max": "500ms"}}
    at_x.api.must("PUT", "links", "Y", body=body)
    at_y.api.must("PUT", "links", "X", body={"to": "X", "initiate": "never"})
    eventually(lambda: at_x.link_state("Y"), "running", 30)
    at_y.channels("theirs")
    assert at_x.api.call("POST", "joins", body={"source": "theirs", "destination": "orders@Y"}).code == "JOIN_SOURCE_NOT_FOUND"
    join = at_x.join("orders", "orders@Y")
    publish(at_x, "orders", range(1, 201))
    x.kill_leader()
    publish(at_x, "orders", range(201, 401))
    y.kill_leader()
    publish(at_x, "orders", range(401, 501))
    eventually(lambda: at_y.depth("orders"), 500, 60)
    assert [message.body for message in at_y.contents("orders")] == list(range(1, 501))
    publish(at_y, "orders", [0])
    assert at_x.depth("orders") == 500
    at_x.api.must("DELETE", "joins", join, query="?discard=true")
    publish(at_x, "orders", [501])
    assert (at_x.depth("orders"), at_y.depth("orders"), at_x.link_state("Y")) == (501, 501, "running")
    assert at_x.cli("join", "create", "orders", "theirs@Y").returncode == 0
    publish(at_x, "orders", [502])
    eventually(lambda: at_y.depth("theirs"), 1, 30)
    proves("joins:C1", "joins:C3", "joins:C4", "ICJ-1", "ICJ-2", "ICJ-5", "ICJ-6")


def test_machines_come_and_go(c):
    one, other = c.followers()
    one.queues("q", publisher_dedupe="message-id")
    publish(one, "q", range(100), capability="queue")
    # Handed over on purpose: nobody waits for an election.
    number = c.shown(other)["member"]
    assert one.cli("member", "lead", str(number)).returncode == 0
    eventually(lambda: c.leader() is other)
    c.await_whole()
    publish(one, "q", range(100, 200), capability="queue")
    # A disk is lost: the machine joins anew at its address, as another member.
    one.kill()
    c.replace(one)
    assert len(c.listed()) == 3 and number in [m["member"] for m in c.listed()]
    publish(one, "q", range(200, 300), capability="queue")
    c.kill_leader()
    assert one.connect().receiver("q").accept(300) == list(range(300))


def test_the_last_disk_goes_on_alone(c):
    one, other = c.followers()
    one.queues("q")
    publish(one, "q", [1, 2, 3], capability="queue")
    eventually(lambda: {m["behind"] for m in c.listed()}, {0})
    for member in c.members:
        member.kill()
    recovered = one.cli("recover", "--data-dir", str(one.data), "--config", str(one.config))
    assert recovered.returncode == 0, recovered.stderr
    one.arguments = []
    one.start()
    assert c.members[0] is one or one.api.must("GET", "members")["items"] == []
    assert one.connect().receiver("q").accept(3) == [1, 2, 3]


def test_a_leader_that_stands_still_is_passed_over(c):
    one, other = c.followers()
    one.queues("q")
    publish(one, "q", [1, 2, 3], capability="queue")
    held = one.connect().receiver("q")
    assert held.take(1)[0].body == 1
    old = c.leader()
    freeze(old.process)
    try:
        # Its clients at other members are not left hanging.
        eventually(lambda: held.client.pump(0.05) or True, True)
        with pytest.raises((ConnectionError, Refused)):
            held.receive(30)
            held.receive(30)
            held.receive(30)
        eventually(lambda: one.ready() and other.ready(), True, 30)
        taken = other.connect().receiver("q").take(3)
        assert [(m.body, m.redelivered) for m in taken][0] == (1, True)
    finally:
        old.process.send_signal(signal.SIGCONT)
    eventually(lambda: [m["behind"] for m in c.listed()], [0, 0, 0], 30)
    assert c.leader() is not old


def test_a_virtual_topic_fills_its_queues_once_when_the_leader_is_killed(make_cluster):
    c = make_cluster(config="[[virtual_topic]]\n")
    queues = [f"Consumer.{name}.VirtualTopic.orders" for name in ("audit", "billing")]
    one, other = c.followers()
    one.queues(*queues)
    publish(one, "VirtualTopic.orders", range(100))
    c.kill_leader()
    publish(other, "VirtualTopic.orders", range(100, 200))
    for queue in queues:
        receiver = other.connect().receiver(queue)
        assert receiver.accept(200) == list(range(200))
        assert receiver.drain() == []

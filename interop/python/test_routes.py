"""Queues in a network of brokers: the shortest way that has room, and what happens when ways open and close (network 5).

Exact figures need neighbours that take messages and pass none on: their own neighbours are put to sleep for that.
"""

import re
import threading

import pytest

from harness import Refused, await_idle, eventually, freeze, proves

# A --- B --- C
# |     |     |
# F --- E --- D
MESH = ("AB", "BC", "CD", "DE", "BE", "EF", "AF")
ALL = {"E": -5, "A": -7, "C": -7}


@pytest.fixture(scope="module")
def shared(make_network):
    """The founding mesh. Each link takes ten messages of a queue."""
    return make_network(MESH, prefetch=10, lines=("BE",), config="[auto_create]\nenabled = false\n")


@pytest.fixture
def mesh(shared):
    """The mesh without clients of earlier tests."""
    yield shared
    shared.drop_clients()


@pytest.fixture
def consumed_at_e(mesh, request):
    """A queue that B has routes for; its name, a sender at B and the only consumer, at E."""
    queue = mesh.queue(re.sub(r"\W", ".", request.node.name).strip("."), "BE")
    receiver = mesh["E"].connect().receiver(queue)
    mesh.await_routes("B", queue, **ALL)
    return queue, mesh["B"].connect().sender(queue), receiver


def numbers(first, last, step=1):
    """From first to last, both included."""
    return list(range(first, last + 1, step))


def send(sender, bodies):
    """Send persistent messages with these numbers."""
    sender.send_all(map(str, bodies), durable=True)


def read(receiver, count):
    """Consume so many messages; their numbers."""
    receiver.credit(count)
    received = []
    for _ in range(count):
        message = receiver.receive()
        message.accept()
        received.append(int(message.body))
    return received


def one_at_a_time(sender, receiver, count):
    """Send messages, each when the one before was received. The consumer always waits for one."""
    receiver.credit(1)
    for number in range(count):
        sender.send(str(number))
        message = receiver.receive()
        receiver.credit(int(number < count - 1))
        message.accept()
        assert message.body == str(number)


def test_every_broker_has_a_route_over_each_link_that_leads_to_the_consumer(mesh):
    queue = mesh.queue("priorities", "ABCDEF")
    mesh["E"].connect().receiver(queue)
    routes = {"B": ALL, "D": {"E": -5, "C": -7}, "F": {"E": -5, "A": -7}, "A": {"B": -6, "F": -6}, "C": {"B": -6, "D": -6}, "E": {}}
    for broker, priorities in routes.items():
        mesh.await_routes(broker, queue, **priorities)
    proves("network:5.2")


def test_light_load_takes_the_shortest_way(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    # So many that no delay on a busy machine fills the link.
    with mesh.altered("BE", prefetch=1_000):
        mesh.await_routes("B", queue, **ALL)
        before = mesh.crossed("BE", "BA", "BC", "AF", "CD", "FE", "DE")
        one_at_a_time(sender, receiver, 300)
        after = mesh.crossed("BE", "BA", "BC", "AF", "CD", "FE", "DE")
    assert [now - then for now, then in zip(after, before)] == [300, 0, 0, 0, 0, 0, 0]
    proves("network:5.3", "NET-301")


def test_a_full_link_diverts_and_the_best_one_is_taken_again(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    before = mesh.crossed("AB", "CB")
    with mesh.asleep("D", "F"):
        send(sender, numbers(1, 40))
        eventually(lambda: mesh.held("B", queue), numbers(31, 40))
        assert mesh.held("E", queue) == numbers(1, 10)
        assert mesh.held("A", queue) == numbers(11, 29, 2)
        assert mesh.held("C", queue) == numbers(12, 30, 2)
        proves("network:5.4", "NET-401", "NET-402", "NET-403", "NET-404", "NET-406")
    # What was diverted goes on, and not back.
    assert sorted(read(receiver, 40)) == numbers(1, 40)
    receiver.nothing()
    assert mesh.crossed("AB", "CB") == before
    proves("network:5.4", "NET-401", "NET-402", "NET-403", "NET-404", "NET-406", "NET-501")


def test_a_relay_takes_one_window_if_its_neighbour_hangs_before_their_flow_opens(mesh):
    queue = mesh.queue("unanswered", "BE")
    with mesh.asleep("D", "F"):
        receiver = mesh["E"].connect().receiver(queue)
        mesh.await_routes("B", queue, **ALL)
        eventually(lambda: [mesh.window("B", queue, to) for to in "ACE"], [10, 10, 10])
        eventually(lambda: [mesh.window(relay, queue, "B") for relay in "AC"], [10, 10])
        send(mesh["B"].connect().sender(queue), numbers(1, 100))
        eventually(lambda: [len(mesh.held(broker, queue)) for broker in "ABCE"], [10, 70, 10, 10])
    assert sorted(read(receiver, 100)) == numbers(1, 100)
    proves("NET-408")


def test_a_link_with_room_again_is_used_at_once(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    # E takes ten messages from each of its neighbours, and they and theirs hold ten each.
    send(sender, numbers(1, 80))
    eventually(lambda: mesh.held("B", queue), numbers(71, 80))
    assert read(receiver, 1) == [1]
    eventually(lambda: 71 in mesh.held("E", queue))
    # F is as full, so nothing is on its way there.
    mesh.await_idle()
    first = mesh["A"].api.must("GET", "queues", queue, "browse")["items"][0]
    purged = mesh["A"].api.must("POST", "queues", queue, "purge", body={"from": first["id"], "to": first["id"]})
    assert purged["purged"] == 1
    eventually(lambda: 72 in mesh.held("A", queue))
    assert sorted(read(receiver, 78)) == [n for n in numbers(2, 80) if n != int(first["body"])]
    proves("network:5.5", "NET-408", "NET-409")


def test_a_detour_avoids_the_sender(mesh, consumed_at_e):
    queue, _, receiver = consumed_at_e
    eventually(lambda: mesh.routes("A", queue), {"B": -6, "F": -6})
    assert mesh.routes("A", queue, passed="B") == {"F": -6}
    assert mesh.routes("F", queue, passed="B,A") == {"E": -5}
    before = mesh.crossed("AB", "AF")
    one_at_a_time(mesh["A"].connect().sender(queue), receiver, 20)
    after = mesh.crossed("AB", "AF")
    assert [now - then for now, then in zip(after, before)] == [10, 10]
    proves("network:5.6", "NET-310")


def test_hop_limits_leave_the_short_ways(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    with mesh.altered("BA", "BC", "BE", message_ttl=2, consumer_ttl=2):
        mesh.await_routes("B", queue, E=-5)
        assert "hop limits" in mesh.closed("B", queue, "A")
        send(sender, numbers(1, 40))
        eventually(lambda: (mesh.held("E", queue), mesh.held("B", queue)), (numbers(1, 10), numbers(11, 40)))
        assert sorted(read(receiver, 40)) == numbers(1, 40)
    with mesh.altered("AB", "AF", message_ttl=1, consumer_ttl=1):
        send(mesh["A"].connect().sender(queue), numbers(1, 3))
        stuck = mesh["A"].cli("net", "stuck").stdout
        assert queue in stuck and "hop limits" in stuck
        assert mesh.held("A", queue) == numbers(1, 3)
    assert read(receiver, 3) == numbers(1, 3)
    proves("network:5.7", "NET-506")


def test_each_link_has_one_route_and_the_next_broker_chooses_from_there(mesh, consumed_at_e):
    queue, _, receiver = consumed_at_e
    mesh.queue(queue, "F")
    mesh.await_routes("F", queue, E=-5, A=-7)
    with mesh.stopped("BE"):
        mesh.await_routes("F", queue, E=-5, A=-9)
        before = mesh.crossed("FA", "AB", "BC", "CD", "DE")
        send(mesh["F"].connect().sender(queue), numbers(1, 20))
        eventually(lambda: len(mesh.held("E", queue)), 20)
        after = mesh.crossed("FA", "AB", "BC", "CD", "DE")
        assert [now - then for now, then in zip(after, before)] == [10] * 5
        assert sorted(read(receiver, 20)) == numbers(1, 20)
    proves("network:5.8")


def test_consumers_here_come_first(mesh, consumed_at_e):
    queue, sender, _ = consumed_at_e
    here = mesh["B"].connect().receiver(queue, credit=5)
    with mesh.asleep("D", "F"):
        send(sender, numbers(1, 40))
        assert [int(message.body) for message in here.take(5)] == numbers(1, 5)
        eventually(lambda: mesh.held("B", queue), [*numbers(1, 5), *numbers(36, 40)])
        assert mesh.held("E", queue) == numbers(6, 15)
        assert mesh.held("A", queue) == numbers(16, 34, 2)
        assert mesh.held("C", queue) == numbers(17, 35, 2)
    proves("network:5.9")


def test_the_nearest_consumer_is_served_first(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    mesh.queue(queue, "D")
    at_d = mesh["D"].connect().receiver(queue)
    # So many that no delay on a busy machine fills the link.
    with mesh.altered("BE", prefetch=1_000):
        mesh.await_routes("B", queue, E=-5, C=-6, A=-7)
        one_at_a_time(sender, receiver, 300)
        assert mesh.held("D", queue) == []
        eventually(lambda: mesh.held("B", queue) + mesh.held("E", queue), [])
    mesh.await_routes("B", queue, E=-5, C=-6, A=-7)
    with mesh.asleep("D", "F"):
        send(sender, numbers(1, 40))
        eventually(lambda: mesh.held("B", queue), numbers(31, 40))
        assert [mesh.held(broker, queue) for broker in "ECA"] == [numbers(1, 10), numbers(11, 20), numbers(21, 30)]
    at_d.close()
    proves("network:5.24")


@pytest.mark.parametrize("died", [None, "B", "E"])
@pytest.mark.parametrize("lost", ["confirmation", "message"])
def test_a_message_in_doubt_arrives_once(mesh, consumed_at_e, lost, died):
    queue, sender, receiver = consumed_at_e
    line = mesh.lines["BE"]
    send(sender, numbers(1, 6))
    eventually(lambda: (mesh.held("E", queue), mesh.held("B", queue)), (numbers(1, 6), []))
    # E has called B.
    line.hold("there" if lost == "confirmation" else "back")
    send(sender, [7])
    if lost == "confirmation":
        eventually(lambda: mesh.held("E", queue), numbers(1, 7))
    assert mesh["B"].api.must("GET", "links", "E")["given"] == 1
    line.down()
    if died:
        mesh[died].restart("kill")
        receiver = mesh["E"].connect().receiver(queue) if died == "E" else receiver
        sender = mesh["B"].connect().sender(queue)
    eventually(lambda: mesh.routes("B", queue), {"A": -7, "C": -7})
    send(sender, numbers(8, 10))
    eventually(lambda: [n for n in mesh.held("B", queue) if n > 7], [])
    assert mesh["B"].api.must("GET", "links", "E")["given"] == 1
    line.up()
    mesh.await_idle()
    assert sorted(read(receiver, 10)) == numbers(1, 10)
    eventually(lambda: mesh.held("B", queue), [])
    receiver.nothing()
    if (lost, died) == ("message", "E"):
        proves("network:5.16", "NET-1002", "NET-1005")


def test_one_producer_and_two_routes(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    with mesh.stopped("BC"), mesh.asleep("F"):
        send(sender, numbers(1, 15))
        eventually(lambda: mesh.held("A", queue), numbers(11, 15))
        received = read(receiver, 10)
        eventually(lambda: mesh.window("B", queue, "E"), 10)
        send(sender, numbers(16, 20))
        received += read(receiver, 5)
        assert received == [*numbers(1, 10), *numbers(16, 20)]
    assert read(receiver, 5) == numbers(11, 15)
    receiver.nothing()
    proves("network:5.17")


@pytest.fixture
def left_at_e(mesh, consumed_at_e):
    """A queue of which E has a hundred messages from B, and nobody consumes any more."""
    queue, sender, receiver = consumed_at_e
    with mesh.altered("BE", prefetch=100):
        mesh.await_routes("B", queue, **ALL)
        send(sender, numbers(1, 100))
        eventually(lambda: mesh.held("E", queue), numbers(1, 100))
        receiver.close()
        yield queue


def test_messages_follow_consumers_that_move(mesh, left_at_e):
    before = mesh.crossed("ED", "EB")
    receiver = mesh["C"].connect().receiver(left_at_e)
    assert sorted(read(receiver, 100)) == numbers(1, 100)
    after = mesh.crossed("ED", "EB")
    assert [now - then for now, then in zip(after, before)] == [100, 0]


def test_messages_begin_anew_where_they_came_from(mesh, left_at_e):
    receiver = mesh["B"].connect().receiver(left_at_e)
    assert sorted(read(receiver, 100)) == numbers(1, 100)
    receiver.nothing()


def test_a_message_in_a_dead_end_begins_anew(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    with mesh.stopped("BC"):
        # E takes ten from B and ten from F, and F ten more.
        send(sender, numbers(1, 40))
        eventually(lambda: mesh.held("A", queue), numbers(31, 40))
        with mesh.stopped("AF"):
            # A's only way leads back over B.
            assert sorted(read(receiver, 40)) == numbers(1, 40)
    receiver.nothing()
    proves("network:5.19")


def test_replies_reach_a_temporary_queue_of_another_broker(mesh):
    mesh.queue("requests", "AD")
    client = mesh["A"].connect()
    answers = client.receiver(None, dynamic=True)
    service = mesh["D"].connect()
    requests, replier = service.receiver("requests"), service.sender(None)
    eventually(lambda: mesh.routes("A", "requests"), {"B": -7, "F": -7})
    sender = client.sender("requests")
    for first in range(0, 1_000, 100):
        sender.send_all(range(first, first + 100), reply_to=answers.address)
        for message in requests.take(100):
            replier.start(message.body, address=message.wire.reply_to)
            message.accept()
        assert sorted(answers.accept(100)) == list(range(first, first + 100))
    assert not any("$tmp" in item["name"] for item in mesh["D"].api.must("GET", "network", "demand")["items"])
    answers.close()
    replier.send("too late", address=answers.address)
    gone = mesh["A"].connect().receiver("DLQ").receive()
    assert gone.annotations["x-opt-postroad-dl-reason"] == "TEMP_GONE"
    with pytest.raises(Refused):
        client.sender(None).send("too late", address=answers.address)
    assert mesh["D"].link_state("C") == "running"
    proves("network:5.20", "NET-901", "NET-902", "NET-904", "NET-E10")


def test_links_without_hop_priority_share_with_consumers_here(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    receiver.credit(1_000)
    ends = ["BE", "BA", "BC", "AF", "CD", "FE", "DE"]

    def crossed(messages):
        before = mesh.crossed("BE", "BA", "BC")
        send(sender, numbers(1, messages))
        eventually(lambda: mesh.held("B", queue), [])
        return [now - then for now, then in zip(mesh.crossed("BE", "BA", "BC"), before)]

    with mesh.altered(*ends, hop_priority=False, balance="per-broker", prefetch=1_000):
        mesh.await_routes("B", queue, E=0, A=0, C=0)
        assert crossed(30) == [10, 10, 10]
        here = mesh["B"].connect().receiver(queue, credit=100, settled=True)
        assert all(9 <= count <= 11 for count in crossed(40))
        here.take(9)
    proves("network:5.10", "NET-304")


def test_a_single_link_without_hop_priority_outranks_the_shortest_route(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    with mesh.altered("BA", hop_priority=False):
        mesh.await_routes("B", queue, A=0, E=-5, C=-7)
        before = mesh.crossed("BA", "BE", "BC")
        one_at_a_time(sender, receiver, 5)
        assert [now - then for now, then in zip(mesh.crossed("BA", "BE", "BC"), before)] == [5, 0, 0]
    proves("NET-305")


@pytest.fixture(scope="module")
def all_linked(make_network):
    """Three brokers, each linked with both others."""
    return make_network(("AB", "BC", "AC"), prefetch=10)


@pytest.fixture
def triangle(all_linked):
    """The three brokers without clients of earlier tests."""
    yield all_linked
    all_linked.drop_clients()


@pytest.mark.parametrize("balance, shares", [("per-broker", [15, 8, 7]), ("per-consumer", [10, 10, 10])])
def test_consumers_of_two_brokers_share(triangle, balance, shares):
    queue = triangle.queue(f"shared.{balance}", "AB")
    near = triangle["A"].connect().receiver(queue, credit=100)
    far = [triangle["B"].connect().receiver(queue, credit=100) for _ in range(2)]
    with triangle.stopped("AC"), triangle.altered("AB", hop_priority=False, balance=balance, prefetch=1_000):
        triangle.await_routes("A", queue, B=0)
        send(triangle["A"].connect().sender(queue), numbers(1, 30))
        counts = [len(receiver.take(share)) for receiver, share in zip([near, *far], shares)]
        assert counts == shares
        for receiver in [near, *far]:
            receiver.nothing()
    if balance == "per-consumer":
        proves("network:5.12", "NET-206", "NET-405")


def test_a_queue_that_is_not_diverted_waits_for_its_best_way(triangle):
    divert = triangle.queue("diverted", "AB")
    wait = triangle.queue("in.order", "AB", divert="never")
    for queue in (divert, wait):
        triangle["B"].connect().receiver(queue)
        triangle.await_routes("A", queue, B=-5, C=-6)
    sender = triangle["A"].connect()
    with triangle.altered("AB", "AC", message_ttl=2, consumer_ttl=2):
        for queue in (divert, wait):
            triangle.await_routes("A", queue, B=-5, C=-6)
            send(sender.sender(queue), numbers(1, 20))
        eventually(lambda: (triangle.held("B", wait), triangle.held("A", wait)), (numbers(1, 10), numbers(11, 20)))
        eventually(lambda: sorted(triangle.held("B", divert)), numbers(1, 20))
    proves("network:5.14", "NET-414")


def test_filters_say_which_queues_cross(triangle):
    filters = {
        "exclude": [{"kind": "queue", "match": "exclude.test.foo"}, {"kind": "topic", "match": "exclude/#"}],
        "static": [{"kind": "queue", "match": "always.q"}],
        "include": [{"kind": "queue", "match": "inc.>"}, {"kind": "topic", "match": "inc/+/x"}],
    }
    wanted = ("exclude.test.foo", "exclude.bar", "inc.a.b")
    for queue in (*wanted, "always.q", "inc.unwanted"):
        triangle.queue(queue, "A")
    for queue in wanted:
        triangle.queue(queue, "B")
        triangle["B"].connect().receiver(queue)
    with triangle.stopped("AC"), triangle.altered("AB", **filters):
        triangle.await_routes("A", "inc.a.b", B=-5)
        triangle.await_routes("A", "always.q", B=-5)
        for queue in (*wanted, "always.q", "inc.unwanted"):
            send(triangle["A"].connect().sender(queue), [1])
        for queue, there in {"exclude.test.foo": [], "exclude.bar": [], "inc.a.b": [1], "always.q": [1], "inc.unwanted": []}.items():
            eventually(lambda q=queue: (triangle.held("A", q), triangle.held("B", q)), ([] if there else [1], there))
        assert "link filter" in triangle.closed("A", "exclude.bar", "B")
        # One subscriber asks for more than the link lets through, the others for one topic each.
        client = triangle["B"].connect()
        wide = client.receiver("#", credit=10, capability="topic")
        narrow = [client.receiver(topic, credit=10, capability="topic") for topic in ("inc/a/b/x", "exclude/a")]
        triangle.await_idle()
        for topic in ("inc/a/b/x", "exclude/a", "inc/a/x"):
            triangle["A"].connect().sender(topic, capability="topic").send(topic)
        assert wide.receive().body == "inc/a/x"
        for receiver in (wide, *narrow):
            receiver.nothing()
    proves("network:5.15", "NET-601", "NET-602", "NET-603", "NET-604")


def test_messages_stay_where_operators_want_them_to(mesh, left_at_e):
    mesh["E"].api.must("PATCH", "queues", left_at_e, body={"reroute": "never"})
    receiver = mesh["B"].connect().receiver(left_at_e, credit=1)
    eventually(lambda: mesh.stuck("E").get(left_at_e, (0, ""))[0], 100)
    receiver.nothing(within=2.5)
    assert "already visited" in mesh.stuck("E")[left_at_e][1]
    assert left_at_e in mesh["E"].cli("net", "stuck").stdout
    mesh["E"].api.must("PATCH", "queues", left_at_e, body={"reroute": "auto"})
    assert sorted(read(receiver, 100)) == numbers(1, 100)
    proves("network:5.18", "NET-1102")


def test_a_drained_link_leaves_nothing_in_doubt(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    send(sender, numbers(1, 5))
    eventually(lambda: mesh.held("E", queue), numbers(1, 5))
    with mesh.asleep("E"):
        # E has room for five more, and says nothing.
        send(sender, numbers(6, 10))
        eventually(lambda: mesh.show_link("BE")["given"], 5)
        assert mesh["B"].cli("link", "drain", "E").returncode == 0
        assert mesh["B"].link_state("E") == "draining"
        assert mesh.routes("B", queue)["E"] == -5 and mesh.window("B", queue, "E") == 0
    eventually(lambda: mesh["B"].link_state("E"), "stopped")
    assert mesh.show_link("BE")["given"] == 0
    mesh["B"].api.must("POST", "links", "E", "start")
    mesh.await_idle()
    assert sorted(read(receiver, 10)) == numbers(1, 10)


@pytest.mark.parametrize("decision, left", [("--commit", []), ("--backout", [1, 2, 3])])
def test_an_operator_decides_about_messages_in_doubt(make_broker, decision, left):
    a, b = make_broker(name="A"), make_broker(name="B")
    a.queues("jobs")
    b.queues("jobs")
    a.link(b, dead="60s")
    b.connect().receiver("jobs")
    await_idle(a, b)
    refused = a.cli("link", "resolve", "B", decision)
    assert refused.returncode == 1 and "is connected" in refused.stderr
    freeze(b.process)
    send(a.connect().sender("jobs"), [1, 2, 3])
    eventually(lambda: a.api.must("GET", "links", "B")["given"], 3)
    b.kill()
    await_idle(a)
    assert a.cli("link", "resolve", "B", decision).returncode == 0
    assert a.depth("jobs", "queues") == len(left)
    again = a.cli("link", "resolve", "B", decision)
    assert again.returncode == 1 and "no messages in doubt match" in again.stderr
    assert [int(message.body) for message in a.connect().receiver("jobs").drain()] == left
    if left:
        proves("NET-E15")


def test_a_neighbour_that_comes_and_goes_disturbs_nobody(mesh, consumed_at_e):
    queue, sender, receiver = consumed_at_e
    line, stop = mesh.lines["BE"], threading.Event()

    def flap():
        while not stop.wait(0.05):
            line.down()
            stop.wait(0.05)
            line.up()

    flapping = threading.Thread(target=flap)
    flapping.start()
    try:
        receiver.credit(500)
        send(sender, numbers(1, 500))
        received = [int(receiver.receive().body) for _ in range(500)]
        # Others notice nothing: their links stay, and they are served.
        own = mesh.queue("of.others", "CD")
        there = mesh["D"].connect().receiver(own)
        eventually(lambda: mesh.routes("C", own).get("D"), -5)
        one_at_a_time(mesh["C"].connect().sender(own), there, 100)
    finally:
        stop.set()
        flapping.join()
        line.up()
    assert sorted(received) == numbers(1, 500)
    mesh.await_idle()


def test_two_brokers_without_clients_exchange_signs_of_life_only(make_network):
    network = make_network(["AB"], lines=("AB",))
    for broker in (network["A"], network["B"]):
        broker.queues("jobs")
        broker.channels("news", can_send=True, can_receive=True)
    line = network.lines["AB"]
    # They compare what they know once in ten seconds: a sum for each of two tables.
    eventually(lambda: line.frames(during=1.0), {"there": 0, "back": 0})
    assert all(frames <= 4 for frames in line.frames(during=11.0).values())
    proves("NET-203")


def test_consumers_that_come_and_go_by_the_hundred_disturb_nobody(mesh, consumed_at_e):
    _, sender, receiver = consumed_at_e
    queues = [mesh.queue(f"many.{number}", "D") for number in range(20)]
    stop = threading.Event()

    def churn():
        client = mesh["D"].connect()
        while not stop.is_set():
            for each in [client.receiver(queue) for queue in queues]:
                each.close()

    churning = threading.Thread(target=churn)
    churning.start()
    try:
        one_at_a_time(sender, receiver, 50)
    finally:
        stop.set()
        churning.join()
    # All brokers know in the end that nobody wants them any more.
    def wanted():
        return [d["name"] for d in mesh["B"].api.must("GET", "network", "demand")["items"] if d["name"] in queues]
    eventually(wanted, [])


@pytest.mark.parametrize(
    ("name", "results"),
    [
        ("interest", ["[2, 3]", "[5, 6]", "london gets [1, 2, 3, 4, 5, 6]", "munich gets [2, 3, 5, 6]"]),
        ("joins", ["channel6: 1", "channel7: 0", "the archive gets [1, 1]"]),
        ("named-objects", ["[3, 4, 5]", "[1, 3, 5, 7, 9]", "[2, 4, 6, 8, 10]"]),
        ("resolution", ["COA", "QUEUE_NOT_FOUND", "RES-B6", "RES-X8", "BROKER_NOT_FOUND", "[5, 7]", "[6, 8]"]),
        ("streams", ["Sport/Soccer/Results gets '4-1'"]),
    ],
)
def test_a_demo_shows_its_results(make_broker, name, results):
    demo = make_broker(start=False).cli("demo", name)
    assert (demo.returncode, [it for it in results if it not in demo.stdout]) == (0, []), demo.stdout + demo.stderr


@pytest.mark.long
def test_the_mesh_demo_takes_the_shortest_routes(make_broker):
    demo = make_broker(start=False).cli("demo", "mesh")
    assert demo.returncode == 0, demo.stdout + demo.stderr
    assert re.search(r"E is not consuming +10 +30 +20 +10 +30 +20 +10 +0\n", demo.stdout)

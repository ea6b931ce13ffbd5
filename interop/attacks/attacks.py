"""The attacks: each public function is one. All stay within what the default settings allow a client to try."""

import contextlib
import itertools
import random
import struct
import urllib.parse

import amqp
from amqp import Ended, message

MIB = 1 << 20


def _costly(number, terms=900):
    """A selector that reads the text `a` many times, and matches nothing."""
    return " OR ".join([f"a = '{number}'", *["a LIKE '%_b%'"] * terms])


def _until_refused(scene, attach, each=1_000):
    """Attach links over ever new connections until the broker has no memory for more; how many it took."""
    taken = 0
    while True:
        peer, before = scene.amqp(), taken
        with contextlib.suppress(Ended):
            for _ in range(each):
                attach(peer, taken)
                taken += 1
        if taken - before <= 1:
            return taken
        assert taken < 200_000, "the broker refuses nothing"


# Selectors.

def one_selector_on_long_texts(scene):
    scene.amqp().receiver("queue://q", selector=_costly(0))
    scene.fill("queue://q", [message(a="a" * size) for size in (1_000_000, 7_000) for _ in range(50)])


def one_selector_on_a_backlog(scene):
    scene.fill("queue://q", [message(a="a" * 200)] * 50_000)
    scene.amqp().receiver("queue://q", selector=_costly(0))


def _selectors(scene, source, count, **options):
    for first in range(0, count, 250):
        peer = scene.amqp()
        for number in range(first, first + 250):
            peer.ask_for(source(number), selector=_costly(number, terms=100), **options)
        for _ in range(250):
            peer.until(amqp.ATTACH)


def selectors_on_one_queue(scene):
    _selectors(scene, lambda _: "queue://q", 2_000)
    scene.fill("queue://q", [message(a="a" * 60_000)] * 10)


def selectors_on_many_queues(scene):
    _selectors(scene, lambda number: f"queue://q{number}", 2_000)
    scene.fill(None, [message(to=f"queue://q{number}", a="a" * 60_000) for number in range(2_000)])


def selectors_on_many_stored_messages(scene):
    scene.fill(None, [message(to=f"queue://q{number}", durable=True, a="a" * 60_000) for number in range(2_000)])
    _selectors(scene, lambda number: f"queue://q{number}", 2_000)


def selectors_of_browsers(scene):
    scene.fill("queue://q", [message(a="a" * 60_000)] * 10)
    _selectors(scene, lambda _: "queue://q", 2_000, browse=True)


def selectors_on_a_channel(scene):
    _selectors(scene, lambda _: "topic://t", 2_000)
    scene.fill("topic://t", [message(a="a" * 60_000)] * 10)


def selectors_on_wildcard_topics(scene):
    _selectors(scene, lambda _: "topic://t/#", 2_000)
    scene.fill("topic://t/x", [message(a="a" * 60_000)] * 10)


def selectors_over_rest(scene):
    scene.fill("queue://q", [message(a="a" * 7_000)] * 2_000)
    path = "/api/v1/queues/q/browse?filter=" + urllib.parse.quote(_costly(0))
    for _ in range(60):
        scene.get(path)


# Clients that do not read.

def idle_amqp_readers(scene, size=1_500, count=4_000):
    for _ in range(1_000):
        scene.amqp(reads=False).receiver("topic://t", settled=True)
    scene.fill("topic://t", [message(b"x" * size)] * count)


def idle_amqp_readers_of_tiny_messages(scene):
    idle_amqp_readers(scene, size=1, count=50_000)


def idle_stomp_readers(scene, body=b"x" * 1_500, count=4_000):
    for _ in range(1_000):
        scene.stomp_subscriber("/topic/t")
    scene.fill("topic://t", [message(body)] * count)


def idle_stomp_readers_of_tiny_messages(scene):
    idle_stomp_readers(scene, b"x", count=50_000)


def idle_stomp_readers_of_long_texts(scene):
    idle_stomp_readers(scene, "x" * (4 * MIB), count=4)


def idle_mqtt_readers(scene):
    for _ in range(1_000):
        assert scene.mqtt(reads=False).ask_for("t/#").granted() == 1
    scene.fill("topic://t/x", [message(b"x" * 1_500)] * 2_000)


def _unread(scene, path, count):
    statuses, sockets = [], [scene.get(path) for _ in range(count)]
    for sock in sockets:
        with contextlib.suppress(ConnectionError):
            statuses.append(sock.recv(12))
    assert b"HTTP/1.1 200" in statuses
    return sockets


def unread_pages_of_messages(scene):
    scene.fill("queue://q", [message(b"x" * 3_000, durable=True, **{f"p{n}": "" for n in range(100)})] * 2_500)
    _unread(scene, "/api/v1/queues/q/browse?max=10000", 120)


def unread_lists(scene):
    scene.fill(None, [message(to=f"queue://{number:0200}") for number in range(10_000)])
    _unread(scene, "/api/v1/queues?limit=10000", 30)


def unread_lists_of_every_kind(scene):
    scene.fill(None, [message(to=f"queue://{number:0200}") for number in range(5_000)])
    for number in range(5_000):
        assert scene.mqtt().ask_for(f"{number:0200}").granted() == 1
    for path in ("/api/v1/subscriptions?limit=10000", "/api/v1/clients?limit=10000", "/api/v1/stores?limit=10000", "/metrics"):
        for sock in _unread(scene, path, 30):
            sock.close()


# Topics.

def _retain(scene, count, topic="r/{}"):
    scene.mqtt().publish_all([topic.format(number) for number in range(count)], retain=True)


def retained_copies_for_mqtt(scene):
    _retain(scene, 20_000)
    devices = [scene.mqtt(reads=False) for _ in range(100)]
    assert sum(device.granted() for device in [device.ask_for("r/#") for device in devices]) > 1


def retained_copies_for_amqp(scene):
    _retain(scene, 20_000)
    peers = [scene.amqp(reads=False) for _ in range(100)]
    for peer in [peer.ask_for("topic://r/#", credit=10) for peer in peers]:
        peer.until(amqp.ATTACH)


def most_retained_copies_at_once(scene):
    _retain(scene, 100_000)
    assert scene.mqtt(reads=False).ask_for("r/#", "r/+", "+/+", "+/#", "#").granted() > 0


def more_searches_than_may_wait(scene):
    _retain(scene, 20_000, "r/{}/x")
    devices = [scene.mqtt(reads=False) for _ in range(60)]
    for device in devices:
        with contextlib.suppress(ConnectionError):
            device.ask_for("r/+/n", times=2_000)
    assert scene.mqtt().ask_for("r/+/n").granted() == 1


def searches_among_deep_retained_topics(scene):
    _retain(scene, 30_000, "a/" * 120 + "{}")
    for wanted in ("#/" + "a/" * 60 + "b/#", "#/a/a/a/a/a/a/a/a/b/#", "+/" * 120 + "b"):
        with contextlib.suppress(Ended):
            scene.amqp().receiver(f"topic://{wanted}")


def deep_mqtt_filters(scene):
    chance, granted = random.Random(1), 0
    for _ in range(10):
        filters = ["/".join([*chance.choices("a+", k=127), "b"]) for _ in range(500)]
        granted += scene.mqtt().ask_for(*filters).granted()
    assert granted > 100
    scene.mqtt().publish_all(["/".join("a" * 128)] * 1_000)


def deep_mqtt_filters_that_match(scene):
    chance = random.Random(1)
    filters = ["/".join(chance.choices("a+", k=128)) for _ in range(400)]
    assert sum(scene.mqtt().ask_for(*filters).granted() for _ in range(10)) > 400
    publishers = [scene.mqtt() for _ in range(200)]
    for device in publishers:
        device.publish(["/".join("a" * 128)] * 5)


# Memory that clients make the broker keep.

def links_with_long_selectors(scene):
    assert _until_refused(scene, lambda peer, n: peer.receiver("queue://q", selector=_costly(n))) > 500


def durable_subscriptions_with_long_selectors(scene):
    assert _until_refused(scene, lambda peer, n: peer.receiver("topic://t", selector=_costly(n), durable=True)) > 300


def plain_links_that_end_at_once(scene):
    assert _until_refused(scene, lambda peer, _: peer.receiver("queue://q", credit=1), each=20_000) > 50_000
    for peer in scene.connections:
        peer.close()


def queues_made_by_first_use(scene):
    messages = (message(durable=True, to=f"queue://{number:0200}") for number in range(70_000))
    assert scene.amqp().send_to(None).send(messages) > 0
    assert scene.broker.api.raw("GET", "/metrics").status == 200


def subscriptions_that_each_hold_a_message(scene):
    def subscribe(peer, number):
        # Without their consumers, more of them fit.
        for earlier in scene.connections[-2:-1]:
            earlier.close()
        peer.receiver(f"topic://t/{number}/#", durable=True, credit=0)

    taken = _until_refused(scene, subscribe)
    assert taken > 20_000
    scene.fill(None, (message(durable=True, to=f"topic://t/{number}/x") for number in range(taken)))


def long_message_ids(scene):
    scene.broker.queues("q", publisher_dedupe="message-id")
    sender = scene.amqp().send_to("queue://q")
    assert sender.send(message(durable=True, message_id=f"{number:050000}") for number in range(2_000)) == 2_000
    sender.send(message(durable=True, message_id=f"{number:01000}") for number in range(100_000))


def unfinished_messages(scene):
    for _ in range(30):
        peer = scene.amqp().send_to("queue://q")
        with contextlib.suppress(ConnectionError):
            peer.transfer(b"\x00\x53\x75\xb0" + struct.pack(">I", 99 * MIB), more=True)
            for _ in range(40 * MIB // amqp.FRAME_PAYLOAD):
                peer.transfer(b"x" * amqp.FRAME_PAYLOAD, more=True)


# Odd messages and frames.

def millions_of_sections(scene):
    scene.amqp().send_to("queue://q").send([b"\x00\x53\x75\xa0\x00" * (50 * MIB // 5)])


def millions_of_properties(scene):
    count = 50 * MIB // 4
    properties = b"\xd1" + struct.pack(">II", 4 * count + 4, 2 * count) + b"\xa1\x01x\x40" * count
    assert scene.amqp().send_to("queue://q").send([amqp.described(0x74, properties) + message()]) == 1


def a_large_message_in_small_frames(scene):
    peer = scene.amqp(max_frame=512).receiver("queue://q")
    scene.fill("queue://q", [message(b"x" * (50 * MIB))])
    assert len(peer.input.read(50 * MIB)) == 50 * MIB


def outcomes_for_all_ids(scene):
    scene.fill("queue://q", [message()] * 5)
    peer = scene.amqp().receiver("queue://q")
    for _ in range(20_000):
        peer.accept(0, 2**31 - 1)


def states_for_all_unsettled(scene):
    peer = scene.amqp()
    for _ in range(40):
        peer.receiver("topic://t")
    scene.fill("topic://t", [message()] * 5_000)
    while peer.received < 200_000:
        peer.next()
    for _ in range(4_000):
        peer.name_all()


def coordinators_and_refused_links(scene):
    for target in amqp.described(0x30, amqp.list_of()), amqp.described(0x29, amqp.list_of(amqp.string("queue://?"))):
        peer = scene.amqp()
        with contextlib.suppress(ConnectionError, amqp.Ended):
            for number in range(250_000):
                peer.attach_loosely(target)
                while number % 100 == 99 and peer.attached <= number:
                    peer.next(may_detach=True)


def a_large_commit_for_many_subscribers(scene):
    for _ in range(4):
        peer = scene.amqp(reads=False)
        for _ in range(500):
            peer.receiver("topic://t/#", credit=0)
    for count, answer in (1_900, b"RECEIPT"), (2_100, b"LIMIT_REACHED"):
        sock = scene.socket(scene.broker.stomp_port)
        sends = b"SEND\ndestination:/topic/t/x\ntransaction:1\n\nx\0" * count
        sock.sendall(b"CONNECT\naccept-version:1.2\n\n\0BEGIN\ntransaction:1\n\n\0" + sends + b"COMMIT\ntransaction:1\nreceipt:1\n\n\0")
        answers = b""
        while answer not in answers:
            more = sock.recv(1_000)
            assert more, answers
            answers += more


def sockets_without_a_login(scene):
    for port, _ in itertools.product((scene.broker.amqp_port, scene.broker.mqtt_port, scene.broker.http_port), range(1_000)):
        scene.socket(port)
    scene.amqp().send_to("queue://q")
    assert scene.broker.ready()

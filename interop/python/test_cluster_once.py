"""Exactly once while the leader of a cluster is killed again and again: transactions of AMQP, and QoS 2 of MQTT."""

import contextlib
import threading

from harness import Coordinator, eventually
from harness.cluster import FAILOVER_S, Cluster
from harness.mqtt import Device

KILLS = 3


@contextlib.contextmanager
def meanwhile(work):
    """Calls `work` again and again."""
    done = threading.Event()

    def run():
        while not done.is_set():
            work()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join(FAILOVER_S)


def kill_leaders(c, progress):
    """Kills each leader when it has done some work, and gives the members a new secret before."""
    for _ in range(KILLS):
        eventually(lambda: c.leader().cli("member", "rotate-secret").stderr, "", FAILOVER_S)
        before = progress()
        eventually(lambda: progress() > before + 5, True, FAILOVER_S)
        c.kill_leader().start()


def test_transactions_move_each_message_once(make_broker):
    c = Cluster(lambda words: make_broker(arguments=words))
    member, commits = c.members[1], []
    member.queues("left", "right")
    member.connect().sender("left").send_all(range(30), durable=True)

    def move():
        # A connection ends with its leader, and nobody knows then whether the last commit counts.
        with contextlib.suppress(Exception), member.connect() as client:
            coordinator = Coordinator(client)
            source, targets = client.receiver("left"), [client.sender(name) for name in ("left", "right")]
            for _ in range(10):
                transaction, taken = coordinator.begin(), source.take(2)
                transaction.accept(*taken)
                for message in taken:
                    transaction.send(targets[0], message.body + 30, durable=True)
                    transaction.send(targets[1], message.body, durable=True)
                transaction.commit()
                commits.extend(message.body for message in taken)

    with meanwhile(move):
        kill_leaders(c, lambda: len(commits))
    client = c.leader().connect()
    left = client.receiver("left").accept(30)
    right = client.receiver("right").accept(c.leader().depth("right", "queues"))
    assert sorted(right) == sorted(earlier for last in left for earlier in range(last % 30, last, 30))
    assert set(commits) <= set(right) and sorted(last % 30 for last in left) == list(range(30))


def test_messages_of_qos_2_arrive_once_and_in_order(make_broker):
    c = Cluster(lambda words: make_broker(arguments=words))
    sender, reader = (Device(member.mqtt_port, name, clean=False, expiry=600) for member, name in zip(c.members, ("press", "office")))
    reader.connect(), sender.connect()
    reader.subscribe("line/#")
    sent = []

    def publish():
        for _ in range(5):
            sent.append(sender.publish("line/4", str(len(sent)), wait=False))
        # Paho keeps a message while it has no connection, but then refuses to wait for it.
        eventually(lambda: len(sender.paho._out_messages), 0, FAILOVER_S)

    with meanwhile(publish):
        kill_leaders(c, reader.messages.qsize)
    assert reader.take(len(sent)) == [str(number) for number in range(len(sent))]
    assert reader.is_quiet()

"""Transactions over Qpid Proton: together or not at all, through crashes, limits and deletions."""

import random
import threading

import pytest

from harness import Coordinator, Refused, eventually, proves


@pytest.fixture
def queues(broker):
    broker.queues("in", "out")
    return broker


def put(broker, queue, *bodies, **fields):
    with broker.connect() as client:
        client.sender(queue).send_all(bodies, durable=True, **fields)


def ids(messages):
    return [message.body for message in messages]


def everything(broker, queue):
    with broker.connect() as client:
        return ids(client.receiver(queue, browse=True).drain(100_000))


def test_sends_and_acknowledgements_become_true_together(queues):
    queues.channels("news")
    put(queues, "in", 1, 2, 3)
    subscriber = queues.connect().receiver("news", capability="topic", credit=10)
    client = queues.connect()
    transaction = Coordinator(client).begin()
    source, out = client.receiver("in"), client.sender("out")
    transaction.accept(*source.take(2))
    transaction.send(out, "one", "two", durable=True)
    transaction.send(client.sender("news", capability="topic"), "both")
    subscriber.nothing()
    assert everything(queues, "out") == []
    transaction.commit()
    assert subscriber.receive().body == "both"
    assert everything(queues, "out") == ["one", "two"]
    eventually(lambda: everything(queues, "in"), [3])
    proves("TX-1", "AM-12")


def test_a_rollback_returns_deliveries_in_order_and_counts_them(queues):
    put(queues, "in", 1, 2, 3, 4)
    client = queues.connect()
    coordinator = Coordinator(client)
    source, out = client.receiver("in"), client.sender("out")
    transaction = coordinator.begin()
    transaction.accept(*source.take(2))
    transaction.send(out, "never")
    transaction.roll_back()
    again = source.take(4)
    assert [(message.body, message.delivery_count) for message in again] == [(1, 1), (2, 1), (3, 0), (4, 0)]
    assert everything(queues, "out") == []
    proves("TX-4", "AM-13")


def test_one_that_nobody_ends_is_rolled_back(make_broker):
    broker = make_broker(broker='transaction_timeout = "1s"')
    broker.queues("in", "out")
    put(broker, "in", 1)
    client = broker.connect()
    taken, sender = client.receiver("in").take(1), client.sender("out")
    transaction = Coordinator(client).begin()
    transaction.accept(*taken)
    transaction.send(sender, "never")
    # The message is another consumer's as soon as the time is over.
    assert broker.connect().receiver("in").receive(timeout=20).delivery_count == 1
    with pytest.raises(Refused) as refused:
        transaction.commit()
    assert (refused.value.condition, refused.value.reason) == ("amqp:transaction:timeout", "TXN_TIMEOUT")
    assert everything(broker, "out") == []
    proves("TX-5")


def test_one_that_is_too_large_is_refused_and_harms_nobody(make_broker):
    broker = make_broker('[limits]\nmemory = "128 MiB"')
    broker.queues("in", "out")
    put(broker, "in", 1)
    client = broker.connect()
    coordinator = Coordinator(client)
    transaction = coordinator.begin()
    source, out = client.receiver("in"), client.sender("out")
    transaction.accept(*source.take(1))
    with pytest.raises(Refused) as refused:
        for _ in range(40):
            transaction.send(out, b"x" * (1 << 20), durable=False)
    assert (refused.value.condition, refused.value.reason) == ("amqp:resource-limit-exceeded", "LIMIT_REACHED")
    put(broker, "out", "others go on")
    with pytest.raises(Refused) as refused:
        transaction.commit()
    assert refused.value.condition == "amqp:transaction:rollback"
    assert everything(broker, "out") == ["others go on"]
    # The connection goes on, and the memory is free again.
    transaction = coordinator.begin()
    transaction.accept(*source.take(1))
    transaction.send(out, b"x" * (1 << 20), durable=False)
    transaction.commit()
    eventually(lambda: everything(broker, "in"), [])
    proves("TX-6", "ERR-11")


def test_a_commit_to_a_deleted_queue_is_rolled_back(queues):
    put(queues, "in", 1)
    client = queues.connect()
    coordinator = Coordinator(client)
    source = client.receiver("in")
    transaction = coordinator.begin()
    transaction.accept(*source.take(1))
    transaction.send(client.sender("out"), "never", durable=True)
    queues.api.must("DELETE", "queues", "out", query="?force=true&discard=true")
    with pytest.raises(Refused) as refused:
        transaction.commit()
    assert (refused.value.condition, refused.value.reason) == ("amqp:transaction:rollback", "TXN_ROLLED_BACK")
    assert "out" in refused.value.description
    again = source.receive()
    assert (again.body, again.delivery_count) == (1, 1)
    proves("TX-3")


def test_an_acknowledgement_that_crosses_the_end_of_its_link_spoils_the_commit(queues):
    queues.channels("c")
    queues.object("c", "d", consumer_takeover="steal")
    put(queues, "c", 1)
    client = queues.connect()
    transaction = Coordinator(client).begin()
    taken = client.receiver("c::d").take(1)
    transaction.send(client.sender("out"), "done", durable=True)
    # The first client reads nothing meanwhile, so it does not know that its link has ended.
    assert queues.connect().receiver("c::d").receive().body == 1
    transaction.accept(*taken)
    with pytest.raises(Refused) as refused:
        transaction.commit()
    assert refused.value.reason == "TXN_ROLLED_BACK"
    assert everything(queues, "out") == []
    proves("TX-1")


def move(broker, count):
    """Move messages from `in` to `out`, so many in a transaction, until the broker dies."""
    try:
        client = broker.connect()
        coordinator = Coordinator(client)
        source, out = client.receiver("in"), client.sender("out")
        while True:
            transaction = coordinator.begin()
            taken = source.take(count, timeout=60)
            transaction.accept(*taken)
            transaction.send(out, *ids(taken), durable=True)
            transaction.commit()
    except (ConnectionError, TimeoutError, OSError):
        pass


def test_a_kill_between_commits_leaves_whole_transactions(queues):
    chance, size, total = random.Random(16), 5, 3_000
    put(queues, "in", *range(total))
    for _ in range(6):
        before = queues.depth("out", "queues")
        mover = threading.Thread(target=move, args=(queues, size))
        mover.start()
        # Some transactions on, somewhere in the middle of the next one.
        target = before + size * chance.randrange(1, 30)
        eventually(lambda: queues.depth("out", "queues") >= target)
        queues.kill()
        mover.join()
        queues.start()
        moved, left = everything(queues, "out"), everything(queues, "in")
        assert len(moved) % size == 0 and len(moved) >= target
        assert sorted(moved + left) == list(range(total))
        assert left == sorted(left)
    proves("TX-2")


def test_a_message_that_ends_its_link_spoils_the_commit(broker):
    broker.queues("debit", "credit", max_message_size="1KiB")
    client = broker.connect()
    debit, credit, transaction = client.sender("debit"), client.sender("credit"), Coordinator(client).begin()
    transaction.start(debit, "-100")
    transaction.start(credit, "x" * 2_000)
    with pytest.raises(Refused) as refused:
        transaction.commit()
    assert (refused.value.condition, broker.depth("debit", "queues")) == ("amqp:transaction:rollback", 0)
    proves("TX-3")

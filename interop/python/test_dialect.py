"""Names and headers of ActiveMQ, Artemis and RabbitMQ over STOMP and AMQP: the rows of docs/reference/headers.md."""

import re
import time

import pytest
from proton import Terminus

from harness import Coordinator, eventually, proves
from harness.client import Refused
from harness.headers import in_dialect, rows
from harness.stomp import Program


@pytest.fixture(scope="module")
def shared(make_shared_broker):
    return in_dialect(make_shared_broker, auto_create=True)


@pytest.fixture(scope="module")
def for_amqp(make_shared_broker):
    return in_dialect(make_shared_broker, auto_create=True)


@pytest.fixture(scope="module")
def plain(make_shared_broker):
    return make_shared_broker(auto_create=True)


@pytest.mark.parametrize("row", rows("STOMP: names", "dialect", "works"))
def test_names_of_stomp(shared, row):
    source, target = row.split(" gets ")
    program = Program(shared)
    program.subscribe(source)
    program.send(target, row)
    assert program.take(1) == [row]
    program.do("UNSUBSCRIBE", id=source)
    program.do("DISCONNECT")
    proves("DIA-2", "DIA-4", "DIA-5", "DIA-6", "DIA-7")


@pytest.mark.parametrize("row", rows("AMQP: names", "dialect"))
def test_names_of_amqp(for_amqp, row):
    source, target = row.split(" gets ")
    client = for_amqp.connect()
    receiver = client.receiver(source, credit=2)
    client.sender(target).send(row)
    client.sender(None).send("relayed", address=target)
    assert [receiver.receive().body for _ in range(2)] == [row, "relayed"]


def test_refused_names_and_headers(shared):
    for name in rows("STOMP: names", "refused"):
        assert name.split("/")[-1] in Program(shared).refusal("SUBSCRIBE", id="1", destination=name)
    for name, value in (row.split(":", 1) for row in rows("STOMP: headers", "refused")):
        refusal = Program(shared).refusal("SUBSCRIBE", id="1", destination="/queue/refused", **{name: value})
        assert re.search("omit |have the sender", refusal)
    for address in rows("AMQP: names", "refused"):
        with pytest.raises(Refused, match="for each level"):
            shared.connect().receiver(address)


def test_the_log_names_the_missing_dialect(plain):
    Program(plain).subscribe("/queue/Consumer.A.VirtualTopic.X")
    plain.connect().sender("one,two")
    plain.connect().sender("/topic/three")
    for name in ("Consumer.A.VirtualTopic.X", "one,two", "/topic/three"):
        eventually(lambda name=name: bool(re.search(f"set dialect.*{name}", plain.tail(1_000))))
    proves("DIA-1")


def selector(_, program, queue):
    program.subscribe(queue, selector="amount > 100 AND urgent = TRUE AND code = '007'")
    for body, amount in (("low", "99"), ("word", "many"), ("high", "150.5")):
        program.send(queue, body, amount=amount, urgent="true", code="007")
    assert program.take(1) == ["high"]
    program.subscribe("/topic/numbers", selector="amount = 7")
    for amount in ("8", "7"):
        program.send("/topic/numbers", amount, amount=amount)
    assert program.take(1) == ["7"]
    proves("STOMP-14")


def exclusive(broker, program, queue):
    Program(broker).subscribe(queue)
    program.subscribe(queue, **{"activemq.exclusive": "true"})
    for body in "123":
        program.send(queue, body)
    assert program.take(3) == list("123")


def group_sequence(_, program, queue):
    program.subscribe(queue)
    for sequence in ("1", "-1", "1"):
        program.send(queue, "x", JMSXGroupID="g", JMSXGroupSeq=sequence)
    assert [program.receive().headers.get("JMSXGroupFirstForConsumer") for _ in range(3)] == ["true", None, "true"]


def group_id(_, program, queue):
    program.subscribe(queue)
    program.send(queue, "x", _AMQ_GROUP_ID="g")
    assert program.receive().headers["JMSXGroupID"] == "g"


def duplicate_id(_, program, queue):
    program.subscribe(queue)
    program.subscribe("/topic/twice/+")
    for place in (queue, "/topic/twice/1", "/topic/twice/2"):
        for begin in ("", "é" * 2_000):
            for body, name in (("first", "a"), ("again", "a"), ("other", "b")):
                program.send(place, body, _AMQ_DUPL_ID=begin + name)
            assert program.take(2) == ["first", "other"]


def repeat(_, program, queue):
    program.subscribe(queue)
    program.send(queue, "x", AMQ_SCHEDULED_REPEAT="2", AMQ_SCHEDULED_PERIOD="10")
    headers = [program.receive().headers for _ in range(3)]
    assert len({each["message-id"] for each in headers}) == 3 and "AMQ_SCHEDULED_REPEAT" not in headers[0]


def timestamp(_, program, queue):
    program.subscribe(queue)
    program.send(queue, "x")
    program.send(queue, "x", timestamp="5")
    assert abs(int(program.receive().headers["timestamp"]) / 1_000 - time.time()) < 3_600
    assert program.receive().headers["timestamp"] == "5"


def message_id(broker, _, queue):
    ids = set()
    for _ in range(2):
        broker.connect().sender(queue.removeprefix("/queue/")).send("x")
        program = Program(broker, "1.1")
        program.subscribe(queue, ack="client")
        name = program.receive().headers["message-id"]
        program.do("ACK", **{"message-id": name})
        program.do("DISCONNECT")
        ids.add(name)
    assert len(ids) == 2 and broker.depth(queue.removeprefix("/queue/"), "queues") == 0


def reply_to(_, program, queue):
    program.subscribe(queue)
    for name in ("", "/reply-queue/abc"):
        program.send(queue, "x", **{"reply-to": name})
        assert program.receive().headers["reply-to"] == name


STOMP = {
    "selector": selector, "activemq.exclusive": exclusive, "JMSXGroupSeq": group_sequence, "_AMQ_GROUP_ID": group_id,
    "_AMQ_DUPL_ID": duplicate_id, "AMQ_SCHEDULED_REPEAT": repeat, "timestamp": timestamp, "message-id": message_id,
    "reply-to": reply_to,
}


@pytest.mark.parametrize("row", rows("STOMP: headers", "works"))
def test_headers_of_stomp(plain, row):
    STOMP[row](plain, Program(plain), f"/queue/stomp-{row}")


# The options of the receiver, the properties of the messages 0, 1, ..., and the messages that arrive.
AMQP = {
    "_AMQ_DUPL_ID": ({}, [{"_AMQ_DUPL_ID": name} for name in "aab"], [0, 2]),
    "_AMQ_SCHED_DELIVERY": ({}, [{"_AMQ_SCHED_DELIVERY": int(time.time() + 86_400) * 1_000}, {}], [1]),
    "AMQ_SCHEDULED_TIME": ({}, [{"AMQ_SCHEDULED_TIME": int(time.time() + 86_400) * 1_000}, {}], [1]),
    "AMQ_SCHEDULED_REPEAT": ({}, [{"AMQ_SCHEDULED_REPEAT": 2, "AMQ_SCHEDULED_PERIOD": 10}], [0, 0, 0]),
    "convert_string_expressions:": ({"selector": "convert_string_expressions:n > 5"}, [{"n": "5"}, {"n": "10"}], [1]),
    "durable source": ({"durable": True}, [{}], [0]),
}


@pytest.mark.parametrize("row", rows("AMQP: properties", "works"))
def test_properties_of_amqp(plain, row):
    (options, sent, expected), queue = AMQP[row], f"amqp-{list(AMQP).index(row)}"
    client = plain.connect()
    sender = client.sender(queue, capability="queue")
    for number, properties in enumerate(sent):
        sender.send(number, properties=properties)
    receiver = client.receiver(queue, credit=10, **options)
    assert [receiver.receive().body for _ in expected] == expected


def test_composites_are_whole_and_duplicate_ids_outlive_a_crash(make_broker):
    broker = in_dialect(make_broker)
    broker.queues("a", "b")
    assert "missing" in Program(broker).refusal("SEND", destination="/queue/a,/queue/missing")
    for _ in range(2):
        Program(broker).send("/queue/a,b", "x", persistent="true", _AMQ_DUPL_ID="1")
        assert broker.restart().depths("queue:a", "queue:b") == [1, 1]
    program = Program(broker)
    program.subscribe("/queue/*", ack="client")
    frames = [program.receive() for _ in range(2)]
    assert {frame.headers["destination"] for frame in frames} == {"/queue/a", "/queue/b"}
    program.do("ACK", id=frames[1].headers["ack"])
    assert broker.depths("queue:a", "queue:b") == [0, 0]
    proves("DIA-3", "DUP-13")


def test_a_delayed_publication_is_retained_when_it_is_due(make_broker):
    broker = make_broker()
    program, tomorrow = Program(broker), str(int(time.time() + 86_400) * 1_000)
    program.subscribe("/topic/state/+")
    program.send("/topic/state/a", "now", retain="true")
    program.send("/topic/state/a", "tomorrow", retain="true", _AMQ_SCHED_DELIVERY=tomorrow)
    program.send("/topic/state/b", "soon", AMQ_SCHEDULED_DELAY="20", **{"ActiveMQ.Retain": "true"})
    assert program.take(2) == ["now", "soon"]
    program.send("/queue/DLQ", "all before this is on disk", persistent="true")
    later = Program(broker.restart())
    later.subscribe("/topic/state/+")
    assert later.take(2) == ["now", "soon"]
    proves("RP-2")


def test_a_bare_name_reaches_a_topic_and_a_large_body_arrives(plain):
    program = Program(plain)
    program.subscribe("bare", **{"subscription-type": "MULTICAST"})
    program.send("bare", "x")
    assert program.take(1) == ["x"]
    program.send("/queue/large", "x" * (5 << 20))
    assert plain.depth("large", "queues") == 1


DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}


def drop_oldest(broker, program, queue):
    for body in "123":
        program.send(queue, body, **{"x-max-length": "2"})
    program.subscribe(queue)
    assert program.take(2) == ["2", "3"]
    Program(broker).subscribe(queue, **{"x-max-length": "3"})
    eventually(lambda: bool(re.search("ignoring a client's queue arguments.*exists with other settings", broker.tail(1_000))))


def refuse_newest(_, program, queue):
    program.send(queue, "1", **{"x-max-length": "1", "x-overflow": "reject-publish"})
    assert "full" in program.refusal("SEND", destination=queue)


def queue_ttl(broker, program, queue):
    program.subscribe(queue, selector="1 = 0", **{"x-message-ttl": "1"})
    program.send(queue, "x")
    program.send(f"{queue}-short", "x", **{"x-message-ttl": "1"})
    program.send(f"{queue}-long", "x", **{"x-message-ttl": "3600000"})
    name = queue.removeprefix("/queue/")
    eventually(lambda: [broker.depth(name + end, "queues") for end in ("", "-short", "-long")], [0, 0, 1])


def dead_letters(_, program, queue):
    for body in "12":
        program.send(queue, body, **DEAD, **{"x-max-length": "1"})
    program.subscribe(queue, ack="client")
    program.do("NACK", id=program.receive().headers["ack"], requeue="false")
    program.subscribe("/queue/dead")
    assert program.take(2) == ["1", "2"]


ARGUMENTS = {
    "x-max-length": drop_oldest, "x-overflow": refuse_newest, "x-message-ttl": queue_ttl, "x-dead-letter-routing-key": dead_letters,
}


def with_arguments(make, *more):
    broker = make(*more, auto_create=True, start=False)
    broker.config.write_text(broker.config.read_text().replace("[auto_create]", "[auto_create]\nqueue_arguments = true"))
    return broker


@pytest.fixture(scope="module")
def obeying(make_shared_broker):
    return with_arguments(make_shared_broker).start()


@pytest.mark.parametrize("row", rows("STOMP: queue arguments", "works"))
def test_queue_arguments(obeying, row):
    ARGUMENTS[row](obeying, Program(obeying), f"/queue/argument-{row}")
    proves("STOMP-15")


def test_queue_arguments_drop_nothing_without_their_setting(plain):
    program = Program(plain)
    for body in "123":
        program.send("/queue/unbounded", body, **{"x-max-length": "1", "x-message-ttl": "1"})
    eventually(lambda: bool(re.search("ignoring a client's queue arguments.*queue_arguments = true", plain.tail(1_000))))
    program.subscribe("/queue/unbounded")
    frames = [program.receive() for _ in range(3)]
    assert [(frame.body, frame.headers.get("expires")) for frame in frames] == [(body, None) for body in "123"]


def test_queue_arguments_need_rights_and_outlive_a_crash(make_broker):
    broker = with_arguments(make_broker, '[security]\nmode = "secure"\n[[user]]\nname = "admin"\npassword_file = "secret"\n')
    (broker.folder / "secret").write_text("a long enough secret")
    login = f"export POSTROAD_URL=http://127.0.0.1:{broker.http_port} POSTROAD_USER=admin POSTROAD_PASSWORD=$(cat secret)\n"
    made = broker.start().shell(login + """
        postroad user create app --password-file secret
        postroad authority create sends --queue 'sends.>' --who user:app --allow send
        postroad authority create owns --queue 'owns.>' --who user:app --allow send,receive
        postroad queue create owns.keeps --expiry-queue owns.expired""")
    assert made.returncode == 0, made.stderr
    program = Program(broker, user="app", password="a long enough secret")
    dead_of = {"sends.a": "owns.dead", "owns.a": "closed", "owns.b": "owns.b", "owns.d": "sends.a", "owns.e": "owns.keeps"}
    dead_of["owns.c"] = "owns.dead"
    for queue, dead in dead_of.items():
        program.send(f"/queue/{queue}", "x", persistent="true", **{**DEAD, "x-dead-letter-routing-key": dead})
    broker.restart()
    shown = [broker.shell(f"{login}postroad queue show {queue} --json").stdout for queue in dead_of]
    assert [re.search(r'"dead_letter_queue": ?"?([\w.]+)', text)[1] for text in shown] == ["null"] * 5 + ["owns.dead"]


def test_a_composite_send_over_amqp_is_whole(make_broker):
    broker = in_dialect(make_broker)
    broker.queues("a", "b")
    client = broker.connect()
    with pytest.raises(Refused, match=r"missing.*\[auto_create\]"):
        client.sender("a,missing").send("never")
    with pytest.raises(Refused, match="a single topic"):
        client.sender("a,b", properties={"nobody-subscribes": "refuse"})
    both, coordinator = client.sender("a,b"), Coordinator(client)
    for end in ("roll_back", "commit"):
        transaction = coordinator.begin()
        transaction.send(both, end, durable=True)
        getattr(transaction, end)()
    both.send_all(range(2_100), durable=True)
    assert broker.restart().depths("queue:a", "queue:b", "queue:DLQ") == [2_101, 2_101, 0]


def test_one_link_of_amqp_reads_queues_that_come_and_go(make_broker):
    broker = in_dialect(make_broker, auto_create=True)
    client = broker.connect()
    receiver = client.receiver("w.*")
    for queue in ("w.a", "w.b"):
        client.sender(queue).send_all([f"{queue}{number}" for number in range(3)], durable=True)
    messages = receiver.drain()
    assert sorted(messages, key=lambda message: message.body[:3]) == sorted(messages, key=lambda message: message.body)
    transaction = Coordinator(client).begin()
    transaction.accept(*messages)
    assert broker.depths("queue:w.a", "queue:w.b") == [3, 3]
    transaction.commit()
    assert broker.depths("queue:w.a", "queue:w.b") == [0, 0]
    named = client.receiver("w.a,other")
    broker.api.must("DELETE", "queues", "w.a", query="?force=true")
    assert named.refusal().condition == "amqp:resource-deleted"
    client.sender("w.a").send("again")
    assert receiver.accept(1) == ["again"]
    with pytest.raises(Refused, match="attach a link to each"):
        client.receiver("w.*", browse=True)


@pytest.mark.parametrize("size", [1, 2 << 20])
def test_messages_beyond_the_credit_of_such_a_link_are_not_lost(for_amqp, size):
    client, queues = for_amqp.connect(), [f"surplus{size}.{name}" for name in "abc"]
    client.sender(",".join(queues)).send("x" * size)
    receiver = client.receiver(f"surplus{size}.*", settled=True)
    receiver.receive()
    receiver.close()
    assert [message.delivery_count for message in client.receiver(",".join(queues)).drain()] == [0, 0]


def test_a_dynamic_queue_outlives_a_detach_but_no_close(plain):
    def exists(address):
        try:
            plain.connect().sender(address)
        except Refused:
            return False
        return True

    client = plain.connect()
    detached, expired, closed = (client.receiver(None, dynamic=True, expiry=policy) for policy in (None, Terminus.EXPIRE_WITH_LINK, None))
    addresses = [link.address for link in (detached, expired, closed)]
    detached.detach()
    expired.detach()
    closed.close()
    assert [exists(address) for address in addresses] == [True, False, False]
    client.close()
    eventually(lambda: exists(addresses[0]), False)

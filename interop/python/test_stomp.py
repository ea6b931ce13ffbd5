"""Programs that speak STOMP, on the names of everybody else (docs/behaviour/stomp.md)."""

import socket
import time

import pytest

from harness import eventually, proves
from harness.stomp import CLIENTS, PATIENCE_S, Program


@pytest.mark.parametrize("version", CLIENTS)
def test_queues_and_topics_are_those_of_everybody(broker, version):
    broker.queues("ORDERS")
    program = Program(broker, version)
    program.subscribe("/topic/line/+/events")
    amqp = broker.connect()
    program.send("/queue/ORDERS", "a: ä", persistent="true", region="EU")
    got = amqp.receiver("ORDERS", credit=1).receive()
    assert (got.body, got.properties, got.wire.durable) == ("a: ä", {"region": "EU"}, True)
    amqp.sender("line/4/events", capability="topic").send("hot", properties={"n": 7})
    frame = program.messages.get(timeout=PATIENCE_S)
    assert (frame.body, frame.headers["destination"], frame.headers["n"]) == ("hot", "/topic/line/4/events", "7")
    proves("STOMP-1")


def test_what_is_not_acknowledged_comes_again(broker):
    broker.queues("JOBS")
    program = Program(broker)
    for number in range(4):
        program.send("/queue/JOBS", str(number), persistent="true")
    program.subscribe("/queue/JOBS", ack="client-individual")
    frames = [program.messages.get(timeout=PATIENCE_S) for _ in range(4)]
    program.client.ack(frames[0].headers["ack"])
    program.client.nack(frames[1].headers["ack"], requeue="false")
    program.client.ack(frames[3].headers["ack"], receipt="done")
    assert program.receipts.get(timeout=PATIENCE_S) == "done"
    eventually(lambda: (broker.depth("JOBS", "queues"), broker.depth("DLQ", "queues")), (1, 1))
    program.client.disconnect()
    again = Program(broker)
    again.subscribe("/queue/JOBS", ack="client")
    assert again.take(1) == ["2"]
    proves("STOMP-2")


def test_a_transaction_is_all_or_nothing(broker):
    broker.queues("Q")
    program = Program(broker)
    for end, depth in [("abort", 0), ("commit", 2)]:
        transaction = program.client.begin()
        program.client.send("/queue/Q", "1", transaction=transaction)
        program.client.send("/queue/Q", "2", transaction=transaction)
        getattr(program.client, end)(transaction, headers={"receipt": end})
        assert program.receipts.get(timeout=PATIENCE_S) == end
        assert broker.depth("Q", "queues") == depth
    proves("STOMP-3")


def test_errors_say_what_to_do(broker):
    for command, headers, said in [
        ("SEND", {"destination": "/exchange/x"}, "use /queue/NAME or /topic/NAME"),
        ("SEND", {"destination": "/topic/a/#"}, "only filters may"),
        ("SEND", {"destination": "/topic/a", "expires": "soon"}, "whole number"),
        ("SEND", {"destination": "/topic/a", "transaction": "t"}, "transaction 't' does not exist"),
        ("SUBSCRIBE", {"destination": "/queue/NONE", "id": "1"}, "NONE"),
        ("SUBSCRIBE", {"destination": "/topic/PRICE.>", "id": "1"}, "use + for one level"),
        ("SUBSCRIBE", {"destination": "/topic/a", "id": "1", "activemq.subscriptionName": "s"}, "client-id"),
        ("UNSUBSCRIBE", {"id": "1"}, "subscription '1' does not exist"),
    ]:
        assert said in Program(broker).refusal(command, **headers)
    program = Program(broker)
    program.subscribe("/topic/a", ack="client")
    assert "does not exist" in program.refusal("ACK", id=f"ack:2:{2**64 - 1}")
    proves("STOMP-4")


def test_a_durable_subscription_is_that_of_jms(broker):
    broker.connect("office").receiver("rates", capability="topic", name="audit", durable=True).detach()
    program = Program(broker, **{"client-id": "office"})
    program.send("/topic/rates", "kept", persistent="true")
    program.subscribe("/topic/rates", **{"durable-subscription-name": "audit"})
    assert program.take(1) == ["kept"]
    proves("STOMP-5")


@pytest.mark.parametrize("topic", ["/topic/rates/eur", "/topic/rates/#"])
@pytest.mark.parametrize("headers", [
    {"activemq.subscriptionName": "audit"}, {"durable-subscription-name": "audit"},
    {"durable": "true", "auto-delete": "false"}, {"durable": "true", "auto-delete": "false", "x-queue-name": "audit"},
], ids=["ActiveMQ", "Artemis", "RabbitMQ", "RabbitMQ with a name"])
def test_durable_subscriptions_last_until_they_are_deleted(broker, topic, headers):
    program = Program(broker, **{"client-id": "office"})
    program.subscribe(topic, **headers)
    program.do("UNSUBSCRIBE", id=topic)
    program.send("/topic/rates/eur", "kept", persistent="true")
    broker.restart()
    program = Program(broker, **{"client-id": "office"})
    program.subscribe(topic, **headers)
    assert program.take(1) == ["kept"]
    for detaches_first in (False, True):
        if detaches_first:
            program.do("UNSUBSCRIBE", id=topic)
        program.do("UNSUBSCRIBE", id=topic, destination=topic, **{name: value for name, value in headers.items() if name != "auto-delete"})
        program.send("/topic/rates/eur", "for nobody", persistent="true")
        program.subscribe(topic, **headers)
        program.send("/topic/rates/eur", "new")
        assert program.take(1) == ["new"]
    proves("STOMP-6")


@pytest.mark.parametrize("version", CLIENTS)
def test_an_ack_finishes_all_before_it_and_makes_room(broker, version):
    broker.queues("Q")
    program = Program(broker, version)
    for number in range(5):
        program.send("/queue/Q", str(number), persistent="true")
    program.subscribe("/queue/Q", ack="client", **{"activemq.prefetchSize": "3"})
    last = [program.receive() for _ in range(3)][-1].headers
    program.do("BEGIN", transaction="t")
    assert program.messages.empty()
    named = {"id": last["ack"]} if version == "1.2" else {"message-id": last["message-id"]}
    program.do("ACK", transaction="t", **named)
    assert program.take(2) == ["3", "4"] and broker.depth("Q", "queues") == 5
    program.do("COMMIT", transaction="t")
    assert broker.restart().depth("Q", "queues") == 2


def test_a_nack_counts_as_an_attempt_and_leaving_does_not(broker):
    broker.queues("Q", max_delivery_attempts=2)
    Program(broker).send("/queue/Q", "1")
    for _ in range(3):
        program = Program(broker)
        program.subscribe("/queue/Q", ack="client-individual")
        program.receive()
        program.do("DISCONNECT")
    program = Program(broker)
    program.subscribe("/queue/Q", ack="client-individual")
    for _ in range(2):
        headers = program.receive().headers
        assert headers["redelivered"] == "true"
        program.do("NACK", id=headers["ack"])
    assert broker.depths("queue:Q", "queue:DLQ") == [0, 1]


def test_headers_of_activemq_and_artemis_have_their_effect(broker):
    broker.queues("Q")
    program = Program(broker)
    program.send("/queue/Q", "late", AMQ_SCHEDULED_DELAY="3600000")
    program.send("/queue/Q", "over", expires=str(int(time.time() * 1000) - 1000))
    program.send("/queue/Q", "other", region="US")
    program.send("/queue/Q", "usual")
    program.send("/queue/Q", "urgent", priority="9")
    program.subscribe("/amq/queue/Q", selector="region IS NULL")
    assert program.take(2) == ["urgent", "usual"]
    program.send("news", "stays", retain="true", **{"destination-type": "MULTICAST"})
    program.subscribe("news", **{"subscription-type": "MULTICAST"})
    assert program.take(1) == ["stays"]
    proves("STOMP-7")


def test_a_browser_sees_everything_and_takes_nothing(broker):
    broker.queues("Q")
    broker.connect().sender("Q").send_all(["x" * 20_000] * 100)
    program = Program(broker)
    program.subscribe("/queue/Q", browser="true")
    assert [program.receive().headers.get("browser") for _ in range(101)] == [None] * 100 + ["end"]
    assert broker.depth("Q", "queues") == 100


@pytest.mark.parametrize("subscribes", [True, False], ids=["ActiveMQ", "RabbitMQ"])
def test_answers_come_to_a_temporary_queue(broker, subscribes):
    service, asking = Program(broker), [Program(broker), Program(broker)]
    service.subscribe("/topic/questions")
    for number, program in enumerate(asking):
        if subscribes:
            program.do("SUBSCRIBE", id="1", destination="/temp-queue/answers")
        program.send("/topic/questions", str(number), **{"reply-to": "/temp-queue/answers"})
    for question in reversed([service.receive(), service.receive()]):
        service.send(question.headers["reply-to"], question.body)
    assert [program.take(1) for program in asking] == [["0"], ["1"]]
    proves("STOMP-8")


def said_to(broker, sent):
    """Everything that the broker says to these bytes until it closes the connection."""
    with socket.create_connection(("127.0.0.1", broker.stomp_port), timeout=60) as line:
        line.sendall(sent)
        return line.makefile("rb").read()


def test_a_script_that_waits_for_nothing_gets_its_receipts_in_order(broker):
    broker.queues("Q")
    sends = b"SEND\ndestination:/queue/Q\npersistent:true\ntransaction:t\n\nx\0" * 5_000
    said = said_to(broker, b"CONNECT\n\n\0SUBSCRIBE\ndestination:/topic/a\nreceipt:1\n\n\0"
                   b"UNSUBSCRIBE\ndestination:/topic/a\nreceipt:2\n\n\0BEGIN\ntransaction:t\n\n\0" + sends +
                   b"COMMIT\ntransaction:t\nreceipt:3\n\n\0DISCONNECT\nreceipt:4\n\n\0")
    assert [part[:1] for part in said.split(b"receipt-id:")[1:]] == [b"1", b"2", b"3", b"4"]
    assert broker.restart().depth("Q", "queues") == 5_000


def test_bad_frames_and_silence_end_a_connection(broker):
    for sent, said in [
        (b"SEND\n\n\0", b"connect first"),
        (b"CONNECT\naccept-version:2.0\n\n\0", b"1.0, 1.1 and 1.2"),
        (b"CONNECT\n\n\0SEND\ncontent-length:999999999\n\n", b"exceeds the maximum"),
        (b"CONNECT\n\n\0SEND\ncontent-length:1\n\nab\0", b"does not end with NUL"),
        (b"CONNECT\naccept-version:1.2\nheart-beat:%d,0\n\n\0DANCE\n\n\0" % (2**64 - 1), b"not a valid client command"),
        (b"CONNECT\naccept-version:1.2\nheart-beat:1000,1000\n\n\0SEND\ndestin", b"no heart-beat"),
    ]:
        assert said in said_to(broker, sent)


def test_a_client_that_never_logs_in_is_told_that_the_login_timed_out(make_broker):
    broker = make_broker('[limits]\nlogin_timeout = "1s"')
    said = said_to(broker, b"CONN")
    assert b"message:login timed out" in said and b"heart-beat" not in said
    eventually(lambda: "did not send CONNECT within login_timeout" in broker.tail())


@pytest.mark.parametrize("path", ["/ws", "/stomp"])
def test_a_websocket_without_a_subprotocol_speaks_stomp(broker, path):
    with socket.create_connection(("127.0.0.1", broker.http_port), timeout=60) as line:
        line.sendall(f"GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Version: 13\r\n"
                     "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n".encode())
        answer = line.recv(4_096)
        assert b" 101 " in answer and b"sec-websocket-protocol" not in answer.lower()
        line.sendall(b"\x81\x8a" + bytes(4) + b"CONNECT\n\n\0")
        assert b"CONNECTED" in line.recv(4_096)


def test_a_queue_that_first_use_made_goes_when_nobody_uses_it(make_broker):
    broker = make_broker('[auto_create]\nenabled = true\ndelete_after = "1s"')
    client = broker.connect()
    client.receiver("queue://filled")
    broker.cli("subscription", "create", "news", "--topic", "news", "--to", "queue://filled")
    client.receiver("queue://updates-user1")
    assert "updates-user1" in broker.cli("queue", "list").stdout
    client.close()
    eventually(lambda: "updates-user1" in broker.cli("queue", "list").stdout, False)
    assert "filled" in broker.cli("queue", "list").stdout
    proves("STOMP-12")

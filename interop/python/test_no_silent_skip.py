"""An acknowledgement, a costly selector and a retry lose or repeat no message unasked."""

from collections.abc import Callable
from typing import Any

import pytest

from harness import Broker, eventually, proves
from harness.openwire import acknowledge_last, listener
from harness.ports import free_ports
from harness.stomp import Program
from harness.tools import DEFAULTS, SETTINGS, Tools

COSTLY = " OR ".join(f"account LIKE 'DE{number:03}%'" for number in range(200))
SMALL = {"account": "DE000123"}
LARGE = {**SMALL, "context": "x" * 48_000}
DUPLICATE = "java.lang.Throwable: Suppressing duplicate delivery on connection, consumer ID:1"


def backlog(broker: Broker) -> list[str]:
    return [it["body"] for it in broker.api.must("GET", "channels", "c", "named-objects", "o", "events")["items"]]


def dead_letters(broker: Broker) -> int:
    answer = broker.api.call("GET", "queues", "DLQ")
    return answer.body["depth"] if answer.status == 200 else 0


@pytest.mark.parametrize("transaction", [{}, {"transaction": "t"}], ids=["plain", "transaction"])
def test_an_individual_stomp_acknowledgement_covers_one_event(broker: Broker, transaction: dict[str, str]) -> None:
    broker.channels("c")
    broker.object("c", "o")
    broker.connect().sender("c").send_all(["1", "2", "3"], durable=True)
    program = Program(broker)
    program.subscribe("c::o", ack="client-individual")
    last = [program.receive() for _ in range(3)][-1]
    if transaction:
        program.do("BEGIN", **transaction)
    program.do("ACK", id=last.headers["ack"], **transaction)
    if transaction:
        program.do("COMMIT", **transaction)
    program.do("UNSUBSCRIBE", id="c::o")
    assert backlog(broker) == ["1", "2"]

    # The next consumer has not asked for individual acknowledgements.
    receiver = broker.connect().receiver("c::o", credit=2)
    [receiver.receive() for _ in range(2)][-1].accept()
    receiver.client.round_trip()
    eventually(lambda: backlog(broker), [])
    proves("EX-3", "EX-4")


def test_an_individual_openwire_acknowledgement_covers_one_event(make_broker: Callable[..., Broker]) -> None:
    [port] = free_ports(1)
    broker = make_broker(listener(port))
    broker.channels("c")
    broker.object("c", "o")
    acknowledge_last(port, "c", "o", ["first", "second", "third"])
    assert backlog(broker) == ["first", "second"]


def test_an_http_consumer_takes_only_the_event_that_it_gets(make_broker: Callable[..., Broker]) -> None:
    broker = make_broker(DEFAULTS, auto_create=True, broker=SETTINGS)
    broker.channels("c")
    broker.object("c", "o")
    sender = broker.connect().sender("channel://c")
    for number in (1, 2):
        sender.send(str(number), durable=True, properties={"n": number})
    reply = Tools(broker.http_port).http("GET", "/api/message/c::o?readTimeout=0&type=queue", headers={"selector": "n = 2"})
    assert reply.body == b"2"
    assert backlog(broker) == ["1"]


@pytest.mark.parametrize("reader", ["exclusive", "shared", "join", "archive", "topic", "queue"])
def test_a_message_that_is_too_costly_to_select_becomes_one_dead_letter(broker: Broker, reader: str) -> None:
    broker.channels("c", retention="interest")
    broker.queues("q")
    address = "topic://t/1" if reader in ("topic", "queue") else "channel://c"

    def receiver() -> Any:
        if reader == "topic":
            return broker.connect("client").receiver("t/#", capability="topic", name="s", durable=True, selector=COSTLY)
        return broker.connect().receiver("c::o" if reader in ("exclusive", "shared") else "q")

    if reader in ("exclusive", "shared"):
        broker.object("c", "o", type=reader, selector=COSTLY)
    elif reader in ("join", "archive"):
        broker.join("c", "q", filter=COSTLY, archive=reader == "archive")
    elif reader == "queue":
        broker.api.must("PUT", "subscriptions", "s", body={"topic": "t/#", "to": "q", "selector": COSTLY})
    else:
        first = receiver()
        first.detach()
        first.client.close()
    sender = broker.connect().sender(address)
    sender.send("before", durable=True, properties=SMALL)
    sender.send("large", durable=True, properties=LARGE)
    sender.send("after", durable=True, properties=SMALL)
    broker.connect().sender("topic://other").send("not subscribed", durable=True, properties=LARGE)
    broker.restart("stop")
    assert receiver().accept(2) == ["before", "after"]
    broker.restart("stop")
    broker.settled()
    assert [it["body"] for it in broker.api.must("GET", "queues", "DLQ", "browse")["items"]] == ["large"]


def test_a_retry_leaves_a_known_duplicate(broker: Broker) -> None:
    broker.queues("q")
    broker.connect().sender("q").send_all(["duplicate", "failed"], durable=True)
    receiver = broker.connect().receiver("q", credit=2)
    for reason in (DUPLICATE, "no such account"):
        receiver.receive().reject(description=reason)
    receiver.close()
    eventually(lambda: dead_letters(broker), 2)
    answer = broker.api.must("POST", "dead-letters", body={"action": "retry"})
    assert (answer["resent"], len(answer["stuck"])) == (1, 1)
    assert broker.api.must("POST", "dead-letters", body={"action": "forward", "address": "q"})["resent"] == 1
    assert broker.connect().receiver("q").accept(2) == ["failed", "duplicate"]

"""An ACK settles the delivery that it names, and no other (STOMP-16)."""

import pytest

from harness import proves
from harness.stomp import Program


def receive_twins(broker, version):
    """A client that holds two messages with one message-id, and their frames."""
    broker.queues("q")
    program = Program(broker, version)
    for body in ("first", "second"):
        program.send("/queue/q", body, **{"message-id": "copied"})
    program.subscribe("/queue/q", ack="client-individual")
    return program, program.receive(), program.receive()


def naming(frame, version):
    """The headers of an ACK for a MESSAGE."""
    if version == "1.2":
        return {"id": frame.headers["ack"]}
    return {name: frame.headers[name] for name in ["message-id", "subscription"][: 1 + (version == "1.1")]}


def left(broker):
    return [it["body"] for it in broker.api.must("GET", "queues", "q", "browse")["items"]]


@pytest.mark.parametrize("version", ["1.0", "1.1", "1.2"])
def test_a_copied_message_id_names_no_other_message(broker, version):
    program, first, second = receive_twins(broker, version)
    program.do("ACK", **naming(second, version))
    assert left(broker) == ["first"]
    assert first.headers["message-id"] == "copied"
    assert second.headers["message-id" if version == "1.2" else "postroad-message-id"] == "copied"
    proves("STOMP-16")


def test_an_ambiguous_acknowledgement_is_refused(broker):
    program, _, _ = receive_twins(broker, "1.2")
    assert "several messages have this message-id" in program.refusal("ACK", id="copied")
    assert left(broker) == ["first", "second"]


def test_an_acknowledgement_from_an_earlier_connection_has_no_effect(broker):
    broker.queues("q")
    earlier = Program(broker)
    earlier.subscribe("/queue/q", ack="client-individual")
    earlier.send("/queue/q", "first")
    stale = naming(earlier.receive(), "1.2")
    earlier.do("ACK", **stale)
    earlier.do("UNSUBSCRIBE", id="/queue/q")
    later = Program(broker)
    later.subscribe("/queue/q", ack="client-individual")
    later.send("/queue/q", "second")
    later.receive()
    later.do("ACK", **stale)
    assert left(broker) == ["second"]

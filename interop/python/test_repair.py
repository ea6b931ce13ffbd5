"""Edit and resend: the new message differs from the stored one only by the edit, and goes where a retry goes."""

import time
import uuid

import pytest
from proton import float32, int32, symbol, timestamp

from harness import eventually, proves
from harness.rest import Rest

PROPERTIES = {
    "zip": "10115", "rush": "true", "lines": "a\r\nb = c", "count": int32(3), "ratio": float32(0.5), "raw": b"\x00\xff",
    "kind": symbol("order"), "at": timestamp(5), "id": uuid.UUID(int=7), "none": None,
}
FIELDS = {"id": "m-1", "subject": "Created", "group_id": "g", "correlation_id": b"\x01\xfe", "priority": 7, "durable": True}


def resend(api, queue, event=1, kind="queues", **edits):
    return api.call("POST", kind, queue, "messages", event, "resend", body=edits)


def stored(broker, queue, event):
    return broker.api.must("GET", "queues", queue, "messages", event, "body", query="?whole=true")["data"]


def typed(properties):
    return {name: (type(value), bytes(value) if isinstance(value, memoryview) else value) for name, value in properties.items()}


def reject(broker, receiver):
    message = receiver.receive()
    message.reject()
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    return message


@pytest.mark.parametrize(("body", "inferred", "edited"), [
    ("a\r\nb", False, "new\r\n"), (b"bytes", True, b"new\r\n"), (b"value", False, b"new\r\n"),
])
def test_a_repaired_dead_letter_differs_only_by_the_edit(broker, body, inferred, edited):
    broker.queues("orders")
    client = broker.connect()
    client.sender("orders").send(body, properties=PROPERTIES, annotations={"x-opt-mine": 1}, inferred=inferred, **FIELDS)
    original = reject(broker, client.receiver("orders"))
    client.close()
    edits = {"body": "new\r\n", "properties": {"zip": 20095, "count": "4", "rush": 1, "added": 1.5}, "remove": ["kind", "rush"]}
    assert resend(broker.api, "DLQ", **edits).status == 200
    broker.restart()
    repaired = broker.connect().receiver("orders").receive()
    expected = {name: value for name, value in original.properties.items() if name != "kind"}
    assert typed(repaired.properties) == typed(expected | {"zip": "20095", "count": int32(4), "rush": 1, "added": 1.5})
    assert (repaired.body, repaired.wire.inferred, repaired.annotations["x-opt-mine"]) == (edited, inferred, 1)
    assert {name: getattr(repaired.wire, name) for name in FIELDS} == FIELDS
    assert broker.depth("DLQ", "queues") == 0
    proves("DLQ-9")


def test_another_message_is_copied_and_a_bad_edit_changes_nothing(broker):
    broker.queues("orders")
    broker.connect().sender("orders").send({"a": 1}, properties=PROPERTIES, **FIELDS)
    # After a restart the message must be read from disk.
    broker.restart()
    bad = [{"body": "x"}, {"properties": {"count": "many"}}, {"properties": {"count": 2**40}}, {"properties": {"new": []}}]
    bad += [{"remove": ["missing"]}, {"priority": 10}, {"ttl": "soon"}, {"content_type": "ü"}, {"unknown": 1}]
    assert [resend(broker.api, "orders", **edits).code for edits in bad] == ["BAD_VALUE"] * len(bad)
    assert resend(broker.api, "orders", 9).code == "MESSAGE_NOT_FOUND"
    assert resend(broker.api, "orders", to="missing").code == "QUEUE_NOT_FOUND"
    assert resend(broker.api, "orders").status == 200
    assert (broker.depth("orders", "queues"), stored(broker, "orders", 2)) == (2, stored(broker, "orders", 1))


@pytest.mark.parametrize("form", ["shared", "wildcard", "interest"])
def test_a_repaired_publication_reaches_only_the_subscriber_that_rejected_it(broker, form):
    def attach(name):
        if form == "wildcard":
            return broker.connect(name).receiver("topic://orders/#", name=name, capability="topic", durable=True)
        return broker.connect().receiver(f"orders/eu::{name}")

    if form != "wildcard":
        broker.channels("orders/eu", retention="interest" if form == "interest" else "log")
        for name in ("billing", "shipping"):
            broker.object("orders/eu", name, type="shared" if form == "shared" else "exclusive")
    billing, shipping = attach("billing"), attach("shipping")
    broker.connect().sender("topic://orders/eu").send("bad", durable=True)
    assert shipping.accept(1) == ["bad"]
    shipping.client.close()
    reject(broker, billing)
    billing.client.close()
    done = broker.cli("dlq", "repair", "1", "--body", "good", "--property", "zip=01234")
    assert done.returncode == 0, done.stderr
    broker.restart()
    broker.connect().sender("topic://orders/eu").send("next", durable=True)
    repaired, following = attach("billing").take(2)
    assert (repaired.body, repaired.properties, following.body) == ("good", {"zip": "01234"}, "next")
    assert attach("shipping").accept(1) == ["next"]


def test_an_event_that_its_channel_still_has_is_repaired_into_a_queue(broker):
    broker.channels("orders")
    broker.queues("fixed")
    broker.object("orders", "billing")
    broker.connect().sender("orders").send("bad", durable=True)
    reject(broker, broker.connect().receiver("orders::billing"))
    assert resend(broker.api, "DLQ", body="good").code == "ILLEGAL_STATE"
    assert resend(broker.api, "DLQ", body="good", to="fixed", ttl="1h").status == 200
    (event,) = broker.api.must("GET", "queues", "fixed", "browse")["items"]
    assert (event["body"], event["expires"] - event["arrived"], broker.depth("orders")) == ("good", 3_600_000, 1)


def test_an_operator_needs_permissions_and_becomes_the_sender_of_its_edit(make_broker):
    users = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n[[user]]\nname = "pat"\npassword = "p"\ngroups = []\n'
    broker = make_broker(users)
    broker.api.login = ("root", "p")
    broker.queues("orders", "other")
    broker.connect(user="root", password="p").sender("orders").send("text", user_id=b"root")
    pat = Rest(broker.http_port)
    pat.login = ("pat", "p")

    def allow(*rights):
        broker.api.must("PUT", "authorities", "pat", body={"who": "user:pat", "queue": "orders", "allow": rights})

    for rights in (["manage", "browse"], ["manage", "send"], ["browse", "send"]):
        allow(*rights)
        assert resend(pat, "orders").code == "NOT_AUTHORIZED", rights
    allow("manage", "browse", "send")
    assert resend(pat, "orders", to="other").code == "NOT_AUTHORIZED"
    assert [resend(api, "orders", body="confidential").status for api in (pat, broker.api)] == [200, 200]
    events = broker.api.must("GET", "queues", "orders", "browse")["items"]
    assert [event["headers"]["user_id"] for event in events] == ["root", "pat", "root"]
    audit = (broker.data / "audit.jsonl").read_text()
    assert "Edit and resend" in audit and "confidential" not in audit
    assert ': "' not in audit


def test_an_edit_reaches_a_reply_to_address_only_if_the_operator_may_send_there(make_broker):
    root = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n'
    broker = make_broker(root + '[[user]]\nname = "pat"\npassword = "p"\ngroups = []\n')
    broker.api.login = ("root", "p")
    broker.queues("orders", "closed", "open")
    pat = Rest(broker.http_port)
    pat.login = ("pat", "p")
    for queue in ("orders", "open"):
        broker.api.must("PUT", "authorities", queue, body={"who": "user:pat", "queue": queue, "allow": ["manage", "browse", "send"]})
    client = broker.connect(user="root", password="p")
    sender = client.sender("orders")
    sender.send("plain")
    sender.send("request", reply_to="closed")
    sender.send("report", reply_to="closed", properties={"postroad_report": "cod"})
    assert resend(pat, "orders", 1, reply_to="closed").status == 200
    assert resend(pat, "orders", 2, body="edited").status == 200
    assert resend(pat, "orders", 4, reply_to="open").status == 200
    assert resend(pat, "orders", 3, body="edited").code == "NOT_AUTHORIZED"
    # The report that the sender asked for goes to the new address.
    assert resend(pat, "orders", 3, reply_to="open").status == 200
    *others, last = client.receiver("orders").take(7)
    last.accept()
    for message in others:
        message.reject()
    client.round_trip()
    eventually(lambda: (broker.depth("DLQ", "queues"), broker.depth("open", "queues")), (6, 1))
    returned = broker.cli("dlq", "return", "--range", "4..6", "--user", "root", "--password", "p")
    assert "no permission to send to the reply-to" in returned.stderr
    assert (broker.depth("closed", "queues"), broker.depth("open", "queues")) == (0, 2)


@pytest.mark.parametrize("kind", ["shared", "exclusive"])
def test_an_edit_for_a_named_object_must_fit_its_channel(broker, kind):
    broker.channels("orders", retention="interest", max_message_size=500)
    broker.object("orders", "billing", type=kind)
    broker.connect().sender("orders").send("bad", durable=True)
    reject(broker, broker.connect().receiver("orders::billing"))
    assert resend(broker.api, "DLQ", body="x" * 600).code == "MSG_TOO_BIG"
    assert resend(broker.api, "DLQ", body="x" * 100).status == 200


@pytest.mark.parametrize(("ttl", "seconds"), [("1h", 3600), ("0s", None)])
def test_a_new_time_to_live_moves_the_absolute_expiry(broker, ttl, seconds):
    broker.queues("orders")
    client = broker.connect()
    client.sender("orders").send("late", durable=True, ttl=600, expiry_time=time.time() + 600)
    reject(broker, client.receiver("orders"))
    client.close()
    assert resend(broker.api, "DLQ", ttl=ttl).status == 200
    expected = time.time() + seconds if seconds else 0
    assert broker.connect().receiver("orders").receive().wire.expiry_time == pytest.approx(expected, abs=120)


def test_a_number_that_overflows_a_float_is_refused(broker):
    broker.queues("orders")
    broker.connect().sender("orders").send("text", properties={"ratio": float32(0.5), "wide": 0.5})
    assert [resend(broker.api, "orders", properties=edit).code for edit in ({"ratio": 1e300}, {"wide": "1e999"})] == ["BAD_VALUE"] * 2
    assert resend(broker.api, "orders", properties={"ratio": "inf", "wide": 1e300}).status == 200


def test_the_command_reads_standard_input_keeps_typed_text_and_names_a_copy(broker):
    broker.queues("orders")
    client = broker.connect()
    client.sender("orders").send("bad", properties={"rate": "0.1", "ratio": 0.1})
    reject(broker, client.receiver("orders"))
    client.close()
    edits = "--body - -p rate=0.0000001 -p ratio=0.0000001 -p added=0.0000001"
    done = broker.shell(f"printf 'a\\r\\nb\\n' | postroad dlq repair 1 {edits} --url http://127.0.0.1:{broker.http_port}")
    assert done.stdout == "1 resent\n", done.stderr
    repaired = broker.connect().receiver("orders").receive()
    assert (repaired.body, repaired.properties) == ("a\r\nb\n", {"rate": "0.0000001", "ratio": 1e-7, "added": 1e-7})
    broker.connect().sender("DLQ").send("from an application")
    assert "not a dead letter, so it stays in 'DLQ'" in broker.cli("dlq", "repair", "2", "--to", "orders").stdout


@pytest.mark.parametrize("edit", [{"priority": 9}, {"ttl": "1h"}])
def test_an_edit_of_the_header_is_refused_if_the_object_would_get_the_original_event(broker, edit):
    broker.channels("orders")
    broker.object("orders", "billing")
    broker.connect().sender("orders").send("bad", durable=True, priority=4)
    receiver = broker.connect().receiver("orders::billing")
    reject(broker, receiver)
    assert (resend(broker.api, "DLQ", **edit).code, broker.depth("DLQ", "queues")) == ("ILLEGAL_STATE", 1)
    assert resend(broker.api, "DLQ", priority=4).status == 200
    assert receiver.receive().body == "bad"


def test_a_new_body_has_no_content_encoding(broker):
    broker.queues("orders")
    broker.connect().sender("orders").send(b"\x1f\x8b", inferred=True, content_encoding="gzip")
    assert [resend(broker.api, "orders", **edit).status for edit in ({"properties": {"n": 1}}, {"body": "plain"})] == [200, 200]
    events = broker.api.must("GET", "queues", "orders", "browse")["items"]
    assert [event.get("headers", {}).get("content_encoding") for event in events] == ["gzip", "gzip", None]


def test_an_empty_property_name_is_refused(broker):
    broker.queues("orders")
    broker.connect().sender("orders").send("text")
    assert resend(broker.api, "orders", properties={"": "x"}).code == "BAD_VALUE"


def test_a_new_property_is_typed_as_the_help_says(broker):
    broker.queues("orders")
    client = broker.connect()
    client.sender("orders").send("text")
    receiver = client.receiver("orders")
    reject(broker, receiver)
    assert broker.cli("dlq", "repair", "1", "-p", "a=10.50", "-p", "b=10.5", "-p", "c='7'").returncode == 0
    assert receiver.receive().properties == {"a": "10.50", "b": 10.5, "c": "7"}
    assert "would lose characters, such as 10.50" in " ".join(broker.cli("dlq", "repair", "--help").stdout.split())


@pytest.mark.parametrize("command", [("retry", "--all"), ("repair", "1", "-p", "n=1"), ("forward", "orders", "--all")])
def test_the_absolute_expiry_follows_the_restored_time_to_live(broker, command):
    broker.queues("orders")
    client, end = broker.connect(), time.time() + 600
    client.sender("orders").send("late", durable=True, expiry_time=end)
    reject(broker, client.receiver("orders"))
    client.close()
    # The dead letter must be read from disk.
    broker.restart()
    assert broker.cli("dlq", *command).returncode == 0
    broker.restart()
    (event,) = broker.api.must("GET", "queues", "orders", "browse")["items"]
    assert int(event["headers"]["absolute_expiry_time"]) == event["expires"] > end * 1000
    proves("DLQ-4")


def test_a_retry_removes_the_absolute_expiry_of_an_expired_message(broker):
    broker.queues("orders", expiry_queue="DLQ")
    broker.connect().sender("orders").send("late", durable=True, expiry_time=time.time() + 0.3)
    eventually(lambda: broker.depth("DLQ", "queues"), 1)
    assert broker.cli("dlq", "retry", "--all").returncode == 0
    assert broker.connect().receiver("orders").receive().wire.expiry_time == 0


@pytest.mark.parametrize(("kind", "retention", "moves"), [
    ("exclusive", "log", False), ("exclusive", "interest", True), ("shared", "log", True),
])
def test_a_named_object_gets_back_a_message_with_an_absolute_expiry(broker, kind, retention, moves):
    broker.channels("orders", retention=retention)
    broker.object("orders", "billing", type=kind)
    broker.connect().sender("orders").send("late", durable=True, expiry_time=time.time() + 600)
    receiver = broker.connect().receiver("orders::billing")
    before = reject(broker, receiver).wire.expiry_time
    receiver.client.close()
    assert broker.cli("dlq", "retry", "--all").returncode == 0
    broker.restart()
    assert (broker.connect().receiver("orders::billing").receive().wire.expiry_time > before) == moves

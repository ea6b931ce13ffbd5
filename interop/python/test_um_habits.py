"""What applications of Universal Messaging rely on: names with a leading slash, a start in the past, and serial durables."""

import json

import pytest

from harness import Refused, eventually, proves
from harness.rest import Rest
from harness.stomp import Program

USERS = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n[[user]]\nname = "app"\npassword = "p"\ngroups = []\n'


def test_a_channel_and_a_queue_answer_to_their_names_with_a_slash(make_broker):
    broker = make_broker(auto_create=True)
    broker.channels("shop/orders")
    broker.queues("shop/q")
    client, stomp = broker.connect(), Program(broker)
    for kind, name, command in [("topic", "/shop/orders", "publish"), ("queue", "/shop/q", "send")]:
        receiver = client.receiver(name, capability=kind)
        client.sender(name, capability=kind).send("amqp")
        client.sender(None).send("relay", address=f"{kind}://{'/' if kind == 'queue' else ''}{name}")
        stomp.send(f"/{kind}/{name}", "stomp")
        broker.api.must("POST", "messages", body={"to": f"topic://{name}" if kind == "topic" else name, "body": "rest"})
        assert broker.cli(command, name, "cli").returncode == 0
        assert len(receiver.accept(5)) == 5
    assert broker.depth("shop/orders") == 5
    broker.api.must("PATCH", "queues", "/shop/q", body={"capacity": 7})
    assert json.loads(broker.cli("queue", "show", "/shop/q", "--json").stdout)["capacity"] == 7
    names = [store["name"] for kind in ("queues", "channels") for store in broker.api.must("GET", kind)["items"]]
    assert [name for name in names if "shop" in name] == ["shop/q", "shop/orders"]
    proves("ADR-20")


def test_a_name_that_exists_with_its_slash_keeps_its_meaning(make_broker):
    broker = make_broker(auto_create=True)
    client = broker.connect()
    subscriber = client.receiver("/news", capability="topic")
    broker.queues("/q", "q")
    broker.channels("news")
    client.sender("/q").send("x")
    client.sender("/news", capability="topic").send("y")
    assert subscriber.accept(1) == ["y"]
    assert (broker.depth("/q", "queues"), broker.depth("q", "queues"), broker.depth("news")) == (1, 0, 0)


def test_a_slash_or_a_start_does_not_evade_a_deny(make_broker):
    broker = make_broker(USERS)
    broker.api.login = ("root", "r")
    broker.queues("pay")
    broker.channels("hr")
    rights = ["send", "receive", "browse", "manage"]
    entries = {"all": {"allow": rights}, "queue": {"queue": "pay", "deny": rights}, "topic": {"topic": "hr", "deny": rights}}
    for name, entry in entries.items():
        broker.api.must("PUT", "authorities", name, body={"who": "user:app", **entry})
    client, app = broker.connect(user="app", password="p"), Rest(broker.http_port)
    app.login = ("app", "p")
    for attach, name, kind in [(client.sender, "/pay", "queue"), (client.receiver, "/pay", "queue"), (client.sender, "/hr", "topic"),
                               (client.receiver, "/hr", "topic"), (client.receiver, "/hr;start-event-id=1", "topic")]:
        with pytest.raises(Refused, match="lacks the permission"):
            attach(name, capability=kind)
    for answer in [app.call("POST", "messages", body={"to": to, "body": "x"}) for to in ("/pay", "topic:///hr")] + [
            app.call(method, "queues", "/pay", body=body) for method, body in [("DELETE", None), ("PUT", {})]]:
        assert answer.code == "NOT_AUTHORIZED"


def test_a_subscriber_names_its_start_and_reads_event_ids(broker):
    broker.channels("rates")
    broker.queues("Q")
    client = broker.connect("app")
    sender = client.sender("rates")

    def newest_arrival():
        return broker.api.must("GET", "channels", "rates", "browse", query="?max=1000")["items"][-1]["arrived"]

    sender.send("old", properties={"own": 1})
    time = newest_arrival() + 1
    eventually(lambda: (sender.send("x"), newest_arrival() >= time)[1], True)
    last = broker.depth("rates")

    def first_id(address, **options):
        return client.receiver(address, **options).receive().properties["postroad_event_id"]

    assert client.receiver("rates;start-event-id=all").receive().properties == {"own": 1, "postroad_event_id": 1}
    assert first_id("rates;start-event-id=2", capability="topic", name="mine", durable=True) == 2
    assert first_id(f"/rates;start-time={time}", capability="topic") == last
    stomp = Program(broker)
    stomp.subscribe("/topic/rates;start-event-id=2")
    assert stomp.receive().headers["postroad_event_id"] == "2"
    fresh = client.receiver("rates;start-event-id=new")
    sender.send("new")
    assert fresh.receive().properties == {"postroad_event_id": last + 1}
    for flags, expected in [(["--start-event-id", "2"], 2), (["--start-time", "2001-01-01T00:00:00Z"], 1)]:
        assert f'"postroad_event_id":{expected}' in broker.cli("subscribe", "rates", "-n", "1", "--json", *flags).stdout.replace(" ", "")
    for address, reason in [("rates;start-event-id=x", "BAD_ADDRESS"), ("rates;start-time=-1", "BAD_ADDRESS"),
                            ("Q;start-event-id=1", "CHANNEL_NOT_FOUND"), ("rates;start-time=1::object", "BAD_ADDRESS")]:
        with pytest.raises(Refused) as refused:
            client.receiver(address)
        assert refused.value.reason == reason
    proves("NO-30")


def test_the_consumers_of_a_serial_object_take_turns_in_order(make_broker):
    broker = make_broker()
    broker.channels("orders")
    broker.object("orders", "billing", type="serial")
    client = broker.connect()
    one, other = client.receiver("orders::billing", credit=10), client.receiver("orders::billing", credit=10)
    client.sender("orders").send_all(range(6))
    for number, (active, idle) in enumerate([(one, other), (other, one)] * 2):
        message = active.receive()
        client.round_trip()
        assert (message.body, active.link.queued, idle.link.queued) == (number, 0, 0)
        message.accept()
    assert one.receive().body == 4
    one.detach()
    assert [message.body for message in other.take(2)] == [4, 5]
    proves("PR-1")

"""Indirect routes to messages need the permissions of direct ones (AU-28)."""

import json

import pytest

from harness import Client, Refused, eventually, proves
from harness.mqtt import Device
from harness.ports import free_ports
from harness.rest import Rest

ALL = ["send", "receive", "browse", "manage", "view"]
CONFIG = """
[[virtual_topic]]
[[user]]
name = "root"
groups = ["admin"]
password = "p"
[[user]]
name = "pay"
password = "p"
groups = []
"""


@pytest.fixture
def site(make_broker):
    """A broker whose `team` is the REST client of the user `pay`, and whose `let` gives that user an entry."""
    (port,) = free_ports(1)
    listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n'
    broker = make_broker(CONFIG + listener, auto_create=True)
    broker.dialect_port = port
    broker.api.login = ("root", "p")
    broker.team = Rest(broker.http_port)
    broker.team.login = ("pay", "p")
    broker.let = lambda name, **entry: broker.api.must("PUT", "authorities", name, body={"who": "user:pay", **entry})
    broker.let("own", queue="pay.>", allow=ALL)
    return broker


def test_the_queue_of_a_virtual_topic_needs_receive_on_the_topic(site):
    site.let("queues", queue="Consumer.pay.>", allow=ALL)
    site.let("topics", topic="VirtualTopic.pay.>", allow=["receive"])
    for team, status in (("pay", 2), ("hr", 4)):
        queue = f"Consumer.pay.VirtualTopic.{team}"
        assert site.team.call("PUT", "queues", f"{queue}.defined", body={}).status // 100 == status
        assert site.team.call("POST", "messages", body={"to": f"queue://{queue}.sent"}).status // 100 == status
        site.queues(f"{queue}.existing", "pay.gone")
        assert site.team.call("PATCH", "queues", f"{queue}.existing", body={"ttl": "1s"}).status // 100 == status
        site.team.must("POST", "messages", body={"to": f"{queue}.existing"})
        site.team.must("POST", "queues", f"{queue}.existing", "purge", body={})
        site.team.must("POST", "messages", body={"to": "pay.gone"})
        site.team.must("DELETE", "queues", "pay.gone", query="?discard=true")
        number = site.team.must("GET", "deleted")["items"][0]["number"]
        assert site.team.call("POST", "deleted", number, "undelete", query=f"?name={queue}.restored").status // 100 == status
    with pytest.raises(Refused):
        site.connect(user="pay", password="p").sender("Consumer.pay.VirtualTopic.hr.attached", capability="queue")
    names = [it["name"] for it in site.api.must("GET", "queues")["items"]]
    assert [name for name in names if ".hr." in name] == ["Consumer.pay.VirtualTopic.hr.existing"]
    proves("VT-5", "AU-28")


def test_a_selector_needs_the_permission_to_read(site):
    site.queues("hr.in")
    site.channels("hr")
    site.object("hr", "o")
    site.let("queue", queue="hr.in", allow=["manage"])
    site.let("channel", topic="hr", allow=["manage"])
    guess = {"filter": "salary > 9000"}
    requests = [
        ("POST", "queues/hr.in/purge", guess),
        ("POST", "queues/hr.in/purge?dry_run=true", guess),
        ("POST", "queues/hr.in/purge", {"filter": "JMSMessageID = '' OR salary = '9000'"}),
        ("POST", "channels/hr/purge", guess),
        ("POST", "channels/hr/named-objects/o/purge", guess),
        ("PUT", "channels/hr/named-objects/new", {"selector": guess["filter"]}),
        ("POST", "dead-letters", {"queue": "hr.in", "action": "retry", **guess}),
    ]

    def statuses():
        return [site.team.raw(method, f"/api/v1/{path}", body).status // 100 for method, path, body in requests]

    assert statuses() == [4] * len(requests)
    for selection in ({}, {"filter": "JMSMessageID = 'm'"}):
        site.team.must("POST", "queues", "hr.in", "purge", body=selection)
    site.let("queue", queue="hr.in", allow=["manage", "browse"])
    site.let("channel", topic="hr", allow=["manage", "browse"])
    assert statuses() == [2] * len(requests)


def test_messages_are_not_expired_into_a_queue_that_their_manager_reads(site):
    site.queues("pay.expired")
    site.queues("hr.in", expiry_queue="pay.expired")
    site.let("queue", queue="hr.in", allow=["manage"])
    assert site.team.call("PATCH", "queues", "hr.in", body={"ttl": "1s"}).status == 403
    site.team.must("PATCH", "queues", "hr.in", body={"max_priority": 5})


def test_naming_a_future_queue_as_dead_letter_queue_does_not_remove_its_ttl(site):
    site.api.must("PUT", "policies", "hr", body={"queue": "hr.>", "ttl": "1h"})
    site.let("send", queue=">", allow=["send"])
    assert site.team.call("PUT", "queues", "pay.in", body={"dead_letter_queue": "hr.future"}).status == 403
    site.team.must("PUT", "queues", "pay.in", body={"dead_letter_queue": "shared.future"})


def test_only_its_creator_and_administrators_browse_a_temporary_queue(site):
    site.let("all", allow=["view", "browse"])
    for owner, status in (("root", 403), ("pay", 200)):
        replies = site.connect(user=owner, password="p").receiver(None, dynamic=True)
        name = replies.link.remote_source.address.split("@")[0]
        assert site.team.call("GET", "queues", name, "browse").status == status
        site.api.must("GET", "queues", name, "browse")
    proves("AU-16")


def test_a_stopped_subscription_raises_an_alarm_and_is_named_by_upgrade_check(site):
    site.queues("hr.in")
    site.let("topics", topic="status.>", allow=["receive"])
    site.let("queue", queue="hr.in", allow=["send", "receive"])
    with Client(site.dialect_port, user="pay", password="p") as client:
        client.receiver("status.x::hr.in")

    def alarms():
        return [it["object"] for it in site.api.must("GET", "overview")["alarms"] if it["code"] == "SUBSCRIPTION_STOPPED"]

    site.let("queue", queue="hr.in", allow=["receive"])
    eventually(alarms, ["status.x::hr.in"])
    site.stop()
    report = site.cli("upgrade", "check", str(site.data), "--config", str(site.config), "--json")
    assert [it["name"] for it in json.loads(report.stdout)["stopped"]] == ["status.x::hr.in"]
    site.start()
    eventually(alarms, ["status.x::hr.in"])
    site.let("queue", queue="hr.in", allow=["send", "receive"])
    eventually(alarms, [])
    proves("AU-9")


def test_a_recreated_user_inherits_no_session_and_no_subscription(site):
    site.api.must("PUT", "authorities", "all", body={"who": "anyone", "allow": ["send", "receive"]})
    site.api.must("PUT", "users", "jo", body={"password": "first", "groups": []})
    device = Device(site.mqtt_port, "phone", clean=False, expiry=3600, user="jo", password="first")
    device.connect()
    device.subscribe("private/#")
    device.leave()
    with Client(site.amqp_port, "laptop", user="jo", password="first") as client:
        client.receiver("private/+", name="mail", capability="topic", durable=True, credit=0)
    site.api.must("POST", "messages", body={"to": "topic://private/x", "body": "for the first jo"})
    site.api.must("DELETE", "users", "jo")
    site.restart()
    site.api.must("PUT", "users", "jo", body={"password": "second", "groups": []})
    with pytest.raises(Refused, match="belongs to another user"):
        site.connect("laptop", user="jo", password="second").receiver("private/+", name="mail", capability="topic", durable=True)
    assert [it["backlog"] for it in site.api.must("GET", "subscriptions")["items"] if it["name"] == "mail"] == [1]
    device = Device(site.mqtt_port, "phone", clean=False, expiry=3600, user="jo", password="second")
    device.connect()
    device.subscribe("end")
    device.publish("end", "first message")
    assert device.receive().payload == b"first message"
    proves("USR-5")


def test_a_manager_with_a_deny_gets_no_export(site):
    site.let("broker", allow=["manage"])
    assert site.team.call("GET", "config", "export").status == 200
    site.let("hr", queue="hr.>", deny=["view"])
    assert site.team.call("GET", "config", "export").code == "NOT_AUTHORIZED"


def test_the_subscriptions_of_a_deleted_user_keep_the_entries_for_its_name(site):
    site.api.must("PUT", "topics", "t", body={})
    for user in ("jo", "al"):
        site.api.must("PUT", "users", user, body={"password": "p", "groups": []})
        site.api.must("PUT", "authorities", user, body={"who": f"user:{user}", "topic": "t", "allow": ["receive"]})
    jo, al = (Device(site.mqtt_port, user, user=user, password="p") for user in ("jo", "al"))
    for device in (jo, al):
        device.connect()
        device.subscribe("$share/group/t/x")
    jo.leave()
    site.api.must("DELETE", "users", "jo")
    site.api.must("POST", "messages", body={"to": "topic://t/x", "body": "for the group"})
    assert al.receive().payload == b"for the group"


def test_a_subscription_that_may_receive_nothing_raises_an_alarm(site):
    def alarms():
        return [it["object"] for it in site.api.must("GET", "overview")["alarms"] if it["code"] == "SUBSCRIPTION_STOPPED"]

    site.api.must("PUT", "topics", "t", body={})
    site.let("topic", topic="t", allow=["receive"])
    with Client(site.amqp_port, "laptop", user="pay", password="p") as client:
        client.receiver("t/#", name="mail", capability="topic", durable=True)
    site.api.must("DELETE", "authorities", "topic")
    site.api.must("POST", "messages", body={"to": "topic://t/x"})
    eventually(alarms, ["t/#::mail"])
    site.let("topic", topic="t", allow=["receive"])
    eventually(alarms, [])


@pytest.mark.parametrize("by", ["reload", "restart"])
def test_a_user_that_returns_to_the_file_with_another_password_inherits_no_subscription(site, by):
    def apply(text):
        site.config.write_text(text)
        site.restart() if by == "restart" else site.api.must("POST", "config", "reload")

    def subscribe(user, password="p"):
        with Client(site.amqp_port, user, user=user, password=password) as client:
            client.receiver("private/+", name="mail", capability="topic", durable=True, credit=0)

    site.api.must("PUT", "authorities", "all", body={"who": "anyone", "allow": ["receive"]})
    without = site.config.read_text()
    with_jo = without + '\n[[user]]\nname = "jo"\npassword = "p"\ngroups = []\n'
    apply(with_jo)
    subscribe("jo")
    subscribe("pay")
    apply(without)
    apply(with_jo.replace('"jo"\npassword = "p"', '"jo"\npassword = "other"'))
    with pytest.raises(Refused, match="belongs to another user"):
        subscribe("jo", "other")
    subscribe("pay")


def test_a_recreated_user_inherits_no_network_subscription(site):
    def subscribe():
        with Client(site.amqp_port, "laptop", user="jo", password="p") as client:
            client.receiver("private/+", name="mail", capability="topic", durable=True, credit=0)

    site.api.must("PUT", "topics", "private", body={"subscriptions": "network"})
    site.api.must("PUT", "authorities", "all", body={"who": "anyone", "allow": ["receive"]})
    site.api.must("PUT", "users", "jo", body={"password": "p", "groups": []})
    subscribe()
    site.api.must("DELETE", "users", "jo")
    site.restart()
    site.api.must("PUT", "users", "jo", body={"password": "p", "groups": []})
    with pytest.raises(Refused, match="belongs to another user"):
        subscribe()
    site.api.must("DELETE", "subscriptions", "private/+", "client:laptop", "mail", query="?discard=true")
    subscribe()
    subscribe()

"""Changes of configuration: permissions and audit records of a plan, leftovers, and users that return."""

import json

import pytest

from harness import Cluster, Refused, eventually, proves
from harness.bridges import await_bridge, define
from harness.cluster import FAILOVER_S
from harness.mqtt import Device
from harness.users import PASSWORD, user

JOIN = """
[[channel]]
name = "orders"
retention = "interest"
[[queue]]
name = "billing"
capacity = 1
[[join]]
name = "old"
source = "orders"
destination = "billing"
"""


def secured(make_broker, config="", words=()):
    broker = make_broker(user("admin") + config, list(words))
    broker.api.login = ("admin", PASSWORD)
    return broker


def reload(broker, query=""):
    return broker.api.must("POST", "config", "reload", query=query)


def alarms(broker, code):
    return [it["object"] for it in broker.api.must("GET", "overview")["alarms"] if it["code"] == code]


@pytest.mark.parametrize(
    ("edited", "count"), [(JOIN.replace("old", "new"), 8), (JOIN.partition("[[join]]")[0], 5)], ids=["renamed", "removed"]
)
def test_a_join_that_leaves_the_file_forwards_only_its_backlog_and_is_not_overtaken(make_broker, edited, count):
    broker = make_broker(JOIN)
    broker.connect().sender("orders").send_all(range(5), durable=True)
    broker.configure(edited)
    client = broker.restart().restart().connect()
    client.sender("orders").send_all(range(5, 8), durable=True)
    eventually(lambda: alarms(broker, "BACKLOG_KEPT"), ["old"])
    receiver = client.receiver("billing")
    assert [int(receiver.accept(1)[0]) for _ in range(count)] == list(range(count))
    eventually(lambda: broker.api.call("GET", "joins", "old").status, 404)
    assert receiver.drain() == [] and broker.api.must("GET", "config", "diff", query="?last_read=true")["items"] == []


def test_a_kept_join_holds_no_later_events(make_broker):
    broker = make_broker(JOIN)
    broker.connect().sender("orders").send_all(range(5), durable=True)
    eventually(lambda: broker.depth("orders"), 4)
    broker.configure(JOIN.partition("[[join]]")[0])
    client = broker.restart().connect()
    client.sender("orders").send_all(range(5, 50), durable=True)
    eventually(lambda: broker.depth("orders"), 4)
    receiver = broker.restart().connect().receiver("billing")
    assert [int(receiver.accept(1)[0]) for _ in range(5)] == list(range(5))
    eventually(lambda: broker.api.call("GET", "joins", "old").status, 404)


def test_a_lower_ttl_counts_the_events_that_only_a_join_keeps(make_broker):
    broker = make_broker(JOIN.replace('retention = "interest"', "capacity = 1\nhonour_capacity = false") + "enabled = false\n")
    broker.connect().sender("orders").send_all(range(5), durable=True)
    broker.config.write_text(broker.config.read_text().replace("honour_capacity", 'ttl = "1ms"\nhonour_capacity'))
    eventually(lambda: max(it["messages"] for it in reload(broker, "?dry_run=true&discard=true")["discards"]), 5)


def test_taking_over_the_backlog_of_a_bridge_needs_the_permission_to_receive_it(make_broker):
    def put(name, topics):
        rules = [{"filter": topics, "direction": "out"}]
        body = {"address": f"mqtt://127.0.0.1:{broker.mqtt_port}", "enabled": False, "topics": rules}
        return broker.api.call("PUT", "bridges", name, body=body)

    acl = '[[authority]]\nwho = "user:ops"\nallow = ["manage", "view"]\n[[authority]]\nwho = "user:ops"\ntopic = "hr"\ndeny = ["receive"]\n'
    broker = secured(make_broker, user("ops", "ops") + acl + '[[channel]]\nname = "hr"\n')
    assert put("b", "hr/#").status == 201
    broker.connect(user="admin", password=PASSWORD).sender("topic://hr/pay").send("secret", durable=True)
    broker.api.login = ("ops", PASSWORD)
    assert (put("own", "news/#").status, put("other", "hr/#").status) == (201, 403)
    body = {"topics": [{"filter": "news/#", "direction": "out"}]}
    assert broker.api.call("PATCH", "bridges", "b", body=body).code == "NOT_AUTHORIZED"


def test_a_changed_filter_of_a_bridge_keeps_a_deep_backlog_in_order(make_broker):
    near, far = make_broker(), make_broker(name="far")
    sender = near.connect().sender("topic://meters/7")
    sent = []
    for topics in ("meters/+", "meters/#", "#"):
        define(near, f"mqtt://127.0.0.1:{far.mqtt_port}", wait=False, enabled=False, topics=[{"filter": topics, "direction": "out"}])
        sent += [f"{topics} {n}" for n in range(700)]
        sender.send_all(sent[-700:], durable=True)
    await_bridge(near.restart(), waiting=len(sent))
    assert near.api.call("DELETE", "bridges", "far").code == "ILLEGAL_STATE"
    device = Device(far.mqtt_port)
    device.connect()
    device.subscribe("#", qos=1)
    near.api.must("POST", "bridges", "far", "start")
    assert device.take(len(sent)) == sent
    assert near.api.must("GET", "status")["named_objects"] == 1


@pytest.mark.parametrize("edit", ["remove", "narrow"])
def test_a_subscription_that_waits_for_capacity_keeps_its_backlog(broker, edit):
    broker.queues("q", "DLQ", capacity=1)
    client = broker.connect()
    client.sender("DLQ").send("full", durable=True)
    broker.api.must("PUT", "subscriptions", "s", body={"topic": "news/#", "to": "q"})
    client.sender("topic://news/eu").send_all("abc", durable=True)
    if edit == "remove":
        broker.api.must("DELETE", "subscriptions", "s")
    else:
        broker.api.must("PATCH", "subscriptions", "s", body={"topic": "news/us"})
    client.sender("topic://news/us").send("d", durable=True)
    broker.restart().queues("q", capacity=9)
    receiver = broker.connect().receiver("q")
    expected = list("abc" if edit == "remove" else "abcd")
    assert receiver.accept(len(expected)) == expected and receiver.drain() == []


def test_sync_needs_the_permissions_of_the_commands_and_hides_names(make_broker):
    acl = '[[authority]]\nwho = "user:ops"\nallow = ["manage", "view"]\n'
    acl += '[[authority]]\nwho = "user:ops"\nqueue = "hr.>"\ndeny = ["manage", "view"]\n'
    broker = secured(
        make_broker, user("ops", "ops") + acl + '[[queue]]\nname = "hr.pay"\n[[subscription]]\nname = "s"\ntopic = "t"\nto = "hr.pay"'
    )
    broker.api.must("PATCH", "queues", "hr.pay", body={"paused": True})
    broker.queues("other")
    broker.api.login = ("ops", PASSWORD)
    for query in ("?sync=true&dry_run=true", "?sync=true"):
        outcome = reload(broker, query)
        assert [it["code"] for it in outcome["refused"]] == ["NOT_AUTHORIZED"] and "hr.pay" not in str(outcome)
    assert broker.api.call("DELETE", "subscriptions", "s").code == "NOT_AUTHORIZED"
    broker.api.login = ("admin", PASSWORD)
    assert broker.show("queues", "hr.pay")["paused"] and broker.depth("other", "queues") == 0


def test_each_step_has_an_audit_record(make_broker):
    def records():
        return {(it["user"], it["resource"], it["count"]) for it in map(json.loads, log.read_text()[before:].splitlines())}

    broker = secured(make_broker, JOIN)
    broker.queues("first", "second")
    broker.api.must("PUT", "users", "shop", body={"groups": []})
    broker.api.must("POST", "messages", body={"to": "first", "body": "x"})
    log = broker.data / "audit.jsonl"
    before = len(log.read_text())
    reload(broker, "?sync=true&discard=true")
    assert records() >= {("admin", "queue://first", 1), *(("admin", it, None) for it in ("queue://first", "queue://second", "users/shop"))}
    broker.configure(user("admin"))
    broker.restart()
    eventually(lambda: ("the configuration file", "joins/old", None) in records())


def test_sync_replaces_a_definition_that_is_in_the_way(broker):
    broker.queues("x")
    broker.configure('[[queue]]\nname = "q"\n[[alias]]\nname = "x"\ntarget = "q"')
    outcome = reload(broker, "?sync=true")
    assert (outcome["refused"], sorted(it["name"] for it in outcome["created"])) == ([], ["q", "x"])


def test_an_operators_subscription_has_the_limits_of_filters(broker):
    for topic in ("#/a/" * 5, "a/" * 6000):
        assert broker.api.call("PUT", "subscriptions", "s", body={"topic": topic + "z", "to": "q"}).code == "BAD_TOPIC"


def test_sync_deletes_policies_in_one_step(broker):
    broker.queues("a.b")
    broker.api.must("PUT", "policies", "first", body={"queue": "a.b", "capacity": 9})
    broker.api.must("PUT", "policies", "second", body={"queue": ">", "capacity": 1, "honour_capacity": False})
    broker.connect().sender("a.b").send_all("abc", durable=True)
    broker.configure('[[queue]]\nname = "a.b"')
    assert [it["name"] for it in reload(broker, "?sync=true")["deleted"]] == ["first", "second"]
    assert broker.depth("a.b", "queues") == 3


@pytest.mark.parametrize("topic", ["", '[[topic]]\nname = "pay"\nsubscriptions = "network"\n'], ids=["local", "network"])
def test_only_the_same_credentials_get_a_removed_users_subscription(make_broker, topic):
    def restart_with(password):
        app = f'[[user]]\nname = "app"\ngroups = ["admin"]\npassword = "{password}"\n' if password else ""
        broker.configure(user("admin") + topic + app)
        broker.restart()

    def subscribe(password, name):
        return broker.connect(name, user="app", password=password).receiver("pay/#", capability="topic", name=name, durable=True)

    broker = secured(make_broker)
    for password in ("first", "second"):
        restart_with(password)
        subscribe(password, password).detach()
        broker.connect(user="admin", password=PASSWORD).sender("topic://pay/eu").send(password, durable=True)
        restart_with(None)
    for password, other in (("second", "first"), ("first", "second")):
        restart_with(password)
        assert subscribe(password, password).accept(1) == [password]
        with pytest.raises(Refused):
            subscribe(password, other)
        restart_with(None)
    proves("USR-6")


def test_a_user_is_recognised_after_the_key_of_the_fast_verifiers_is_deleted(make_broker):
    def subscribe():
        return broker.connect("c", user="app", password="p").receiver("pay/#", capability="topic", name="s", durable=True)

    app = '[[user]]\nname = "app"\ngroups = ["admin"]\npassword = "p"\n'
    broker = secured(make_broker, app)
    subscribe().detach()
    broker.connect(user="admin", password=PASSWORD).sender("topic://pay/eu").send("kept", durable=True)
    eventually((broker.data / "users.key").exists, False, 60)
    reload(broker)
    assert not (broker.data / "users.key").exists()
    for users in ("", app):
        broker.configure(user("admin") + users)
        broker.restart()
    assert subscribe().accept(1) == ["kept"]


def test_a_cluster_recognises_a_password_and_keeps_its_alarm_across_a_failover(make_broker, monkeypatch):
    def subscribe():
        return cluster.leader().connect("c", user="app", password="p").receiver("pay/#", capability="topic", name="s", durable=True)

    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", PASSWORD)
    config = JOIN + '[[user]]\nname = "app"\ngroups = ["admin"]\npassword = "p"\n'
    cluster = Cluster(lambda words: secured(make_broker, config, words))
    subscribe().detach()
    leader = cluster.leader()
    leader.connect(user="admin", password=PASSWORD).sender("topic://pay/eu").send("kept", durable=True)
    leader.configure(user("admin") + JOIN + "archive = true")
    assert [it["name"] for it in reload(leader)["refused"]] == ["old"]
    cluster.kill_leader()
    eventually(lambda: alarms(cluster.leader(), "DEFINITION_REFUSED"), [""], FAILOVER_S)
    reload(cluster.leader())
    assert subscribe().accept(1) == ["kept"]
    eventually(lambda: alarms(cluster.leader(), "DEFINITION_REFUSED"), [])


def test_a_password_works_with_and_without_its_line_end(make_broker, monkeypatch):
    monkeypatch.setenv("SECRET", "word\n")
    far = make_broker(
        '[[user]]\nname = "app"\ngroups = ["admin"]\npassword_env = "SECRET"\n'
        '[[user]]\nname = "A"\ngroups = ["admin"]\npassword = "word\\n"\nlink = true', name="far"
    )
    for password in ("word", "word\n"):
        far.connect(user="app", password=password).close()
    with pytest.raises(ConnectionError):
        far.connect(user="app", password="other\n")
    make_broker().link(far, auth={"user": "A", "password_env": "SECRET"})


@pytest.mark.parametrize(("kind", "kept"), [("mixed", 3), ("reliable", 0)])
def test_fetched_messages_are_persistent_unless_their_queue_is_not(make_broker, kind, kept):
    near, far = make_broker(), make_broker(name="far")
    near.queues("q", type=kind), far.queues("q")
    far.connect().sender("q").send_all("abc", durable=False)
    define(near, far.url, fetch=[{"from": "q"}])
    eventually(lambda: far.depth("q", "queues"), 0)
    assert near.restart().depth("q", "queues") == kept

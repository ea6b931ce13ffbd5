"""Indirect access: flows into a queue, internal queues, what a peer broker learns, and secrets."""

import json
import socket

import pytest

from harness import Client, Refused, eventually, proves
from harness.line import Line
from harness.mqtt import Device
from harness.ports import free_ports
from harness.rest import Rest

USERS = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n[[user]]\nname = "app"\npassword = "p"\ngroups = []\n'
NETWORK = '[[topic]]\nname = "SYSTEM.BASE.TOPIC"\nsubscriptions = "network"\n[[topic]]\nname = "hr"\n[[topic]]\nname = "news"\n'
STOPPED_BRIDGE = {"address": "amqp://127.0.0.1:1", "enabled": False}


@pytest.fixture
def make_site(make_broker):
    def make(config="", **options):
        (port,) = free_ports(1)
        listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n'
        broker = make_broker(USERS + listener + config, **options)
        broker.api.login = ("root", "r")
        broker.app = Rest(broker.http_port)
        broker.app.login = ("app", "p")
        broker.let = lambda name, who="user:app", **entry: broker.api.must("PUT", "authorities", name, body={"who": who, **entry})
        broker.dialect_client = lambda: Client(port, user="app", password="p")
        broker.send = lambda to, body="x": broker.api.must("POST", "messages", body={"to": to, "body": body})
        return broker

    return make


def test_a_consumer_directs_a_topic_into_a_queue_only_while_it_may_send_there(make_site):
    site = make_site()
    virtual = "Consumer.A.VirtualTopic.X"
    site.queues("PAY", virtual)
    site.let("reads", allow=["receive"])
    with site.dialect_client() as client:
        with pytest.raises(Refused, match="lacks the permission 'send'"):
            client.receiver("status::PAY")
        # The rule for virtual topics alone decides what fills its queues, whatever topic a consumer names.
        by_name = client.receiver(f"status::{virtual}", credit=1)
        site.send("topic://status", "not directed")
        site.send("topic://VirtualTopic.X", "named")
        assert by_name.receive().body == "named"
        site.let("sends", queue="PAY", allow=["send"])
        chosen = client.receiver("status::PAY", credit=5)
        site.send("topic://status", "allowed")
        assert chosen.receive().body == "allowed"
        site.api.must("DELETE", "authorities", "sends")
        site.send("topic://status", "revoked")
        site.send("PAY", "last")
        assert chosen.receive().body == "last"
    proves("AU-9")


def test_a_denied_send_stops_a_manager_of_the_broker(make_site):
    site = make_site()
    site.queues("closed", "open", "source")
    site.channels("events")
    site.let("manages", allow=["manage"])
    site.let("closed", queue="closed", deny=["send"])
    for to in ("closed", "open"):
        for method, path, body in [
            ("POST", "messages", {"to": to}),
            ("POST", "dead-letters", {"queue": "source", "action": "forward", "address": to}),
            ("PUT", "joins/j", {"source": "events", "destination": to}),
            ("PUT", "subscriptions/s", {"topic": "t", "to": to}),
            ("PUT", "aliases/a", {"target": to}),
            ("PUT", "bridges/b", {**STOPPED_BRIDGE, "fetch": [{"from": "far", "to": to}]}),
            ("PATCH", "queues/source", {"expiry_queue": to}),
            ("PATCH", "channels/events", {"dead_event_store": to}),
            ("PUT", "channels/events/named-objects/o", {"dead_letter_queue": to}),
        ]:
            answer = site.app.raw(method, f"/api/v1/{path}", body)
            assert answer.status in ([403] if to == "closed" else [200, 201]), (path, answer)


def test_a_denied_topic_stops_the_bridge_of_a_manager(make_site):
    site = make_site(NETWORK)
    site.let("manages", allow=["manage"])
    site.let("hr", topic="hr", deny=["send", "receive"])
    for topic, status in (("hr/pay", 403), ("#", 403), ("news/#", 201)):
        rules = [{"address": "mqtt://127.0.0.1:1", "topics": [{"filter": topic, "direction": way}]} for way in ("in", "out")]
        rules.append({"send": [{"from": f"topic://{topic}", "to": "far"}]})
        for number, rule in enumerate(rules):
            assert site.app.call("PUT", "bridges", f"b{number}", body={**STOPPED_BRIDGE, **rule}).status == status, rule


def test_a_team_neither_redirects_nor_finds_a_queue_that_it_is_denied(make_site):
    site = make_site()
    site.queues("pay.secret", "pay.mine", "hr.pay")
    site.api.must("PUT", "aliases", "pay.alias", body={"target": "hr.pay"})
    site.let("own", queue="pay.>", allow=["send", "receive", "browse", "manage", "view"])
    site.let("secret", queue="pay.secret", deny=["receive", "browse"])
    for setting in ("dead_event_store", "expiry_queue", "dead_letter_queue"):
        assert site.app.call("PATCH", "queues", "pay.secret", body={setting: "pay.mine"}).status == 403
        assert site.app.call("PATCH", "queues", "pay.mine", body={setting: "pay.secret"}).status == 200
    explained = {name: site.app.call("GET", "explain", query=f"?address={name}").status for name in ("pay.alias", "pay.mine")}
    assert explained == {"pay.alias": 403, "pay.mine": 200}


def test_an_operator_is_warned_of_an_inherited_session(make_broker):
    # A session from before authentication belongs to whoever gets its user's name.
    broker = make_broker()
    Device(broker.mqtt_port, "till", clean=False, expiry=600, user="kim", password="k").connect()
    broker.config.write_text(broker.config.read_text() + '\n[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "p"\n')
    broker.api.login = ("root", "p")
    broker.restart()
    assert "MQTT sessions" in str(broker.api.must("PUT", "users", "kim", body={"groups": []}))


def test_a_retry_needs_send_for_each_destination(make_site):
    site = make_site()
    site.queues("own.dead")
    site.queues("own.in", "other", dead_letter_queue="own.dead")
    site.let("own", queue="own.>", allow=["send", "manage"])
    for queue in ("own.in", "other"):
        site.send(queue)
        assert site.cli("receive", queue, "--count", "1", "--ack", "reject", "--user", "root", "--password", "r").returncode == 0
    retried = site.app.must("POST", "dead-letters", body={"queue": "own.dead", "action": "retry"})
    assert (retried["resent"], site.depth("own.in", "queues"), site.depth("other", "queues")) == (1, 1, 0)
    assert "lacks the permission 'send'" in retried["stuck"][0]["reason"]


def test_a_deleted_channel_keeps_its_permissions(make_site):
    site = make_site('[[topic]]\nname = "own"\n')
    rights = ["send", "browse", "manage", "view"]
    site.let("own", topic="own", allow=rights)
    for name, effect in (("own/secret", "deny"), ("single", "allow")):
        site.channels(name)
        site.let(effect, topic=name, **{effect: rights})
        site.send(name)
        site.api.must("DELETE", "channels", name, query="?discard=true")
    secret, single = site.api.must("GET", "deleted")["items"]
    assert site.app.must("GET", "deleted")["items"] == [single]
    assert site.app.call("POST", "deleted", secret["number"], "undelete", query="?name=own/copy").status == 403
    site.app.must("POST", "deleted", single["number"], "undelete")
    assert site.app.call("PUT", "channels", "single", "named-objects", "o", body={"topics": {"filter": "#"}}).status == 400


def test_internal_queues_have_the_permissions_of_their_content(make_site):
    site = make_site(NETWORK)
    site.queues("outbound", transmission=True)
    site.let("support", allow=["view", "browse"])
    assert site.app.call("GET", "queues", "outbound", "browse").status == 200
    site.let("hr", topic="hr", deny=["view", "browse"])
    client = site.connect("office", user="root", password="r")
    for number, topic in enumerate(["hr/pay", "#", "news/#"]):
        client.receiver(topic, name=f"s{number}", capability="topic", durable=True)
    internal = [queue["name"] for queue in site.api.must("GET", "queues")["items"] if queue["name"].startswith("$")]
    statuses = {name.split("/", 2)[2]: site.app.call("GET", "queues", name, "browse").status for name in internal}
    assert statuses == {"hr/pay": 403, "#": 403, "news/#": 200}
    assert "hr/pay" not in json.dumps(site.app.must("GET", "queues"))
    for name in ("outbound", "$kept/B", "$retain/B", "$repeat/B", "$way/B", "$full/q", "$join/j", "$reports"):
        assert site.app.call("GET", "queues", name, "browse").status == 403, name
    proves("AU-22")


def test_a_dotted_permission_covers_a_network_subscription(make_site):
    site = make_site(NETWORK)
    site.let("prices", topic="PRICE.>", allow=["receive"])
    site.let("secret", topic="PRICE.US.SECRET.>", deny=["receive"])
    with site.dialect_client() as client:
        client.receiver("topic://PRICE.EU.>", name="eu", durable=True)
        with pytest.raises(Refused, match="may not receive all"):
            client.receiver("topic://PRICE.US.>", name="us", durable=True)


def test_a_peer_learns_only_of_subscriptions_whose_topics_may_reach_it(make_site):
    inner, gateway, partner = (make_site(NETWORK, name=name) for name in ("inner", "gateway", "partner"))
    gateway.let("news", "user:partner", topic="news", allow=["send", "receive"])
    line = Line(gateway.amqp_port)
    heard = bytearray()
    line.seen = {"there": bytearray(), "back": heard}
    try:
        for caller, groups, port in ((inner, ["admin"], gateway.amqp_port), (partner, [], line.port)):
            user = gateway.api.must("PUT", "users", caller.name, body={"groups": groups, "brokers": [caller.name]})
            (caller.folder / "password").write_text(user["password"])
            auth = {"user": caller.name, "password_file": str(caller.folder / "password")}
            caller.api.must("PUT", "links", "gateway", body={"address": [f"amqp://127.0.0.1:{port}"], "auth": auth})
        for site in (inner, gateway):
            for topic in ("hr", "news"):
                user = f"{topic}-user"
                login = {"user": user, "password": site.api.must("PUT", "users", user, body={"groups": ["admin"]})["password"]}
                site.connect(f"{topic}-client-{site.name}", **login).receiver(f"{topic}/x", name="n", capability="topic", durable=True)
                for suffix, expiry in (("gone", 0), (site.name, 600)):
                    device = Device(site.mqtt_port, f"{topic}-device-{suffix}", clean=False, expiry=expiry, **login)
                    device.connect()
                    device.subscribe(f"{topic}/y")
                    device.leave()
            eventually(lambda site=site: f"$client/news-device-{site.name}".encode() in heard)
        assert [name for name in (b"hr-user", b"hr-client", b"hr-device") if name in heard] == []
        gateway.let("hr", "user:partner", topic="hr", allow=["send", "receive"])
        eventually(lambda: "hr-client-inner" in json.dumps(partner.api.must("GET", "subscriptions")))
        eventually(lambda: b"$client/hr-device-inner" in heard)
    finally:
        line.close()
    proves("AU-24")


def test_a_partner_that_is_linked_to_two_brokers_learns_no_user(make_site):
    inner, east, west, partner = (make_site(NETWORK, name=name) for name in ("inner", "east", "west", "partner"))
    lines = []
    try:
        for caller, called in ((inner, east), (east, west), (partner, east), (partner, west)):
            groups = [] if caller is partner else ["admin"]
            user = called.api.must("PUT", "users", caller.name, body={"groups": groups, "brokers": [caller.name]})
            (caller.folder / called.name).write_text(user["password"])
            lines.append(Line(called.amqp_port))
            lines[-1].seen = {"there": bytearray(), "back": bytearray()}
            auth = {"user": caller.name, "password_file": str(caller.folder / called.name)}
            called.let("news", "user:partner", topic="news", allow=["send", "receive"])
            caller.api.must("PUT", "links", called.name, body={"address": [lines[-1].url], "auth": auth})
            eventually(lambda caller=caller, called=called: caller.api.must("GET", "links", called.name)["state"], "running")
        for topic in ("hr", "news"):
            user = f"{topic}-user"
            login = {"user": user, "password": inner.api.must("PUT", "users", user, body={"groups": ["admin"]})["password"]}
            inner.connect(f"{topic}-client", **login).receiver(f"{topic}/x", name="n", capability="topic", durable=True)
        eventually(lambda: "news-client" in json.dumps(partner.api.must("GET", "subscriptions")))
        eventually(lambda: "hr-client" in json.dumps(west.api.must("GET", "subscriptions")))
        heard = lines[2].seen["back"] + lines[3].seen["back"]
        assert [name for name in (b"news-user", b"hr-user", b"hr-client") if name in heard] == [b"news-user"]
    finally:
        for line in lines:
            line.close()


@pytest.mark.parametrize(
    "table",
    [
        '[proxy]\nurl = "http://user:s3cr3t@127.0.0.1"',
        '[proxy]\nurl = "http://user:a s3cr3t/?@127.0.0.1"',
        '[ldap]\nbind_password = "s3cr3t\\q"',
        '[ldap]\nbind_password = """\ns3cr3t\\q\n"""',
        '[ldap]\nurl = "ldap://jo:s3cr3t@127.0.0.1"',
        "[oauth]\nclient_secret = s3cr3t",
        '[[user]]\nname = "u"\npasword = "s3cr3t"',
        '[[user]]\nname = "u"\npassword "s3cr3t"',
        '[[link]]\nname = "l"\nauth = { user = 1, password = "s3cr3t" }',
        '[[link]]\nname = "l"\naddress = ["wss://127.0.0.1:0/?token=s3cr3t"]',
        '[[bridge]]\nname = "b"\naddress = "amqp://user:s3cr3t@127.0.0.1"',
    ],
)
def test_a_configuration_error_does_not_print_its_secret(make_broker, table):
    broker = make_broker(table, start=False)
    checked = broker.cli("check", str(broker.config))
    printed = checked.stdout + checked.stderr
    assert checked.returncode != 0 and "***" in printed and "s3cr3t" not in printed, printed


def test_a_token_in_a_url_is_shown_only_to_managers(make_site):
    site = make_site('[log]\nlevel = "debug"\n')
    site.queues("q")
    site.let("views", allow=["view"])
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        address = [f"ws://127.0.0.1:{closed.getsockname()[1]}/ws?token=s3cr3t"]
        site.api.must("PUT", "links", "l", body={"address": address})
        site.api.must("PUT", "bridges", "b", body={"address": address, "protocol": "amqp", "send": [{"from": "q"}]})
        eventually(lambda: any(link["reason"] for link in site.api.must("GET", "overview")["links"]))
        paths = ["links", "links/l", "bridges", "bridges/b", "overview", "network", "activity", "config/diff", "at/A/links"]
        shown = "".join(json.dumps(site.app.must("GET", *path.split("/"))) for path in paths) + site.tail(10_000)
        assert "/ws?***" in shown and "s3cr3t" not in shown
        assert site.api.must("GET", "links", "l")["address"] == address
        site.stop()
    proves("AU-25")


def test_a_user_changes_its_own_password_and_nothing_else(make_site):
    site = make_site()
    old = site.api.must("PUT", "users", "jo", body={})["password"]
    change = {"current": old, "password": "n3w-s3cr3t", "groups": ["admin"]}
    assert site.app.call("PUT", "session", "password", body=change).code == "DEFINED_IN_FILE"
    site.app.login = ("jo", old)
    assert site.app.call("PUT", "session", "password", body={**change, "current": "guess"}).status == 403
    site.app.must("PUT", "session", "password", body=change)
    assert site.app.call("GET", "session").status == 401
    site.app.login = ("jo", change["password"])
    assert site.app.call("GET", "users").status == 403
    assert "s3cr3t" not in site.tail() and old not in site.tail()
    login = f"--url {site.api.root} --user jo --password n3w-s3cr3t"
    assert site.shell(f"echo third | postroad user password --password-file - {login}").returncode == 0
    site.connect(user="jo", password="third")
    proves("USR-4")


def test_explain_access_names_the_deciding_entry(make_site):
    site = make_site()
    site.let("team", queue="pay.>", allow=["send", "view"])
    site.let("locked", queue="pay.locked", deny=["send"])
    for user, queue, code, text in [("app", "pay.in", 0, "'team'"), ("app", "pay.locked", 1, "'locked'"), ("root", "pay.in", 1, "'view'")]:
        done = site.cli("explain", "access", user, "send", queue, "--user", "app", "--password", "p")
        assert done.returncode == code and text in done.stdout + done.stderr, done


def test_a_channel_name_does_not_open_a_subscription_to_a_similar_topic(make_site):
    site = make_site()
    site.api.must("PUT", "topics", "pay", body={"topic_string": "pay"})
    site.let("team", topic="pay", allow=["view", "browse", "manage"])
    with Client(site.amqp_port, "other", user="root", password="r") as client:
        for name, topic in [("own", "pay/x"), ("foreign", "/pay/x")]:
            client.receiver(topic, capability="topic", name=name, durable=True).detach()
    assert site.app.call("DELETE", "subscriptions", "/pay/x", "client:other", "foreign").status == 403
    site.app.must("DELETE", "subscriptions", "pay/x", "client:other", "own", query="?discard=true")
    site.api.must("DELETE", "subscriptions", "/pay/x", "client:other", "foreign", query="?discard=true")


def test_a_denied_queue_pattern_covers_internal_queues(make_site):
    site = make_site(NETWORK)
    with Client(site.amqp_port, "other", user="root", password="r") as client:
        client.receiver("news", capability="topic", name="s", durable=True).detach()
    (queue,) = [item["name"] for item in site.api.must("GET", "queues")["items"] if item["name"].startswith("$subscription/")]
    site.let("browses", allow=["view", "browse"])
    site.app.must("GET", "queues", queue, "browse")
    site.let("no-queues", queue=">", deny=["browse"])
    assert site.app.call("GET", "queues", queue, "browse").status == 403


def test_a_drain_needs_send_on_its_queue(make_site):
    site = make_site()
    site.queues("open", "locked")
    site.let("operates", allow=["manage", "send"])
    site.let("locked", queue="locked", deny=["send"])
    statuses = [site.app.call("POST", "drain", body={"backlog": {"kind": "queue", "name": name}}).status for name in ("open", "locked")]
    assert statuses == [200, 403]

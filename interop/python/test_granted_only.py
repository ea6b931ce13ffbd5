"""Nobody has a permission that was not granted to them, and a restriction does not lapse by itself."""

import json
import tomllib

import pytest

from harness import Client, Refused, await_idle, eventually, proves
from harness.mqtt import Device
from harness.ports import free_ports
from harness.rest import Rest
from harness.users import PASSWORD, user

BASE = "SYSTEM.BASE.TOPIC"


@pytest.fixture
def site(make_broker):
    """A broker with the administrator `root` and the users `jo` and `al`. Its `let` writes an entry, by default for `jo`."""
    broker = make_broker(user("root") + user("jo", "staff") + user("al", "staff"))
    broker.api.login = ("root", PASSWORD)
    broker.let = lambda name, who="user:jo", **entry: broker.api.must("PUT", "authorities", name, body={"who": who, **entry})
    return broker


def login(broker, name, container=None):
    return Client(broker.amqp_port, container, user=name, password=PASSWORD)


def rest(broker, name):
    api = Rest(broker.http_port)
    api.login = (name, PASSWORD)
    return api


def may(broker, name, right, on):
    return broker.api.must("GET", "explain", "right", query=f"?user={name}&right={right}&on={on}")["allowed"]


def assert_refused(action, *arguments, **options):
    with pytest.raises(Refused) as refused:
        action(*arguments, **options)
    assert refused.value.reason == "NOT_AUTHORIZED"


def create(broker, name):
    broker.api.must("PUT", "users", name, body={"password": PASSWORD})


def apply(broker, text, by="reload"):
    broker.config.write_text(text)
    broker.restart() if by == "restart" else broker.api.must("POST", "config", "reload")


def test_a_user_of_the_file_needs_groups(make_broker):
    broker = make_broker('[[user]]\nname = "admin"\npassword = "p"\n')
    broker.api.login = ("admin", "p")
    broker.config.write_text(broker.config.read_text() + '\n[[user]]\nname = "shop"\npassword = "p"\n')
    assert broker.api.call("POST", "config", "reload").status // 100 == 4
    assert [(it["name"], it["groups"]) for it in broker.api.must("GET", "users")["items"]] == [("admin", ["admin"])]
    broker.stop()
    for command in (["check"], ["serve", "--config"], ["upgrade", "check", str(broker.data), "--config"]):
        done = broker.cli(*command, str(broker.config))
        assert done.returncode != 0 and all(part in done.stdout + done.stderr for part in ("MISSING_KEY", "'shop'", "groups = []"))
    proves("AU-1")


@pytest.mark.parametrize("restart", [None, "kill", "stop"])
def test_a_new_user_gets_only_the_restrictions_of_a_deleted_one(site, restart):
    site.let("all", "anyone", queue="hr.>", allow=["send"])
    create(site, "shop")
    site.let("orders", "user:shop", queue="orders", allow=["send"])
    site.let("mixed", "user:shop", queue="hr.pay", allow=["view"], deny=["send"])
    site.let("connect", "user:shop", allow=["connect"])
    site.let("again", "user:shop", queue="returns", allow=["send"])
    site.api.must("DELETE", "users", "shop")
    site.let("again", "user:shop", queue="returns", allow=["send"])
    site.let("orders", "user:shop", queue="orders", allow=["send"], deny=["browse"])
    if restart:
        site.restart(restart)
    create(site, "shop")
    asked = [("send", "orders"), ("view", "hr.pay"), ("send", "hr.pay"), ("send", "hr.open"), ("send", "returns")]
    assert [may(site, "shop", *it) for it in asked] == [False, False, False, True, True]
    for name in ("shop", "jo"):
        with pytest.raises((Refused, ConnectionError)):
            site.connect(user=name, password=PASSWORD)
    proves("USR-7")


@pytest.mark.parametrize("by", ["reload", "restart"])
def test_a_user_of_the_file_gets_its_entries_back_only_with_the_same_credentials(site, by):
    without = site.config.read_text() + '\n[[authority]]\nwho = "user:shop"\nqueue = "of.file"\nallow = ["send"]\n'
    apply(site, without + user("shop", "shops"), by)
    site.let("orders", "user:shop", queue="orders", allow=["send"])
    for table, is_same in ((user("shop", "shops"), True), ('[[user]]\nname = "shop"\npassword = "other"\ngroups = []\n', False)):
        apply(site, without, by)
        apply(site, without + table, by)
        assert [may(site, "shop", "send", queue) for queue in ("orders", "of.file")] == [is_same, True]
    apply(site, without, by)
    create(site, "shop")
    site.restart()
    assert not may(site, "shop", "send", "of.file")
    proves("USR-6", "USR-7")


@pytest.mark.parametrize("by", ["reload", "restart"])
def test_an_unchanged_entry_of_the_file_does_not_pass_to_a_new_user(site, by):
    text = site.config.read_text() + '\n[[authority]]\nwho = "user:shop"\nqueue = "q"\nallow = ["send"]\n'
    apply(site, text, by)
    create(site, "shop")
    site.api.must("DELETE", "users", "shop")
    apply(site, text, by)
    create(site, "shop")
    assert not may(site, "shop", "send", "q")


def test_a_file_that_refuses_changes_does_not_pass_its_entries_to_a_new_user(make_broker):
    entry = '[[authority]]\nwho = "user:shop"\nqueue = "q"\nallow = ["send"]\n'
    broker = make_broker(user("root") + entry, broker='changes = "refuse"')
    broker.api.login = ("root", PASSWORD)
    create(broker, "shop")
    broker.api.must("DELETE", "users", "shop")
    assert broker.api.call("PUT", "users", "shop", body={}).code == "DEFINED_IN_FILE"


def test_a_recreated_site_keeps_its_backlog(site, make_broker, tmp_path):
    def admit():
        site.api.must("PUT", "users", "B", body={"password": PASSWORD, "brokers": ["B"]})

    (tmp_path / "word").write_text(PASSWORD)
    admit()
    site.let("site", "user:B", allow=["send", "receive"])
    site.let("unrelated", "anyone", topic="weather.>", allow=["receive"])
    far = make_broker(name="B")
    far.link(site, auth={"user": "B", "password_file": str(tmp_path / "word")})
    reader = far.connect("reader").receiver("topic://news/#", durable=True)
    await_idle(site, far)
    sender = site.connect(user="root", password=PASSWORD).sender("topic://news/x")
    far.api.must("POST", "links", "A", "stop")
    sender.send("before", durable=True)
    site.api.must("DELETE", "users", "B")
    sender.send("between", durable=True)
    admit()
    site.restart()
    site.connect(user="root", password=PASSWORD).sender("topic://news/x").send("after", durable=True)
    far.api.must("POST", "links", "A", "start")
    eventually(lambda: far.link_state("A"), "retrying")
    with pytest.raises((Refused, ConnectionError)):
        site.connect(user="B", password=PASSWORD)
    assert not may(site, "B", "receive", "topic://news/x") and reader.drain() == []
    site.let("topics", "user:B", topic=BASE, allow=["receive"])
    far.api.must("POST", "links", "A", "stop")
    far.api.must("POST", "links", "A", "start")
    assert reader.accept(3) == ["before", "between", "after"]
    assert not may(site, "B", "send", "orders")
    proves("USR-7")


@pytest.mark.parametrize("is_connected", [False, True])
def test_a_site_with_the_permissions_of_a_group_keeps_its_backlog_when_its_user_is_deleted(make_broker, tmp_path, is_connected):
    channel = '[[channel]]\nname = "prices"\nretention = "interest"\ncan_send = true\ncan_receive = true\n'
    entry = '[[authority]]\nwho = "group:shops"\nallow = ["receive", "send", "link"]\n'
    hub, account = make_broker(user("admin") + channel + entry, name="hub"), {"password": PASSWORD, "groups": ["shops"]}
    hub.api.login = ("admin", PASSWORD)
    hub.api.must("PUT", "users", "shop", body=account)
    shop = make_broker(channel + '[[channel.named_object]]\nname = "till"\n', name="shop")
    (tmp_path / "word").write_text(PASSWORD)
    shop.link(hub, auth={"user": "shop", "password_file": str(tmp_path / "word")})
    await_idle(hub, shop)
    sender = hub.connect(user="admin", password=PASSWORD).sender("prices")
    if not is_connected:
        shop.stop()
    sender.send("before", durable=True)
    hub.api.must("DELETE", "users", "shop")
    hub.settled()
    sender.send("between", durable=True)
    hub.api.must("PUT", "users", "shop", body=account)
    if not is_connected:
        shop.start()
    assert shop.connect().receiver("prices::till").accept(2) == ["before", "between"]


def subscribe(broker, name, **options):
    with login(broker, name, "laptop") as client:
        return [it.body for it in client.receiver("news", name="mail", capability="topic", durable=True, **options).drain()]


def test_a_durable_subscription_to_a_channel_belongs_to_its_user(site):
    site.channels("news")
    site.let("staff", "group:staff", topic="news", allow=["receive"])
    subscribe(site, "jo")
    site.api.must("POST", "messages", body={"to": "topic://news", "body": "kept"})
    with_jo = site.config.read_text()
    for how in ("kill", "stop"):
        site.restart(how)
        assert_refused(subscribe, site, "al")
        assert_refused(subscribe, site, "al", selector="a = 1")
        assert_refused(lambda: site.connect("laptop", user="al", password=PASSWORD).lookup("mail").receive())
    site.drop_clients()
    apply(site, with_jo.replace(user("jo", "staff"), ""))
    site.api.must("PUT", "users", "jo", body={"password": PASSWORD, "groups": ["staff"]})
    assert_refused(subscribe, site, "jo")
    site.api.must("DELETE", "users", "jo")
    apply(site, with_jo)
    assert subscribe(site, "jo") == ["kept"]
    proves("AU-33", "USR-5", "USR-6")


def test_a_subscription_without_a_user_goes_to_the_first_who_resumes_it(make_broker):
    broker = make_broker('[[channel]]\nname = "news"\n')
    subscribe(broker, None)
    broker.api.must("POST", "messages", body={"to": "topic://news", "body": "kept"})
    broker.stop()
    entries = [("anyone", "news", "allow"), ("user:al", "hr", "deny"), ("user:gone", "news", "allow"), ("user:al", "news", "allow")]
    tables = "".join(f'[[authority]]\nname = "e{number}"\nwho = "{who}"\ntopic = "{topic}"\n{word} = ["receive"]\n'
                     for number, (who, topic, word) in enumerate(entries))
    tables += '[[authority]]\nwho = "user:al"\nqueue = ">"\nallow = ["send", "receive"]\n'
    broker.configure(user("root") + user("jo", "staff") + user("al", "staff") + tables)
    report = json.loads(broker.cli("upgrade", "check", str(broker.data), "--config", str(broker.config), "--json").stdout)
    assert {it["change"]: it["name"] for it in report["migration"]} == {
        "subscription-owner": "mail", "deny-without-definition": "e1", "deleted-user": "gone", "denied-dead-letters": "al", "user-id": "al",
    }
    broker.start()
    assert subscribe(broker, "jo") == ["kept"]
    assert_refused(subscribe, broker, "al")


@pytest.mark.parametrize("kind, name, settings, topic", [
    ("channels", "hr", {}, "hr"),
    ("topics", "hr", {}, "hr"),
    ("topics", "HR", {"topic_string": "company/hr"}, "company/hr"),
    ("streams", "HR", {"topic_string": "company/hr"}, "company/hr"),
])
def test_a_deny_outlasts_the_definition_that_it_names(site, kind, name, settings, topic):
    def assert_denied():
        with login(site, "jo") as jo, login(site, "root") as root:
            assert_refused(jo.receiver, f"topic://{topic}/pay")
            everything = jo.receiver("topic://#")
            for to in (f"{topic}/pay", "open"):
                root.sender(f"topic://{to}").send(to)
            assert everything.receive().body == "open"

    site.let("all", topic=BASE, allow=["receive"])
    site.api.must("PUT", kind, name, body=settings)
    site.let("no", topic=name, deny=["receive"])
    site.api.must("DELETE", kind, name)
    assert_denied()
    site.restart("kill")
    site.api.must("PUT", "topics", name, body={"topic_string": "elsewhere"})
    assert not may(site, "jo", "receive", "topic://elsewhere")
    site.restart("stop")
    assert_denied()
    site.api.must("DELETE", "authorities", "no")
    assert may(site, "jo", "receive", f"topic://{topic}/pay")
    proves("AU-7")


def test_a_topic_object_does_not_hide_a_denied_channel(site):
    site.channels("hr")
    site.let("all", topic=BASE, allow=["receive"])
    site.let("no", topic="hr", deny=["receive"])
    site.api.must("PUT", "topics", "hr", body={"topic_string": "elsewhere"})
    assert not may(site, "jo", "receive", "topic://hr")


@pytest.fixture
def letters(site):
    """`DLQ` has the dead letters 1 to 3, of the queue `payroll`, the channel `hr` and the queue `orders`. `jo` is denied the first two."""
    site.queues("payroll", "orders", "mine", max_delivery_attempts=1)
    site.channels("hr")
    site.object("hr", "o", max_delivery_attempts=1)
    for source in ("payroll", "hr::o", "orders"):
        name = source.split("::")[0]
        site.api.must("POST", "messages", body={"to": name, "body": name, "properties": {"kind": "x"}})
        done = site.cli("receive", source, "--count", "1", "--ack", "reject", "--user", "root", "--password", PASSWORD)
        assert done.returncode == 0, done.stderr
    eventually(lambda: site.depth("DLQ", "queues"), 3)
    site.let("all", queue=">", allow=["send", "receive", "browse", "manage", "view"])
    return site


def deny_origins(site, *rights):
    site.let("payroll", queue="payroll", deny=rights)
    site.let("hr", topic="hr", deny=rights)


@pytest.mark.parametrize("options", [{}, {"selector": "kind = 'x'"}, {"browse": True}], ids=["plain", "selector", "browser"])
def test_a_deny_follows_a_message_into_the_dead_letter_queue(letters, options):
    receiver = letters.connect(user="jo", password=PASSWORD).receiver("DLQ", **options)
    deny_origins(letters, "receive", "browse")
    assert [it.body for it in receiver.drain()] == ["orders"]
    if "browse" not in options:
        assert letters.connect(user="jo", password=PASSWORD).receiver("DLQ", **options).drain() == []
        letters.api.must("DELETE", "authorities", "hr")
        assert receiver.accept(1) == ["hr"]
    proves("AU-32")


def test_an_operator_neither_reads_nor_removes_a_denied_dead_letter(letters):
    jo = rest(letters, "jo")
    deny_origins(letters, "receive", "browse")
    assert [it["id"] for it in jo.must("GET", "queues", "DLQ", "browse")["items"]] == [3]
    requests = [
        ("GET", "queues/DLQ/messages/1/body", None),
        ("POST", "queues/DLQ/messages/1/resend", {"to": "mine"}),
        ("POST", "queues/DLQ/purge", {"filter": "kind = 'x'"}),
        ("PATCH", "queues/DLQ", {"expiry_queue": "mine", "ttl": "1s"}),
    ]
    assert [jo.raw(method, f"/api/v1/{path}", body).code for method, path, body in requests] == ["NOT_AUTHORIZED"] * len(requests)
    jo.must("POST", "dead-letters", body={"queue": "DLQ", "action": "forward", "address": "mine"})
    assert [letters.depth(name, "queues") for name in ("DLQ", "mine")] == [2, 1]
    deny_origins(letters, "manage")
    assert jo.call("POST", "queues", "DLQ", "purge", body={}).code == "NOT_AUTHORIZED"
    assert jo.call("DELETE", "queues", "DLQ", query="?discard=true").code == "NOT_AUTHORIZED"
    proves("AU-32")


def test_a_shorter_time_to_live_does_not_remove_denied_dead_letters(letters):
    deny_origins(letters, "manage")
    assert rest(letters, "jo").call("PATCH", "queues", "DLQ", body={"ttl": "1h"}).code == "NOT_AUTHORIZED"


def test_an_allow_for_the_dead_letter_queue_overrides_a_deny_for_all_queues(letters):
    letters.let("all", queue=">", deny=["receive"])
    letters.let("letters", queue="DLQ", allow=["receive"])
    assert letters.connect(user="jo", password=PASSWORD).receiver("DLQ").accept(3) == ["payroll", "hr", "orders"]


@pytest.mark.parametrize("qos", [1, 2])
@pytest.mark.parametrize("topic", ["closed", "$queue/missing"])
def test_a_forbidden_publication_of_mqtt_3_is_not_acknowledged(site, qos, topic):
    device = Device(site.mqtt_port, "press", version=4, user="jo", password=PASSWORD)
    device.connect()
    sent = device.publish(topic, "forbidden", qos=qos, wait=False)
    assert device.ended.get(timeout=15) is not None and not sent.is_published()
    proves("MQTT-5")


def test_a_false_user_id_is_refused_over_mqtt_and_rest(site):
    site.queues("q")
    site.let("all", allow=["send"])
    for name, code in (("root", "NOT_AUTHORIZED"), (7, "NOT_AUTHORIZED"), ("jo", None)):
        answer = rest(site, "jo").call("POST", "messages", body={"to": "q", "properties": {"JMSXUserID": name}})
        assert (answer.code if answer.status >= 400 else None) == code
    assert rest(site, "jo").call("POST", "messages", body={"to": "q", "properties": {"user-id": "root"}}).code == "NOT_AUTHORIZED"
    device, reasons = Device(site.mqtt_port, "press", user="jo", password=PASSWORD), []
    device.paho.on_publish = lambda _, __, ___, reason, ____: reasons.append(reason.value)
    device.connect()
    for name in ("root", "jo"):
        device.publish("$queue/q", "x", qos=1, UserProperty=[("JMSXUserID", name)])
    eventually(lambda: reasons, [0x87, 0])
    assert site.depth("q", "queues") == 2
    proves("AU-17")


def test_an_export_has_no_secret_of_a_url(make_broker, monkeypatch):
    tables = (
        '[traces]\nendpoint = "http://jo:s3cr3t@127.0.0.1:1"\n'
        '[[bridge]]\nname = "b"\nenabled = false\naddress = "ws://127.0.0.1:1/m?token=s3cr3t"\nfetch = [{ from = "a" }]\n'
    )
    broker = make_broker(tables)
    addresses = ["ws://127.0.0.1:1/a?key=s3cr3t", "ws://127.0.0.1:1/b?key=s3cr3t2"]
    broker.api.must("PUT", "links", "l", body={"enabled": False, "address": addresses})
    exported = broker.api.must("GET", "config", "export")["text"]
    assert "s3cr3t" not in exported + broker.tail(10_000)
    assert tomllib.loads(exported)["bridge"][0]["address"] == ["ws://127.0.0.1:1/m?${POSTROAD_SECRET_BRIDGE_B__QUERY_1}"]
    values = {
        "TRACES__URL_ENDPOINT_1": "http://jo:s3cr3t@127.0.0.1:1", "BRIDGE_B__QUERY_1": "token=s3cr3t",
        "LINK_L__QUERY_1": "key=s3cr3t", "LINK_L__QUERY_2": "key=s3cr3t2",
    }
    for name, value in values.items():
        monkeypatch.setenv(f"POSTROAD_SECRET_{name}", value)
    broker.stop()
    broker.config.write_text(exported)
    assert broker.start().api.must("GET", "links", "l")["address"] == addresses
    assert broker.api.must("GET", "config", "export")["text"] == exported
    proves("CFG-4")


def test_the_command_line_prints_no_token_of_a_url(make_broker):
    broker = make_broker('[[link]]\nname = "l"\nenabled = false\naddress = ["ws://127.0.0.1:1/m?token=s3cr3t"]\n')
    broker.config.write_text(broker.config.read_text().replace("s3cr3t", "s3cr3t2"))
    commands = [["config", "diff"], ["config", "reload"], ["link", "alter", "l", "--address", "ws://127.0.0.1:1/m?token=s3cr3t3"]]
    broker.api.must("PUT", "links", "m", body={"address": [f"ws://127.0.0.1:{free_ports(1)[0]}/m?token=s3cr3t"]})
    eventually(lambda: broker.link_state("m"), "retrying")
    for command in [*commands, ["link", "list"], ["status", "--url", f"http://127.0.0.1:{broker.http_port}/?token=s3cr3t"]]:
        done = broker.cli(*command)
        assert "?" in done.stdout + done.stderr and "s3cr3t" not in done.stdout + done.stderr
    proves("AU-25")

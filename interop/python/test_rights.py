"""Who may do what: users, groups and authority entries (topics-and-streams, table C)."""

import pytest

from harness import Refused, eventually, proves
from harness.mqtt import Device
from test_topics import CONTROL, command

USERS = """
[security]
mode = "secure"
[[user]]
name = "root"
password = "r"
groups = ["admin"]
[[user]]
name = "ann"
password = "a"
groups = ["fans"]
[[user]]
name = "bob"
password = "b"
groups = ["fans"]
[[user]]
name = "app"
password = "p"
groups = []
"""


@pytest.fixture
def site(make_broker):
    """A broker with users; `site.let` makes an entry, `site.client` connects as somebody."""
    broker = make_broker(USERS)
    broker.api.login = ("root", "r")
    broker.let = lambda name, **entry: broker.api.must("PUT", "authorities", name, body=entry)
    broker.client = lambda user: broker.connect(user=user, password=user[0] if user != "app" else "p")
    for name, string in (("SPORT", "Sport"), ("SECRET", "Sport/Secret")):
        broker.api.must("PUT", "topics", name, body={"topic_string": string})
    return broker


def subscribe(broker, user, topic):
    return broker.client(user).receiver(topic, credit=10, capability="topic")


def refused(broker, user, topic):
    with pytest.raises(Refused) as refusal:
        subscribe(broker, user, topic)
    return refusal.value.condition == "amqp:unauthorized-access"


def test_entries_of_the_root_stand_on_the_base_topic(site):
    assert refused(site, "ann", "Sport/Soccer")
    for name in ("SYSTEM.BROKER.DEFAULT.STREAM", "SYSTEM.BROKER.DEFAULT.SUBPOINT"):
        site.let("fans", topic=name, who="group:fans", allow=["receive"])
        assert refused(site, "ann", "Sport/Soccer")
        site.api.must("PUT", "topics", name, body={"topic_string": "Sport2" + name[-3:]})
        subscribe(site, "ann", f"Sport2{name[-3:]}/x")
        assert refused(site, "ann", "Sport/x")
        site.api.must("DELETE", "topics", name)
    site.let("fans", topic="SYSTEM.BASE.TOPIC", who="group:fans", allow=["receive"])
    subscribe(site, "ann", "Sport/Soccer")
    proves("topics:C1", "topics:C2", "topics:C3", "topics:C11", "AU-5", "AU-6")


def test_the_nearest_entry_decides(site):
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    site.let("not-bob", topic="SECRET", who="user:bob", deny=["receive"])
    site.let("root", topic="SYSTEM.BASE.TOPIC", who="user:app", allow=["send"])
    assert refused(site, "bob", "Sport/Secret/a")
    subscribe(site, "ann", "Sport/Secret/a")
    all_of_bob = subscribe(site, "bob", "Sport/#")
    relay = site.client("app").sender(None)
    relay.send(1, address="topic://Sport/Secret/a")
    relay.send(2, address="topic://Sport/Soccer")
    assert all_of_bob.receive().body == 2
    all_of_bob.nothing()
    for filter in ("#", "+/Soccer"):
        assert refused(site, "ann", filter)
    site.let("fans", topic="SPORT", who="group:fans", deny=["receive"])
    site.let("ann", topic="SECRET", who="user:ann", allow=["receive"])
    subscribe(site, "ann", "Sport/Secret/a")
    assert refused(site, "ann", "Sport/x")
    proves("topics:C4", "topics:C5", "topics:C6", "topics:C7", "AU-8")


def test_queues_have_entries_for_names_and_for_all_below(site):
    site.queues("ORDERS.EU", "ORDERS.AUDIT", "Q", "ANSWERS")
    site.let("app", queue="ORDERS.>", who="user:app", allow=["send"])
    site.let("audit", queue="ORDERS.AUDIT", who="user:app", deny=["send"])
    refusal = site.api.call("PUT", "authorities", "far", body={"queue": "PAY@munich", "who": "anyone", "allow": ["send"]})
    assert refusal.status == 400 and "specify only the queue name" in refusal.message
    app = site.client("app")
    app.sender("ORDERS.EU").send(1)
    for address in ("ORDERS.AUDIT", "Q"):
        with pytest.raises(Refused):
            app.sender(address)
        with pytest.raises(Refused):
            app.sender(None).send(1, address=address)
    with pytest.raises(Refused):
        app.receiver("ORDERS.EU")
    site.let("control", queue=CONTROL, who="group:fans", allow=["send"])
    site.let("answers", queue="ANSWERS", who="group:fans", allow=["send", "receive"])
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    ann = site.client("ann")
    ann.sender(CONTROL).send(command("RegSub", Topic="Sport/x", QName="Q"), reply_to="ANSWERS")
    assert b"<Reason>3081</Reason>" in bytes(ann.receiver("ANSWERS", credit=1).receive().body)
    assert site.api.must("GET", "subscriptions")["items"] == []
    proves("topics:C8", "topics:C9", "AU-9", "AU-11")


def test_a_change_acts_at_once(site):
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive", "send"])
    client = site.client("ann")
    receiver = client.receiver("Sport/Soccer", credit=10, capability="topic")
    sender = client.sender("Sport/Soccer", capability="topic")
    sender.send(1)
    assert receiver.receive().body == 1
    site.api.must("DELETE", "authorities", "fans")
    client.wait(lambda: receiver.closed_by_peer, "the end of the subscription")
    with pytest.raises(Refused):
        sender.send(2)
    proves("topics:C10", "AU-10")


def test_a_user_of_an_application_can_not_delete_a_channel(site):
    site.channels("orders")
    site.let("app", topic="orders", who="user:app", allow=["send", "receive"])
    site.api.login = ("app", "p")
    for method, path in (("DELETE", ("channels", "orders")), ("POST", ("channels", "orders", "purge")),
                         ("PUT", ("authorities", "mine")), ("GET", ("channels",))):
        answer = site.api.call(method, *path, body={} if method != "GET" else None)
        assert (answer.status, answer.code) == (403, "NOT_AUTHORIZED"), path
    site.api.login = ("root", "r")
    site.let("app-manages", topic="orders", who="user:app", allow=["manage"])
    site.api.login = ("app", "p")
    site.api.must("DELETE", "channels", "orders")
    proves("AU-2")


def test_no_refusal_names_a_queue_that_the_user_may_not_see(site):
    site.queues("ORDERS-1")
    site.let("app", queue="ORDERS.>", who="user:app", allow=["send", "receive", "view"])
    for login, is_told in ((("root", "r"), True), (("app", "p"), False)):
        site.api.login = login
        answer = site.api.call("GET", "queues", "ORDERS.1")
        assert answer.code == "QUEUE_NOT_FOUND"
        assert ("ORDERS-1" in str(answer.body)) is is_told, answer.body
        client = site.connect(user=login[0], password=login[1])
        for attach in (client.sender, client.receiver):
            with pytest.raises(Refused) as refusal:
                attach("ORDERS.1")
            assert ("ORDERS-1" in str(refusal.value)) is is_told, refusal.value


def test_who_may_view_a_store_does_not_read_its_messages(site):
    site.queues("PAYROLL")
    site.let("app", queue="PAYROLL", who="user:app", allow=["view"])
    site.client("root").sender("PAYROLL").send("secret", annotations={"x-opt-delivery-delay": 600_000})
    site.api.login = ("app", "p")
    assert site.api.must("GET", "queues", "PAYROLL")["name"] == "PAYROLL"
    assert site.api.call("GET", "queues", "PAYROLL", "scheduled").status == 403
    site.api.login = ("root", "r")
    site.let("app", queue="PAYROLL", who="user:app", allow=["view", "browse"])
    site.api.login = ("app", "p")
    assert len(site.api.must("GET", "queues", "PAYROLL", "scheduled")["items"]) == 1


def test_explain_says_which_entry_decided(site):
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    answer = site.api.call("GET", "explain", "right", query="?user=ann&on=topic://Sport/x&right=receive")
    assert answer.body["allowed"] and answer.body["entry"] == "fans"
    answer = site.api.call("GET", "explain", "right", query="?user=app&on=topic://Sport/x&right=receive")
    assert not answer.body["allowed"] and answer.body["reason"] == "no matching ACL entry"
    proves("AU-14")
    eventually(lambda: "password" in site.log.read_text() and '"a"' in site.log.read_text(), False)


def test_a_user_whom_an_operator_made_has_the_rights_of_the_groups(site):
    site.queues("Q")
    site.let("clerks", queue="Q", who="group:clerks", allow=["send"])
    site.api.must("PUT", "users", "eve", body={"password": "e", "groups": ["clerks"]})
    eve = site.connect(user="eve", password="e")
    sender = eve.sender("Q")
    sender.send(1)
    site.api.must("PATCH", "users", "eve", body={"groups": ["others"]})
    with pytest.raises(Refused):
        sender.send(2)
    site.api.must("DELETE", "users", "eve")
    with pytest.raises(Refused, match="was removed"):
        eve.wait(lambda: False, "the end of the connection")
    proves("AU-1")


def test_who_may_connect(site):
    site.client("ann")
    bob = site.client("bob")
    site.let("not-bob", who="user:bob", deny=["connect"])
    with pytest.raises((Refused, ConnectionError)):
        bob.wait(lambda: False, "the end of the connection")
    with pytest.raises(Refused) as refused:
        site.client("bob")
    assert (refused.value.condition, refused.value.reason) == ("amqp:unauthorized-access", "NOT_AUTHORIZED")
    site.client("ann")
    # As soon as somebody is allowed to, others are not.
    site.let("app", who="user:app", allow=["connect"])
    with pytest.raises(Refused):
        site.client("ann")
    site.client("app")
    site.client("root")
    proves("ERR-8")


def test_by_default_nobody_may_anything(site):
    site.queues("Q")
    site.channels("orders")
    for user in ("ann", "app"):
        client = site.client(user)
        for address, capability in (("Q", "queue"), ("orders", "topic"), ("news", "topic")):
            with pytest.raises(Refused):
                client.sender(address, capability=capability)
            with pytest.raises(Refused):
                client.receiver(address, capability=capability)
    # An entry for a topic names an object or a channel; a topic string is none.
    site.let("string", topic="Sport/Soccer", who="group:fans", allow=["receive"])
    assert refused(site, "ann", "Sport/Soccer")
    site.let("channel", topic="orders", who="group:fans", allow=["receive"])
    subscribe(site, "ann", "orders")
    proves("AU-7", "AU-12", "AU-3", "AU-4")


def test_a_root_object_with_a_string_acts_like_any_other(site):
    name = "SYSTEM.BROKER.DEFAULT.SUBPOINT"
    site.api.must("PUT", "topics", name, body={"topic_string": "USD", "publish": "disabled"})
    site.let("fans", topic=name, who="group:fans", allow=["receive", "send"])
    site.let("app", topic="SYSTEM.BASE.TOPIC", who="user:app", allow=["send"])
    subscribe(site, "ann", "USD/x")
    assert refused(site, "ann", "x")
    with pytest.raises(Refused) as inhibited:
        site.client("app").sender("USD/x", capability="topic")
    assert inhibited.value.reason == "PUBLISH_INHIBITED"
    site.client("app").sender("x", capability="topic").send(1)
    proves("topics:C12")


def test_a_durable_subscription_gets_nothing_while_its_user_may_not(site):
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    site.let("app", topic="SYSTEM.BASE.TOPIC", who="user:app", allow=["send"])
    publisher = site.client("app").sender("Sport/Soccer", capability="topic")

    def attach():
        client = site.connect("ann-1", user="ann", password="a")
        return client.receiver("Sport/#", name="S", capability="topic", durable=True)

    attach().detach()
    publisher.send(1)
    site.api.must("DELETE", "authorities", "fans")
    publisher.send(2)
    with pytest.raises(Refused):
        attach()
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    publisher.send(3)
    site.drop_clients()
    assert attach().accept(2) == [1, 3]
    proves("AU-10")


def test_retained_publications_are_withheld_too(site):
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    site.let("not-bob", topic="SECRET", who="user:bob", deny=["receive"])
    site.let("app", topic="SYSTEM.BASE.TOPIC", who="user:app", allow=["send"])
    relay = site.client("app").sender(None)
    for topic in ("Sport/Secret/a", "Sport/Soccer"):
        relay.send(topic, address=f"topic://{topic}", annotations={"x-opt-postroad-retain": True})
    bob = subscribe(site, "bob", "Sport/#")
    assert bob.receive().body == "Sport/Soccer"
    bob.nothing()
    assert {message.body for message in subscribe(site, "ann", "Sport/#").take(2)} == {"Sport/Secret/a", "Sport/Soccer"}
    proves("AU-8")


def test_a_neighbour_has_the_rights_of_its_user(site, make_broker):
    """The right to link by an entry; publications need `send`, and what it subscribes to `receive`."""
    (site.folder / "password").write_text("s")
    site.let("link", who="user:A2", allow=["link"])
    site.api.must("PUT", "users", "A2", body={"password": "s", "groups": ["sites"]})
    other = make_broker(name="A2")
    auth = {"user": "A2", "password_file": str(site.folder / "password")}
    other.link(site, auth=auth)
    site.let("sites", topic="SPORT", who="group:sites", allow=["send", "receive"])
    here, there = site.client("root"), other.connect()
    ours, theirs = (client.receiver("#", credit=10, capability="topic") for client in (here, there))
    wanted = lambda broker: [item["name"] for item in broker.api.must("GET", "network", "demand")["items"]]
    eventually(lambda: ("#" in wanted(site), "#" in wanted(other)), (True, True))
    there.sender("Sport/x", capability="topic").send(1)
    there.sender("other", capability="topic").send(2)
    assert ours.receive().body == 1 and theirs.take(2)
    eventually(lambda: site.depth("DLQ", "queues"), 1)
    here.sender("other", capability="topic").send(3)
    here.sender("Sport/x", capability="topic").send(4)
    assert theirs.receive().body == 4
    dead = here.receiver("DLQ", credit=1).receive()
    assert dead.body == 2 and "link:" in dead.annotations["x-opt-postroad-dl-component"]
    site.let("link", who="user:A2", deny=["link"])
    other.api.must("POST", "links", "A", "stop")
    other.api.must("POST", "links", "A", "start")
    eventually(lambda: "may not connect as a broker" in str(other.api.must("GET", "links", "A")["reason"]), True)
    proves("AU-13")


def test_a_command_is_carried_out_for_the_topics_that_its_user_may_have(site):
    site.queues("ANSWERS")
    site.let("queues", queue=">", who="user:ann", allow=["send", "receive"])
    site.let("sport", topic="SPORT", who="user:ann", allow=["send"])
    everything, ann = subscribe(site, "root", "#"), site.client("ann")
    ann.sender(CONTROL).send(command("Publish", b"1", Topic="News</Topic><Topic>Sport/x"), reply_to="ANSWERS")
    answer = bytes(ann.receiver("ANSWERS").receive().body)
    assert all(part in answer for part in (b"<Completion>warning", b"<Reason>3081", b"News"))
    assert everything.receive().annotations["x-opt-postroad-topic"] == "Sport/x"
    proves("topics:F5", "QC-7")


def test_one_entry_gives_each_user_a_branch(site):
    site.let("own", topic="SPORT", who="group:fans", own=True, allow=["send", "receive"])
    own = subscribe(site, "ann", "Sport/ann/#")
    assert all(refused(site, "ann", topic) for topic in ("Sport/bob", "Sport/anna", "Sport/+", "Sport", "Sport/x/ann"))
    with pytest.raises(Refused):
        site.client("bob").sender("topic://Sport/ann/x")
    site.client("ann").sender("topic://Sport/ann/x").send(1)
    assert own.receive().body == 1
    # The other way round: everything but the own branch.
    site.let("all", topic="SPORT", who="group:fans", allow=["receive"])
    site.let("own", topic="SPORT", who="group:fans", own=True, deny=["receive"])
    others, relay = subscribe(site, "ann", "Sport/#"), site.client("root").sender(None)
    for name in ("ann", "bob"):
        relay.send(name, address=f"topic://Sport/{name}")
    assert others.receive().body == "bob"
    proves("AU-15")


def test_a_message_with_an_address_of_its_own_gets_no_reports_where_its_user_may_not_send(site):
    site.queues("OPEN", "CLOSED")
    site.let("open", queue="OPEN", who="user:app", allow=["send"])
    relay = site.client("app").sender(None)
    relay.send(1, address="queue:///OPEN?report=coa", reply_to="OPEN")
    with pytest.raises(Refused) as refusal:
        relay.send(1, address="queue:///OPEN?report=coa", reply_to="CLOSED")
    assert refusal.value.reason == "NOT_AUTHORIZED"


@pytest.mark.parametrize("topic", ["hr", "hr/#"])
def test_a_client_id_gives_no_power_over_the_subscription_of_another_user(site, topic):
    site.channels("hr")
    site.let("hr", topic="hr", who="user:ann", allow=["receive"])
    site.let("sport", topic="SPORT", who="user:bob", allow=["receive"])

    def durable(user, address):
        return site.connect("cid", user=user, password=user[0]).receiver(f"topic://{address}", name="S", durable=True)

    durable("ann", topic).detach()
    site.client("root").sender("hr").send(1)
    with pytest.raises(Refused) as refusal:
        durable("bob", "Sport/#")
    assert refusal.value.reason == "NOT_AUTHORIZED"
    assert durable("ann", topic).receive().body == 1


def test_commands_find_no_way_around_an_entry_that_denies(site):
    site.queues("PAY", "ANSWERS")
    for name, place in enumerate([{"queue": ">"}, {"topic": "SPORT"}]):
        site.let(f"yes{name}", who="user:ann", allow=["send", "receive"], **place)
    for name, place in enumerate([{"queue": "PAY"}, {"topic": "SECRET"}]):
        site.let(f"no{name}", who="user:ann", deny=["send"], **place)
    for topic in ("Sport/a", "Sport/Secret"):
        site.client("root").sender(f"topic://{topic}").send(topic, properties={"retain_publication": True})
    ann = site.client("ann")
    answers = ann.receiver("ANSWERS")
    ann.sender(CONTROL).send(command("RegSub", Topic="Sport/a", QName="PAY", QMgrName="A"), reply_to="ANSWERS")
    assert b"3081" in bytes(answers.receive().body)
    ann.sender(CONTROL).send(command("DeletePub", Topic="Sport/#"), reply_to="ANSWERS")
    answers.receive()
    assert subscribe(site, "root", "Sport/#").receive().body == "Sport/Secret"


def test_settings_lead_no_messages_where_their_manager_may_not_send(site):
    site.queues("CLOSED", "ann.dead")
    site.let("own", queue="ann.>", who="user:ann", allow=["manage", "send", "view"])
    site.api.login = ("ann", "a")
    for setting in ("expiry_queue", "dead_event_store", "dead_letter_queue"):
        assert site.api.call("PUT", "queues", "ann.q", body={setting: "CLOSED"}).code == "NOT_AUTHORIZED"
        site.queues("ann.q", **{setting: "ann.dead"})


def test_streams_and_filters_need_the_right_for_the_whole_broker_over_rest(site):
    site.let("queues", queue="ann.>", who="user:ann", allow=["manage", "view"])
    site.let("sport", topic="SPORT", who="user:ann", allow=["manage", "view"])
    site.let("secret", topic="SECRET", who="user:ann", deny=["manage", "view"])
    site.api.login = ("ann", "a")
    site.queues("ann.q")
    site.api.must("DELETE", "topic-strings", "Sport/Soccer", "retained")
    assert site.api.call("DELETE", "topic-strings", "Sport/#", "retained").status == 403
    assert site.api.call("PUT", "streams", "ann.s", body={"topic_string": "Sport/Secret/x"}).status == 403


def test_a_user_without_the_right_makes_no_dead_letter(site):
    sender = site.client("app").sender(None, settled=True)
    sender.start("forged", address="pay@nowhere")
    sender.refusal()
    assert site.depth("DLQ", "queues") == 0


@pytest.mark.parametrize("denied", ["ann", "bob"])
def test_a_shared_subscription_stays_with_those_who_may_have_all_of_it(site, denied):
    site.let("fans", topic="SPORT", who="group:fans", allow=["receive"])
    sharers = {user: Device(site.mqtt_port, user=user, password=user[0]) for user in ("ann", "bob")}
    for sharer in sharers.values():
        sharer.connect()
        sharer.subscribe("$share/g/Sport/#")
    site.let("secret", topic="SECRET", who=f"user:{denied}", deny=["receive"])
    assert sharers.pop(denied).ended.get(timeout=30).value == 0x87
    site.client("root").sender("Sport/Secret", capability="topic").send_all(["1", "2"])
    assert sharers.popitem()[1].take(2) == ["1", "2"]


def test_an_entry_without_its_topic_object_is_warned_of(site):
    assert "no effect" in site.let("hr", topic="Sport/hr", who="anyone", allow=["receive"])["warnings"][0]


def test_a_template_needs_a_right(site):
    site.api.must("PUT", "templates", "T", body={})
    with pytest.raises(Refused, match="lacks the permission"):
        site.client("app").sender("T")


def test_a_denied_topic_can_not_be_browsed_in_a_subscription(site):
    site.let("all", who="user:ann", allow=["view", "browse"])
    site.let("secret", topic="SECRET", who="user:ann", deny=["browse"])
    site.connect("c", user="root", password="r").receiver("Sport/#", name="n", capability="topic", durable=True)

    def answers():
        channels = ("Sport/#", "$topics", "other")
        return [site.api.call("GET", "subscriptions", channel, "client:c", "n", "events").status for channel in channels]

    assert answers() == [200, 200, 404]
    site.api.login = ("ann", "a")
    assert answers() == [403, 403, 404]

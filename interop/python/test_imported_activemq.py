"""Plugins, strategies and logins of an imported activemq.xml, in a running broker."""

import contextlib
import json
import re
import tomllib

import pytest
import websocket

from harness import Cluster, Refused, eventually, proves
from harness.imports import JO, with_logins
from harness.mqtt import Device
from harness.stomp import Program
from harness.tools import Tools

USERS = '<users><authenticationUser username="jo" password="secret" groups="staff"/></users>'
ANONYMOUS = f"""<plugins><simpleAuthenticationPlugin anonymousAccessAllowed="true">{USERS}</simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue=">" read="staff" write="staff"/><authorizationEntry queue="open" write="anonymous"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin></plugins>"""
HAS_OWN_LOGINS = pytest.mark.parametrize("logins", [False])


@pytest.fixture
def imported(make_broker, logins):
    """Starts a broker with the import of these elements. `edit` changes the result, and `report` has the import report."""
    def start(inside="", attributes="", edit=lambda text: text, arguments=()):
        broker = make_broker(start=False, arguments=arguments)
        ports = {"amqp": broker.amqp_port, "stomp": broker.stomp_port, "mqtt": broker.mqtt_port}
        connectors = "".join(f'<transportConnector uri="{scheme}://127.0.0.1:{port}"/>' for scheme, port in ports.items())
        source = broker.folder / "activemq.xml"
        xml = f'<broker brokerName="A" {attributes}>{inside}<transportConnectors>{connectors}</transportConnectors></broker>'
        source.write_text(with_logins(xml) if logins else xml)
        broker.credentials = JO if logins else {}
        done = broker.cli("import", "activemq", str(source))
        assert done.returncode == 0, done.stderr
        text = done.stdout.replace(':8161"', f':{broker.http_port}"') + '\n[storage]\nsegment_size = "8MiB"\n'
        if "\n[[user]]" in text:
            text += '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n'
            broker.api.login = ("root", "r")
        broker.options = f"--url {broker.api.root}" + " --user root --password r" * logins
        broker.config.write_text(edit(text))
        broker.report = done.stderr
        broker.start()
        return broker
    return start


def policies(*entries):
    return f"<destinationPolicy><policyMap><policyEntries>{''.join(entries)}</policyEntries></policyMap></destinationPolicy>"


def strategy(queue, element):
    return f'<policyEntry queue="{queue}"><deadLetterStrategy>{element}</deadLetterStrategy></policyEntry>'


def recovery(element):
    return policies(f'<policyEntry topic="rates.>"><subscriptionRecoveryPolicy>{element}</subscriptionRecoveryPolicy></policyEntry>')


def poison(broker, *queues):
    client = broker.connect()
    for queue in queues:
        client.sender(queue).send(queue, durable=True)
        client.receiver(queue, credit=1).receive().modify(undeliverable=True)
        client.round_trip()


def backlog(broker):
    return {it["name"]: it["depth"] for it in broker.api.must("GET", "queues")["items"] if it["depth"]}


@pytest.mark.parametrize("topics", ["news.uk", "news.>"])
def test_forced_persistence_outlasts_a_crash(imported, topics):
    broker = imported('<plugins><forcePersistencyModeBrokerPlugin persistenceFlag="true"/></plugins>')

    def subscribe():
        return broker.connect("app").receiver(f"topic://{topics}", name="all", durable=True)

    subscribe().detach()
    for address in ("orders", "topic://news.uk"):
        broker.connect().sender(address).send("kept", durable=False)
    broker.restart()
    assert (broker.connect().receiver("orders").accept(1), subscribe().accept(1)) == (["kept"], ["kept"])


def test_forced_persistence_covers_wills(imported):
    broker = imported('<plugins><forcePersistencyModeBrokerPlugin persistenceFlag="true"/></plugins>')
    consumer = broker.connect().receiver("Consumer.a.VirtualTopic.wills", credit=1)
    device = Device(broker.mqtt_port, "d", will={"topic": "VirtualTopic/wills", "payload": "x", "qos": 0}, **broker.credentials)
    device.connect()
    device.drop()
    consumer.receive()
    assert backlog(broker.restart()) == {"Consumer.a.VirtualTopic.wills": 1}


@pytest.mark.parametrize(("attributes", "advice", "hours"), [
    ('zeroExpirationOverride="7200000" ttlCeiling="7200000"', "", [2, 1, 2]),
    ('zeroExpirationOverride="7200000" ttlCeiling="7200000" futureOnly="true"', "", [2, 1, 9]),
    ('ttlCeiling="7200000"', "", [0, 1, 9]),
    ('ttlCeiling="7200000"', 'expiry_max = "2h"\n', [2, 1, 2]),
])
def test_time_stamping_expires_no_more_than_activemq(imported, attributes, advice, hours):
    plugin = f"<plugins><timeStampingBrokerPlugin {attributes}/></plugins>"
    client = imported(plugin, edit=lambda text: text.replace("\n[defaults.queue]\n", f"\n[defaults.queue]\n{advice}")).connect()
    for asked in (0, 1, 9):
        client.sender("q").send("x", ttl=asked * 3600)
    assert [round(it.wire.ttl / 3600) for it in client.receiver("q", credit=3).take(3)] == hours


def test_time_stamping_applies_to_each_kind_of_subscription(imported):
    client = imported('<plugins><timeStampingBrokerPlugin zeroExpirationOverride="7200000" ttlCeiling="7200000"/></plugins>').connect()
    subscribers = [client.receiver(f"topic://{topics}", credit=3) for topics in ("news.uk", "news.>")]
    for asked in (0, 1, 9):
        client.sender("topic://news.uk").send("x", ttl=asked * 3600)
    assert [[round(it.wire.ttl / 3600) for it in one.take(3)] for one in subscribers] == [[2, 1, 2]] * 2


def test_time_stamping_lets_no_scheduled_message_expire_during_its_delay(imported):
    broker = imported('<plugins><timeStampingBrokerPlugin zeroExpirationOverride="1"/></plugins>', 'schedulerSupport="true"')
    Program(broker, **broker.credentials).send("/queue/q", "late", AMQ_SCHEDULED_DELAY="200")
    assert broker.connect().receiver("q").accept(1) == ["late"]


def test_dead_letters_expire_only_where_their_strategy_says_so(imported):
    shared = '<sharedDeadLetterStrategy {}><deadLetterQueue><queue physicalName="{}"/></deadLetterQueue></sharedDeadLetterStrategy>'
    broker = imported(policies(
        strategy(">", "<discarding/>"), strategy("kept", "<sharedDeadLetterStrategy/>"),
        strategy("short", shared.format('expiration="1"', "brief")),
        strategy("a", shared.format('expiration="1"', "common")), strategy("b", shared.format("", "common")),
        strategy("c", shared.format('expiration="1"', "DLQ.d")), strategy("d", '<individualDeadLetterStrategy queuePrefix="DLQ."/>'),
    ))
    poison(broker, "d", "b", "kept", "other", "short")
    eventually(lambda: backlog(broker), {"ActiveMQ.DLQ": 1, "common": 1, "DLQ.d": 1})


@pytest.mark.parametrize("element", ["sharedDeadLetterStrategy", "individualDeadLetterStrategy"])
def test_the_advice_for_other_expiring_dead_letters(imported, element):
    broker = imported(policies(strategy(">", f'<{element} expiration="1"/>')))
    poison(broker, "q")
    eventually(lambda: ["DLQ" in name for name in backlog(broker)], [True])
    (letters,) = backlog(broker)
    with broker.connect() as client:
        client.receiver(letters).accept(1)
    eventually(lambda: backlog(broker), {})
    done = broker.shell(re.search(r"'(postroad queue alter .*?)'", broker.report)[1].replace("NAME", "q") + f" {broker.options}")
    assert done.returncode == 0, done.stderr
    poison(broker, "q")
    eventually(lambda: backlog(broker), {})


def test_the_discarding_plugin_and_its_advice(imported):
    broker = imported(policies(strategy("a", "<individualDeadLetterStrategy/>")) + "<plugins><discardingDLQBrokerPlugin/></plugins>")
    poison(broker, "a", "b")
    eventually(lambda: backlog(broker), {})
    rule = '[[dlq_rule]]\ndest = "a"\naction = "discard"\n'
    broker = imported('<plugins><discardingDLQBrokerPlugin dropAll="false" dropOnly="a"/></plugins>', edit=lambda text: text + rule)
    poison(broker, "a", "b")
    eventually(lambda: backlog(broker), {"ActiveMQ.DLQ": 1})
    assert broker.connect().receiver("ActiveMQ.DLQ").accept(1) == ["b"]


@pytest.mark.parametrize(("policy", "advice"), [
    ('<fixedCountSubscriptionRecoveryPolicy maximumSize="3"/>', ""),
    ("<timedSubscriptionRecoveryPolicy/>", 'retain_topics = ["rates.>"]\nretain_count = 3\n'),
])
def test_a_retroactive_consumer_gets_the_history(imported, policy, advice):
    broker = imported(recovery(policy), edit=lambda text: text.replace("\n[broker]\n", f"\n[broker]\n{advice}"))

    def past(topic, count, **options):
        receiver = broker.connect().receiver(f"topic://{topic}", **options)
        return receiver.accept(count) + [it.body for it in receiver.drain()]

    client = broker.connect()
    slow = client.receiver("topic://rates.eu")
    for number, topic in enumerate(["eu", "us", "eu", "eu", "eu", "eu"]):
        client.sender(f"topic://rates.{topic}").send(number, properties={"n": number})
    assert slow.accept(5) == [0, 2, 3, 4, 5]
    for how in ("kill", "stop"):
        assert past("rates.>?consumer.retroactive=true", 4) == [1, 3, 4, 5]
        assert past("rates.eu?consumer.retroactive=true", 2, selector="n < 5") == [3, 4]
        assert past("rates.eu", 1) == [5]
        broker.restart(how)
    assert past("rates.eu?consumer.retroactive=true", 3) == [3, 4, 5]
    broker.config.write_text(broker.config.read_text().replace("retain_count = 3", "retain_count = 2"))
    broker.restart()
    assert past("rates.>?consumer.retroactive=true", 3) == [1, 4, 5]
    assert broker.shell(f"postroad topic clear rates.eu {broker.options}").returncode == 0
    assert past("rates.>?consumer.retroactive=true", 1) == [1]
    proves("POL-14")


def test_an_expired_publication_does_not_revive_the_one_before(imported):
    broker = imported(recovery("<fixedCountSubscriptionRecoveryPolicy/>"))
    client = broker.connect()
    for topic, body, ttl in (("us", 1, 0), ("us", 2, 0.3), ("us", 3, 0), ("eu", 4, 0), ("eu", 5, 0.3)):
        client.sender(f"topic://rates.{topic}").send(body, ttl=ttl)
    eventually(lambda: json.loads(broker.shell(f"postroad topic retained rates.eu --json {broker.options}").stdout)["items"], [])
    past = client.receiver("topic://rates.>?consumer.retroactive=true")
    assert past.accept(2) + past.drain() == [1, 3]


@HAS_OWN_LOGINS
def test_anonymous_clients_have_their_own_permissions_and_user_id_through_a_follower(imported, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", "root")
    monkeypatch.setenv("POSTROAD_PASSWORD", "r")
    broker = Cluster(lambda words: imported(ANONYMOUS, 'populateJMSXUserID="true"', arguments=words)).followers()[0]
    jo = Program(broker, user="jo", password="secret")
    jo.subscribe("/queue/open", selector="JMSXUserID IS NOT NULL")
    guest = broker.connect()
    guest.sender("open").send("amqp", user_id=b"jo")
    Program(broker).send("/queue/open", "stomp", JMSXUserID="jo", **{"user-id": "jo"})
    jo.do("BEGIN", transaction="t")
    jo.send("/queue/open", "own", transaction="t")
    jo.do("COMMIT", transaction="t")
    received = [jo.receive().headers for _ in range(3)]
    assert [headers["JMSXUserID"] for headers in received] == ["anonymous", "anonymous", "jo"]
    assert received[1]["user-id"] == "anonymous"
    Device(broker.mqtt_port).connect()
    for attach, queue in ((guest.receiver, "open"), (guest.sender, "closed")):
        with pytest.raises(Refused):
            attach(queue)
    for user in ("jo", "anonymous"):
        with pytest.raises(ConnectionError):
            broker.connect(user=user, password="wrong")
    proves("AU-17")


@HAS_OWN_LOGINS
def test_anonymous_access_ends_at_its_listener(imported):
    def only_at_http(text):
        line = 'anonymous_user = "anonymous"\n'
        return text.replace(line, "").replace('protocol = "http"\n', f'protocol = "http"\n{line}')

    broker = imported(ANONYMOUS, edit=only_at_http)
    for sasl in (True, False):
        with pytest.raises(ConnectionError):
            broker.connect(sasl=sasl)
    for login in (None, ("anonymous", "")):
        assert Tools(broker.http_port, login).http("GET", "/api/v1/queues").status == 401
    own, other = f"127.0.0.1:{broker.http_port}", "other.example"
    for host, site, command in ((own, own, "CONNECTED"), (own, other, "ERROR"), (other, other, "ERROR")):
        with contextlib.closing(websocket.create_connection(f"ws://{own}/ws/stomp", 60, host=host, origin=f"http://{site}")) as page:
            page.send("CONNECT\naccept-version:1.2\n\n\0")
            assert page.recv().split()[0] == command


@HAS_OWN_LOGINS
@pytest.mark.parametrize("sasl", [True, False])
def test_an_anonymous_user_is_no_administrator_and_ends_with_a_reload(imported, sasl):
    broker = imported(ANONYMOUS, edit=lambda text: text.replace('groups = ["anonymous"]\n', ""))
    guest = broker.connect(sasl=sasl)
    with pytest.raises(Refused):
        guest.receiver("closed")
    text = broker.config.read_text()
    with_password = text.replace('name = "anonymous"\n', 'name = "anonymous"\npassword = "p"\n')
    for changed, code in ((with_password, "BAD_VALUE"), (with_password.replace('password = "p"', 'groups = ["admin"]'), "CONFLICT")):
        broker.config.write_text(changed)
        done = broker.cli("check", broker.config)
        assert code in done.stdout + done.stderr
    as_ordinary_user = with_password.replace('password = "p"\n', 'password = "p"\ngroups = []\n')
    broker.config.write_text(as_ordinary_user.replace('anonymous_user = "anonymous"\n', ""))
    broker.api.must("POST", "config", "reload")
    for use in (lambda: broker.connect(sasl=sasl), lambda: guest.wait(guest.check, "the end of the login")):
        with pytest.raises((ConnectionError, Refused)):
            use()


@HAS_OWN_LOGINS
def test_the_user_id_of_http_sends_wills_and_imports(imported):
    broker = imported(f"<plugins><simpleAuthenticationPlugin>{USERS}</simpleAuthenticationPlugin></plugins>", 'populateJMSXUserID="true"')
    root, jo = ("root", "r"), ("jo", "secret")
    for login in (root, jo):
        Tools(broker.http_port, login).send("q", "x", "type=queue&JMSXUserID=boss")
    broker.queues("root", "jo")
    file = broker.folder / "exported"
    for command, queue, (user, password) in (("export", "q", root), ("import", "root", root), ("import", "jo", jo)):
        done = broker.cli("queue", command, queue, file, "--user", user, "--password", password)
        assert done.returncode == 0, done.stderr
    reader = Program(broker, user="root", password="r")
    for queue, users in {"q": ["root", "jo"], "root": ["root", "jo"], "jo": ["jo", "jo"]}.items():
        reader.subscribe(f"/queue/{queue}")
        assert [reader.receive().headers["JMSXUserID"] for _ in users] == users
    reader.subscribe("/topic/wills")
    device = Device(broker.mqtt_port, "d", user="jo", password="secret", will={"topic": "wills", "payload": "x"})
    device.connect()
    device.drop()
    assert reader.receive().headers["JMSXUserID"] == "jo"


def configurer(*files, more=""):
    locations = "".join(f"<value>file:${{activemq.home}}/conf/{name}</value>" for name in files)
    return f'<bean class="PropertyPlaceholderConfigurer">{more}<property name="locations"><list>{locations}</list></property></bean>'


@pytest.mark.parametrize(("beans", "password"), [
    (configurer("a", "b"), "b"),
    (configurer("malformed", "a"), "a"),
    (configurer("escaped"), "\U0001f600\\ud83dAB"),
    (configurer("a", "absent"), None),
    (configurer("a") + configurer("a"), "a"),
    (configurer("a") + configurer("b"), None),
    (configurer("absent") + configurer("b"), None),
    (configurer("a", more='<property name="systemPropertiesModeName" value="SYSTEM_PROPERTIES_MODE_OVERRIDE"/>'), None),
])
def test_a_password_that_may_be_overridden_is_not_imported(make_broker, tmp_path, beans, password):
    plugin = f"<simpleAuthenticationPlugin>{USERS.replace('secret', '${p}')}</simpleAuthenticationPlugin>"
    xml = f"<beans>{beans}<broker><plugins>{plugin}</plugins></broker></beans>"
    files = {"a": "p=a", "b": "p=b", "malformed": r"x=C:\users", "escaped": r"p=\ud83d\ude00\\ud83d\u0041\u0042", "activemq.xml": xml}
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    config = tomllib.loads(make_broker(start=False).cli("import", "activemq", tmp_path / "activemq.xml").stdout)
    assert [it.get("password") for it in config["user"]] == [password]


PROPERTIES, GUEST = "org.apache.activemq.jaas.PropertiesLoginModule", "org.apache.activemq.jaas.GuestLoginModule"


@pytest.mark.parametrize(("modules", "users"), [
    (f"{PROPERTIES} REQUIRED; // }};\r\n", {"stock": []}),
    (f'{PROPERTIES} required /* baseDir="/x" */ baseDir = "${{own}}";', {"shop": ["apps"]}),
    (f'{PROPERTIES} required org.apache.activemq.jaas.properties.group="a;b/group";', {"stock": ["apps"]}),
    (f'{PROPERTIES} required baseDir="${{unknown}}";', {}),
    (f'{PROPERTIES} required baseDir="a;b";', {}),
    (f"{PROPERTIES} required", {}),
    (f"{PROPERTIES} required; {GUEST} sufficient;", {"stock": []}),
    (f"{PROPERTIES} sufficient; {GUEST} sufficient org.apache.activemq.jaas.guest.user=stock;", {"stock": [], "anonymous-1": ["guests"]}),
    (f"{GUEST} sufficient credentialsInvalidate=true; {PROPERTIES} requisite;", {"stock": [], "guest": ["guests"]}),
    (f"{GUEST} sufficient; {PROPERTIES} requisite;", {"guest": ["guests"]}),
    (None, {"unused": []}),
])
def test_only_the_named_files_give_users_and_placeholders(make_broker, tmp_path, modules, users):
    (tmp_path / "a;b").mkdir()
    files = {
        "user": "stock=s", "users.properties": "unused=s", "a;b/user": "shop=s", "a;b/group": "apps=shop,stock",
        "given": f"own={tmp_path}/a;b", "site.properties": "site=berlin",
        "activemq.xml": """<beans><bean class="org.springframework.beans.factory.config.PropertyPlaceholderConfigurer">
          <property name="locations"><value>file:${activemq.conf}/site.properties</value></property></bean>
          <broker brokerName="${site}"><plugins><jaasAuthenticationPlugin configuration="mq"/></plugins>
          <transportConnectors><transportConnector uri="tcp://127.0.0.1:61616"/></transportConnectors></broker></beans>""",
    }
    for name, text in (files | ({"login.config": f"\ufeffmq {{ {modules} }};"} if modules else {})).items():
        (tmp_path / name).write_text(text)
    done = make_broker(start=False).cli("import", "activemq", str(tmp_path / "activemq.xml"), "--properties", str(tmp_path / "given"))
    config = tomllib.loads(done.stdout)
    assert {it["name"]: it["groups"] for it in config["user"] if "password_file" not in it} == users
    assert config["broker"]["name"] == "berlin"
    assert "site.properties" in done.stderr and "login.config" in done.stderr
    proves("IMP-9", "NET-1404")


def test_the_default_files_give_no_stock_password(make_broker, tmp_path):
    (tmp_path / "users.properties").write_text("admin=admin\nsystem=manager\nuser=own")
    (tmp_path / "activemq.xml").write_text("<broker><plugins><jaasAuthenticationPlugin/></plugins></broker>")
    config = tomllib.loads(make_broker(start=False).cli("import", "activemq", tmp_path / "activemq.xml").stdout)
    assert {it["name"]: it.get("password") for it in config["user"]} == {"admin": None, "system": None, "user": "own"}


def test_a_dead_letter_names_its_queue_as_the_client_wrote_it(imported):
    broker = imported()
    program = Program(broker, **broker.credentials)
    program.subscribe("/queue/ActiveMQ.DLQ")
    for name in (f"/queue/{start}{rest}" for start in ("", "$") for rest in ("a/+", "a#", "a b", "ä+@b")):
        program.subscribe(name, ack="client")
        program.send(name, "x", persistent="true")
        delivery = program.receive()
        program.do("NACK", id=delivery.headers["ack"])
        assert (delivery.headers["destination"], program.receive().headers["original-destination"]) == (name, name)


def test_an_abandoned_subscription_is_deleted(imported):
    broker = imported(attributes='offlineDurableSubscriberTimeout="1000" offlineDurableSubscriberTaskSchedule="500"')
    desk = broker.connect("desk")
    desk.receiver("topic://news", name="online", durable=True)
    for topic in ("news", "news.>"):
        desk.receiver(f"topic://{topic}", name=f"abandoned{len(topic)}", durable=True).detach()
    eventually(lambda: [it["name"] for it in broker.api.must("GET", "named-objects")["items"]], ["online"])


@HAS_OWN_LOGINS
def test_the_statistics_plugin_replies_beside_permissions(imported):
    jo = Program(imported(ANONYMOUS.replace("<plugins>", "<plugins><statisticsBrokerPlugin/>")), user="jo", password="secret")
    jo.subscribe("/queue/replies")
    jo.send("/queue/ActiveMQ.Statistics.Broker", "", **{"reply-to": "/queue/replies"})
    assert "<string>brokerName</string>" in jo.receive().body


def test_a_composite_queue_forwards_to_each_target(imported):
    client = imported("""<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><compositeQueue name="in">
      <forwardTo><queue physicalName="out"/><topic physicalName="seen"/></forwardTo>
    </compositeQueue></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>""").connect()
    subscriber = client.receiver("topic://seen")
    client.sender("queue://in").send("x")
    assert client.receiver("queue://out").accept(1) == subscriber.accept(1) == ["x"]


def test_a_queue_with_an_audit_copy_keeps_its_name(imported):
    broker = imported("""<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations>
      <compositeQueue name="SHOP.SOLD" forwardOnly="false"><forwardTo>
        <queue physicalName="AUDIT"/><filteredDestination queue="BIG" selector="n > 1"/>
      </forwardTo></compositeQueue></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>""")
    client = broker.connect()
    for n in (1, 2):
        client.sender("queue://SHOP.SOLD").send(str(n), durable=True, properties={"n": n})
    eventually(lambda: backlog(broker), {"SHOP.SOLD": 2, "AUDIT": 2, "BIG": 1})
    assert client.receiver("queue://SHOP.*").accept(2) == ["1", "2"]


def test_a_mirrored_queue_reaches_subscribers_and_virtual_topic_queues_once(imported):
    broker = imported(attributes='useMirroredQueues="true"')
    client = broker.connect()
    queue = "Consumer.audit.VirtualTopic.Mirror.orders"
    client.receiver(f"queue://{queue}")
    subscriber = client.receiver("topic://VirtualTopic.Mirror.>")
    client.sender("queue://orders").send("x", durable=True)
    eventually(lambda: backlog(broker), {"orders": 1, queue: 1})
    assert subscriber.accept(1) + subscriber.drain() == ["x"]

"""Each piece of advice of `postroad import activemq`, followed in a running broker."""

import contextlib
import ssl

import pytest
import websocket
from proton import SSLDomain

from harness import Cluster, Refused, await_idle, eventually
from harness.advice import advice_in, all_advice
from harness.directory import GROUPS, PEOPLE, Directory, password_of
from harness.imports import JO, PASSWORD, add_root, admit_peers, has_logins, switch_activemq
from harness.launcher import ROOT
from harness.mqtt import Device
from harness.stomp import Program
from harness.tools import Tools
from test_imported_activemq import USERS, backlog, policies

# The start of each piece of advice, and its test. `follows` adds those of this file.
TESTS = {
    "add a [[dlq_rule]]": "python/test_imported_activemq.py::test_the_discarding_plugin_and_its_advice",
    "run 'postroad queue alter": "python/test_imported_activemq.py::test_the_advice_for_other_expiring_dead_letters",
    "set expiry_max instead": "python/test_imported_activemq.py::test_time_stamping_expires_no_more_than_activemq",
    "name the peer on both links": "python/test_imported_networks.py::test_two_connectors_of_activemq_face_each_other",
    "set retain_topics": "python/test_imported_activemq.py::test_a_retroactive_consumer_gets_the_history",
    "move them with 'postroad drain": "neighbours/test_drain.py::test_a_backlog_arrives_once_and_in_order_although_the_command_is_killed",
    "Disable it on the": "neighbours/test_links.py::test_a_virtual_topic_with_a_subscriber_at_activemq_fills_its_queue_there_once",
}
LOGINS = f"<simpleAuthenticationPlugin>{USERS}</simpleAuthenticationPlugin>"


def follows(*advice):
    """Registers a test for this advice. The fixture `site` checks that the test's imports have given it."""
    def register(test):
        TESTS.update(dict.fromkeys(advice, f"python/test_import_advice.py::{test.__name__}"))
        test.advice = advice
        return test
    return register


class Site:
    """A broker, and the steps from an activemq.xml to its start."""

    def __init__(self, broker, printed):
        self.broker, self.printed = broker, printed

    def read(self, inside="", *flags, attributes="", beans="", uri="amqp://127.0.0.1:PORT", options="", exit_code=0):
        broker = self.broker
        connector = f'<transportConnector uri="{uri.replace("PORT", str(broker.amqp_port))}" {options}/>'
        self.write("activemq.xml", switch_activemq(broker, f"""<beans>{beans}<broker brokerName="{broker.name}" {attributes}>{inside}
            <transportConnectors>{connector}</transportConnectors></broker></beans>"""))
        done = broker.cli("import", "activemq", broker.folder / "activemq.xml", *flags)
        assert done.returncode == exit_code, done.stderr
        self.printed += [done.stdout, done.stderr]
        text = done.stdout.replace(':8161"', f':{broker.http_port}"').replace("0.0.0.0", "127.0.0.1")
        broker.config.write_text(text + '\n[storage]\nsegment_size = "8MiB"\n')
        return self

    def write(self, name, text):
        file = self.broker.folder / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(text)
        file.chmod(0o600)
        return file

    def replace(self, old, new):
        text = self.broker.config.read_text()
        assert f"\n{old}" in text, text
        self.broker.config.write_text(text.replace(f"\n{old}", f"\n{new}"))
        return self

    def set(self, table, *lines):
        return self.replace(table, "\n".join([table, *lines]))

    def add(self, *lines):
        with self.broker.config.open("a") as config:
            print(*lines, sep="\n", file=config)
        return self

    def run(self, commands):
        login = " POSTROAD_USER={} POSTROAD_PASSWORD={}".format(*self.broker.api.login) if self.broker.api.login else ""
        done = self.broker.shell(f"export POSTROAD_URL={self.broker.api.root}{login}\n{commands}")
        assert done.returncode == 0, done.stderr

    def start(self):
        if self.broker.credentials:
            self.write("secrets/jo", JO["password"])
            admit_peers(self.broker)
        if has_logins(self.broker):
            add_root(self.broker)
        return self.broker.start()


@pytest.fixture
def site(request, make_broker):
    printed = []
    yield lambda name="A", **options: Site(make_broker(name=name, start=False, **options), printed)
    assert [it for it in request.function.advice if it not in "".join(printed)] == []


def carries(sender, receiver, address="q"):
    consumer = receiver.receiver(address, credit=1)
    sender.sender(address).send("x", durable=True)
    assert consumer.receive().body == "x"


def connectors(*attributes):
    return f"<networkConnectors>{''.join(f'<networkConnector {it}/>' for it in attributes)}</networkConnectors>"


def to(broker, name="L", scheme="tcp"):
    return f'name="{name}" uri="static:({scheme}://127.0.0.1:{broker.amqp_port})"'


def authorization(inside):
    return f"<plugins>{LOGINS}<authorizationPlugin><map>{inside}</map></authorizationPlugin></plugins>"


def entries(*attributes):
    listed = "".join(f'<authorizationEntry {it} read="staff" write="staff" admin="staff"/>' for it in attributes)
    return authorization(f"<authorizationMap><authorizationEntries>{listed}</authorizationEntries></authorizationMap>")


def composite(attributes, target):
    return f"""<destinationInterceptors><virtualDestinationInterceptor><virtualDestinations><compositeQueue {attributes}>
      <forwardTo>{target}</forwardTo></compositeQueue></virtualDestinations></virtualDestinationInterceptor></destinationInterceptors>"""


def test_all_advice_has_a_test():
    assert advice_in('// "use none"\nlet note = "it is off, set to 0: enable \\\n  \\"x\\". Then run y";') == {'enable "x"', "run y"}
    advice = all_advice()
    assert [it for it in advice if not it.startswith(tuple(TESTS))] == []
    assert [start for start in TESTS if not any(it.startswith(start) for it in advice)] == []
    for file, name in (test.split("::") for test in TESTS.values()):
        assert f"\ndef {name}(" in (ROOT / "interop" / file).read_text()


@follows("set [broker] name, or pass --name", "import each broker from a separate file")
def test_broker_names(site):
    site().read(beans='<broker brokerName="B"/>', exit_code=1)
    sites = [site("a b").read().set("[broker]", 'name = "A"'), site("a b").read("", "--name", "B")]
    assert [it.start().api.must("GET", "status")["name"] for it in sites] == ["A", "B"]


@follows("use Jolokia at", "use the REST API", "run 'postroad config reload'")
def test_monitoring_and_reload(site):
    plugins = "<plugins><loggingBrokerPlugin/><runtimeConfigurationPlugin/></plugins>"
    here = site().read("<managementContext/><commandAgent/>" + plugins + policies('<policyEntry queue=">" advisoryWhenFull="true"/>'))
    broker = here.start()
    here.add("[[queue]]", 'name = "q"').run("postroad config reload")
    assert broker.depth("q", "queues") == 0
    broker.connect().sender("q").send("x")
    bean = "org.apache.activemq:type=Broker,brokerName=A,destinationType=Queue,destinationName=q"
    eventually(lambda: (backlog(broker), Tools(broker.http_port, broker.api.login).read(bean, "QueueSize")), ({"q": 1}, 1))
    eventually(lambda: sum(value for name, value in broker.metrics().items() if name.startswith("postroad_store_depth")), 1)


@follows("use JMS setDeliveryDelay", "set expiry_max in [defaults.queue]")
def test_delays_with_time_stamping(site):
    here = site().read('<plugins><timeStampingBrokerPlugin ttlCeiling="7200000"/></plugins>', attributes='schedulerSupport="true"')
    client = here.set("[defaults.queue]", 'expiry_max = "2h"').start().connect()
    for delay in (3_600_000, 1):
        client.sender("q").send(delay, properties={"AMQ_SCHEDULED_DELAY": delay})
    message = client.receiver("q", credit=1).receive()
    assert (message.body, round(message.wire.ttl / 3600)) == (1, 2)


@follows("write them as attributes")
def test_nested_properties_of_plugins(site):
    plugin = "<plugins><forcePersistencyModeBrokerPlugin {}>{}</forcePersistencyModeBrokerPlugin></plugins>".format
    nested, advised = plugin("", '<property name="persistenceFlag" value="true"/>'), plugin('persistenceFlag="true"', "")
    for inside, kept in ((nested, 1), (advised, 2)):
        broker = site().read(inside).start()
        for durable in (False, True):
            broker.connect().sender("q").send("x", durable=durable)
        assert backlog(broker.restart()) == {"q": kept}


@follows("set [limits] max_stored", "change it if needed")
def test_limits(site):
    here = site().read('<systemUsage><memoryUsage percentOfJvmHeap="70"/><storeUsage percentLimit="50"/></systemUsage>')
    broker = here.add("[limits]", 'max_stored = "1MiB"', 'memory = "300MiB"').start()
    assert broker.api.must("GET", "status")["message_memory_limit"] == 300 << 20
    sender = broker.connect().sender("q")
    sender.send(bytes(600_000), durable=True)
    with pytest.raises(Refused):
        for _ in range(5):
            sender.send(bytes(600_000), durable=True)


@follows("create a cluster with")
def test_shared_storage(site):
    store = "<persistenceAdapter><jdbcPersistenceAdapter/></persistenceAdapter>"

    def member(words):
        here = site().read(store)
        login = f"//root:{PASSWORD}@" if here.broker.credentials else "//"
        here.broker.arguments += [word.replace("//", login) for word in words]
        return here.start()

    cluster = Cluster(member)
    cluster.leader().connect().sender("q").send("x", durable=True)
    cluster.kill_leader()
    assert cluster.leader().connect().receiver("q").accept(1) == ["x"]


@follows("add their pattern to [auto_create] delete_match, and set delete_after")
def test_idle_queues(site):
    entry = '<policyEntry queue="${prefix}.>" gcInactiveDestinations="true"/>'
    here = site().read(policies(entry), attributes='schedulePeriodForDestinationPurge="1"')
    broker = here.replace('delete_after = "0s"', 'delete_after = "1s"\ndelete_match = ["idle.>"]').start()
    for name in ("kept", "idle.a"):
        broker.connect().receiver(name).detach()
    eventually(lambda: {it["name"] for it in broker.api.must("GET", "queues")["items"]} & {"kept", "idle.a"}, {"kept"})


@follows('add MQTT and STOMP listeners with dialect = "activemq"')
def test_a_connector_for_all_protocols(site):
    here = site().read(uri="auto://127.0.0.1:PORT")
    for protocol, port in (("mqtt", here.broker.mqtt_port), ("stomp", here.broker.stomp_port)):
        here.add("[[listener]]", f'protocol = "{protocol}"', f'address = "127.0.0.1:{port}"', 'dialect = "activemq"')
    program = Program(here.start(), **here.broker.credentials)
    program.subscribe("/topic/a.b")
    device = Device(here.broker.mqtt_port, **here.broker.credentials)
    device.connect()
    device.publish("a/b", "x")
    assert program.take(1) == ["x"]


@follows("define a [[user]] for browsers", "remove this setting and define a [[user]]")
def test_browsers(site):
    here = site().read(uri="ws://0.0.0.0:PORT").replace("allow_open_remote = true", "")
    here.add("[[user]]", 'name = "jo"', 'password = "secret"', 'groups = ["web"]')
    broker = here.add("[[authority]]", 'name = "web"', 'who = "group:web"', 'queue = "q"', 'allow = ["send"]').start()
    url = f"ws://127.0.0.1:{broker.amqp_port}/"
    with contextlib.closing(websocket.create_connection(url, 60, origin="http://shop.example", subprotocols=["v12.stomp"])) as page:
        page.send("CONNECT\naccept-version:1.2\nlogin:jo\npasscode:secret\n\n\0SEND\ndestination:/queue/q\n\nx\0")
        eventually(lambda: backlog(broker), {"q": 1})


@follows("define an [[alias]], a [[channel]] and joins")
def test_a_composite_queue_with_wildcards(site):
    here = site().read(composite('name="in.*"', '<queue physicalName="out"/>'))
    here.add("[[alias]]", 'name = "in.a"', 'target = "fan"', 'kind = "topic"', "[[channel]]", 'name = "fan"')
    broker = here.add("[[queue]]", 'name = "out"', "[[join]]", 'source = "fan"', 'destination = "out"').start()
    broker.connect().sender("queue://in.a").send("x")
    eventually(lambda: backlog(broker), {"out": 1})


@follows("copy it there, and import again", "make its path absolute", "pass its value with --properties")
def test_missing_files_and_placeholders(site):
    here = site()
    plugin = '<plugins><jaasAuthenticationPlugin configuration="mq"/></plugins>'
    here.read(plugin, attributes='persistent="${stores}"')
    here.write("login.config", 'mq { org.apache.activemq.jaas.PropertiesLoginModule required baseDir="${own}"; };')
    here.read(plugin)
    here.write("own/user", "jo=secret")
    given = here.write("given", f"own={here.broker.folder}/own\nstores=false")
    broker = here.read(plugin, "--properties", given, attributes='persistent="${stores}"').start()
    carries(broker.connect(**JO), broker.connect(**JO))
    assert broker.show("queues", "q")["type"] == "reliable"


@follows("store the password in", "add operators to the group 'admin'", "add its administrators to the group admin")
def test_passwords_and_administrators(site):
    here = site()
    here.write("jetty-spring.properties", "jetty.http.port=8161")
    here.read(f"<plugins>{LOGINS.replace('secret', 'ENC(x)')}</plugins>", beans='<import resource="jetty-spring.xml"/>')
    here.write("secrets/jo", "secret\n")
    jo = Tools(here.start().http_port, ("jo", "secret"))
    assert jo.http("GET", "/api/v1/users").status == 403
    here.replace('groups = ["staff"]', 'groups = ["staff", "admin"]').run("postroad config reload")
    assert jo.http("GET", "/api/v1/users").status == 200


@follows("add an [[authority]] with topic = ")
def test_permissions_for_topic_patterns(site):
    here = site().read('<destinations><topic physicalName="a.news"/></destinations>' + entries('topic="*.news"', 'topic="*.rates"'))
    for name in ("b.news", "b.rates"):
        here.add("[[authority]]", 'who = "group:staff"', f'topic = "{name}!"', 'allow = ["send", "receive"]')
    jo = here.start().connect(**JO)
    for name in ("a.news", "b.news", "b.rates"):
        carries(jo, jo, f"topic://{name}")


@follows("write an [ldap] table", "rename this one")
def test_a_directory(site, tmp_path_factory):
    directory = Directory(tmp_path_factory.mktemp("slapd"), {"staff": ["admin"]})
    try:
        here = site()
        here.write("login.config", "activemq-domain { org.apache.activemq.jaas.LDAPLoginModule required; };")
        here.read(entries('queue="q"').replace(LOGINS, "<jaasAuthenticationPlugin/>")).write("secrets/admin", "a")
        here.replace('name = "admin"', 'name = "operator"')
        here.add("[ldap]", f'url = "{directory.url}"', f'ca = "{directory.folder / "ca.pem"}"', f'group_base = "{GROUPS}"')
        admin = here.add(f'user_dn = "uid={{user}},{PEOPLE}"').start().connect(user="admin", password=password_of("admin"))
        carries(admin, admin)
    finally:
        directory.end()


@follows("grant these permissions with", "grant 'manage' to users who delete or purge")
def test_granted_permissions(site):
    here = site().read(entries('queue="q"')).read(authorization("<cachedLDAPAuthorizationMap/>"))
    broker = here.start()
    with pytest.raises(Refused):
        broker.connect(**JO).sender("q")
    here.run("postroad authority create staff --who group:staff --queue q --allow send,manage")
    broker.connect(**JO).sender("q").send("x")
    broker.drop_clients()
    here.run("export POSTROAD_USER=jo POSTROAD_PASSWORD=secret; postroad queue purge q --all --yes; postroad queue delete q --force")
    assert broker.api.call("GET", "queues", "q").status == 404


@follows(
    "export the certificate and key", "store the certificate in", "set [tls] client_ca", "define each user as a [[user]]",
    "Name it after the certificate's common name", "Reissue certificates of X.509 version 1", "store the password in secrets/admin",
    "grant its permissions with an [[authority]]",
)
def test_client_certificates(site):
    plugin = "<sslContext/><plugins><jaasCertificateAuthenticationPlugin/></plugins>"
    here = site().read(plugin, uri="amqp+ssl://127.0.0.1:PORT?needClientAuth=true")
    here.run("""
        for name in broker till; do
          openssl req -new -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj "/O=Shop/CN=The $name" -keyout $name.key -out request
          openssl x509 -req -in request -signkey $name.key -extfile <(echo subjectAltName=IP:127.0.0.1) -out $name.pem
        done
        openssl pkcs12 -export -in broker.pem -inkey broker.key -passout pass:p -out broker.ks
        mkdir tls
        openssl pkcs12 -in broker.ks -passin pass:p -nokeys -out tls/broker.pem
        openssl pkcs12 -in broker.ks -passin pass:p -nocerts -nodes -out tls/broker.key""")
    here.write("secrets/admin", "a")
    here.set("[tls]", 'client_ca = "till.pem"').add("[[user]]", 'name = "The till"', "certificate = true", 'groups = ["tills"]')
    broker = here.add("[[authority]]", 'name = "t"', 'who = "group:tills"', 'queue = ">"', 'allow = ["send", "receive"]').start()
    domain = SSLDomain(SSLDomain.MODE_CLIENT)
    domain.set_credentials(str(broker.folder / "till.pem"), str(broker.folder / "till.key"), None)
    domain.set_trusted_ca_db(str(broker.folder / "broker.pem"))
    domain.set_peer_authentication(SSLDomain.VERIFY_PEER)
    till = broker.connect(external=domain)
    carries(till, till)


@follows("set 'ca' to the peer's CA certificate")
def test_a_link_with_tls(site):
    there = site("B").read(uri="ssl://127.0.0.1:PORT")
    there.run("postroad init unused.toml")
    peer = there.start()
    ca = peer.folder / "tls/ca.pem"
    broker = site().read(connectors(to(peer, scheme="ssl"))).replace("enabled = false", f'enabled = true\nca = "{ca}"').start()
    carries(broker.connect(), peer.connect(tls=ssl.create_default_context(cafile=ca)))


@follows("list the peers as static:", "configure explicit addresses", "use static", "rename one of them")
def test_the_addresses_of_peers(site):
    b, c = (site(name).read().start() for name in "BC")
    here = site().read(connectors('uri="multicast://default"'), options='discoveryUri="multicast://default"')
    here.read(connectors(to(b).replace("static", "masterslave")), exit_code=1).read(connectors(to(b), to(c)), exit_code=1)
    broker = here.read(connectors(to(b), to(c, "M"))).start()
    for peer in (b, c):
        carries(broker.connect(), peer.connect(), f"for.{peer.name}")


@follows('define a link with the same name and direction = "in"', 'Give that link initiate = "never"', "complete its include and exclude")
def test_a_link_in_one_direction_with_a_filter(site):
    peer = site("B").read().add("[[link]]", 'name = "L"', 'direction = "in"', 'initiate = "never"').start()
    here = site().read(connectors(to(peer) + ' destinationFilter="x"'))
    broker = here.replace("enabled = false", 'enabled = true\nexclude = [{ kind = "queue", match = "private" }]').start()
    for sender, receiver, queue in ((broker, peer, "private"), (peer, broker, "back")):
        receiver.connect().receiver(queue, credit=1)
        sender.connect().sender(queue).send("stays", durable=True)
    carries(broker.connect(), peer.connect())
    await_idle(broker, peer)
    assert (backlog(broker).get("private"), backlog(peer).get("back")) == (1, 1)


@follows('define a link with the same name and initiate = "never"')
def test_the_reverse_direction_of_a_duplex_link(site):
    there = site("B").read()
    peer = there.add("[[link]]", 'name = "L"', 'initiate = "never"', 'static = [{ kind = "queue", match = "back" }]').start()
    broker = site().read(connectors(to(peer) + ' duplex="true"')).start()
    peer.connect().sender("back").send("x", durable=True)
    eventually(lambda: backlog(broker), {"back": 1})


@follows("set hop_priority = false")
def test_remote_consumers_with_equal_priority(site):
    peer = site("B").read().start()
    broker = site().read(connectors(to(peer))).set("[[link]]", "hop_priority = false").start()
    _, remote = (it.connect().receiver("q", credit=100) for it in (broker, peer))
    await_idle(broker, peer)
    broker.connect().sender("q").send_all(["x"] * 20)
    assert remote.receive().body == "x"


@follows("add link = true and brokers", "define one user per broker")
def test_links_with_logins(site):
    plugins = f"<plugins>{LOGINS}</plugins>"
    peer = site("B").read(plugins).set("[[user]]", "link = true", 'brokers = ["A"]').start()
    here = site().read(plugins + connectors(to(peer) + ' userName="jo" password="secret"'))
    here.write("secrets/jo", "secret")
    broker = here.replace('brokers = ["*"]', 'brokers = ["B"]').start()
    carries(broker.connect(**JO), peer.connect(**JO))

"""Rights, topics and streams of imported configurations, in a running broker."""

import re

import pytest

from harness import Broker, Refused, eventually, proves
from harness.imports import PASSWORD, add_users, connect, import_into, start_all

MQSC = """
DEFINE QLOCAL(SHOP.ORDERS)
DEFINE QLOCAL(SHOP.PAY)
DEFINE QLOCAL(SHOP.EU.LOG)
DEFINE QLOCAL(NEWS)
DEFINE QLOCAL('Sport')
DEFINE TOPIC('Sport') TOPICSTR('games')
DEFINE TOPIC(SHOP.NEWS) TOPICSTR('news')
DEFINE TOPIC(OLD) TOPICSTR('news/old') PUB(DISABLED)
DEFINE SUB(ALL) TOPICOBJ(SHOP.NEWS) TOPICSTR('#') DEST(NEWS)
ALTER NAMELIST(SYSTEM.QPUBSUB.QUEUE.NAMELIST) NAMES('SYSTEM.BROKER.DEFAULT.STREAM', 'Sport')
SET AUTHREC PROFILE('SHOP.PAY') OBJTYPE(QUEUE) GROUP('shops') AUTHADD(ALLMQI)
SET AUTHREC PROFILE('SHOP.PAY') OBJTYPE(QUEUE) GROUP('shops') AUTHRMV(GET, BROWSE)
SET AUTHREC PROFILE('SHOP.*.LO?') OBJTYPE(QUEUE) GROUP('shops') AUTHADD(NONE)
SET AUTHREC PROFILE('SHOP.**') OBJTYPE(QUEUE) GROUP('shops') AUTHADD(PUT,GET,INQ)
SET AUTHREC PROFILE('SHOP.**') OBJTYPE(TOPIC) PRINCIPAL('jo') AUTHADD(PUB)
SET AUTHREC PROFILE('NEWS') OBJTYPE(QUEUE) PRINCIPAL('jo') AUTHADD(ALL)
DELETE AUTHREC PROFILE('NEWS') OBJTYPE(QUEUE) PRINCIPAL('jo')
"""
ACTIVEMQ = """<broker brokerName="A"><plugins>
  <simpleAuthenticationPlugin><users><authenticationUser username="jo" password="jo" groups="shops, admin"/></users></simpleAuthenticationPlugin>
  <authorizationPlugin><map><authorizationMap><authorizationEntries>
    <authorizationEntry queue="SHOP.>" write="shops" read="office" admin="shops"/>
    <authorizationEntry queue="SHOP.ORDERS" read="admin"/>
    <authorizationEntry topic=">" read="*"/>
    <authorizationEntry topic="prices" write="shops"/>
  </authorizationEntries></authorizationMap></map></authorizationPlugin>
</plugins></broker>"""


@pytest.fixture
def imported(make_broker, tmp_path):
    """A broker with the import of a text, on ports of its own."""
    def start(kind, text):
        (tmp_path / "source").write_text(text)
        done = Broker(tmp_path).shell(f"postroad import {kind} source --out imported.toml")
        assert done.returncode == 0, done.stderr
        tables = (tmp_path / "imported.toml").read_text().split("\n\n")
        config = "\n\n".join(table for table in tables if "[broker]" not in table and "[[listener]]" not in table)
        config = config.replace('password_file = "secrets/postroad"', f'password = "{PASSWORD}"')

        broker = make_broker(f'{config}\n[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "secret"\n')
        broker.api.login = ("root", "secret")
        return broker
    return start


def rights_of_jo(broker, *addresses):
    def has(right, on):
        return broker.api.must("GET", "explain", "right", query=f"?user=jo&on={on}&right={right}")["allowed"]
    return [" ".join(right for right in ["send", "receive", "manage"] if has(right, on)) for on in addresses]


def test_authority_records_topics_and_streams_of_ibm_mq(imported):
    broker = imported("mqsc", MQSC)
    broker.api.must("PUT", "users", "jo", body={"password": "jo", "groups": ["shops"]})
    assert rights_of_jo(broker, "SHOP.ORDERS", "SHOP.PAY", "SHOP.EU.LOG", "NEWS") == ["send receive", "send", "", ""]
    jo = broker.connect(user="jo", password="jo")
    jo.sender("topic://news/eu").send("headline")
    assert broker.connect(user="root", password="secret").receiver("NEWS").accept(1) == ["headline"]
    for topic in ["news/old/x", "games"]:
        with pytest.raises(Refused):
            jo.sender(f"topic://{topic}").send("refused")
    assert broker.api.must("GET", "streams", "Sport")["topic_string"] == "games"
    proves("IMP-6")


def test_authorization_entries_of_activemq(imported):
    broker = imported("activemq", ACTIVEMQ)
    rights = rights_of_jo(broker, "SHOP.ORDERS", "SHOP.PAY", "OTHER", "topic://prices", "topic://other")
    assert rights == ["send receive", "send", "", "send receive", "receive"]
    broker.connect(user="jo", password="jo").sender("SHOP.NEW").send("made by first use")
    proves("IMP-7")


def test_a_topic_permission_of_activemq_opens_no_other_topic(imported):
    entries = "".join(f'<authorizationEntry topic="{it}" read="shops" write="shops"/>' for it in ["LOG", "USERS.>"])
    broker = imported("activemq", re.sub("<authorizationEntry .*/>", entries, ACTIVEMQ, flags=re.DOTALL))
    granted, closed = ["LOG", "USERS", "USERS.a", "USERS.a/b"], ["LOG/secret", "LOG.secret", "LOGS", "USERS/secret"]
    assert rights_of_jo(broker, *(f"topic://{it}" for it in granted + closed)) == ["send receive"] * 4 + [""] * 4
    jo, root = broker.connect(user="jo", password="jo"), broker.connect(user="root", password="secret")
    below = jo.receiver("topic://LOG/#")
    root.sender("topic://LOG/secret").send("withheld")
    jo.sender("topic://LOG").send("granted")
    assert below.receive().body == "granted"
    with pytest.raises(Refused, match="NOT_AUTHORIZED"):
        jo.receiver("topic://LOG/secret")
    proves("IMP-7", "AU-29")


def test_users_of_activemq_without_authorization_use_all_destinations_and_administer_nothing(imported):
    broker = imported("activemq", re.sub("<authorizationPlugin>.*</authorizationPlugin>", "", ACTIVEMQ, flags=re.DOTALL))
    assert rights_of_jo(broker, "OTHER", "topic://prices.eu") == ["send receive manage"] * 2
    jo = broker.connect(user="jo", password="jo")
    jo.sender("NEW").send("made by first use")
    assert jo.receiver("NEW").accept(1) == ["made by first use"]
    broker.api.login = ("jo", "jo")
    assert broker.api.call("PUT", "users", "intruder", body={"password": "p"}).code == "NOT_AUTHORIZED"


def test_the_identities_of_channels_get_their_authority_records_and_no_more(make_broker):
    hub, spoke = make_broker(name="HUB", start=False), make_broker(name="SPOKE", start=False)
    import_into(hub, "mqsc", """
DEFINE QLOCAL(IN)
DEFINE QLOCAL(SECRET)
DEFINE QMODEL(SYSTEM.DEFAULT.MODEL.QUEUE) DEFTYPE(TEMPDYN) REPLACE
DEFINE CHANNEL(APP) CHLTYPE(SVRCONN) MCAUSER('app')
DEFINE CHANNEL(SPOKE.HUB) CHLTYPE(RCVR) MCAUSER('partner')
SET AUTHREC PROFILE(IN) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(GET)
SET AUTHREC PROFILE(SYSTEM.DEFAULT.MODEL.QUEUE) OBJTYPE(QUEUE) PRINCIPAL('app') AUTHADD(GET)
SET AUTHREC PROFILE(IN) OBJTYPE(QUEUE) PRINCIPAL('partner') AUTHADD(PUT)
SET AUTHREC PROFILE(SECRET) OBJTYPE(QUEUE) PRINCIPAL('jo') AUTHADD(GET)
""")
    import_into(spoke, "mqsc", f"""
DEFINE QLOCAL(HUB) USAGE(XMITQ)
DEFINE CHANNEL(SPOKE.HUB) CHLTYPE(SDR) CONNAME('127.0.0.1({hub.amqp_port})') XMITQ(HUB)
""")
    add_users(hub, "jo")
    start_all([hub, spoke])
    for queue in ("SECRET", "IN"):
        connect(spoke).sender(f"{queue}@HUB").send(queue)
    app = connect(hub, "app")
    assert app.receiver("IN").accept(1) == ["IN"]
    assert hub.depths("queue:SECRET", "queue:DLQ") == [0, 1]
    assert app.receiver("SYSTEM.DEFAULT.MODEL.QUEUE").address.startswith("$tmp.")
    # No channel let jo in under that name.
    for refused in (lambda: app.receiver("SECRET"), lambda: app.sender("IN"), lambda: connect(hub, "jo")):
        with pytest.raises(Refused):
            refused()
    proves("IMP-13")


def test_the_login_of_a_peer_only_delivers(make_broker):
    hub = make_broker(name="HUB", start=False)
    import_into(hub, "mqsc", "DEFINE QLOCAL(IN)\nDEFINE CHANNEL(SPOKE.HUB) CHLTYPE(RCVR)\n")
    peer = connect(hub.start(), "link-SPOKE.HUB")
    peer.sender("IN").send("delivered")
    for address in ("IN", "topic://news"):
        with pytest.raises(Refused, match="NOT_AUTHORIZED"):
            peer.receiver(address)
    hub.api.login = ("link-SPOKE.HUB", PASSWORD)
    assert hub.api.call("PUT", "users", "intruder", body={"password": "p"}).code == "NOT_AUTHORIZED"
    proves("IMP-16")


def test_records_of_the_queue_manager_apply_without_a_channel(make_broker):
    broker = make_broker(start=False)
    import_into(broker, "mqsc", """
DEFINE QLOCAL(JOBS)
DEFINE QLOCAL(SECRET)
SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('watcher') AUTHADD(CONNECT,INQ,DSP)
SET AUTHREC PROFILE(JOBS) OBJTYPE(QUEUE) PRINCIPAL('watcher') AUTHADD(DSP)
SET AUTHREC OBJTYPE(QMGR) GROUP('temps') AUTHRMV(CONNECT)
""")
    add_users(broker, "watcher")
    broker.start().api.must("PUT", "users", "temp", body={"password": PASSWORD, "groups": ["temps"]})
    with pytest.raises(Refused):
        connect(broker, "temp")
    broker.api.login = ("watcher", PASSWORD)
    assert [queue["name"] for queue in broker.api.must("GET", "queues")["items"]] == ["JOBS"]
    assert broker.api.must("GET", "status")["name"] == broker.name
    broker.api.login = None
    assert broker.api.call("GET", "queues").status == 401
    proves("IMP-6", "IMP-9")


def test_connecting_and_addressing_another_queue_manager_need_their_own_authority(make_broker):
    broker = make_broker(start=False)
    report = import_into(broker, "mqsc", """
DEFINE QLOCAL(PAY) BOTHRESH(3) BOQNAME(REMOTE)
DEFINE QLOCAL(OLD) USAGE(XMITQ)
DEFINE QREMOTE(REMOTE) RNAME(R) RQMNAME(OLD)
SET AUTHREC PRINCIPAL('app') OBJTYPE(QMGR) AUTHRMV(ALL)
SET AUTHREC PRINCIPAL('app') OBJTYPE(QMGR) AUTHADD(CONNECT)
SET AUTHREC PRINCIPAL('gone') OBJTYPE(QMGR) AUTHRMV(ALL)
SET AUTHREC PROFILE('PAY') PRINCIPAL('gone') OBJTYPE(QUEUE) AUTHADD(PUT)
SET AUTHREC PROFILE('PAY') PRINCIPAL('app') OBJTYPE(QUEUE) AUTHADD(PUT)
SET AUTHREC PROFILE('REMOTE') PRINCIPAL('app') OBJTYPE(QUEUE) AUTHADD(PUT)
SET AUTHREC PROFILE('OLD') PRINCIPAL('relay') OBJTYPE(QUEUE) AUTHADD(PUT)
""")
    assert "must be another local queue" in report
    add_users(broker, "app", "gone", "relay")
    app = connect(broker.start(), "app")
    for client, address in [(app, "PAY"), (app, "REMOTE"), (connect(broker, "relay"), "ANY@OLD")]:
        client.sender(address).send("x")
    for refused in (lambda: app.sender("PAY@OLD"), lambda: connect(broker, "gone")):
        with pytest.raises(Refused):
            refused()
    assert broker.depths("queue:PAY", "queue:OLD") == [1, 2]


def test_the_acls_of_a_realm(make_broker):
    def store(kind, name, *entries):
        acl = "".join(f"<{kind}ACLEntry {entry}/>" for entry in entries)
        return f'<{kind}Entry><ChannelAttributesEntry name="{name}"/><{kind}PermissionSet>{acl}</{kind}PermissionSet></{kind}Entry>'

    everybody, jo = 'name="*" host="*"', 'name="jo" host="*"'
    channels = [
        store("Channel", "/open", f'{everybody} publish="true" subscribe="true"'),
        store("Channel", "/open/inner", f'{everybody} subscribe="true"'),
        store("Channel", "/narrowed", f'{everybody} publish="true" subscribe="true"', f'{jo} subscribe="true"'),
        store("Channel", "/host", 'name="jo" host="10.0.0.1" fullControl="true"'),
    ]
    queues = [store("Queue", "/jobs", f'{jo} push="true"'), store("Queue", "/own", f'{jo} fullControl="true"')]
    broker = make_broker(start=False)
    import_into(broker, "um", f"""<NirvanaRealm name="A"><ChannelSet>{"".join(channels)}</ChannelSet><QueueSet>{"".join(queues)}</QueueSet>
      <RealmPermissionSet><RealmACLEntry {jo} connectToRealm="true"/></RealmPermissionSet></NirvanaRealm>""")
    add_users(broker, "jo", "al")
    broker.start()
    rights = rights_of_jo(broker, "open", "open/inner", "narrowed", "host", "jobs", "own")
    assert rights == ["send receive", "receive", "receive", "", "send", "send receive manage"]
    connect(broker, "jo").sender("jobs").send("job")
    with pytest.raises(Refused):
        connect(broker, "al")
    proves("IMP-14")

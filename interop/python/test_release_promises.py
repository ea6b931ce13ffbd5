"""Documented names remain, and stored data opens whole: checked against what `keep_release.py` has kept of each release."""

import json
import tomllib

import pytest

from harness import Cluster, Refused, eventually, offers, sites, sites_0_3, sites_0_4, sites_0_5, sites_0_6, sites_0_7
from harness import kept as archives
from harness.mqtt import Device
from harness.standby import must
from harness.stomp import Program

# The commits of the releases, oldest first.
COMMITS = {"0.2": "115e5c04", "0.3": "6809fde4", "0.4": "73bb370f", "0.5": "6d3ce883", "0.6": "b256e4bd", "0.7": "568ce241"}


def since(version):
    """Runs a test with the kept files of this release, and of each later one."""
    versions = list(COMMITS)[list(COMMITS).index(version) :]
    return pytest.mark.parametrize("kept", [archives.RELEASES / COMMITS[it] for it in versions], ids=versions)


def assert_defined(broker, definitions):
    for (collection, name), body in definitions.items():
        shown = broker.show(collection, name)
        assert {setting: shown[setting] for setting in body} == body


@since("0.7")
def test_each_name_in_the_manual_of_a_release_is_still_offered(kept, make_broker):
    broker = make_broker(start=False)

    def is_hidden_flag(name):
        """A flag may leave the help, as long as the program accepts it."""
        kind, *words = name.split()
        return kind == "flag" and "unexpected argument" not in broker.cli(*words[1:], "--help").stderr

    documented = set((kept / "names.txt").read_text().splitlines())
    assert {name.split()[0] for name in documented} == {"command", "flag", "setting", "route", "code", "metric", "alarm"}
    assert not is_hidden_flag("flag postroad serve --no-such-flag")
    assert [name for name in sorted(documented.difference(offers.of_program(broker.folder))) if not is_hidden_flag(name)] == []


def start_from(kept, source, broker):
    sites.unpack(kept / f"{broker.name.lower()}-{'killed' if source == 'folder' else 'backup'}.tar.gz", broker.folder)
    checked = broker.cli("upgrade", "check", str(broker.data if source == "folder" else broker.folder / "backups"))
    assert checked.returncode == 0, checked.stderr
    if source == "backup":
        restored = broker.cli("restore", str(broker.folder / "backups"), "--instead", "--data-dir", str(broker.data))
        assert restored.returncode == 0, restored.stderr
    # The first start of the new program ends in a crash, too.
    assert broker.start().restart().api.must("GET", "status")["record_level"] >= 5


@since("0.2")
@pytest.mark.parametrize("source", ["folder", "backup"])
def test_two_sites_go_on_with_everything_that_they_held(kept, source, make_broker):
    a, b = sites.make_sites(make_broker)
    sites.unpack(kept / "b-stopped.tar.gz", b.folder)
    start_from(kept, source, a)

    assert_defined(a, sites.DEFINITIONS)
    logins = [a.api.call("POST", "session", body={"user": "shop", "password": password}).status for password in ["kept", "other"]]
    assert logins == [200, 401]
    assert a.cli("undelete", "mistake").returncode == 0
    jobs = a.show("queues", "jobs")
    assert (jobs["scheduled"], jobs["max_delivery_attempts"]) == (1, 7)

    client = a.connect()
    client.sender("once").send("again", id="m-1", durable=True)
    client.sender("orders").send("order 3", properties={"region": "EU"}, durable=True)
    client.sender("news/today", capability="topic").send("news/today 3", durable=True)
    assert a.depths("queue:once", "queue:ballast") == [1, 12]
    orders = ["order 1", "order 2", "order 3"]
    expected = {
        "jobs": ["job 1b", "job 2a", "job 2b"], "DLQ": ["job 1a"], "mistake": ["rescued"], "once": ["first"],
        "results": ["results/today 1", "results/today 2"], "eu": orders, "orders::workers": orders, "orders::billing": orders[1:],
    }
    assert {address: client.receiver(address).accept(len(bodies)) for address, bodies in expected.items()} == expected
    assert a.connect("reports").receiver("orders", name="nightly", capability="topic", durable=True).accept(3) == orders
    assert [message.body for message in a.contents("prices")] == ["price 2"]

    press, newcomer = sites.device(a), Device(a.mqtt_port)
    assert press.connect() and press.take(2) == ["orders-for/press 1", "orders-for/press 2"]
    newcomer.connect()
    newcomer.subscribe("state/#")
    assert newcomer.take(1) == ["on"]

    there = b.start().connect()
    assert there.receiver("PAY").accept(2) == ["payment 1", "payment 2"]
    assert there.receiver("copies").accept(3) == orders
    assert sites.news_reader(b).accept(3) == ["news/today 1", "news/today 2", "news/today 3"]


@since("0.2")
def test_a_cluster_goes_on_with_the_folders_of_its_members(kept, make_broker):
    members = sites.make_members(make_broker)
    for number, member in enumerate(members, 1):
        sites.unpack(kept / f"member-{number}.tar.gz", member.folder)
        member.launch()
    cluster = Cluster(None, [member.await_ready() for member in members])
    cluster.leader().connect().sender("jobs").send("30")
    cluster.leader().restart()
    cluster.await_whole()
    cluster.kill_leader()
    assert cluster.leader().api.must("GET", "status")["record_level"] >= 5
    assert [int(body) for body in cluster.leader().connect().receiver("jobs").accept(31)] == list(range(31))


@since("0.3")
def test_a_rule_takes_over_the_stored_subscription_of_a_virtual_topic(kept, make_broker):
    c, _ = sites_0_3.make_sites(make_broker)
    c.config.write_text(c.config.read_text() + "\n[[virtual_topic]]\n")
    start_from(kept, "folder", c)
    client = c.connect()
    client.sender("VirtualTopic.orders", capability="topic").send("VirtualTopic.orders 3", durable=True)
    client.sender(sites_0_3.VIRTUAL_QUEUE, capability="queue").send("last", durable=True)
    received = client.receiver(sites_0_3.VIRTUAL_QUEUE, capability="queue").drain()
    assert sorted(message.body for message in received) == [*(f"VirtualTopic.orders {part}" for part in [1, 2, 3]), "last"]


@since("0.3")
@pytest.mark.parametrize("source", ["folder", "backup"])
def test_transactions_bridges_virtual_topics_and_network_subscriptions_are_kept(kept, source, make_broker):
    c, d = sites_0_3.make_sites(make_broker)
    sites.unpack(kept / "d-stopped.tar.gz", d.folder)
    start_from(kept, source, c)

    client = c.connect()
    debits, credits = client.receiver("debits"), client.receiver("credits")
    assert debits.drain() + credits.drain() == []
    branches = sorted(branch["id"] for branch in c.api.must("GET", "transactions")["items"])
    for branch, decision in zip(branches, ["commit", "rollback"], strict=True):
        c.api.must("POST", "transactions", branch, decision)
    assert (credits.accept(1), debits.accept(1)) == (["transfer 1"], ["transfer 2"])

    for part in [1, 2]:
        client.sender("once").send("again", properties={"_AMQ_DUPL_ID": str(part)})
    held = c.show("queues", "held")
    assert (c.depth("once", "queues"), c.show("queues", "ticks")["scheduled"]) == (2, 2)
    assert (held["paused"], held["advertise"], held["depth"]) == (True, True, 2)

    topics = ["readings", "VirtualTopic.orders", "news", "tasks"]
    for topic in topics:
        client.sender(topic, capability="topic").send(f"{topic} 3", durable=True)
    there = d.start().connect()
    c.api.must("PATCH", "bridges", "far", body={"address": [d.url]})
    c.api.must("POST", "bridges", "far", "start")
    worker = sites_0_3.worker(c)
    assert worker.connect()
    receivers = [there.receiver("bridged"), client.receiver(sites_0_3.VIRTUAL_QUEUE, capability="queue"), sites_0_3.subscriber(d)]
    received = [*(receiver.accept(3) for receiver in receivers), worker.take(3)]
    assert received == [[f"{topic} {part}" for part in [1, 2, 3]] for topic in topics]
    assert sorted(client.receiver(f"news/{part}", capability="topic").receive().body for part in [1, 2]) == ["state 1", "state 2"]


@since("0.4")
@pytest.mark.parametrize("source", ["folder", "backup"])
def test_policies_triggers_rules_and_a_leaf_are_kept(kept, source, make_broker):
    hub, leaf = sites_0_4.make_sites(make_broker)
    sites.unpack(kept / "f-stopped.tar.gz", leaf.folder)
    start_from(kept, source, hub)

    hub.queues("work.new")
    shown = [hub.show("queues", name) for name in ["work.inherits", "work.own", "work.new"]]
    assert [(queue["max_delivery_attempts"], queue["ttl"], queue["capacity"]) for queue in shown] == [
        (attempts, "36500d", 900) for attempts in [4, 2, 4]
    ]
    client = hub.connect()
    assert client.receiver("work.inherits").accept(2) == ["work.inherits 1", "work.inherits 2"]
    monitor = client.receiver("starts")
    client.sender("billing").send("invoice")
    assert monitor.receive().properties["postroad_trigger_process"] == "BILL"
    for topic in ["Events.orders", "news"]:
        client.sender(topic, capability="topic").send(f"{topic} 3", durable=True)
    assert client.receiver(sites_0_4.VIRTUAL_QUEUE, capability="queue").accept(3) == [f"Events.orders {part}" for part in [1, 2, 3]]

    there = leaf.start().connect()
    hub.api.must("POST", "links", "F", "start")
    assert there.receiver("inbox").accept(2) == ["inbox@F 1", "inbox@F 2"]
    assert there.receiver("groups").accept(3) == ["group 0", "group 1", "group 2"]
    assert sites_0_3.subscriber(leaf).accept(3) == ["news 1", "news 2", "news 3"]


@since("0.4")
def test_a_standby_site_takes_over_with_everything(kept, make_broker):
    east, west = members = sites_0_4.make_standby(make_broker)
    for member, site in zip(members, ["east", "west"], strict=True):
        sites.unpack(kept / f"{site}.tar.gz", member.folder)
        member.launch()
    sites_0_4.await_roles(west.await_ready(), east="standby", west="active")
    must(west, "send", "jobs", "upgraded")
    eventually(lambda: west.cli("site", "switch", "east").returncode, 0)
    sites_0_4.await_roles(east, east="active", west="standby")
    assert east.connect().receiver("jobs").accept(3) == ["at east", "at west", "upgraded"]


@since("0.5")
@pytest.mark.parametrize("source", ["folder", "backup"])
def test_mqi_attributes_and_deleted_owners_are_kept(kept, source, make_broker):
    site = sites_0_5.make_site(make_broker)
    start_from(kept, source, site)
    assert_defined(site, sites_0_5.DEFINITIONS)

    admin = sites_0_5.connect(site, "admin")
    for topic in ["other", "match-1"]:
        admin.sender(topic, capability="topic").send(topic, durable=True)
    assert bytes(admin.receiver("matches").accept(1)[0]).endswith(b"match-1")
    assert sites_0_5.subscriber(site, "auditor").accept(1) == ["payslip"]
    with pytest.raises(Refused):
        sites_0_5.subscriber(site, "clerk")


@since("0.6")
@pytest.mark.parametrize("source", ["folder", "backup"])
def test_balancing_limits_delays_histories_and_removed_definitions_are_kept(kept, source, make_broker):
    site, peer = sites_0_6.make_sites(make_broker)
    sites.unpack(kept / "i-stopped.tar.gz", peer.folder)
    start_from(kept, source, site)
    assert_defined(site, sites_0_6.DEFINITIONS)

    newcomer = Program(site, user="admin", password=sites_0_5.PASSWORD)
    newcomer.subscribe("/topic/rates", **{"activemq.retroactive": "true"})
    assert newcomer.take(3) == ["rates 1b", "rates 2a", "rates 2b"]

    admin = sites_0_5.connect(site, "admin")
    # Two earlier messages wait for their redelivery.
    assert [message.body for message in admin.receiver("jobs").drain()] == ["ready"]
    assert site.depth("jobs", "queues") == 3

    for address, queue in [("orders", "billing"), ("topic://alerts/disk", "pager")]:
        admin.sender(address).send("after the removal", durable=True)
        receiver = admin.receiver(queue)
        assert [receiver.accept(1)[0] for _ in range(3)] == ["kept 1", "kept 2", "kept 3"]
        assert receiver.drain() == []
    eventually(lambda: site.api.call("GET", "joins", "removed").status, 404)

    # Only the stored instance resolves this name while the peer is offline.
    admin.sender("pooled").send("balanced", durable=True)
    assert peer.start().connect().receiver("pooled").accept(1) == ["balanced"]

    sites_0_6.configure(site, "clerk").restart("stop")
    sites_0_5.connect(site, "admin").sender("topic://news/pay").send("news/pay 3", durable=True)
    assert sites_0_5.subscriber(site, "clerk").accept(3) == ["news/pay 2a", "news/pay 2b", "news/pay 3"]


def assert_orders(broker, queue):
    messages = broker.connect().receiver(queue).drain()
    assert [message.body for message in messages] == [body for body, _ in sites_0_7.MESSAGES]
    for message, (_, fields) in zip(messages, sites_0_7.MESSAGES, strict=True):
        assert {name: getattr(message.wire, name) for name in fields} == fields


@since("0.7")
@pytest.mark.parametrize("source", ["folder", "backup"])
def test_copies_link_settings_and_denied_topics_are_kept(kept, source, make_broker):
    site = sites_0_7.make_site(make_broker)
    start_from(kept, source, site)
    assert_defined(site, sites_0_7.DEFINITIONS)
    assert_orders(site, "orders")
    site.connect().sender("ORDERS").send("copied", durable=True)
    assert site.connect().receiver("audit").accept(4) == [*(body for body, _ in sites_0_7.MESSAGES), "copied"]


@since("0.7")
def test_a_held_publication_is_delivered_when_its_entry_broker_returns(kept, make_broker):
    entry, relay, far = archives.unpack(kept / "held.tar.gz", make_broker)
    for broker in (far, relay, entry):
        broker.start()
    entry.connect().sender("topic://news/x").send("upgraded", durable=True)
    assert sites_0_7.subscriber(far).accept(2) == ["later", "upgraded"]


@since("0.7")
def test_the_exports_of_a_release_fill_a_new_broker(kept, make_broker):
    site = sites_0_7.make_site(make_broker)
    site.config.write_text(archives.with_ports((kept / "j-configuration.toml").read_text(), [site]))
    assert_defined(site.start(), sites_0_7.DEFINITIONS)
    must(site, "config", "diff", "--exit-code")
    must(site, "queue", "import", "orders", str(kept / "j-messages.jsonl"))
    assert_orders(site, "orders")
    assert [queue["name"] for queue in tomllib.loads(must(site, "config", "export"))["queue"] if "copy_to" in queue] == ["orders"]


@since("0.7")
@pytest.mark.parametrize("name", "acegj")
def test_data_that_ran_at_0_7_needs_no_migration(kept, name, make_broker):
    broker = make_broker(start=False)
    sites.unpack(kept / f"{name}-killed.tar.gz", broker.folder)
    report = json.loads(must(broker, "upgrade", "check", str(broker.data), "--json"))
    assert (set(report), report["migration"]) == ({"version", "folder", "stores", "messages", "stopped", "migration"}, [])

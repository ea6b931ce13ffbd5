"""`[broker] compatibility`: each row of docs/reference/compatibility.md, as an application sees it.

A probe returns what it observed. With an earlier release in `POSTROAD_BEFORE`, the probes also run on that binary, and on this build
after an upgrade from it. So the expected values are those of the real release.
"""

import contextlib
import json
import os
import pathlib
import pty
import random
import re
import socket
import subprocess
from types import SimpleNamespace

import proton
import pytest
from proton.utils import BlockingConnection

from harness import Client, Cluster, Refused, eventually, symbol
from harness.broker import BEFORE, BEFORE_VERSION, BINARY, ROOT
from harness.line import Line
from harness.mqtt import Device
from harness.openwire import echo_text, listener, prepares_resent_branch, temporary_queue
from harness.ports import free_ports
from harness.sites import YEAR_2100
from harness.stomp import Program
from harness.waiting import PATIENCE_S
from test_queued_publications import Program as QueuedProgram

pytestmark = pytest.mark.compatibility("unset")

PROBES = {}


def probe(row, before, after):
    def register(function):
        PROBES[function.__name__] = (row, function, before, after)
        return function

    return register


def queues(*names):
    return [{"kind": "queue", "match": name} for name in names]


def await_route(broker, queue):
    eventually(lambda: [route["state"] for route in broker.api.must("GET", "network", "routes", queue)["items"]], ["open"])


def first_to_receive(**receivers):
    """The name of the receiver that gets the next message. Each has credit."""
    def having():
        for receiver in receivers.values():
            receiver.client.pump()
        return [name for name, receiver in receivers.items() if receiver.link.queued]

    eventually(lambda: len(having()), 1)
    (name,) = having()
    receivers[name].receive().accept()
    return name


@probe("inbound-include", before=True, after=False)
def a_queue_that_only_the_sender_includes_crosses(make):
    a, b = make(name="A"), make(name="B")
    for broker in (a, b):
        broker.queues("orders", "shared")
    b.api.must("PUT", "links", "A", body={"to": "A", "initiate": "never", "include": queues("invoices", "shared")})
    a.link(b, include=queues("orders", "shared"))
    orders = b.connect().receiver("orders")
    b.connect().receiver("shared")
    await_route(a, "shared")
    a.connect().sender("orders").send("order")
    is_wanted = any(entry["name"] == "orders" for entry in a.api.must("GET", "network", "demand")["items"])
    return is_wanted and orders.accept(1) == ["order"]


@probe("peer-include", before=True, after=False)
def a_queue_that_no_defined_link_includes_crosses_the_link_of_the_peer(make):
    a, b = make(name="A"), make(name="B")
    for broker in (a, b):
        broker.queues("orders", "shared")
    a.link(b, "to-b", include=queues("shared"))
    b.link(a, "to-a")
    a.api.must("POST", "links", "to-b", "stop")
    client = b.connect()
    client.receiver("orders")
    client.receiver("shared")

    def has_route(queue):
        return any(route["state"] == "open" for route in a.api.must("GET", "network", "routes", queue)["items"])

    eventually(lambda: has_route("shared"))
    return has_route("orders")


def consumer_of_the_second_site(make, settings, fields):
    a, b = make(name="A"), make(name="B")
    for broker in (a, b):
        broker.queues("print", **settings)
    a.link(b)
    first = a.connect().receiver("print", credit=9)
    await_route(b, "print")
    b.connect().sender("print").send("one", **fields)
    assert first.accept(1) == ["one"]
    second = b.connect().receiver("print", credit=9)
    await_route(a, "print")
    b.connect().sender("print").send("two", **fields)
    return first_to_receive(remote=first, local=second)


@probe("network-owners", before="local", after="remote")
def an_exclusive_queue_with_a_consumer_at_each_site(make):
    return consumer_of_the_second_site(make, {"exclusive": True}, {})


@probe("network-owners", before="local", after="remote")
def a_group_with_a_consumer_at_each_site(make):
    return consumer_of_the_second_site(make, {}, {"group_id": "g"})


@probe("inherited-settings", before=False, after=True)
def an_auto_created_queue_inherits_the_attempt_limit(make):
    a, b = make(name="A"), make(name="B", auto_create=True)
    a.queues("jobs", max_delivery_attempts=2)
    a.link(b)
    a.connect().sender("jobs").send("job")
    assert b.connect().receiver("jobs").accept(1) == ["job"]
    return b.show("queues", "jobs")["max_delivery_attempts"] == 2


@probe("network-dedupe", before=["of B", "of A"], after=["of B"])
def two_sites_use_the_same_message_id(make):
    a, b = make(name="A"), make(name="B")
    for broker in (a, b):
        broker.queues("jobs", publisher_dedupe="message-id")
        broker.connect().sender("jobs").send(f"of {broker.name}", id="1", durable=True)
    a.connect().sender("jobs").send("end", id="2", durable=True)
    a.link(b)
    receiver = b.connect().receiver("jobs")
    return list(iter(lambda: receiver.receive().body, "end"))


@probe("stomp-headers", before=0, after=1)
def a_stomp_message_gets_a_timestamp(make):
    broker = make()
    broker.queues("jobs")
    Program(broker).send("/queue/jobs", "job")
    return len(broker.connect().receiver("jobs", selector="JMSTimestamp > 0").drain())


@probe("vendor-properties", before=(["first", "again", "_AMQ_SCHED_DELIVERY", "AMQ_SCHEDULED_TIME"], 2), after=(["first"], 4))
def duplicate_ids_and_delivery_times(make):
    broker = make()
    broker.queues("jobs")
    sender = broker.connect().sender("jobs")
    sender.send_all(["first", "again"], properties={"_AMQ_DUPL_ID": "k"})
    for name in ["_AMQ_SCHED_DELIVERY", "AMQ_SCHEDULED_TIME"]:
        sender.send(name, properties={name: YEAR_2100})
    sender.send("delayed", properties={"AMQ_SCHEDULED_DELAY": 3_600_000})
    Program(broker).send("/queue/jobs", "stomp", AMQ_SCHEDULED_TIME=YEAR_2100)
    return [message.body for message in broker.connect().receiver("jobs").drain()], broker.show("queues", "jobs")["scheduled"]


@probe("vendor-properties", before=["plain"], after=["activemq", "capital", "plain"])
def retained_publications(make):
    client = make().connect()
    asks = {"plain": {"JMS_IBM_Retain": 1}, "capital": {"retain_publication": "True"}, "activemq": {"ActiveMQ.Retain": True}}
    for name, properties in asks.items():
        client.sender(f"state/{name}", capability="topic").send(name, properties=properties)
    receiver = client.receiver("state/#", capability="topic")
    client.sender("state/end", capability="topic").send("end")
    return sorted(iter(lambda: receiver.receive().body, "end"))


@probe("vendor-properties", before=None, after="g")
def a_group_property_over_rest(make):
    broker = make()
    broker.queues("jobs")
    broker.api.must("POST", "messages", body={"to": "jobs", "body": "job", "properties": {"JMSXGroupID": "g"}})
    return broker.connect().receiver("jobs").receive().wire.group_id


@probe("stomp-bare-topics", before=["job"], after=[])
def a_bare_stomp_name_beside_a_subscriber(make):
    broker = make(auto_create=True)
    broker.connect().receiver("topic://orders")
    Program(broker).send("orders", "job", persistent="true")
    return [message.body for message in broker.connect().receiver("queue://orders").drain()]


@probe("stomp-headers", before=(0, b"job", None, False, "retained"), after=(1, "job", "g", True, "live"))
def stomp_headers(make):
    broker = make()
    broker.queues("jobs")
    program, client = Program(broker), broker.connect()
    program.send("/queue/jobs", "job", size="7", _AMQ_GROUP_ID="g", timestamp=YEAR_2100, **{"amq-msg-type": "TEXT"})
    selected = client.receiver("jobs", browse=True, selector="size > 5").drain()
    message = client.receiver("jobs").receive()
    program.send("/topic/state", "retained", retain="true")
    program.subscribe("/topic/state", **{"activemq.retroactive": "false"})
    program.send("/topic/state", "live")
    return len(selected), message.body, message.wire.group_id, message.wire.creation_time == YEAR_2100 / 1000, program.receive().body


@probe("amqp-link-options", before=(2, 404), after=(4, 200))
def consumer_priority_and_a_detached_dynamic_queue(make):
    broker = make()
    broker.queues("jobs")
    client = broker.connect()
    client.receiver("jobs", credit=9)
    preferred = client.receiver("jobs", credit=9, properties={symbol("rabbitmq:priority"): proton.int32(5)})
    sender = client.sender("jobs")
    for number in range(4):
        sender.send(number)
    dynamic = client.receiver(None, dynamic=True)
    name = dynamic.address.partition("@")[0]
    dynamic.detach()
    return len(preferred.drain()), broker.api.call("GET", "queues", name).status


@probe("queued-pubsub-options", before=(True, None), after=(False, "quote"))
def a_non_persistent_queued_subscriber(make):
    program = QueuedProgram(make(), "prices")
    listener = program.listen()
    program.subscribe(b"MQPSRegOpts NonPers")
    program.publish(b"<mcd><Type>quote</Type></mcd>")
    return program.queue.receive().wire.durable, listener.receive().wire.subject


@probe("tcp-keepalive", before=False, after=True)
def an_accepted_connection_has_a_keepalive_timer(make):
    broker = make()
    broker.connect().round_trip()
    established, no_timer, keepalive_timer = "01", "00", "02"
    seen = []

    def is_idle():
        rows = [line.split() for line in pathlib.Path("/proc/net/tcp").read_text().splitlines()]
        seen[:] = [row[5][:2] for row in rows if row[1].endswith(f":{broker.amqp_port:04X}") and row[3] == established]
        return seen in ([no_timer], [keepalive_timer])

    eventually(is_idle)
    return seen == [keepalive_timer]


@probe("purge-prompt", before=0, after=1)
def a_purge_on_a_terminal_that_answers_no(make):
    broker = make()
    broker.queues("jobs")
    broker.connect().sender("jobs").send("job")
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keys, open(terminal) as screen:
        keys.write(b"n\n")
        purge = [broker.program, "queue", "purge", "jobs", "--all", "--url", broker.api.root]
        subprocess.run(purge, stdin=screen, stdout=screen, stderr=screen, timeout=60, check=False)
    return broker.depth("jobs", "queues")


@probe("slash-star-patterns", before=0, after=1)
def the_depth_after_a_purge_with_a_star_between_slashes(make):
    broker = make()
    broker.queues("news/a/b")
    broker.connect().sender("news/a/b").send("item")
    purge = [broker.program, "queue", "purge", "news/*", "--pattern", "--all", "--url", broker.api.root]
    subprocess.run(purge, stdin=subprocess.DEVNULL, capture_output=True, timeout=60, check=False)
    return broker.depth("news/a/b", "queues")


@probe("ttl-after-delay", before=0, after=50)
def the_shift_of_a_delayed_messages_expiry_time(make):
    broker = make()
    broker.queues("later")
    program = Program(broker)
    expires = 4_000_000_000_000
    program.send("/queue/later", "reminder", expires=str(expires), AMQ_SCHEDULED_DELAY="50")
    program.subscribe("/queue/later")
    return int(program.receive().headers["expires"]) - expires


@probe("stomp-nack-rejects", before=("held", 0), after=("last", 1))
def the_message_after_a_nack_in_the_dialect(make):
    broker, program = in_dialect(make)
    broker.queues("jobs")
    program.subscribe("/queue/jobs", ack="client")
    for body in ("held", "job"):
        program.send("/queue/jobs", body)
        delivery = program.receive()
    program.do("NACK", id=delivery.headers["ack"])
    program.send("/queue/jobs", "last")
    return program.receive().body, broker.api.call("GET", "queues", "DLQ").body.get("depth", 0)


@probe("undeliverable-here", before=0, after=1)
def the_dead_letters_after_undeliverable_here_in_the_dialect(make):
    (port,) = free_ports(1)
    broker = make(config=f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n')
    broker.queues("jobs")
    with Client(port) as client:
        client.sender("jobs").send("poison")
        client.receiver("jobs", credit=1).receive().modify(undeliverable=True)
        client.sender("jobs").send("next")
    return broker.api.call("GET", "queues", "DLQ").body.get("depth", 0)


def in_dialect(make, **options):
    """A broker, and a STOMP client of a listener with the dialect."""
    (port,) = free_ports(1)
    broker = make(config=f'[[listener]]\nprotocol = "stomp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n', **options)
    return broker, Program(SimpleNamespace(stomp_port=port))


@probe("activemq-headers", before=False, after=True)
def connected_names_activemq(make):
    return "ActiveMQ" in in_dialect(make)[1].connected["server"]


@probe("stomp-abort-keeps", before="held", after="next")
def the_message_after_an_abort_in_the_dialect(make):
    _, program = in_dialect(make, auto_create=True)
    program.subscribe("/queue/jobs", ack="client")
    program.send("/queue/jobs", "held")
    program.do("BEGIN", transaction="t")
    program.do("ACK", id=program.receive().headers["ack"], transaction="t")
    program.do("ABORT", transaction="t")
    program.send("/queue/jobs", "next")
    return program.receive().body


@probe("literal-names", before=False, after=True)
def a_send_to_an_email_address_is_accepted(make):
    _, program = in_dialect(make, auto_create=True)
    program.client.send("/queue/in@example.com", "x", headers={"receipt": "r"})
    eventually(lambda: program.receipts.empty() and program.errors.empty(), False)
    return program.errors.empty()


@probe("dead-letter-wildcards", before=0, after=1)
def the_consumers_that_a_wildcard_gives_the_dead_letter_queue(make):
    broker, program = in_dialect(make, auto_create=True)
    program.send("/queue/DLQ", "x")
    program.subscribe("/queue/ActiveMQ.DLQ.>", ack="client")
    return broker.show("queues", "DLQ")["consumers"]


@probe("unseen-identifiers", before=True, after=False)
def a_selector_on_the_delivery_count_is_accepted(make):
    try:
        return bool(make(auto_create=True).connect().receiver("jobs", selector="JMSXDeliveryCount < 3"))
    except Refused:
        return False


@probe("dead-letters-on-disk", before=0, after=1)
def the_dead_letters_of_a_non_persistent_message_after_a_restart(make):
    broker = make()
    broker.queues("jobs")
    program = Program(broker)
    program.subscribe("/queue/jobs", ack="client-individual")
    program.send("/queue/jobs", "job", persistent="false")
    program.do("NACK", id=program.receive().headers["ack"], requeue="false")
    assert broker.depth("DLQ", "queues") == 1
    broker.restart("stop")
    return broker.depth("DLQ", "queues")


@probe("virtual-topic-rule", before=["direct"], after=["copy", "direct"])
def a_virtual_topics_queue_before_its_first_consumer(make):
    broker = make()
    queue = "Consumer.audit.VirtualTopic.orders"
    broker.queues(queue)
    client = broker.connect()
    client.sender("VirtualTopic.orders", capability="topic").send("copy", durable=True)
    client.sender(queue).send("direct", durable=True)
    return [message.body for message in client.receiver(queue).drain()]


@probe("network-wildcards", before=["ORD.known"], after=["ORD.known", "ORD.new"])
def a_queue_wildcard_beside_a_linked_broker(make):
    (port,) = free_ports(1)
    listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n'
    far, near = make(name="far"), make(name="near", config=listener + "[auto_create]\nenabled = true\n")
    near.queues("ORD.known")
    far.queues("ORD.new", "ORD.known")
    far.api.must("PUT", "links", "near", body={"address": [near.url]})
    with Client(port) as client:
        receiver = client.receiver("ORD.>", capability="queue", credit=5)
        # The second round trip follows the far broker's reply to the wildcard.
        for _ in range(2):
            far.connect().sender("ORD.known").send("order")
            receiver.accept(1)
        return [queue for queue in ("ORD.known", "ORD.new") if near.api.call("GET", "queues", queue).status == 200]


@probe("transmission-priority", before=["bulk", "urgent"], after=["urgent", "bulk"])
def an_urgent_message_behind_a_backlog_for_another_broker(make):
    near, far = make(name="near"), make(name="far")
    far.api.must("PUT", "queues", "jobs", body={"max_priority": 0})
    near.api.must("PUT", "links", "far", body={"address": [far.url], "to": "far", "enabled": False})
    sender = near.connect().sender("jobs@far")
    sender.send("bulk", priority=1)
    sender.send("urgent", priority=9)
    near.api.must("POST", "links", "far", "start")
    return far.connect().receiver("jobs").accept(2)


@contextlib.contextmanager
def over_a_narrow_line(make, bytes_a_second, *names):
    near, far = make(name="near"), make(name="far")
    for broker in (near, far):
        broker.queues(*names)
    with contextlib.closing(Line(far.amqp_port, bytes_a_second, delay_s=0.02)) as line:
        near.link(far, address=[line.url], dead="60s")
        yield near, far


@probe("line-window", before=True, after=False)
def a_narrow_route_takes_its_whole_prefetch(make):
    with over_a_narrow_line(make, 20_000, "jobs") as (near, far):
        remote = far.connect().receiver("jobs")
        await_route(near, "jobs")
        near.connect().receiver("jobs", credit=0)
        near.connect().sender("jobs").send_all([random.Random(number).randbytes(300) for number in range(1_200)])
        remote.accept(5)
        return near.show("links", "far")["given"] > 500


@probe("destination-lanes", before="files", after="replies")
def a_reply_behind_a_file_for_another_queue(make):
    with over_a_narrow_line(make, 200_000, "files", "replies") as (near, far):
        client = near.connect()
        client.sender("files@far").send(random.Random(1).randbytes(600_000))
        client.sender("replies@far").send("reply")
        far.connect().receiver("replies").accept(1, timeout=60)
        return "files" if far.depth("files", "queues") else "replies"


@probe("link-compression", before=False, after=True)
def a_full_line_is_compressed(make):
    with over_a_narrow_line(make, 200_000, "sales") as (near, far):
        near.connect().sender("sales@far").send_all(["<item>Hex nut</item>" * 100] * 100)
        far.connect().receiver("sales").accept(100)
        return near.show("links", "far").get("transport", {}).get("is_compressing", False)


@probe("order-through-outages", before="delivered", after="waiting")
def a_message_of_an_unreachable_entry_broker_when_the_consumer_changes(make):
    entry, hub, first = make(name="entry"), make(name="hub"), make(name="first")
    for broker in (entry, hub, first):
        broker.queues("jobs", exclusive=True)
    entry.link(hub)
    first.link(hub)
    first.connect().receiver("jobs", credit=0)
    await_route(entry, "jobs")
    entry.connect().sender("jobs").send("job", durable=True)
    eventually(lambda: [broker.depth("jobs", "queues") for broker in (entry, hub, first)], [0, 0, 1])
    entry.kill()
    eventually(lambda: [it["name"] for it in first.api.must("GET", "network", "topology")["brokers"] if it["via"]], ["hub"])
    hub.connect().receiver("jobs", credit=0)
    first.drop_clients()
    eventually(lambda: hub.depth("jobs", "queues") + hub.depth("entry", "queues"), 1, within=30)
    return "delivered" if hub.depth("jobs", "queues") else "waiting"


@probe("subscription-start", before=["earlier", "later"], after=["later"])
def a_publication_that_waited_at_another_broker_when_a_network_subscription_began(make):
    entry, home = (make(config='[[topic]]\nname = "net"\nsubscriptions = "network"\n', name=name) for name in "AB")
    entry.api.must("PUT", "links", "B", body={"address": [home.url]})

    def await_subscriptions(count):
        eventually(lambda: sum(it["name"].startswith("$subscription/") for it in entry.api.must("GET", "queues")["items"]), count)

    home.connect("first").receiver("net/x", capability="topic", name="s", durable=True)
    await_subscriptions(1)
    sender, watcher = entry.connect().sender("net/x", capability="topic"), home.connect().receiver("net/x", capability="topic")
    sender.send("first", durable=True)
    assert watcher.accept(1) == ["first"]
    entry.api.must("POST", "links", "B", "stop")
    sender.send("earlier", durable=True)
    second = home.connect("second").receiver("net/x", capability="topic", name="s", durable=True)
    entry.api.must("POST", "links", "B", "start")
    await_subscriptions(2)
    sender.send("later", durable=True)
    # The watcher's publications come on the flow that would bring the earlier one to the second subscription.
    assert watcher.accept(2) == ["earlier", "later"]
    got = second.accept(1)
    return sorted(got + (second.accept(1) if got == ["earlier"] else [message.body for message in second.drain()]))


@probe("roaming-drops-will", before="lost", after="marker")
def the_retained_will_of_a_device_that_has_connected_at_another_broker(make):
    first, second = (make(config='[[topic]]\nname = "net"\nsubscriptions = "network"\n', name=name) for name in "AB")
    first.link(second)
    watcher = Device(first.mqtt_port)
    old = Device(first.mqtt_port, "van", will={"topic": "net/van", "payload": "lost", "qos": 1, "retain": True})
    old.paho._reconnect_on_failure = False
    watcher.connect()
    watcher.subscribe("net/van", qos=1)
    old.connect()
    Device(second.mqtt_port, "van").connect()
    old.ended.get(timeout=PATIENCE_S)
    watcher.publish("net/van", "marker", qos=1)
    return watcher.take(1)[0]


@probe("wildcard-needs-permission", before="attached", after="refused")
def a_queue_wildcard_of_a_user_who_may_only_send(make):
    (port,) = free_ports(1)
    listener = f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n'
    user = '[[user]]\nname = "clerk"\npassword = "c"\ngroups = []\n'
    entry = '[[authority]]\nwho = "user:clerk"\nqueue = "ORD.>"\nallow = ["send"]\n'
    make(config=listener + user + entry)
    with Client(port, user="clerk", password="c") as client:
        try:
            client.receiver("ORD.*", capability="queue")
        except Refused:
            return "refused"
        return "attached"


@probe("amqp-management", before="refused", after=200)
def a_request_to_the_management_node(make, path="queues"):
    request = {symbol("request"): json.dumps({"method": "GET", "path": path})}
    try:
        receiver = make().connect().receiver("$postroad.api", credit=1, properties=request)
    except Refused:
        return "refused"
    return json.loads(receiver.receive().body)["status"]


@probe("amqp-operations", before="refused", after=200)
def a_list_of_clients_from_the_management_node(make):
    return a_request_to_the_management_node(make, "clients")


@probe("reload-needs-restart", before=0, after=1)
def a_reload_of_a_setting_that_needs_a_restart(make):
    broker = make()
    broker.config.write_text(broker.config.read_text() + "[limits]\nmax_links = 7\n")
    return broker.cli("config", "reload").returncode


@probe("confirm-discards", before=200, after=409)
def a_lower_capacity_that_evicts_stored_messages(make):
    broker = make()
    broker.queues("jobs")
    broker.connect().sender("jobs").send_all(["one", "two"])
    return broker.api.call("PATCH", "queues", "jobs", body={"capacity": 1, "honour_capacity": False}).status


@probe("atomic-sync", before=404, after=200)
def a_sync_that_may_not_delete_one_of_two_queues(make):
    broker = make()
    broker.queues("busy", "empty")
    broker.connect().sender("busy").send("one")
    assert broker.cli("config", "reload", "--sync").returncode == 1
    return broker.api.call("GET", "queues", "empty").status


@probe("confirm-join-backlog", before=[False, False], after=[True, True])
def changes_that_drop_the_backlog_of_a_paused_join(make):
    broker = make()
    broker.channels("orders")
    broker.queues("billing", "spare")
    for name in ("billing", "spare"):
        broker.api.must("PUT", "joins", name, body={"source": "orders", "destination": name, "enabled": False})
    broker.connect().sender("orders").send("one")
    standby = broker.api.call("PATCH", "joins", "spare", body={"role": "standby", "standby_for": "billing"})
    deleted = broker.api.call("DELETE", "queues", "billing", query="?cascade=true")
    return [answer.status != 200 and answer.code == "WOULD_DISCARD" for answer in (standby, deleted)]


@probe("openwire-text-bytes", before=False, after=True)
def standard_utf8_keeps_its_bytes(make):
    (port,) = free_ports(1)
    make(config=f'[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{port}"\n').queues("chat")
    text = "\N{GRINNING FACE}".encode()
    return text in echo_text(port, "chat", text)


@probe("durable-finds-object", before="new", after="backlog")
def a_durable_subscriber_meets_a_named_object(make):
    broker = make()
    broker.channels("orders")
    broker.object("orders", "billing")
    client = broker.connect("app")
    sender = client.sender("orders")
    sender.send("backlog", durable=True)
    receiver = client.receiver("orders", capability="topic", name="billing", durable=True)
    sender.send("new", durable=True)
    return receiver.receive().body


@probe("leading-slash", before=0, after=1)
def a_queue_is_named_with_a_leading_slash(make):
    broker = make(auto_create=True)
    broker.queues("eur/q")
    broker.connect().sender("/eur/q", capability="queue").send("x")
    return broker.depth("eur/q", "queues")


@probe("serial-rotates", before="first", after="second")
def two_consumers_share_a_serial_object(make):
    broker = make()
    broker.channels("orders")
    broker.object("orders", "billing", type="serial")
    client = broker.connect()
    first, second = client.receiver("orders::billing", credit=5), client.receiver("orders::billing", credit=5)
    sender = client.sender("orders")
    sender.send(1)
    first.receive().accept()
    sender.send(2)
    return first_to_receive(first=first, second=second)


@probe("audit-resources", before="queues/orders/purge", after="queue://orders")
def the_audit_log_names_a_purged_queue(make):
    broker = make(config='[[user]]\nname = "root"\npassword = "p"\n[[queue]]\nname = "orders"\n')
    broker.api.login = ("root", "p")
    broker.api.must("POST", "queues", "orders", "purge")
    return json.loads((broker.data / "audit.jsonl").read_text())["resource"]


@probe("pattern-spellings", before=["marker"], after=["order", "marker"])
def a_subscription_has_wildcards_between_dots(make):
    broker = make()
    broker.queues("orders")
    broker.api.must("PUT", "subscriptions", "dotted", body={"topic": "order.#", "to": "orders"})
    broker.api.must("PUT", "subscriptions", "marker", body={"topic": "marker", "to": "orders"})
    client = broker.connect()
    client.sender("topic://order.created").send("order")
    client.sender("topic://marker").send("marker")
    return bodies_up_to(client.receiver("orders"), "marker")


@probe("process-patterns", before=False, after=True)
def auto_creation_has_a_queue_pattern_with_a_hash(make):
    broker = make(config='[auto_create]\nenabled = true\nmatch = ["orders.#"]\n')
    try:
        broker.connect().sender("orders.eu").send("order")
    except Refused:
        return False
    return broker.depth("orders.eu", "queues") == 1


@probe("channels-take-publications", before=0, after=1)
def a_topic_has_a_channel_at_the_broker_of_its_subscriber(make):
    a, b = make(name="A"), make(name="B")
    b.channels("news")
    a.link(b)
    client = b.connect()
    client.receiver("topic://news")
    marker = client.receiver("topic://marker")
    eventually(lambda: any(entry["name"] == "marker" for entry in a.api.must("GET", "network", "demand")["items"]))
    for topic in ("news", "marker"):
        a.connect().sender(f"topic://{topic}").send(topic)
    assert marker.accept(1) == ["marker"]
    return b.depth("news")


@probe("order-without-clocks", before="delivered", after="waiting")
def a_publication_is_missing_while_its_entry_broker_is_down(make):
    entry, relay, far = make(name="entry"), make(name="relay"), make(name="far")
    entry.link(relay)
    relay.link(far)
    subscriber = far.connect("app").receiver("news/#", capability="topic", name="s", durable=True)
    eventually(lambda: any(it["name"] == "news/#" for it in entry.api.must("GET", "network", "demand")["items"]))
    relay.api.must("POST", "links", "far", "stop")
    publisher = entry.connect().sender("topic://news/x")
    publisher.send("earlier", durable=True, ttl=2)
    for waiting in (1, 0):
        eventually(lambda: relay.api.must("GET", "links", "far")["waiting"], waiting)
    publisher.send("later", durable=True)
    eventually(lambda: relay.api.must("GET", "links", "far")["waiting"], 1)
    entry.kill()
    relay.api.must("POST", "links", "far", "start")
    eventually(lambda: relay.api.must("GET", "links", "far")["waiting"] + relay.api.must("GET", "links", "far")["given"], 0)
    if any(it["name"].startswith("$held/") for it in far.api.must("GET", "queues")["items"]):
        return "waiting"
    assert subscriber.accept(1) == ["later"]
    return "delivered"


@probe("inherited-off", before=["news/off", "news/marker"], after=["news/marker"])
def a_channel_inherits_can_send_false_from_the_defaults(make):
    a, b = make(config="[defaults.channel]\ncan_send = false\n", name="A"), make(name="B")
    a.channels("news/off")
    a.link(b)
    subscriber = b.connect().receiver("news/#", capability="topic")
    eventually(lambda: any(entry["name"] == "news/#" for entry in a.api.must("GET", "network", "demand")["items"]))
    for topic in ("news/off", "news/marker"):
        a.connect().sender(f"topic://{topic}").send(topic)
    first = subscriber.accept(1)
    return first if first == ["news/marker"] else first + subscriber.accept(1)


@probe("busy-topic-series", before=100, after=1)
def topics_with_one_publication_have_series(make):
    broker = make()
    device = Device(broker.mqtt_port)
    device.connect()
    for topic in [f"request/{number}" for number in range(150)] + ["busy"] * 2:
        device.publish(topic, "x", qos=1)
    eventually(lambda: broker.metrics().get('postroad_topic_published_total{topic="busy"}'), 2)
    return sum(name.startswith("postroad_topic_") for name in broker.metrics())


@probe("replies-wait", before="TEMP_GONE", after="accepted")
def a_reply_comes_before_its_requester_has_reconnected(make):
    ports = free_ports(3)
    configs = map(listener, ports)
    cluster = Cluster(lambda arguments: make(config=next(configs), arguments=arguments))
    with temporary_queue(ports[0], "ID:raw:1") as exists:
        assert exists
        cluster.hand_over(cluster.members[1])
    try:
        cluster.leader().connect().sender("$tmp.ID:raw:1").send("reply")
    except Refused as refusal:
        return refusal.reason
    return "accepted"


@probe("resent-xa", before=True, after=False)
def a_consumer_prepares_a_resent_xa_branch(make):
    [port] = free_ports(1)
    make(config=listener(port)).queues("in")
    return prepares_resent_branch(port, "in")


@probe("modified-counts", before=(0, 1), after=(1, 0))
def a_consumer_of_a_queue_with_count_released_settles_with_modified_without_flags(make):
    broker = make()
    broker.queues("Q", count_released=True, max_delivery_attempts=1)
    broker.connect().sender("Q").send("poison", durable=True)
    with contextlib.closing(BlockingConnection(broker.url, timeout=PATIENCE_S)) as connection:
        receiver = connection.create_receiver("Q")
        receiver.receive()
        receiver.release()
        receiver.close()
    return broker.depth("DLQ", "queues"), broker.depth("Q", "queues")


@probe("anonymous-without-sasl", before=b"AMQP\3\1\0\0", after=b"AMQP\0\1\0\0")
def a_client_sends_the_plain_header_to_a_listener_with_an_anonymous_user(make):
    [port] = free_ports(1)
    make(config=f'[[listener]]\nprotocol = "amqp"\naddress = "127.0.0.1:{port}"\nanonymous_user = "guest"\n[[user]]\nname = "guest"\n')
    with socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S) as client, client.makefile("rb") as answer:
        client.sendall(b"AMQP\0\1\0\0")
        return answer.read(8)


@probe("new-dead-events", before=2, after=1)
def a_joined_event_is_evicted_into_a_channel_that_is_joined_to_a_peer(make):
    a, b = make(name="A"), make(name="B")
    a.link(b)
    for broker in (a, b):
        broker.channels("dead/events")
    a.channels("front")
    a.channels("back", capacity=1, honour_capacity=False, dead_event_store="dead/events")
    a.object("back", "reader")
    a.join("front", "back")
    a.join("dead/events", "dead/events@B")
    subscriber = a.connect().receiver("dead/#", capability="topic")
    eventually(lambda: any(entry["name"] == "dead/#" for entry in b.api.must("GET", "network", "demand")["items"]))
    a.connect().sender("front").send_all(["evicted", "kept"], durable=True)
    eventually(lambda: b.depth("dead/events"), 1)
    b.connect().sender("topic://dead/marker").send("marker", durable=True)
    return bodies_up_to(subscriber, "marker").count("evicted")


def mqsc(broker, script):
    done = subprocess.run([BINARY, "mqsc", "--url", broker.url], input=script, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@probe("cluster-workload", before=None, after="message")
def the_binding_of_a_cluster_queue_of_a_script(make):
    broker = make()
    mqsc(broker, "DEFINE QL(WORK) CLUSTER(C) DEFBIND(NOTFIXED)\n")
    return (broker.show("queues", "WORK").get("balance") or {}).get("bind")


@probe("mqsc-defaults", before=(2, True, 7, (0, True)), after=(0, False, None, (9, False)))
def non_persistent_messages_under_the_attributes_of_a_script(make):
    broker = make()
    mqsc(
        broker,
        "DEFINE QL(SAFE) DEFPSIST(YES) DEFSOPT(EXCL)\nDEFINE QL(PLAIN)\nDEFINE QA(ALIAS) TARGET(PLAIN) DEFPSIST(YES) DEFPRTY(7)\n"
        "DEFINE QL(OUT) USAGE(XMITQ) MSGDLVSQ(FIFO) GET(DISABLED)\n",
    )
    client = broker.connect()
    for name in ("SAFE", "ALIAS"):
        client.sender(name).send("job", durable=False)
    broker.restart("stop")
    safe, alias, out = broker.show("queues", "SAFE"), broker.show("aliases", "ALIAS"), broker.show("queues", "OUT")
    kept = safe["depth"] + broker.depth("PLAIN", "queues")
    return kept, safe["exclusive"], alias.get("default_priority"), (out["max_priority"], out["paused"])


def test_defsopt_undoes_the_exclusive_queue_of_release_0_4_but_not_noshare(make_broker):
    broker = make_broker(broker='compatibility = "0.5"')
    broker.queues("OLD", exclusive=True)
    assert "DEFSOPT(EXCL)" in mqsc(broker, "DISPLAY QL(OLD) DEFSOPT\n")
    mqsc(broker, "DEFINE QL(NEW) NOSHARE\n" + "ALTER QL(OLD) DEFSOPT(SHARED)\nALTER QL(NEW) DEFSOPT(SHARED)\n" * 2)
    assert [broker.show("queues", name)["exclusive"] for name in ("OLD", "NEW")] == [False, True]


def bodies_up_to(receiver, last):
    return [*iter(lambda: receiver.receive().body, last), last]


def documented_rows():
    """The name of each row, with the value from which its new behaviour applies."""
    page = (ROOT / "docs/reference/compatibility.md").read_text()
    sections = re.findall(r"^## From \S+ to (\S+)\n((?:(?!#).*\n)*)", page, re.MULTILINE)
    return {row: since for since, table in sections for row in re.findall(r"^\| (\w+-[\w-]+) \|", table, re.MULTILINE)}


def test_each_documented_behaviour_has_a_probe():
    assert set(documented_rows()) == {row for row, *_ in PROBES.values()}


def is_available(row):
    """Release 0.2 has no OpenWire, no dialect, no queue wildcards, and no network subscriptions."""
    is_newer = row.startswith(("openwire-", "network-wildcards", "stomp-nack", "roaming-", "subscription-start", "wildcard-needs"))
    is_newer |= row in ("activemq-headers", "stomp-abort-keeps", "literal-names", "dead-letter-wildcards", "undeliverable-here")
    if row in ("audit-resources", "mqsc-defaults", "cluster-workload") and "POSTROAD_BEFORE" in os.environ:
        return BEFORE_VERSION >= "0.4"
    if row == "atomic-sync" and "POSTROAD_BEFORE" in os.environ:
        return BEFORE_VERSION >= "0.5"
    needs_0_6 = ("slash-star-patterns", "order-without-clocks", "inherited-off", "resent-xa", "modified-counts", "anonymous-without-sasl")
    needs_0_6 += ("busy-topic-series",)
    if row in needs_0_6 and "POSTROAD_BEFORE" in os.environ:
        return BEFORE_VERSION >= "0.6"
    if row == "replies-wait":
        # Its probe needs a cluster, and `make` upgrades single brokers.
        return "POSTROAD_BEFORE" not in os.environ
    return not (is_newer and "POSTROAD_BEFORE" in os.environ and BEFORE_VERSION == "0.2")


VALUES = ["0.2", "0.3", "0.4", "0.5", "0.6", "0.7"]


def variants(row):
    """`postroad mqsc` needs `compatibility` 0.4."""
    if "POSTROAD_BEFORE" in os.environ:
        return ["released", "upgraded"]
    if row == "replies-wait":
        return VALUES[VALUES.index("0.6") :]
    return VALUES[VALUES.index("0.4") :] if row in ("mqsc-defaults", "cluster-workload") else VALUES


def cases():
    """Each probe in each variant. A value is marked `long` unless it is the last with the old behaviour or the first with the new one."""
    since = documented_rows()
    for name, (row, *_) in PROBES.items():
        older = [value for value in VALUES if value < since.get(row, "")]
        distant = set(VALUES) - {*older[-1:], since.get(row)}
        for variant in variants(row) if is_available(row) else []:
            yield pytest.param(variant, name, marks=[pytest.mark.long] if variant in distant else [])


@pytest.mark.parametrize(("variant", "name"), list(cases()))
def test_a_behaviour_is_that_of_its_release(name, variant, make_broker):
    is_configured = variant[0].isdigit()

    def make(**options):
        if is_configured:
            return make_broker(broker=f'compatibility = "{variant}"', **options)
        # Releases from 0.4 on have their own behaviour only with the setting.
        setting = f'compatibility = "{BEFORE_VERSION}"' if BEFORE_VERSION >= "0.4" else ""
        broker = make_broker(start=False, broker=setting, **options)
        broker.program = BEFORE
        broker.start()
        if variant == "upgraded":
            broker.program = BINARY
            broker.restart("stop")
        return broker

    row, observe, before, after = PROBES[name]
    version = variant if is_configured else BEFORE_VERSION
    assert observe(make) == (after if version >= documented_rows()[row] else before)

"""Bridges over AMQP 1.0, with a second Postroad broker as the server. Artemis and RabbitMQ are in `../bridges`."""

import json
import socket

import pytest

from harness import Cluster, Line, Refused, eventually, freeze
from harness.bridges import accepting, await_bridge, await_words, define, gather, shown
from harness.ports import free_ports


@pytest.fixture
def near(make_broker):
    return make_broker(name="near")


@pytest.fixture
def far(make_broker):
    return make_broker(name="far")


def put(broker, address, *bodies, **fields):
    with broker.connect() as client:
        client.sender(address).send_all(bodies, durable=True, **fields)


def take(broker, address, count):
    with broker.connect() as client:
        receiver = client.receiver(address)
        bodies = [receiver.accept(1, 60)[0] for _ in range(count)]
        client.close()
    return bodies


def await_depths(broker, **depths):
    eventually(lambda: {name: broker.depth(name, "queues") for name in depths}, depths, 60)


def alarms(broker):
    return [alarm["code"] for alarm in broker.api.must("GET", "overview")["alarms"] if alarm["noun"] == "bridge"]


def test_messages_cross_both_ways_in_order_by_selector_and_unchanged(near, far):
    near.queues("out", "in"), far.queues("there", "back")
    define(near, f"ws://127.0.0.1:{far.http_port}", prefetch=7,
           send=[{"from": "out", "to": "there", "selector": "n IS NULL"}],
           fetch=[{"from": "back", "to": "in", "selector": "n IS NULL"}])
    bodies = [*map(str, range(50)), "x" * 300_000]
    for source, queue, target, other in [(near, "out", far, "there"), (far, "back", near, "in")]:
        put(source, queue, "stays", properties={"n": 1})
        put(source, queue, *bodies)
        put(source, queue, "last", id="m-1", subject="s", priority=7, properties={"k": 2})
        await_depths(source, **{queue: 1})
        got = target.connect().receiver(other).take(len(bodies) + 1)
        [last] = [message for message in got if message.body == "last"]
        assert [message.body for message in got if message is not last] == bodies
        assert (last.wire.id, last.wire.subject, last.wire.priority, last.wire.durable, last.properties) == ("m-1", "s", 7, True, {"k": 2})
    await_bridge(near, forwarded_total=52, fetched_total=52, given=0, repeated_total=0)
    eventually(lambda: near.metrics().get('postroad_bridge_fetched_total{bridge="far"}'), 52)


def test_nothing_is_lost_when_each_end_is_killed_and_repeats_are_recognised(near, far):
    near.queues("out"), far.queues("there", "back")
    near.queues("in", publisher_dedupe="message-id")
    line = Line(far.amqp_port)
    define(near, line.url, send=[{"from": "out", "to": "there"}], fetch=[{"from": "back", "to": "in"}])
    put(near, "out", "first"), put(far, "back", "first")
    assert take(far, "there", 1) == take(near, "in", 1) == ["first"]
    await_depths(near, out=0), await_depths(far, back=0)
    # The server stores what is sent, and its confirmations are lost with it.
    line.hold("back")
    put(near, "out", *range(100))
    await_depths(far, there=100)
    await_bridge(near, given=100)
    line.down(), far.restart(), line.up()
    await_depths(near, out=0)
    await_depths(far, there=200)
    await_bridge(near, repeated_total=100)
    assert gather(accepting(far.connect().receiver("there")), range(100)) == 0
    # The same the other way round. A first message shows that the bridge has attached.
    put(far, "back", "again")
    assert take(near, "in", 1) == ["again"]
    await_depths(far, back=0)
    line.hold("there")
    sender = far.connect().sender("back")
    for number in range(100):
        sender.send(number, id=f"m-{number}", durable=True)
    await_depths(near, **{"in": 100})
    line.down(), near.restart(), line.up()
    await_depths(far, back=0)
    await_bridge(near, duplicates_total=100, repeated_total=100)
    await_depths(near, **{"in": 100})
    line.close()


def test_topics_and_channels_wait_from_the_definition_on_and_go_only_with_consent(near, far):
    near.queues("in"), far.queues("there"), far.channels("prices")
    send = [{"from": "orders", "to": "there"}, {"from": "topic://news/#", "to": "there"}]
    define(near, far.url, enabled=False, wait=False, send=send, fetch=[{"from": "prices", "to": "in", "kind": "topic"}])
    near.channels("orders")
    put(near, "orders", "order"), put(near, "topic://news/eu", "news")
    near.restart()
    await_bridge(near, state="stopped", waiting=2)
    for words in (["delete", "far"], ["alter", "far", "--send", json.dumps(send[:1])]):
        assert "--discard" in near.cli("bridge", *words).stderr
    with pytest.raises(Refused, match="belong to this broker's bridges"):
        near.connect("$bridge|far")
    assert near.cli("bridge", "start", "far").returncode == 0
    assert sorted(take(far, "there", 2)) == ["news", "order"]
    eventually(lambda: far.api.must("GET", "status")["named_objects"], 1)
    await_bridge(near, waiting=0, given=0)
    assert near.cli("bridge", "stop", "far").returncode == 0
    put(far, "prices", "price"), put(near, "orders", "second")
    await_bridge(near, state="stopped", waiting=1)
    assert near.cli("bridge", "alter", "far", "--enabled", "--discard", "--send", json.dumps(send[1:])).returncode == 0
    assert take(near, "in", 1) == ["price"]
    assert near.cli("bridge", "delete", "far").returncode == 0
    assert near.api.must("GET", "status")["named_objects"] == 0
    assert near.api.call("GET", "bridges", "far").code == "BRIDGE_NOT_FOUND"


def test_bridges_that_face_each_other_make_no_loop(near, far):
    for broker in (near, far):
        broker.queues("jobs", "ring"), broker.channels("news")
    rules = [{"from": "jobs"}, {"from": "news", "kind": "topic"}]
    define(near, far.url, send=[*rules, {"from": "ring"}], fetch=[{"from": "ring"}])
    define(far, near.url, send=rules)
    put(near, "jobs", "job"), put(near, "news", "event"), put(near, "ring", "round")
    await_bridge(far, looped_total=2, forwarded_total=0, given=0)
    await_bridge(near, looped_total=1, forwarded_total=3, fetched_total=1, given=0)
    await_words(near, "a message remains in ring")
    assert (take(far, "jobs", 1), take(near, "ring", 1)) == (["job"], ["round"])
    assert [broker.show("channels", "news")["last_event_id"] for broker in (near, far)] == [1, 1]


def test_a_queue_and_a_topic_of_one_name_are_two_places(near, far):
    near.queues("in"), far.queues("orders")
    define(near, far.url, fetch=[{"from": "orders", "to": "in"}], send=[{"from": "in", "to": "topic://orders", "kind": "topic"}])
    put(far, "queue://orders", "order")
    await_bridge(near, forwarded_total=1, looped_total=0)


def test_large_messages_for_a_full_queue_here_stay_at_the_server(near, far):
    near.queues("out", "good"), near.queues("full", capacity=1), far.queues("out", "good", "full")
    put(near, "full", "first")
    put(far, "full", *[bytes(1 << 20)] * 70)
    define(near, far.url, fetch=[{"from": "full"}, {"from": "good"}], send=[{"from": "out"}], backoff={"first": "1h", "max": "1h"})
    eventually(lambda: far.show("queues", "full")["consumers"] == 0 and shown(near)["flows"][1]["refused"] != "", True, 60)
    put(near, "out", "there"), put(far, "good", "here")
    assert (take(far, "out", 1), take(near, "good", 1)) == (["there"], ["here"])
    await_depths(near, out=0), await_depths(far, full=70)


def test_a_fetched_message_is_not_returned_to_its_reply_to(near, far):
    near.queues("in", max_message_size="1KiB"), near.queues("payments"), far.queues("in")
    define(near, far.url, fetch=[{"from": "in"}])
    put(far, "in", "x" * 2_000, reply_to="payments")
    await_depths(near, DLQ=1)
    answer = near.api.must("POST", "dead-letters", body={"action": "return"})
    assert (answer["resent"], len(answer["stuck"]), near.depth("payments", "queues")) == (0, 1, 0)


def test_an_address_that_is_refused_or_full_holds_up_no_other(near, far):
    near.queues("missing", "full", "good", "tight", capacity=100), far.queues("good", "tight", "lost")
    far.queues("full", capacity=2), near.queues("tight", capacity=2)
    answer = define(near, far.url, send=[{"from": name} for name in ("missing", "full", "good")],
                    fetch=[{"from": "tight"}, {"from": "lost"}])
    assert [word in " ".join(answer["warnings"]) for word in ("publisher_dedupe", "'lost'")] == [True, True]
    put(near, "missing", "waits"), put(near, "full", *range(5)), put(far, "tight", *range(5)), put(far, "lost", "stays")
    for words in ("'missing'", "'full'", "'tight'", "'lost'"):
        await_words(near, words)
    put(near, "good", "passes")
    assert take(far, "good", 1) == ["passes"]
    eventually(lambda: alarms(near), ["BRIDGE_REFUSED"], 60)
    eventually(lambda: "missing" in near.cli("bridge", "list").stdout)
    far.queues("missing"), near.queues("lost")
    assert sorted(take(far, "full", 5)) == take(near, "tight", 5) == [*range(5)]
    assert (take(far, "missing", 1), take(near, "lost", 1)) == (["waits"], ["stays"])
    eventually(lambda: [flow["refused"] for flow in shown(near)["flows"]], [""] * 5, 60)


def test_a_message_that_its_target_never_takes_is_a_dead_letter_here(near, far):
    near.queues("out"), far.queues("back")
    far.queues("there", max_message_size="1KiB"), near.queues("in", max_message_size="1KiB")
    define(near, far.url, send=[{"from": "out", "to": "there"}], fetch=[{"from": "back", "to": "in"}])
    put(near, "out", "a" * 2_000, "small"), put(far, "back", "b" * 2_000, "little")
    assert (take(far, "there", 1), take(near, "in", 1)) == (["small"], ["little"])
    assert sorted(take(near, near.api.must("GET", "status")["dead_letter_queue"], 2)) == ["a" * 2_000, "b" * 2_000]
    await_bridge(near, rejected_total=1)
    await_words(near, "larger than the server accepts")


def test_a_server_that_is_silent_or_of_another_kind_is_named(near, far):
    near.queues("out"), far.queues("out")
    amqp, mqtt = {"send": [{"from": "out"}]}, {"topics": [{"filter": "#"}]}
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        cases = [("amqp", port, amqp, "no heartbeat"), ("mqtt", port, mqtt, "no heartbeat"),
                 ("amqp", far.http_port, amqp, "HTTP/1.1"), ("mqtt", far.amqp_port, mqtt, "MQTT")]
        for at, (scheme, port, rules, _) in enumerate(cases):
            define(near, f"{scheme}://127.0.0.1:{port}", f"b{at}", wait=False, dead="1s", **rules)
        put(near, "out", "waits")
        for at, (*_, words) in enumerate(cases):
            await_words(near, words, f"b{at}")
        eventually(lambda: alarms(near), ["BRIDGE_CUT"] * 4, 60)
        assert shown(near, "b0")["waiting"] == 1
        near.api.must("PATCH", "bridges", "b0", body={"address": [f"amqp://127.0.0.1:{far.http_port}", far.url]})
    assert take(far, "out", 1) == ["waits"]
    freeze(far.process)
    eventually(lambda: shown(near, "b0")["state"] != "running", True, 60)


def test_logins_rights_and_passwords(make_broker, tmp_path):
    users = '[[user]]\nname = "ops"\ngroups = ["admin"]\npassword = "ops-word"\n'
    users += '[[user]]\nname = "app"\npassword = "app-word"\ngroups = ["apps"]\n'
    rights = '[[authority]]\nwho = "user:app"\nqueue = "out"\nallow = ["send", "manage"]\n[[queue]]\nname = "out"\n'
    near, far = (make_broker(users + rights, name=name) for name in ("near", "far"))
    secret = tmp_path / "password"
    secret.write_text("wrong-word")
    body = {"address": [far.url], "send": [{"from": "out"}], "auth": {"user": "app", "password_file": str(secret)}}
    near.api.login, far.api.login = ("app", "app-word"), ("ops", "ops-word")
    assert near.api.call("PUT", "bridges", "far", body=body).code == "NOT_AUTHORIZED"
    near.api.login = ("ops", "ops-word")
    refused = near.api.call("PUT", "bridges", "far", body={**body, "address": ["amqp://app:url-word@127.0.0.1:1"]})
    assert refused.code == "LINK_BAD_ADDRESS"
    near.api.must("PUT", "bridges", "far", body={**body, "backoff": {"first": "1h", "max": "1h"}})
    near.connect(user="app", password="app-word").sender("out").send("waits", durable=True)
    await_words(near, "login")
    secret.write_text("app-word")
    near.api.must("POST", "bridges", "far", "start")
    await_depths(far, out=1)
    said = f"{refused.body} {shown(near)} {near.api.must('GET', 'activity')} {near.tail(10_000)}"
    assert [word for word in ("wrong-word", "app-word", "url-word") if word in said] == []


@pytest.mark.parametrize("scheme, rules", [
    ("amqp", {"send": [{"from": "topic://t", "kind": "topic"}]}), ("mqtt", {"topics": [{"filter": "t"}]}),
])
def test_over_tls_the_server_must_have_a_known_authority(near, make_broker, scheme, rules):
    [port] = free_ports(1)
    tls = '[tls]\ncertificate = "tls/broker.pem"\nkey = "tls/broker.key"\n[[channel]]\nname = "t"\n'
    far = make_broker(f'{tls}[[listener]]\nprotocol = "{scheme}"\naddress = "127.0.0.1:{port}"\ntls = true\n', name="far", start=False)
    assert far.shell("postroad init init.toml --host localhost").returncode == 0
    far.start()
    define(near, f"{scheme}s://localhost:{port}", wait=False, **rules)
    put(near, "topic://t", "secret")
    await_words(near, "certificate")
    near.api.must("PATCH", "bridges", "far", body={"ca": str(far.folder / "tls" / "ca.pem")})
    eventually(lambda: far.depth("t"), 1, 60)


def test_the_file_defines_reloads_and_a_copy_beside_the_original_does_not_fetch(near, far, tmp_path):
    far.queues("one", "two")
    text = f'[[queue]]\nname = "out"\n[[bridge]]\nname = "far"\naddress = "{far.url}"\n[[bridge.send]]\nfrom = "out"\nto = "TO"\n'
    near.configure(text + 'selector = "n = "')
    assert "does not parse" in near.cli("check", str(near.config)).stdout
    for target in ("one", "two"):
        near.configure(text.replace("TO", target))
        near.api.must("POST", "config", "reload")
        put(near, "out", target)
        assert take(far, target, 1) == [target]
        await_bridge(near, given=0, waiting=0)
    assert near.cli("backup", str(tmp_path / "backup")).returncode == 0
    copy = near.cli("restore", str(tmp_path / "backup"), "--data-dir", str(tmp_path / "copy"), "--beside", "copy", "--json")
    assert json.loads(copy.stdout)["stopped_bridges"] == ["far"]
    near.configure('[[queue]]\nname = "out"\n')
    near.api.must("POST", "config", "reload")
    assert near.api.must("GET", "bridges")["items"] == []
    eventually(lambda: near.api.must("GET", "status")["connections"], 0)


def test_the_leader_of_a_cluster_runs_the_bridge(make_broker, far):
    cluster = Cluster(lambda words: make_broker(name="near", arguments=words))
    leader = cluster.leader()
    leader.channels("orders"), far.queues("there")
    define(leader, far.url, send=[{"from": "orders", "to": "there"}])
    far.kill()
    put(leader, "orders", *range(20))
    cluster.kill_leader()
    far.start()
    gather(accepting(far.connect().receiver("there")), range(20))

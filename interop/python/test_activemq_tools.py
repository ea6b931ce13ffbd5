"""Jolokia, the XML pages and /api/message. `interop/neighbours/test_tools.py` compares them with ActiveMQ."""

import concurrent.futures
import json
import socket

import pytest

from harness import Cluster, eventually, proves
from harness.stomp import Program
from harness.tools import BROKER, DEFAULTS, SETTINGS, Tools, queue, topic

FORM = {"Content-Type": "application/x-www-form-urlencoded"}
BROWSER = {"User-Agent": "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0"}
TEAMS = """
[[user]]
name = "root"
groups = ["admin"]
password = "p"
[[user]]
name = "pay"
password = "p"
groups = ["pay"]
[[user]]
name = "watcher"
password = "p"
groups = ["watchers"]
[[authority]]
queue = "pay.>"
who = "group:pay"
allow = ["view", "send", "receive", "browse", "manage"]
[[authority]]
queue = "pay.>"
who = "group:watchers"
allow = ["view"]
"""


@pytest.fixture
def site(make_broker):
    return make_broker(DEFAULTS, auto_create=True, broker=SETTINGS)


@pytest.fixture
def tools(site):
    return Tools(site.http_port)


def test_the_paths_exist_only_with_the_setting(make_broker):
    tools = Tools(make_broker().http_port)
    assert {tools.http("GET", path).status for path in ["/api/jolokia/version", "/admin/xml/queues.jsp", "/api/message/q"]} == {404}
    proves("AMT-1")


def test_figures_follow_the_history(site, tools):
    for number in range(5):
        tools.send("orders", f"order {number}")
    tools.send("orders", "stale", "type=queue&JMSTimeToLive=1")
    eventually(lambda: tools.read(queue("orders"), "ExpiredCount"), 1)
    assert tools.receive("orders").body == b"order 0"
    worker = Program(site)
    worker.subscribe("/queue/orders", ack="client-individual")
    worker.take(4)
    expected = {"QueueSize": 4, "EnqueueCount": 6, "DequeueCount": 2, "DispatchCount": 5, "InFlightCount": 4, "ConsumerCount": 1}
    assert tools.read(queue("orders"), *expected) == expected
    measured = tools.read(queue("orders"), "MinEnqueueTime", "AverageEnqueueTime", "MaxEnqueueTime", "AverageMessageSize")
    assert 0 < measured["MinEnqueueTime"] <= measured["AverageEnqueueTime"] <= measured["MaxEnqueueTime"] < 60_000
    assert 50 < measured["AverageMessageSize"] < 300
    (subscription,) = tools.read(queue("orders"), "Subscriptions")
    assert tools.read(subscription["objectName"], "DispatchedQueueSize") == 4
    stats = {it.get("name"): it.find("stats").attrib for it in tools.page("queues")}
    assert stats["orders"] == {"size": "4", "consumerCount": "1", "enqueueCount": "6", "dequeueCount": "2"}
    # Both names of the broker answer, and as in ActiveMQ the totals cover only existing destinations.
    assert tools.get(f"read/{queue('orders').replace('localhost', 'A')}/QueueSize")["value"] == 4
    tools.run(BROKER, "removeQueue", "orders")
    assert tools.read(BROKER, "TotalEnqueueCount", "TotalMessageCount") == {"TotalEnqueueCount": 1, "TotalMessageCount": 1}
    proves("AMT-2")


def test_names_stay_text(tools):
    names = ['a"><x y="', "b&c<d>", "e:f=g", "h'i", "j*k", "ü €"]
    for name in names:
        tools.send(name, "x")
        tools.send(name, "x", "type=topic")
    found = tools.read(queue("*"), "Name")
    assert {it["Name"] for it in found.values()} - {"ActiveMQ.DLQ"} == set(names)
    assert all(tools.read(bean, "Name") == values["Name"] for bean, values in found.items())
    assert {it.get("name") for it in tools.page("queues")} - {"ActiveMQ.DLQ"} == set(names)
    # Two queues with one object name: an operation must not choose by chance.
    tools.send('h"i', "x")
    assert tools.post({"type": "exec", "mbean": queue("h_i"), "operation": "purge"})["status"] == 400
    tools.send("h_i", "x")
    tools.run(queue("h_i"), "purge")
    assert {it.get("name"): it.find("stats").get("size") for it in tools.page("queues") if it.get("name")[0] == "h"} == {
        "h'i": "1",
        'h"i': "1",
        "h_i": "0",
    }
    proves("AMT-8")


def test_errors_have_the_form_of_jolokia(tools):
    bulk = [{"type": "version"}, {"type": "read", "mbean": queue("none")}, {"type": "read", "mbean": BROKER, "attribute": "None"}, 7]
    assert [it["status"] for it in tools.post(bulk)] == [200, 404, 404, 400]
    assert tools.get(f"exec/{queue('none')}/purge")["error_type"] == "javax.management.InstanceNotFoundException"
    for body, status in [(b"{", 400), (b" " * (1 << 20) + b"{}", 413), (json.dumps([{}] * 10_001).encode(), 413)]:
        reply = tools.http("POST", "/api/jolokia", body)
        assert (reply.status, reply.json()["status"], set(reply.json())) == (200, status, {"status", "error", "error_type"})
    proves("AMT-2")


def test_operations(site, tools):
    tools.run(BROKER, "addQueue", "work")
    ids = [tools.run(queue("work"), "sendTextMessage(java.util.Map,java.lang.String)", {"n": n}, "x" * 5_000) for n in range(4)]
    Program(site).send("/queue/work", "of another protocol")
    tools.send("work", "later", "type=queue&AMQ_SCHEDULED_DELAY=600000")
    tools.run(BROKER, "addQueue", "work")
    shown = tools.run(queue("work"), "browse()")
    assert [(it["JMSMessageID"], it["LongProperties"], len(it["Text"])) for it in shown[:4]] == [
        (ids[n], {"n": n}, 5_000) for n in range(4)
    ]
    assert tools.run(queue("work"), "removeMessage", "x' OR 'a' = 'a") is False
    assert tools.post({"type": "exec", "mbean": queue("work"), "operation": "removeMatchingMessages", "arguments": [""]})["status"] == 400
    assert tools.run(queue("work"), "removeMessage", shown[4]["JMSMessageID"]) is True
    assert tools.run(queue("work"), "moveMessageTo", ids[0], "other") is True
    assert tools.run(queue("work"), "removeMatchingMessages", "n = 1") == 1
    assert tools.get(f"exec/{queue('work')}/purge()")["value"] is None
    assert (tools.read(queue("work"), "QueueSize"), tools.receive("other").headers["id"]) == (0, ids[0])
    assert site.api.must("GET", "queues", "work")["scheduled"] == 1
    proves("AMT-3")


def test_a_deep_dead_letter_queue_is_retried_whole_and_a_full_target_loses_nothing(site, tools):
    site.api.must("PUT", "queues", "work", body={"expiry_queue": "ActiveMQ.DLQ", "ttl": "1ms"})
    sender = Program(site)
    for number in range(599):
        sender.client.send("/queue/work", str(number))
    sender.send("/queue/work", "last")
    eventually(lambda: tools.read(queue("ActiveMQ.DLQ"), "QueueSize"), 600)
    site.api.must("PUT", "queues", "work", body={"capacity": 500, "honour_capacity": True})
    failed = tools.post({"type": "exec", "mbean": queue("ActiveMQ.DLQ"), "operation": "retryMessages"})
    assert (failed["status"], "500 messages were moved; 100 remain" in failed["error"]) == (500, True)
    site.api.must("PUT", "queues", "work", body={})
    assert (tools.run(queue("ActiveMQ.DLQ"), "retryMessages"), tools.read(queue("work"), "QueueSize")) == (100, 600)


def test_messages_are_sent_and_received(site, tools):
    sent = tools.http("POST", "/api/message?destination=queue://a.b&colour=red&Set-Cookie=x", b"body=1+%E2%82%AC&JMSPriority=7", FORM)
    tools.http("POST", "/api/message/a/b?type=queue&colour=blue", b'{"raw": "100%"}', FORM)
    site.restart()
    assert tools.http("HEAD", "/api/message/a.b?type=queue").status == 405
    assert tools.http("GET", "/api/message/a.b?type=queue", headers={"selector": "colour = 'blue'"}).body == b'{"raw": "100%"}'
    got = tools.receive("a.b")
    assert (got.body.decode(), got.headers["id"], got.headers["colour"]) == ("1 €", sent.headers["messageID"], "red")
    assert (got.headers["destination"], got.headers["set-cookie"]) == ("queue://a.b", None)
    site.restart()
    assert tools.receive("a.b").status == 204
    assert [tools.http("POST", f"/api/message{bad}", b"x").status for bad in ["", "/q?JMSPriority=high", "/q?JMSDeliveryMode=x"]] == [
        400
    ] * 3
    proves("AMT-4")


def test_a_message_with_many_properties_is_received(tools):
    tools.http("POST", "/api/message/q?type=queue&" + "&".join(f"p{n}=x" for n in range(150)), b"wide")
    got = tools.receive("q")
    assert (got.status, got.body) == (200, b"wide")


def test_a_longer_name_deletes_no_other_destination(tools):
    tools.run(BROKER, "addTopic", "a")
    tools.run(BROKER, "addQueue", "x")
    for operation, name in [("removeTopic", "a::b"), ("removeTopic", "queue://a"), ("removeQueue", "topic://x")]:
        tools.post({"type": "exec", "mbean": BROKER, "operation": operation, "arguments": [name]})
    assert [tools.get(f"read/{bean}/Name")["status"] for bean in (topic("a"), queue("x"))] == [200, 200]


def test_a_receiver_waits_and_one_that_hangs_up_takes_nothing(site, tools):
    def consumers():
        return tools.read(queue("q"), "ConsumerCount")

    tools.run(BROKER, "addQueue", "q")
    with socket.create_connection(("127.0.0.1", site.http_port)) as impatient:
        impatient.sendall(b"GET /api/message/q?type=queue HTTP/1.1\r\nHost: localhost\r\n\r\n")
        eventually(consumers, 1)
    eventually(consumers, 0)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        waiting = pool.submit(tools.http, "GET", "/api/message/q?type=queue")
        eventually(consumers, 1)
        tools.send("q", "awaited")
        assert waiting.result().body == b"awaited"


def test_a_client_id_keeps_its_topic_between_requests(tools):
    assert tools.receive("news", "clientId=c").status == 204
    for text in ["one", "two", "three"]:
        tools.send("news", text, "")
    assert [tools.receive("news", "clientId=c").body for _ in range(2)] == [b"one", b"two"]
    (subscriber,) = tools.page("subscribers")
    assert (subscriber.get("active"), subscriber.find("stats").get("pendingQueueSize")) == ("no", "1")
    assert tools.http("POST", "/api/message/news?clientId=c&action=unsubscribe").status == 200
    assert tools.read(topic("news"), "ConsumerCount", "EnqueueCount") == {"ConsumerCount": 0, "EnqueueCount": 3}


def test_a_browser_changes_nothing_by_a_link_or_from_another_site(site, tools):
    tools.send("q", "kept")
    purge, own = json.dumps({"type": "exec", "mbean": queue("q"), "operation": "purge"}).encode(), f"http://127.0.0.1:{site.http_port}"
    links = [BROWSER, {"Accept-Language": "en"}, {"Sec-Fetch-Site": "none"}, {"Sec-Fetch-Site": "same-origin"}, {"Origin": "null"}]
    for headers in links:
        for path in [f"/api/jolokia/exec/{queue('q')}/purge", f"/api/jolokia?p=/exec/{queue('q')}/purge", "/api/message/q?type=queue"]:
            assert tools.http("GET", path, headers=headers).status == 403, (headers, path)
    for headers in [
        BROWSER,
        {**BROWSER, "Origin": "http://localhost"},
        {"Origin": "http://other.example"},
        {"Sec-Fetch-Site": "same-site"},
    ]:
        for path in ["/api/jolokia", "/api/message/q?type=queue"]:
            assert tools.http("POST", path, purge, headers).status == 403, (headers, path)
    size = f"/api/jolokia/read/{queue('q')}/QueueSize"
    assert [tools.http("GET", size, headers=it).json()["value"] for it in [BROWSER, {"Origin": "http://localhost"}]] == [1, 1]
    assert tools.http("POST", "/api/jolokia", purge, {**BROWSER, "Origin": own}).json()["status"] == 200
    assert tools.http("GET", f"/api/jolokia/exec/{queue('q')}/purge", headers={"Origin": "http://localhost"}).json()["status"] == 200
    proves("AMT-8")


def test_permissions_and_the_audit_log_apply(make_broker):
    site = make_broker(TEAMS, auto_create=True, broker=SETTINGS)
    root, pay, watcher = (Tools(site.http_port, (name, "p")) for name in ["root", "pay", "watcher"])
    for name in ["pay.in", "pay.in", "hr.secret"]:
        root.send(name, "s3cr3t")
    assert {Tools(site.http_port).http("GET", path).status for path in ["/api/jolokia/", "/admin/xml/queues.jsp", "/api/message/q"]} == {
        401
    }
    assert [it.get("name") for it in watcher.page("queues")] == ["pay.in"]
    everything = watcher.post([{"type": kind, "mbean": "*:*"} for kind in ["search", "read"]])
    assert ([it["status"] for it in everything], "hr." in json.dumps(everything)) == ([200, 200], False)
    assert watcher.get(f"read/{queue('hr.secret')}/QueueSize")["status"] == 404
    refused = [
        (watcher, f"{queue('pay.in')}/purge"),
        (watcher, f"{queue('pay.in')}/browse"),
        (watcher, f"{queue('pay.in')}/sendTextMessage/x"),
        (pay, f"{queue('hr.secret')}/purge"),
        (pay, f"{queue('hr.none')}/purge"),
        (pay, f"{BROKER}/removeQueue/hr.secret"),
        (pay, f"{BROKER}/addQueue/hr.new"),
        (pay, f"{queue('pay.in')}/moveMatchingMessagesTo/true/hr.secret"),
    ]
    assert [user.get(f"exec/{path}")["status"] for user, path in refused] == [403] * len(refused)
    assert [watcher.receive("pay.in").status, pay.receive("hr.secret").status, pay.http("POST", "/api/message/hr.x?type=queue").status] == [
        403
    ] * 3
    assert len(pay.run(queue("pay.in"), "browse")) == 2
    assert root.receive("pay.in").status == 200
    pay.run(queue("pay.in"), "purge")
    changes, access = ((site.data / name).read_text() for name in ["audit.jsonl", "audit-access.jsonl"])
    fields = [
        [(it["kind"], it["user"], it["resource"], it["count"]) for it in map(json.loads, log.splitlines())] for log in (changes, access)
    ]
    assert fields[0] == [("change", "pay", "queue://pay.in", 1)]
    assert fields[1][2:] == [
        ("send", "root", "queue://hr.secret", 1),
        ("read", "pay", "queue://pay.in", 2),
        ("read", "root", "queue://pay.in", 1),
    ]
    assert "s3cr3t" not in changes + access
    proves("AMT-8")


def test_each_member_of_a_cluster_answers(make_broker):
    cluster = Cluster(lambda arguments: make_broker(arguments=arguments, auto_create=True, broker=SETTINGS))
    members = [Tools(member.http_port) for member in cluster.members]
    for number, member in enumerate(members):
        member.send("q", str(number))
    assert [member.read(queue("q"), "QueueSize") for member in members] == [3, 3, 3]
    assert [member.receive("q").body for member in members] == [b"0", b"1", b"2"]


def test_text_may_be_in_latin_1(tools):
    for kind, body in [("text/plain", b"\xfc%FC"), (FORM["Content-Type"], b"body=%FC%25FC")]:
        assert tools.http("POST", "/api/message/q?type=queue", body, {"Content-Type": f"{kind}; charset=ISO-8859-1"}).status == 200
    assert [it["Text"] for it in tools.run(queue("q"), "browse")] == ["ü%FC"] * 2


def test_stomp_clients_ask_for_statistics_and_manage_the_scheduler(site, tools):
    program, scheduler = Program(site), "/topic/ActiveMQ.Scheduler.Management"

    def jobs():
        program.send(scheduler, "", AMQ_SCHEDULER_ACTION="BROWSE", **{"reply-to": "/temp-queue/r"})
        program.send("/temp-queue/r", "end")
        frames = []
        while (frame := program.receive()).body != "end":
            frames.append(frame)
        return {frame.body: frame.headers["scheduledJobId"] for frame in frames}

    program.send("/queue/q", "now")
    program.send("/queue/ActiveMQ.Statistics.Destination.q", "", **{"reply-to": "/temp-queue/r"})
    assert json.loads(program.receive().body)["size"] == 1
    for text in ["first", "second"]:
        program.send("/queue/q", text, AMQ_SCHEDULED_DELAY="1000000")
    program.send(scheduler, "", AMQ_SCHEDULER_ACTION="REMOVE", scheduledJobId=jobs()["first"])
    assert list(jobs()) == ["second"]
    program.send(scheduler, "", AMQ_SCHEDULER_ACTION="REMOVEALL")
    assert jobs() == {}
    assert {it["Name"] for it in tools.read(queue("*"), "Name").values()} - {"ActiveMQ.DLQ"} == {"q"}
    assert "BROWSE" in program.refusal("SEND", destination=scheduler, AMQ_SCHEDULER_ACTION="other")
    proves("AMT-5", "AMT-6")


def test_list_describes_what_can_be_read_and_executed(site, tools):
    site.connect().receiver("orders")
    site.connect("app").receiver("topic://news", name="all", durable=True).detach()
    ((domain, beans),) = tools.get("list")["value"].items()
    assert {f"{domain}:{keys}" for keys in beans} == set(tools.value(type="search", mbean="*:*"))
    for keys, bean in beans.items():
        assert tools.value(type="list", path=f"{domain}/{keys.replace('/', '!/')}") == bean
        assert bean["attr"].keys() == tools.read(f"{domain}:{keys}").keys()
    for keys, bean in beans.items():
        for name, overloads in bean["op"].items():
            for it in overloads if isinstance(overloads, list) else [overloads]:
                reply = tools.post({"type": "exec", "mbean": f"{domain}:{keys}", "operation": name, "arguments": ["x"] * len(it["args"])})
                assert "No operation" not in reply.get("error", ""), reply
    assert tools.get(f"list/{queue('orders').replace(':', '/')}/attr/QueueSize/type")["value"] == "long"
    assert tools.get(f"list/{queue('absent').replace(':', '/')}")["status"] == 404


def test_list_omits_what_the_user_may_not_view(make_broker):
    broker = make_broker(TEAMS + '[[queue]]\nname = "pay.in"\n[[queue]]\nname = "hr.in"\n', broker=SETTINGS)
    listed = json.dumps(Tools(broker.http_port, ("watcher", "p")).value(type="list"))
    assert "pay.in" in listed and "hr.in" not in listed

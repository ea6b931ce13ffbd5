"""Logs as JSON, histograms, and OpenTelemetry traces over two sites (docs/behaviour/monitoring.md)."""

import http.server
import json
import threading

import pytest

from harness import eventually, proves
from harness.mqtt import Device

TRACE, PARENT = "5b" * 16, "c3" * 8
TRACED = {"traceparent": f"00-{TRACE}-{PARENT}-01"}


@pytest.fixture
def collector():
    """The configuration that leads to a collector, and the spans that it got."""
    spans = []

    def flat(attributes):
        return {one["key"]: next(iter(one["value"].values())) for one in attributes}

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_POST(self):
            assert (self.path, self.headers["content-type"]) == ("/v1/traces", "application/json")
            [sent] = json.loads(self.rfile.read(int(self.headers["content-length"])))["resourceSpans"]
            spans.extend({**span, **flat(sent["resource"]["attributes"] + span["attributes"])} for span in sent["scopeSpans"][0]["spans"])
            self.send_response(200)
            self.send_header("connection", "close")
            self.end_headers()

    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f'[traces]\nendpoint = "http://127.0.0.1:{server.server_port}"\n', spans
        server.shutdown()


def test_a_trace_follows_a_message_over_two_sites(collector, make_broker):
    config, spans = collector
    a, b = make_broker(config, name="a"), make_broker(config, name="b")
    b.queues("PAY")
    a.link(b)
    a.channels("orders")
    a.join("orders", "PAY@b")
    sender = a.connect("shop").sender("orders")
    for other in ["nonsense", 7, f"00-{TRACE}-{PARENT}-00"]:
        sender.send("not traced", properties={"traceparent": other})
    sender.send("traced", id="order-7", properties=TRACED)
    crashing = b.connect("crashing")
    crashing.receiver("PAY").take(4)
    crashing.drop()
    billing = b.connect("billing")
    billing.receiver("PAY").accept(4)
    billing.round_trip()
    eventually(lambda: len(spans), 5)
    spans.sort(key=lambda span: int(span["startTimeUnixNano"]))
    assert [(s["service.name"], s["name"], s.get("messaging.client.id"), s.get("error.type")) for s in spans] == [
        ("a", "store orders", "shop", None),
        ("a", "forward to b", None, None),
        ("b", "store from a", None, None),
        ("b", "deliver PAY", "crashing", "no outcome"),
        ("b", "deliver PAY", "billing", None),
    ]
    assert {(s["traceId"], s["parentSpanId"], s["messaging.message.id"]) for s in spans} == {(TRACE, PARENT, "order-7")}
    proves("MON-3")


def test_a_collector_that_is_gone_costs_only_spans(make_broker):
    broker = make_broker('[traces]\nendpoint = "http://127.0.0.1:1"\n', auto_create=True)
    broker.connect().sender("jobs").send_all(range(700), properties=TRACED)
    eventually(lambda: broker.metrics()["postroad_spans_dropped_total"], 700)
    eventually(lambda: broker.tail().count("is not accepting spans"), 1)


def test_histograms_count_turns_and_syncs(broker):
    broker.queues("jobs", type="persistent")
    sender, before = broker.connect().sender("jobs"), broker.metrics()
    for number in range(20):
        sender.send(number)
    after = broker.metrics()
    for name in ["postroad_journal_sync_seconds", "postroad_engine_turn_seconds"]:
        assert after[f"{name}_count"] >= before[f"{name}_count"] + 20 and after[f"{name}_sum"] > before[f"{name}_sum"]
        assert after[f'{name}_bucket{{le="+Inf"}}'] == after[f"{name}_count"]
    proves("MON-2")


def test_the_busy_time_of_the_engine_thread_includes_its_turns(broker):
    broker.queues("jobs")
    sender, before = broker.connect().sender("jobs"), broker.metrics()
    for number in range(200):
        sender.send(number)
    turns = broker.metrics()["postroad_engine_turn_seconds_sum"] - before["postroad_engine_turn_seconds_sum"]
    busy = "postroad_engine_busy_seconds_total"
    eventually(lambda: broker.metrics()[busy] - before[busy] > turns, True)


@pytest.mark.long
def test_a_scrape_is_bounded_and_keeps_the_longest_queues(make_broker):
    broker = make_broker("".join(f'[[queue]]\nname = "q{number:04}"\n' for number in range(2_020)))
    broker.connect().sender("q2019").send("waits")
    eventually(lambda: broker.metrics().get('postroad_store_depth{kind="queue",name="q2019"}'), 1)
    assert broker.metrics()["postroad_omitted"] == 21
    assert broker.api.raw("GET", "/metrics?prefix=q201").body.count("postroad_store_depth{") == 10


def test_lines_of_json_have_stable_names(make_broker):
    broker = make_broker('[log]\nformat = "json"\n[[user]]\nname = "admin"\npassword = "secret"\n')
    broker.api.login, hostile = ("admin", "secret"), 'x"\n{"level":"error"}\x1b[2J\x9b\u202e'
    assert broker.api.call("POST", "session", body={"user": hostile, "password": "x"}).status == 401
    broker.api.must("POST", "messages", body={"to": "DLQ", "body": "x"})
    eventually(lambda: "alarm raised" in broker.tail())
    broker.api.must("POST", "queues", "DLQ", "purge", body={"from": 1, "to": 1})
    eventually(lambda: "alarm cleared" in broker.tail())
    broker.stop()
    assert broker.log.read_text().replace("\n", "").isprintable()
    lines = [json.loads(line) for line in broker.log.read_text().splitlines()]
    assert all(list(line) == ["time", "level", "message", "fields"] for line in lines)
    fields = {line["message"]: line["fields"] for line in lines}
    assert fields["login refused"]["user"] == hostile and {"peer", "protocol", "reason"} <= set(fields["login refused"])
    assert fields["alarm raised"] == fields["alarm cleared"] == {"alarm": "DEAD_LETTERS", "object": "DLQ"}
    assert set(fields["an operator changed something"]) == {"user", "peer", "change"}
    assert fields["started"]["broker"] == "A" and isinstance(fields["started"]["took_ms"], int) and "stopped" in fields
    proves("MON-1")


def test_stranded_messages_have_a_metric(broker):
    broker.queues("jobs")
    client = broker.connect()
    client.receiver("jobs", selector="size > 1")
    client.sender("jobs").send("small")
    eventually(lambda: broker.metrics().get('postroad_store_stranded{kind="queue",name="jobs"}'), 1)


def test_notices_outlive_restarts_and_reach_programs(make_broker):
    broker = make_broker('[log]\nnotices = "audit"\n[[queue]]\nname = "audit"\n')
    for name in ["first", "second"]:
        broker.queues(name)
        with broker.connect() as client:
            [body] = client.receiver("audit", selector="code = 'CHANGED' AND broker = 'A'").accept(1)
            # The broker may not read the outcome of a client that is cut off.
            client.close()
        assert json.loads(body)["text"] == f"Define queue {name}"
        broker.stop()
        with open(broker.data / "notices.jsonl", "a") as file:
            file.write('{"a line that was cu')
        broker.start()
    texts = [notice["text"] for notice in broker.api.must("GET", "activity")["items"]]
    assert texts == ["Define queue second", "Define queue first"]
    proves("MON-4", "MON-5")


def test_dead_letters_raise_an_alarm_in_any_queue(broker):
    def alarms():
        return [alarm["what"] for alarm in broker.api.must("GET", "overview")["alarms"] if alarm["code"] == "DEAD_LETTERS"]

    broker.queues("jobs", dead_letter_per_source=True)
    with broker.connect() as client:
        client.sender("jobs").send("bad")
        client.receiver("jobs").receive().reject()
    eventually(alarms, ["1 dead letter in DLQ.jobs"])
    assert "--queue DLQ.jobs" in broker.cli("dlq", "retry", "--all").stderr
    broker.cli("dlq", "retry", "--all", "--queue", "DLQ.jobs")
    eventually(alarms, [])


def test_an_operator_names_a_client_unless_several_have_that_name(make_broker):
    broker = make_broker()
    for name in ("billing/eu", "twin", "twin"):
        broker.connect(name)

    def names():
        return sorted(client["name"] for client in broker.api.must("GET", "clients")["items"])

    eventually(names, ["billing/eu", "twin", "twin"])
    assert "2 clients are named 'twin'" in broker.cli("client", "close", "twin").stderr
    assert json.loads(broker.cli("client", "show", "billing/eu", "--json").stdout)["name"] == "billing/eu"
    assert broker.cli("client", "close", "billing/eu").returncode == 0
    eventually(names, ["twin", "twin"])


def test_of_many_topics_those_with_one_publication_have_no_series(make_broker):
    broker = make_broker()
    device = Device(broker.mqtt_port)
    device.connect()
    for topic in [f"request/{number}" for number in range(150)] + ["busy"] * 2:
        device.publish(topic, "x", qos=1)
    eventually(lambda: broker.metrics().get('postroad_topic_published_total{topic="busy"}'), 2)
    assert sum(name.startswith("postroad_topic_") for name in broker.metrics()) == 1

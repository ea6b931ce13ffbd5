"""A link's `include` and `exclude` limit both directions, and filters that block everything are reported."""

from harness import await_idle, eventually
from harness.network import await_route


def queues(*names):
    return [{"kind": "queue", "match": name} for name in names]


def test_a_queue_that_only_the_sender_includes_does_not_cross(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    for broker in (a, b):
        broker.queues("orders", "shared")
    b.api.must("PUT", "links", "A", body={"to": "A", "initiate": "never", "include": queues("invoices", "shared")})
    a.link(b, include=queues("orders", "shared"))
    orders = b.connect().receiver("orders")
    b.connect().receiver("shared")
    await_route(a, "shared")
    a.connect().sender("orders").send("order")
    await_idle(a, b)
    assert "orders" not in [entry["name"] for entry in a.api.must("GET", "network", "demand")["items"]]
    assert (a.depth("orders", "queues"), orders.drain()) == (1, [])


def test_include_limits_a_link_that_the_peer_opens_under_another_name(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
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
    assert not has_route("orders")


def linked(make_broker, at_a, at_b):
    a, b = make_broker(name="A"), make_broker(name="B")
    for broker in (a, b):
        broker.queues("orders", "invoices")
    b.api.must("PUT", "links", "A", body={"to": "A", "initiate": "never", **at_b})
    a.link(b, **at_a)
    return a, b


def stuck(broker):
    return {item["queue"]: item["messages"] for item in broker.api.must("GET", "network", "resting")["items"]}


def test_filters_that_block_all_traffic_are_reported_at_both_ends(make_broker):
    a, b = linked(make_broker, {"include": queues("orders")}, {"include": queues("invoices")})
    receiver = b.connect().receiver("orders")
    a.connect().sender("orders").send("order")
    eventually(lambda: [stuck(a), stuck(b)], [{"link B": 0, "orders": 1}, {"link A": 0}])
    for command in [("link", "show", "B"), ("net", "stuck")]:
        assert "the filters block all queues and topics to and from broker 'B'" in a.cli(*command).stdout
    b.api.must("PATCH", "links", "A", body={"include": queues("*")})
    assert receiver.accept(1) == ["order"]
    eventually(lambda: [stuck(a), stuck(b)], [{}, {}])
    assert "blocked" not in a.show("links", "B")


def test_a_link_for_addressed_messages_is_not_stuck(make_broker):
    a, b = linked(make_broker, {"exclude": [*queues(">"), {"kind": "topic", "match": "#"}]}, {})
    eventually(lambda: "only messages addressed to QUEUE@BROKER and the events of joins are forwarded" in a.show("links", "B")["blocked"])
    a.channels("events")
    a.join("events", "orders@B")
    for address in ["orders@B", "events"]:
        a.connect().sender(address).send(address)
    assert sorted(b.connect().receiver("orders").accept(2)) == ["events", "orders@B"]
    eventually(lambda: stuck(a), {})


def test_exclude_also_stops_inbound_messages(make_broker):
    a, b = linked(make_broker, {}, {"exclude": queues("orders")})
    orders = b.connect().receiver("orders")
    for queue in ["orders", "invoices"]:
        a.connect().sender(queue).send(queue)
    assert b.connect().receiver("invoices").accept(1) == ["invoices"]
    assert (stuck(a), orders.drain()) == ({"orders": 1}, [])

"""The six brokers of docs/behaviour/routes.md, of both makes. The producer is at B, and the consumer at E.

A ─ B ─ C
│   │   │
F ─ E ─ D
"""

import pytest
from harness import Line
from sites import ActiveMq, Jvm, Postroad, connector, numbered, receive, send, take_all, until

pytestmark = pytest.mark.long

# The second broker calls the first.
LINKS = ["AB", "BC", "CD", "DE", "BE", "EF", "AF"]
PREFETCH = 10


def carried(line, prefix):
    """How many messages have crossed whose bodies begin so."""
    return sum(bytes(data).count(prefix.encode()) for data in line.seen.values())


@pytest.mark.parametrize("ours", ["B", "E", "BE"])
def test_the_short_way_comes_first_and_cuts_and_kills_lose_nothing(tmp_path_factory, stack, at, ours):
    sites = {name: Postroad(tmp_path_factory.mktemp(name), name) if name in ours else ActiveMq(name) for name in "ABCDEF"}
    lines = {link: Line(sites[link[0]].port) for link in LINKS}
    for name in ours:
        stack.callback(sites[name].end)
        sites[name].start()
    if "B" in ours:
        # The window of the way back is the called broker's. An earlier call would make a link with the default window.
        for name in "CE":
            sites["B"].api.must(
                "PUT",
                "links",
                f"from{name}",
                body={"to": name, "initiate": "never", "prefetch": PREFETCH, "credit_mode": "store", "dead": "100s"},
            )
    for (called, caller), line in lines.items():
        stack.callback(line.close)
        line.seen = {"there": bytearray(), "back": bytearray()}
        if caller in ours:
            sites[caller].call(called, line.port, prefetch=PREFETCH, credit_mode="store", dead="100s")
        else:
            sites[caller].connectors += connector(line.port, f"to{called}", duplex="true", networkTTL=5, prefetchSize=PREFETCH)
    groups = [[sites[name] for name in group if name not in ours] for group in ("AF", "CDBE")]
    jvms = [Jvm(tmp_path_factory.mktemp("activemq"), *group) for group in groups]
    for jvm in jvms:
        stack.callback(jvm.kill)
        jvm.start()
    for jvm in jvms:
        jvm.await_ready()
    producer, consumer, queue = at(sites["B"]), at(sites["E"]), "/queue/orders"
    consumer.subscribe(queue)
    # Each way to the consumer is known when its advisory or entry has crossed the last link.
    until(lambda: all(carried(lines[link], "orders") for link in ("AB", "BC", "BE")))
    until(lambda: send(producer, queue, ["probe"]) or (receive(consumer) and carried(lines["BE"], "probe") > 0))

    def one_by_one(bodies):
        for body in bodies:
            send(producer, queue, [body])
            take_all(consumer, [body])

    one_by_one(numbered("light-", 50))
    assert [carried(lines[link], "light-") for link in ("BE", "AB", "BC")] == [50, 0, 0]

    lines["BE"].hold("back")
    stuck = numbered("stuck-", 4 * PREFETCH)
    send(producer, queue, stuck)
    until(lambda: carried(lines["BE"], "stuck-") >= PREFETCH)
    one_by_one(numbered("heavy-", 100))
    shares = [carried(lines[link], "heavy-") for link in ("BE", "AB", "BC")]
    assert shares[0] == 0 and min(shares[1:]) >= 40, shares
    lines["BE"].down()

    # The consumers acknowledge nothing, so each message must still be there at the end.
    faults = [
        lines["BC"].cut,
        lambda: (jvms[0].kill(), jvms[0].start()),
        lines["DE"].cut,
        *(sites[name].restart for name in ours),
        lines["BE"].up,
    ]
    sent = []
    for number, fault in enumerate(faults):
        holder = at(sites["E"])
        holder.subscribe("/queue/kept", ack="client")
        sent += numbered(f"fault-{number}-", 200)
        send(at(sites["B"]), "/queue/kept", sent[-200:])
        fault()
        holder.client.transport.disconnect_socket()
    consumer = at(sites["E"])
    consumer.subscribe("/queue/kept")
    got = take_all(consumer, sent)
    print(f"Postroad at {ours}: shares {shares}, {len(got) - len(sent)} repeats among {len(sent)}")

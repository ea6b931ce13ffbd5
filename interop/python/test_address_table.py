"""Where each form of address leads: the acceptance table of addressing 5, with real sends.

One broker has the definitions of the specification. Every address is sent to, and the message is looked for in all queues and
channels. `explain` must say the same.
"""

from urllib.parse import urlencode

import pytest

from harness import Refused, eventually, proves

QUEUES = ["ORDERS", "NORM"]
TRANSMISSION_QUEUES = ["B", "FAST"]
ALIASES = {"AL.ORD": "ORDERS", "AL.REM": "REM1", "AL.AL": "AL.ORD", "AL.GONE": "NOPE", "AL.CH": "AUDIT"}
REMOTES = {
    "REM1": ("PAY", "B", ""), "REM2": ("PAY", "C", "B"), "REM3": ("PAY", "D1", ""), "REM4": ("PAY", "B", "GHOST"),
    "REM5": ("PAY", "B", "NORM"), "REM6": ("PAY", "B", "AL.ORD"), "REM7": ("PAY", "A", ""), "REM8": ("PAY", "NORM", ""),
    "REM9": ("PAY", "B", "FAST"), "REM10": ("PAY", "BA.B", ""),
}
BROKER_ALIASES = {
    "BA.B": ("B", ""), "BA.FAST": ("B", "FAST"), "BA.OWN": ("A", "GHOST"), "BA.ANY": ("", ""), "C": ("C", "B"),
    "BA.D": ("D1", ""), "BA.BA": ("BA.B", ""), "BA.X": ("B", "GHOST"),
}


def configuration():
    """The fixture of the specification as a file."""
    lines = ['[[channel]]\nname = "AUDIT"', '[[template]]\nname = "DYN"']
    lines += [f'[[queue]]\nname = "{name}"' for name in QUEUES]
    lines += [f'[[queue]]\nname = "{name}"\ntransmission = true' for name in TRANSMISSION_QUEUES]
    lines += [f'[[alias]]\nname = "{name}"\ntarget = "{target}"' for name, target in ALIASES.items()]
    for name, (queue, broker, xmitq) in REMOTES.items():
        lines.append(f'[[remote]]\nname = "{name}"\nqueue = "{queue}"\nbroker = "{broker}"\nxmitq = "{xmitq}"')
    for name, (broker, xmitq) in BROKER_ALIASES.items():
        lines.append(f'[[broker_alias]]\nname = "{name}"\nbroker = "{broker}"\nxmitq = "{xmitq}"')
    return "\n".join(lines)


@pytest.fixture(scope="module")
def broker(make_shared_broker):
    """Broker A of the specification."""
    return make_shared_broker(configuration())


class Table:
    """Sends to addresses, and says where the messages are."""

    def __init__(self, broker):
        self.broker = broker
        self.client = broker.connect()

    def stores(self):
        """The depth of every queue and channel."""
        kinds = ("queues", "channels")
        return {(kind, item["name"]): item["depth"]
                for kind in kinds for item in self.broker.api.must("GET", kind)["items"]}

    def send(self, address, **options):
        """What becomes of a message: `QUEUE`, `channel NAME`, `QUEUE@BROKER over XMITQ`, or the refusal with its number."""
        before = self.stores()
        try:
            sender = self.client.sender(address, **options)
            sender.send("x", durable=True)
        except Refused as refused:
            number = refused.info.get("mq-code")
            return refused.reason if number is None else f"{refused.reason} {int(number)}"
        (kind, name), = [key for key, depth in self.stores().items() if depth > before.get(key, 0)]
        sender.close()
        if kind == "channels":
            return f"channel {name}"
        last = self.broker.api.must("GET", kind, name, "browse")["items"][-1]
        return f"{last['destination']} over {name}" if last["destination"] else name

    def explain(self, address):
        """The same as `explain` says it."""
        said = self.broker.api.must("GET", "explain", query="?" + urlencode({"address": address}))
        if said.get("error"):
            error = said["error"]
            return " ".join(str(error[key]) for key in ("reason", "mq_code") if error.get(key))
        place = said["result"]
        shown = {"channel": "channel {name}", "remote": "{name}@{broker} over {xmitq}"}.get(place["place"], "{name}")
        return shown.format(**place)

    def check(self, *rows):
        """Each row is its numbers, an address and what is expected."""
        for numbers, address, expected in rows:
            assert self.send(address) == expected, (numbers, address)
            assert self.explain(address) == expected, (numbers, address)
        proves(*(f"addressing:{number}" for numbers, *_ in rows for number in str(numbers).split()))


def test_addresses_lead_where_the_table_says(broker):
    Table(broker).check(
        (1, "PAY@B", "PAY@B over B"),
        (2, "PAY@BA.FAST", "PAY@B over FAST"),
        (3, "PAY@BA.B", "PAY@B over B"),
        (4, "PAY@C", "PAY@C over B"),
        (6, "PAY@Z", "BROKER_NOT_FOUND 2087"),
        (7, "ORDERS", "ORDERS"),
        (8, "REM1", "PAY@B over B"),
        (9, "REM2", "PAY@C over B"),
        (10, "REM9", "PAY@B over FAST"),
        (11, "ORDERS@A", "ORDERS"),
        (12, "REM1@A", "PAY@B over B"),
        (13, "AL.ORD", "ORDERS"),
        (13, "AL.ORD@A", "ORDERS"),
        (14, "AL.REM", "PAY@B over B"),
        (15, "AL.CH", "channel AUDIT"),
        (16, "AL.AL", "ALIAS_BASE_TYPE 2001"),
        (16, "AL.GONE", "ALIAS_BASE_NOT_FOUND 2082"),
        (20, "REM5", "XMITQ_USAGE 2092"),
        (20, "REM6", "XMITQ_TYPE 2091"),
        (21, "REM7", "BROKER_NOT_FOUND 2087"),
        (22, "REM8", "XMITQ_USAGE 2092"),
        (22, "REM10", "XMITQ_TYPE 2091"),
        (23, "BA.B", "REMOTE_QUEUE_NAME 2184"),
        (24, "ORDERS@BA.OWN", "ORDERS"),
        (25, "DYN@BA.OWN", "Q_TYPE 2057"),
        (25, "REM1@BA.OWN", "BROKER_NOT_FOUND 2087"),
        (25, "NOPE@BA.OWN", "QUEUE_NOT_FOUND 2085"),
        (26, "ORDERS@BA.ANY", "ORDERS"),
        (28, "PAY@BA.BA", "XMITQ_TYPE 2091"),
        (28, "PAY@BA.X", "XMITQ_NOT_FOUND 2196"),
        (29, "PAY@NORM", "XMITQ_USAGE 2092"),
        (29, "PAY@REM1", "BROKER_NOT_FOUND 2087"),
        (29, "PAY@DYN", "BROKER_NOT_FOUND 2087"),
        (32, "@B", "REMOTE_QUEUE_NAME 2184"),
        (33, "ORDERS@", "ORDERS"),
        (36, "FAST", "XMITQ_DIRECT_PUT"),
        (38, "queue://B/PAY", "PAY@B over B"),
        (38, "queue:///ORDERS", "ORDERS"),
        (38, "queue://ORDERS", "ORDERS"),
        (39, "queue://B/A/B/C", "A/B/C@B over B"),
        (39, "A/B/C@B", "A/B/C@B over B"),
    )


def test_only_what_is_here_can_be_consumed(broker):
    client = broker.connect()
    for address in ("PAY@B", "REM1"):
        with pytest.raises(Refused) as refused:
            client.receiver(address)
        assert (refused.value.reason, refused.value.info["mq-code"]) == ("NOT_LOCAL", 2045)
        assert "'B'" in refused.value.description
    Table(broker).send("ORDERS")
    assert client.receiver("AL.ORD").accept(1) == ["x"]
    proves("addressing:37", "RES-2")


def test_options_of_an_address_go_before_the_message(broker):
    client = broker.connect()
    client.sender("NORM?priority=9&persistence=1").send("x", priority=4, durable=True)
    stored = broker.api.must("GET", "queues", "NORM", "browse")["items"][-1]
    assert (stored["priority"], stored["durable"]) == (9, False)
    proves("addressing:40", "ADR-8")


def test_a_template_gives_each_client_a_queue_of_its_own(broker):
    client, other = broker.connect(), broker.connect()
    receiver = client.receiver("DYN")
    name = str(receiver.address)
    assert name.startswith("$tmp.") and name.endswith("@A")
    assert str(other.receiver("DYN").address) != name
    back = other.sender(name)
    back.send("for the first one")
    assert receiver.accept(1) == ["for the first one"]
    sender = client.sender("DYN")
    assert str(sender.link.remote_target.address).startswith("$tmp.")
    sender.send("x")
    assert Table(broker).explain("DYN") == "DYN"
    receiver.close()
    back.close()
    with pytest.raises(Refused):
        other.sender(name)
    proves("addressing:35", "RES-L4")


def test_a_topic_may_have_signs_that_mean_something_in_queue_addresses(make_broker):
    broker = make_broker(auto_create=True)
    client = broker.connect()
    live = client.receiver("sport@home?x", credit=1, capability="topic")
    client.sender("sport@home?x", capability="topic").send("goal")
    assert live.accept(1) == ["goal"]
    proves("addressing:41")


def test_the_default_transmission_queue_comes_last(make_broker):
    broker = make_broker(configuration(), broker='default_xmitq = "FAST"')
    table = Table(broker)
    table.check(
        (5, "PAY@Z", "PAY@Z over FAST"),
        (17, "REM3", "PAY@D1 over FAST"),
        (19, "REM4", "XMITQ_NOT_FOUND 2196"),
        (27, "PAY@BA.D", "PAY@D1 over FAST"),
        (30, "PAY@AL.ORD", "PAY@AL.ORD over FAST"),
    )
    for default, expected in (("GHOST", "DEF_XMITQ_NOT_FOUND 2197"), ("AL.ORD", "DEF_XMITQ_TYPE 2198"),
                              ("NORM", "DEF_XMITQ_USAGE 2199")):
        broker.configure(configuration(), broker=f'default_xmitq = "{default}"')
        broker.restart("stop")
        Table(broker).check((18, "REM3", expected))
    broker.configure(configuration() + '\n[auto_create]\nenabled = true\nmatch = ["NOPE.>"]')
    broker.restart("stop")
    Table(broker).check((17, "REM3", "BROKER_NOT_FOUND 2087"), (27, "PAY@BA.D", "BROKER_NOT_FOUND 2087"),
                        (30, "PAY@AL.ORD", "BROKER_NOT_FOUND 2087"), (31, "NOPE", "NOPE"))
    assert broker.show("queues", "NOPE")["made_by"] == "first-use"
    # Every row was explained, too. Row 42 is the first one's address in MQTT and STOMP.
    proves("addressing:66")


def test_a_way_that_neighbours_told_goes_before_the_default(make_broker):
    fast = '[[queue]]\nname = "FAST"\ntransmission = true\n'
    a = make_broker(fast, broker='default_xmitq = "FAST"')
    b, e = make_broker(name="B"), make_broker(name="E")
    e.queues("PAY")
    a.link(b)
    b.link(e)
    eventually(lambda: Table(a).explain("PAY@E"), "PAY@E over B")
    a.connect().sender("PAY@E").send("far", durable=True)
    assert e.connect().receiver("PAY").accept(1) == ["far"]
    eventually(lambda: a.depth("FAST", "queues"), 0)
    proves("addressing:34", "RES-X7")

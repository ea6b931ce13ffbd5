"""Channels go to neighbour brokers that have subscribers, and to nobody else."""

import itertools
import json

import pytest

from harness import eventually, proves


@pytest.fixture
def pair(make_broker):
    """Two brokers with a link from the first to the second."""
    munich, rome = make_broker(name="munich"), make_broker(name="rome")
    munich.link(rome)
    return munich, rome


def neighbour(broker, channel):
    """What a broker says of its only neighbour and a channel."""
    neighbours = broker.api.must("GET", "channels", channel, "interest")["neighbours"]
    return neighbours[0]["state"] if neighbours else None


def interest(brokers, *arguments):
    """`postroad interest` for several brokers."""
    urls = [word for b in brokers for word in ("--broker", f"http://127.0.0.1:{b.http_port}")]
    return brokers[0].cli("interest", *urls, *arguments)


def test_events_cross_while_somebody_subscribes(pair):
    munich, rome = pair
    munich.channels("rates", can_send=True)
    rome.channels("rates", can_receive=True)
    eventually(lambda: neighbour(munich, "rates"), "off")
    sender = munich.connect().sender("rates", capability="topic")
    sender.send("nobody wants it", durable=True)

    desk = rome.connect("desk")
    receiver = desk.receiver("rates", name="mine", capability="topic", durable=True)
    eventually(lambda: neighbour(munich, "rates"), "forwarding")
    sender.send("live", durable=True)
    assert receiver.accept(1) == ["live"]
    receiver.detach()

    # A durable subscription has what is published while its broker is down.
    rome.drop_clients()
    rome.stop()
    eventually(lambda: neighbour(munich, "rates"), "held")
    sender.send_all(range(50), durable=True)
    rome.start()
    receiver = rome.connect("desk").receiver("rates", name="mine", capability="topic", durable=True)
    assert receiver.accept(50) == list(range(50))
    receiver.nothing()
    assert rome.depth("rates") == 51
    proves("INT-6", "INT-10")


def test_events_cross_one_link_unless_they_are_relayed(make_broker):
    munich, rome, paris = (make_broker(name=name) for name in ("munich", "rome", "paris"))
    munich.link(rome)
    rome.link(paris)
    for broker in (munich, rome, paris):
        broker.channels("rates", can_send=True, can_receive=True)
    for broker in (rome, paris):
        broker.object("rates", "desk")

    def forwards(broker):
        neighbours = broker.api.must("GET", "channels", "rates", "interest")["neighbours"]
        return [n["broker"] for n in neighbours if n["state"] == "forwarding"]

    eventually(lambda: (forwards(munich), forwards(rome)), (["rome"], ["paris"]))
    sender = munich.connect().sender("rates", capability="topic")
    sender.send("not relayed", durable=True)
    eventually(lambda: rome.depth("rates"), 1)
    assert interest([rome], "set", "rates", "relay=on").returncode == 0
    sender.send("relayed", durable=True)
    desk = paris.connect().receiver("rates::desk")
    assert desk.accept(1) == ["relayed"]
    desk.nothing()
    proves("INT-15")


def test_a_series_of_commands_for_two_brokers(pair, tmp_path):
    commands = tmp_path / "switches"
    for broker in pair:
        broker.channels(*(f"news/{n}" for n in range(1, 7)))
    commands.write_text("# all of them\n" + "".join(f"set news/{n} send=on receive=on\n" for n in range(1, 7)))
    done = interest(pair, "run", str(commands))
    assert done.returncode == 0, done.stderr
    shown = json.loads(interest(pair, "show", "--json").stdout)["items"]
    on = [(c["broker"], c["channel"]) for c in shown if c["can_send"] and c["can_receive"]]
    assert on == [(b, f"news/{n}") for b in ("munich", "rome") for n in range(1, 7)]

    assert interest(pair, "clear", "news/#").returncode == 0
    lines = [f"set news/{n} send=on" for n in range(1, 7)]
    lines[3] = "set news/4 sned=on"
    commands.write_text("\n".join(lines))
    failed = interest(pair, "run", str(commands))
    assert failed.returncode == 1
    assert "line 4: set news/4 sned=on" in failed.stderr and "3 of 6" in failed.stderr
    shown = json.loads(interest(pair, "show", "--json").stdout)["items"]
    assert [c["channel"] for c in shown if c["can_send"]] == ["news/1", "news/2", "news/3"] * 2
    assert interest(pair, "run", "--keep-going", str(commands)).returncode == 1
    shown = json.loads(interest(pair, "show", "--json").stdout)["items"]
    assert sum(c["can_send"] for c in shown) == 10
    proves("joins:I19", "INT-16")


def test_it_is_explained_why_nothing_flows(pair):
    munich, rome = pair
    munich.channels("rates", can_send=True)
    rome.queues("rates")
    question = ("explain", "rates", "--from", "munich", "--to", "rome")
    eventually(lambda: munich.api.must("GET", "interest", "explain",
                                       query="?channel=rates&to=rome")["conditions"][4]["holds"])
    assert "type-mismatch" in interest(pair, *question).stdout
    rome.channels("rates")
    assert "can_receive of 'rates' is off at 'rome'" in interest(pair, *question).stdout
    rome.channels("rates", can_receive=True)
    assert "has no subscriber at 'rome'" in interest(pair, *question).stdout
    rome.object("rates", "desk")
    assert "'rates' is forwarded from 'munich' to 'rome'" in interest(pair, *question).stdout
    proves("INT-17")


def test_a_switch_belongs_to_a_channel(broker):
    broker.queues("q")
    answer = broker.api.call("PUT", "channels", "q", "interest", body={"can_send": True})
    assert (answer.status, answer.code) == (422, "INTEREST_NOT_A_CHANNEL")
    answer = broker.api.call("PUT", "channels", "none", "interest", body={"can_send": True})
    assert answer.status == 404
    proves("INT-12")


def test_events_wait_through_a_restart_for_a_neighbour_whose_link_has_another_name(make_broker):
    a, b = make_broker(name="A"), make_broker(name="B")
    a.channels("c", can_send=True)
    b.channels("c", can_receive=True)
    b.object("c", "desk")
    a.link(b, "uplink", to="")
    eventually(lambda: [n["state"] for n in a.api.must("GET", "channels", "c", "interest")["neighbours"]], ["forwarding"])
    b.stop()
    a.connect().sender("c").send_all([1, 2], durable=True)
    client = a.restart("stop").connect()
    # A new subscriber makes the broker look at the channel's joins.
    client.receiver("c")
    client.sender("c").send(3, durable=True)
    assert b.start().connect().receiver("c::desk").accept(3) == [1, 2, 3]


def test_diff_reload_and_save_tell_off_from_not_set(make_broker):
    def channel(value):
        return '[[channel]]\nname = "rates"\n' + ("" if value is None else f"can_send = {json.dumps(value)}\n")

    def differences():
        return [(it["setting"], it["file"], it["runs"]) for it in broker.api.must("GET", "config", "diff")["items"]]

    def running():
        shown = broker.show("channels", "rates")
        return None if "can_send" in shown["not_set"] else shown["can_send"]

    broker = make_broker(channel(None))
    # Each of the six changes between the three values.
    values = [None, False, True, None, True, False, None]
    for before, after in itertools.pairwise(values):
        broker.configure(channel(after))
        assert differences() == [("can_send", after, before)]
        changed = broker.api.must("POST", "config", "reload")["changed"]
        assert [(it["setting"], it["from"], it["to"]) for it in changed] == [("can_send", before, after)]
        assert (running(), differences()) == (after, [])
    for before, after in itertools.pairwise(values):
        words = ["clear", "rates"] if after is None else ["set", "rates", f"send={'on' if after else 'off'}"]
        assert broker.cli("interest", *words).returncode == 0
        assert differences() == [("can_send", before, after)]
        assert broker.cli("config", "save").returncode == 0
        assert (running(), differences()) == (after, [])
    proves("INT-19")

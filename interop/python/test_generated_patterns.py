"""Generated patterns in every command that changes or deletes by pattern, against what real subscribers match."""

import fnmatch
import random
from types import SimpleNamespace

import pytest

from harness import eventually, proves
from harness.mqtt import Device
from harness.ports import free_ports
from harness.stomp import Program

NAMES = ["a", "tmp", "tmpa", "a.tmp", "tmp.a", "tmp.a.a", "a/tmp", "tmp/a", "tmp/a/tmp", "a/tmp.a"]
WILDCARDS = {"*", ">", "+", "#"}
# These must select something, so that refusing everything does not pass.
WORKING = ["tmp*", "*a", "a*a", "*", ">", "#", "+", "tmp.*", "tmp.>", "*.tmp", "+/tmp", "tmp/#", "#/tmp", "tmp/#/tmp"]
MISSPELLED = [">.tmp", "tmp.>.a", "tmp.#", "tmp/>", "tmp/*", "+/$dots/tmp", "+/$dots/tmp.>"]


def generated(seed, count):
    chance = random.Random(seed)
    for _ in range(count):
        usual, other, own = chance.choice([(".", "/", ["*", ">"]), ("/", ".", ["+", "#"])])
        levels = chance.choices(["a", "tmp"] * 3 + own * 3 + ["tmp*", *sorted(WILDCARDS)], k=chance.randint(2, 3))
        yield levels[0] + "".join(chance.choice([usual] * 7 + [other]) + level for level in levels[1:])


PATTERNS = list(dict.fromkeys([*WORKING, *MISSPELLED, *generated(seed=1, count=40)]))


def has_wildcard_level(pattern):
    return bool(WILDCARDS & {*pattern.split("."), *pattern.split("/")})


def upper_bound(pattern):
    """What release 0.6 selects. It ignores all levels after > or #."""
    def matches(name, separator, one, rest):
        levels, parts = pattern.split(separator), name.split(separator)
        if rest in levels:
            levels = levels[: levels.index(rest)]
            parts = parts[: len(levels)]
        return len(levels) == len(parts) and all(level in (one, part) for level, part in zip(levels, parts, strict=True))

    if {"*", ">"} & set(pattern.split(".")) or {"+", "#"} & set(pattern.split("/")):
        return {name for name in NAMES if matches(name, ".", "*", ">") or matches(name, "/", "+", "#")}
    return {name for name in NAMES if fnmatch.fnmatchcase(name, pattern)}


@pytest.fixture(scope="module")
def subscribed(make_shared_broker):
    """For each pattern with a wildcard level, the names that a STOMP subscription matches. Dots need ActiveMQ's dialect."""
    (port,) = free_ports(1)
    broker = make_shared_broker(f'[[listener]]\nprotocol = "stomp"\naddress = "127.0.0.1:{port}"\ndialect = "activemq"\n')

    def matched(pattern):
        has_slash_wildcard = {"+", "#"} & set(pattern.split("/"))
        subscriber = Program(broker if has_slash_wildcard else SimpleNamespace(stomp_port=port))
        subscriber.client.subscribe(f"/topic/{pattern}", id="filter", headers={"receipt": "subscribed"})
        eventually(lambda: subscriber.receipts.qsize() + subscriber.errors.qsize(), 1)
        if subscriber.errors.qsize():
            return set()
        assert subscriber.receipts.get() == "subscribed"
        names = {name for name in NAMES if broker.api.must("GET", "topic-strings", name, "subscriptions")["total"]}
        subscriber.do("UNSUBSCRIBE", id="filter")
        return names

    return {pattern: matched(pattern) for pattern in PATTERNS if has_wildcard_level(pattern)}


def items(broker, *path):
    return [item for item in broker.api.must("GET", *path)["items"] if item.get("name", item.get("channel")) in NAMES]


def purge(broker, kind):
    getattr(broker, f"{kind}s")(*NAMES)
    client = broker.connect()
    senders = {name: client.sender(name) for name in NAMES}
    return SimpleNamespace(
        prepare=lambda name: senders[name].send("message"),
        run=lambda pattern: broker.cli(kind, "purge", pattern, "--pattern", "--all"),
        untouched=lambda: {item["name"] for item in items(broker, f"{kind}s") if item["depth"]},
    )


def delete(broker, kind):
    return SimpleNamespace(
        prepare=getattr(broker, f"{kind}s"),
        run=lambda pattern: broker.cli(kind, "delete", pattern, "--pattern"),
        untouched=lambda: {item["name"] for item in items(broker, f"{kind}s")},
    )


def set_interest(broker, _):
    broker.channels(*NAMES)
    return SimpleNamespace(
        prepare=lambda name: broker.api.must("PATCH", "channels", name, "interest", body={"can_send": True}),
        run=lambda pattern: broker.cli("interest", "set", pattern, "send=off"),
        untouched=lambda: {item["channel"] for item in items(broker, "interest") if item["can_send"]},
    )


def clear_retained(broker, _):
    device = Device(broker.mqtt_port)
    device.connect()
    return SimpleNamespace(
        prepare=lambda name: device.publish(name, "state", qos=1, retain=True),
        run=lambda pattern: broker.cli("topic", "clear", pattern),
        untouched=lambda: {name for name in NAMES if broker.api.must("GET", "topic-strings", name, "retained")["items"]},
    )


def effects(command, patterns):
    """For each pattern: the exit code, and the names that the command has changed."""
    changed = NAMES
    for pattern in patterns:
        for name in sorted(changed):
            command.prepare(name)
        code = command.run(pattern).returncode
        changed = set(NAMES) - command.untouched()
        yield pattern, code, changed


@pytest.mark.parametrize(("verb", "kind"), [
    (purge, "queue"),
    (delete, "channel"),
    pytest.param(purge, "channel", marks=pytest.mark.long),
    pytest.param(delete, "queue", marks=pytest.mark.long),
])
def test_purge_and_delete_select_what_a_subscriber_matches_or_refuse(broker, subscribed, verb, kind):
    for pattern, code, changed in effects(verb(broker, kind), PATTERNS):
        assert changed <= upper_bound(pattern), pattern
        assert code == (0 if changed else 1), pattern
        if changed or not has_wildcard_level(pattern):
            assert changed == subscribed.get(pattern, upper_bound(pattern)), pattern
        # ActiveMQ's subscribers ignore the levels after >, which nobody means in a purge.
        assert not (changed and ">" in pattern.split(".")[:-1]), pattern
        if pattern in WORKING + MISSPELLED:
            assert bool(changed) == (pattern in WORKING), pattern
    proves("WC-12")


@pytest.mark.parametrize("verb", [set_interest, clear_retained])
def test_commands_for_topic_filters_select_what_a_subscriber_matches_or_nothing(broker, subscribed, verb):
    # `topic clear` takes the stored form of a dotted filter, as a subscriber does.
    patterns = [it for it in subscribed if verb is set_interest or "$dots" not in it]
    for pattern, _, changed in effects(verb(broker, None), patterns):
        assert changed <= upper_bound(pattern), pattern
        is_filter = pattern in WORKING and {"+", "#"} & set(pattern.split("/"))
        if changed or is_filter:
            assert changed == subscribed[pattern], pattern
    proves("WC-12")


def test_a_list_shows_what_a_filter_with_an_inner_wildcard_selects(broker, subscribed):
    broker.channels(*NAMES)
    assert subscribed["#/tmp"] == {"tmp", "a/tmp", "tmp/a/tmp"}
    eventually(lambda: {item["name"] for item in broker.api.must("GET", "stores", query="?match=%23/tmp")["items"]}, subscribed["#/tmp"])

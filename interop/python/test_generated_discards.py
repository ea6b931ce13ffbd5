"""No route of the REST API discards messages unasked.

The routes come from the OpenAPI description. Each is called for every kind of backlog, with every option but `discard`. A refusal
for a loss gives its count, and every confirmed message then arrives once and in order.
"""

import itertools
import re
from collections.abc import Callable, Iterator
from typing import Any
from urllib.parse import quote, urlencode

import pytest

from harness import Broker, proves
from harness.users import PASSWORD
from test_generated_changes import KINDS, Holder, Join, Site

# Removing messages is the purpose of these routes.
REMOVALS = re.compile(r"/(purge|ack|seek)$")
# A drain waits for the full destination, and the other two options change nothing or confirm the loss.
UNUSED_OPTIONS = {"drain", "dry_run", "discard"}
LOSSES = {"WOULD_DISCARD", "QUEUE_NOT_EMPTY", "CHANNEL_NOT_EMPTY"}
METHODS = ["DELETE", "PUT", "PATCH", "POST"]


def routes(site: Site, method: str) -> Iterator[tuple[str, str]]:
    """The template of each route, with each combination of its options."""
    for template, operations in site.broker.api.must("GET", "openapi.json")["paths"].items():
        operation: dict[str, Any] | None = operations.get(method.lower())
        if operation is None or template.startswith("/api/v1/at/") or REMOVALS.search(template):
            continue
        options = {it["name"] for it in operation.get("parameters", []) if it["schema"].get("type") == "boolean"} - UNUSED_OPTIONS
        for size in range(len(options) + 1):
            for chosen in itertools.combinations(sorted(options), size):
                yield template.removeprefix("/api/v1"), urlencode(dict.fromkeys(chosen, "true"))


def paths(site: Site, template: str, holder: Holder) -> Iterator[str]:
    """The paths of a route that name an existing part of a holder."""
    choices = {"channel": [f"{holder.id}-in", "$topics"], "owner": ["native", f"client:{holder.id}"]}
    names = [holder.id, "s", "$mqtt"] if "{owner}" in template else [holder.id, f"{holder.id}-in"]
    form = re.sub(r"\{\w+\}", "{}", template)
    resource = form[: form.rindex("}") + 1]
    for values in itertools.product(*(choices.get(name, names) for name in re.findall(r"\{(\w+)\}", template))):
        parts = [quote(value, safe="") for value in values]
        if site.broker.api.raw("GET", f"/api/v1{resource.format(*parts)}").status == 200:
            yield form.format(*parts)


def waiting(holder: Holder, path: str) -> int:
    """The messages in the part of a holder that a path names. A local join has forwarded one to its queue."""
    if type(holder) is not Join:
        return len(holder.sent)
    return 1 if path.startswith("/queues") else len(holder.sent) - 1


def call_every_route(site: Site, holders: list[Holder], method: str, call: Callable[[str], Any]) -> set[type[Holder]]:
    """Returns the kinds of backlog that a refusal has protected."""
    protected = set()
    for template, query in routes(site, method):
        if "{" not in template:
            call(f"{template}?{query}")
            continue
        for holder in holders:
            for path in paths(site, template, holder):
                answer = call(f"{path}?{query}")
                print(method, path, query, answer.status, answer.code)
                if answer.code in LOSSES:
                    protected.add(type(holder))
                    assert str(waiting(holder, path)) in re.findall(r"\b\d+\b", answer.message), answer
    return protected


def play(site: Site, method: str, is_remote: bool = False) -> None:
    holders = [kind(site, next(site.numbers), None) for kind in KINDS]
    site.connect()
    site.write(it.text() for it in holders)
    assert site.reload("sync discard")["refused"] == []
    site.far.queues(*(f"{it.id}-out" for it in holders))
    for holder in holders:
        holder.fill()
    site.broker.settled()

    prefix = "/api/v1/at/A" if is_remote else "/api/v1"
    body: dict[str, Any] | None = None if method == "DELETE" else {}
    protected = call_every_route(site, holders, method, lambda path: site.broker.api.raw(method, prefix + path, body))

    site.connect()
    # A replaced channel may have kept an event that its join has forwarded.
    assert site.reload("sync discard")["refused"] == []
    for holder in holders:
        holder.release()
    for holder in holders:
        print(type(holder).__name__, holder.id)
        assert holder.receive(len(holder.sent)) == holder.sent
    if method == "DELETE":
        assert {it.__name__ for it in protected} >= {"Queue", "Channel", "NamedObject", "Join", "RemoteJoin", "Subscriber", "Session"}


@pytest.mark.parametrize("method", METHODS)
def test_no_route_discards_a_backlog(make_broker: Callable[..., Broker], method: str) -> None:
    play(Site(make_broker, False, method), method)
    proves("DEL-2", "OP-6")


def test_no_deletion_at_a_named_broker_discards_a_backlog(make_broker: Callable[..., Broker]) -> None:
    play(Site(make_broker, False, 0), "DELETE", is_remote=True)


@pytest.mark.long
def test_no_deletion_through_a_follower_discards_a_backlog(make_broker: Callable[..., Broker], monkeypatch: pytest.MonkeyPatch) -> None:
    # The members join with this login.
    monkeypatch.setenv("POSTROAD_USER", "admin")
    monkeypatch.setenv("POSTROAD_PASSWORD", PASSWORD)
    play(Site(make_broker, True, 0), "DELETE")


@pytest.mark.parametrize("words", [["join", "delete", "feed"], ["named-object", "delete", "rates", "billing"]], ids=lambda it: it[0])
def test_a_command_discards_a_backlog_on_request(broker: Broker, words: list[str]) -> None:
    broker.channels("rates", retention="interest")
    broker.queues("target")
    broker.object("rates", "billing")
    broker.join("rates", "target", "feed", enabled=False)
    broker.connect().sender("rates").send_all(range(7), durable=True)
    refused = broker.cli(*words)
    assert refused.returncode == 1 and "WOULD_DISCARD" in refused.stderr and "7 messages" in refused.stderr
    assert broker.cli(*words, "--discard").returncode == 0
    assert "_NOT_FOUND" in broker.cli(*words).stderr

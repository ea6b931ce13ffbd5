"""Compares deployments with ActiveMQ, and shrinks a scenario on which they differ. No difference is exempt."""

import dataclasses
import itertools
import time

from harness.launcher import IS_CLUSTER
from run import Run

SLOW_PACE = 4
# Options whose removal introduces no race.
OPTIONAL = [
    "client_ack", "headers", "priorities", "non_persistent", "groups", "size", "utf8", "repeat", "unused_ms", "xa", "jms.useAsyncSend",
]


@dataclasses.dataclass
class Verdict:
    """`kind` is "same", "different", or "unstable" if ActiveMQ disagrees with itself."""

    kind: str
    deployment: str = ""
    differences: dict = dataclasses.field(default_factory=dict)

    def __str__(self):
        lines = [f"  {self.deployment}: {key}: {text}" for key, text in self.differences.items()]
        return "\n".join([self.kind, *lines])


def differences(expected, actual):
    keys = sorted(expected.keys() | actual.keys())
    return {key: _describe(expected.get(key, []), actual.get(key, [])) for key in keys if expected.get(key) != actual.get(key)}


def _describe(expected, actual):
    if not (isinstance(expected, list) and isinstance(actual, list)):
        return f"{actual}; ActiveMQ: {expected}"
    pairs = itertools.zip_longest(expected, actual, fillvalue="nothing")
    theirs, ours = next((pair for pair in pairs if pair[0] != pair[1]), ("nothing", "nothing"))
    return f"{len(actual)} messages, ActiveMQ {len(expected)}; first difference: {ours}; ActiveMQ: {theirs}"


def judge(driver, scenario):
    reference = Run(driver, scenario, "activemq").play()
    verdict = _compare(driver, scenario, reference)
    if verdict.kind == "same":
        return verdict
    slow = Run(driver, scenario, "activemq", reference, SLOW_PACE).play()
    if slow.outcome == reference.outcome and slow.counts == reference.counts:
        return verdict
    # The first run may have stopped waiting too early.
    again = Run(driver, scenario, "activemq", slow, SLOW_PACE).play()
    unstable = differences(slow.outcome, again.outcome)
    return Verdict("unstable", "activemq", unstable) if unstable else _compare(driver, scenario, slow)


def _compare(driver, scenario, reference):
    # A migration drains into one isolated process.
    needs_one_process = IS_CLUSTER and any(op["op"] == "migrate" for op in scenario.history)
    for deployment in ["postroad"] if needs_one_process else scenario.deployments():
        if found := differences(reference.outcome, Run(driver, scenario, deployment, reference).play().outcome):
            return Verdict("different", deployment, found)
    return Verdict("same")


def minimise(driver, scenario, verdict, seconds):
    """A smaller scenario with the verdict's first difference. Quick runs search, and `judge` confirms the result."""
    key = next(iter(verdict.differences))
    deadline = time.monotonic() + seconds

    def differs(candidate):
        needed = {op["name"] for op in scenario.history} & set(key.replace(":", "").split())
        if time.monotonic() > deadline or not needed <= {op["name"] for op in candidate.history}:
            return False
        reference = Run(driver, candidate, "activemq", patience_s=2).play()
        return reference.outcome.get(key) != Run(driver, candidate, verdict.deployment, reference, patience_s=2).play().outcome.get(key)

    small = shrink(scenario, differs)
    return small if small == scenario or judge(driver, small).kind == "different" else scenario


def shrink(scenario, differs):
    """Removes applications, sites, operations, settings, options and messages, as long as `differs` holds."""

    def attempt(**changes):
        nonlocal scenario
        candidate = dataclasses.replace(scenario, **changes)
        is_smaller = candidate != scenario and differs(candidate)
        if is_smaller:
            scenario = candidate
        return is_smaller

    def attempt_op(index, op):
        return attempt(history=[*scenario.history[:index], op, *scenario.history[index + 1 :]])

    applications = sorted({op["name"].split("-")[0] for op in scenario.history})
    # Most differences need only one application.
    for application in applications:
        attempt(history=[op for op in scenario.history if op["name"].split("-")[0] == application])
    for application in applications:
        attempt(history=[op for op in scenario.history if op["name"].split("-")[0] != application])
    attempt(sites=1, moved=[], history=[{**op, "site": 0} if "site" in op else op for op in scenario.history])
    for field in ("settings", "history"):
        size = len(getattr(scenario, field))
        while size:
            for start in reversed(range(0, len(getattr(scenario, field)), size)):
                items = getattr(scenario, field)
                attempt(**{field: items[:start] + items[start + size :]})
            size //= 2
    for index in range(len(scenario.history)):
        for option in OPTIONAL:
            attempt_op(index, {key: value for key, value in scenario.history[index].items() if key != option})
        while (op := scenario.history[index]).get("count", 1) > 1 and attempt_op(index, {**op, "count": op["count"] // 2}):
            pass
    return scenario

"""Random networks of IBM MQ queue managers, their MQSC scripts, and a model of where IBM MQ puts each message.

The model follows the IBM MQ manual: "Name resolution", "Queue manager alias definitions", DEFINE TOPIC and DEFINE SUB.
"""

import dataclasses
import random

DEAD = "DEAD"
# The principal of the applications.
USER = "app"
LOCAL_QUEUES = ["Q1", "Q2", "app/in"]
TOPICS = ["news", "news/eu", "news/eu/de", "news/us", "/news", "/news/eu", "news/", "news//eu", "Price List/fruit", "stock", "stock/ibm"]
FILTERS = ["#", "news/#", "/news/#", "+/eu", "news/+", "#/eu", "+/+/eu", "stock/#", "Price List/+", *TOPICS]


class Unresolved(Exception):
    """MQOPEN or MQPUT fails."""


class PublishesAgain(Exception):
    """The destination of a subscription leads to a topic."""


@dataclasses.dataclass
class Alias:
    target: str
    is_topic: bool = False
    put: bool = True


@dataclasses.dataclass
class Remote:
    """A QREMOTE. Without a queue it is a queue manager alias."""

    queue: str
    manager: str
    xmitq: str = ""


@dataclasses.dataclass
class Topic:
    string: str
    publish: str
    subscribe: str
    scope: str


@dataclasses.dataclass
class Subscription:
    topic_object: str
    string: str
    queue: str
    manager: str


@dataclasses.dataclass
class Manager:
    name: str
    parent: str = ""
    default_xmitq: str = ""
    # The queue manager at the other end of each transmission queue.
    xmitqs: dict = dataclasses.field(default_factory=dict)
    names: dict = dataclasses.field(default_factory=dict)
    subscriptions: list = dataclasses.field(default_factory=list)
    # Local queues with PUT(DISABLED).
    disabled: list = dataclasses.field(default_factory=list)

    @property
    def queues(self):
        return list(LOCAL_QUEUES)


def matches(pattern, levels):
    """Whether the levels of a topic filter match those of a topic string."""
    if not pattern:
        return not levels
    if pattern[0] == "#":
        return any(matches(pattern[1:], levels[skipped:]) for skipped in range(len(levels) + 1))
    return bool(levels) and pattern[0] in ("+", levels[0]) and matches(pattern[1:], levels[1:])


class MqNetwork:
    """Queue managers whose channels form a tree. All of them define the same topic objects."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        self.managers = {name: Manager(name) for name in ["QM0", "QM1", "QM2", "QM3"][: self.random.choice([3, 4])]}
        self.topics = {}
        self._add_channels()
        self._add_topics()
        for manager in self.random.sample(list(self.managers.values()), len(self.managers) - 1):
            manager.disabled.append(self.random.choice(LOCAL_QUEUES))
        # A definition refers only to earlier rounds, so no name leads in a circle.
        for number in range(6):
            known = {name: [*manager.queues, *(n for n in manager.names if n[0] in "AR")] for name, manager in self.managers.items()}
            for manager in self.managers.values():
                self._add_name(manager, number, known)
        for manager in self.managers.values():
            self._add_subscriptions(manager)

    # The generator.

    def _add_channels(self):
        managers = list(self.managers.values())
        for at, child in enumerate(managers[1:], 1):
            upper = self.random.choice(managers[:at])
            for near, far in [(child, upper), (upper, child)]:
                near.xmitqs[self.random.choice([far.name, f"TO.{far.name}"])] = far.name
            if self.random.random() < 0.8:
                child.parent = upper.name
            if self.random.random() < 0.4:
                child.default_xmitq = self._xmitq_towards(child, upper.name)
        for manager in managers:
            manager.names["HERE"] = Remote("", manager.name)
            for far in self.managers:
                xmitq = far != manager.name and self._xmitq_towards(manager, far)
                if xmitq and xmitq not in (far, manager.default_xmitq):
                    manager.names[far] = Remote("", far, xmitq)
                if xmitq:
                    manager.names[f"VIA.{far}"] = Remote("", far, xmitq)

    def _xmitq_towards(self, manager, target, previous=None):
        for xmitq, far in manager.xmitqs.items():
            if far != previous and (far == target or self._xmitq_towards(self.managers[far], target, manager.name)):
                return xmitq
        return None

    def _add_topics(self):
        switch = ["ASPARENT", "ASPARENT", "ENABLED", "DISABLED"]
        for number, string in enumerate(self.random.sample(TOPICS, 5)):
            scope = self.random.choice(["ASPARENT"] * 5 + ["QMGR"])
            self.topics[f"T{number}"] = Topic(string, self.random.choice(switch), self.random.choice(switch), scope)

    def _add_name(self, manager, number, known):
        choose, kind = self.random.choice, self.random.random()
        if kind < 0.25:
            manager.names[f"A{number}"] = Alias(choose([*known[manager.name], "MISSING"]), put=self.random.random() < 0.85)
        elif kind < 0.45:
            manager.names[f"A{number}"] = Alias(choose(list(self.topics)), is_topic=True)
        else:
            far = choose([name for name in self.managers if name != manager.name])
            is_explicit = far not in manager.xmitqs
            xmitq = self._xmitq_towards(manager, far) if is_explicit else ""
            manager.names[f"R{number}"] = Remote(choose([*known[far], "MISSING"]), far, xmitq)

    def _add_subscriptions(self, manager):
        while len(manager.subscriptions) < 5:
            far = self.random.choice(["", "", manager.name, "HERE", *self.managers])
            host = self.managers.get(far, manager)
            queue = self.random.choice([*host.queues, *(n for n in host.names if n[0] in "AR")])
            if self.random.random() < 0.3:
                subscription = Subscription(self.random.choice(list(self.topics)), self.random.choice(["", "#", "eu"]), queue, far)
            else:
                subscription = Subscription("", self.random.choice(FILTERS), queue, far)
            # DEFINE SUB fails unless its destination can be opened. A destination that publishes again could loop.
            try:
                self.put(manager.name, queue, far, publish=self._refuse)
            except (Unresolved, PublishesAgain):
                continue
            manager.subscriptions.append(subscription)

    @staticmethod
    def _refuse(*_):
        raise PublishesAgain

    def script(self, name, ports):
        """The MQSC script of a queue manager. `ports` has the listener port of each."""
        manager = self.managers[name]
        lines = [f"DEFINE QLOCAL('{queue}')" for queue in [*LOCAL_QUEUES, DEAD, "PROBE"]]
        lines += [f"ALTER QLOCAL('{queue}') PUT(DISABLED)" for queue in manager.disabled]
        lines += [
            f"SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) PRINCIPAL('{USER}') AUTHADD(ALLMQI)",
            f"SET AUTHREC PROFILE(SYSTEM.BASE.TOPIC) OBJTYPE(TOPIC) PRINCIPAL('{USER}') AUTHADD(ALLMQI)",
        ]
        for xmitq, far in manager.xmitqs.items():
            lines += [
                f"DEFINE QLOCAL({xmitq}) USAGE(XMITQ)",
                f"DEFINE CHANNEL({name}.{far}) CHLTYPE(SDR) CONNAME('127.0.0.1({ports[far]})') XMITQ({xmitq})",
                f"DEFINE CHANNEL({far}.{name}) CHLTYPE(RCVR) MRRTY(0)",
            ]
        lines.append(f"ALTER QMGR DEADQ({DEAD}) DEFXMITQ('{manager.default_xmitq}') PARENT('{manager.parent}')")
        for key, topic in self.topics.items():
            scopes = f"PUBSCOPE({topic.scope}) SUBSCOPE({topic.scope})"
            lines.append(f"DEFINE TOPIC({key}) TOPICSTR('{topic.string}') PUB({topic.publish}) {scopes}")
        for key, it in manager.names.items():
            if isinstance(it, Alias):
                kind, put = "TOPIC" if it.is_topic else "QUEUE", "ENABLED" if it.put else "DISABLED"
                lines.append(f"DEFINE QALIAS({key}) TARGET('{it.target}') TARGTYPE({kind}) PUT({put})")
            else:
                lines.append(f"DEFINE QREMOTE({key}) RNAME('{it.queue}') RQMNAME({it.manager}) XMITQ('{it.xmitq}')")
        for number, it in enumerate(manager.subscriptions):
            destination = f"DEST('{it.queue}') DESTQMGR('{it.manager}')"
            lines.append(f"DEFINE SUB(S{number}) TOPICOBJ('{it.topic_object}') TOPICSTR('{it.string}') {destination}")
        lines.append("DEFINE SUB(PROBE) TOPICSTR('probe') DEST(PROBE)")
        # Subscriptions that exist keep their publications.
        lines += [f"ALTER TOPIC({key}) SUB({topic.subscribe})" for key, topic in self.topics.items()]
        return "\n".join(lines) + "\n"

    # The model. A result is a list of (queue manager, queue), with an item for each copy.

    def children(self, name):
        """The queue managers whose PARENT is this one."""
        return [manager.name for manager in self.managers.values() if manager.parent == name]

    def hierarchy(self, name):
        """The queue managers that exchange publications with this one, and itself."""
        while self.managers[name].parent:
            name = self.managers[name].parent
        members = [name]
        for member in members:
            members += self.children(member)
        return members

    def put(self, at, queue, far="", publish=None):
        """Where a message goes that is put to a queue, or to a queue of the queue manager `far`."""
        manager = self.managers[at]
        if far not in ("", at):
            alias = manager.names.get(far, Remote("", far))
            if alias.manager != at:
                return self._transmit(manager, Remote(queue, alias.manager, alias.xmitq), publish)
        named = manager.names.get(queue)
        if isinstance(named, Alias):
            if not named.put:
                raise Unresolved
            if named.is_topic:
                return (publish or self.publish)(at, self.topics[named.target].string)
            queue, named = named.target, manager.names.get(named.target)
        if queue in manager.disabled:
            raise Unresolved
        if queue in LOCAL_QUEUES:
            return [(at, queue)]
        # A name behind an alias of the local queue manager must resolve locally.
        if isinstance(named, Remote) and named.queue and far in ("", at):
            return self._transmit(manager, named, publish)
        raise Unresolved

    def _transmit(self, manager, remote, publish):
        xmitq = remote.xmitq or (remote.manager if remote.manager in manager.xmitqs else manager.default_xmitq)
        if not xmitq:
            raise Unresolved
        try:
            return self.put(manager.xmitqs[xmitq], remote.queue, remote.manager, publish)
        except Unresolved:
            return [(manager.xmitqs[xmitq], DEAD)]

    def attribute(self, string, name, default):
        """The value at the nearest topic object that does not say ASPARENT."""
        levels = string.split("/")
        values = {topic.string: getattr(topic, name) for topic in self.topics.values()}
        above = (values.get("/".join(levels[:count]), "ASPARENT") for count in range(len(levels), 0, -1))
        return next((value for value in above if value != "ASPARENT"), default)

    def publish(self, at, string):
        """Where a publication goes."""
        if self.attribute(string, "publish", "ENABLED") == "DISABLED":
            raise Unresolved
        copies = []
        for name in [at] if self.attribute(string, "scope", "ALL") == "QMGR" else self.hierarchy(at):
            for it in self.managers[name].subscriptions:
                parts = [self.topics[it.topic_object].string if it.topic_object else "", it.string]
                if matches("/".join(part for part in parts if part).split("/"), string.split("/")):
                    copies += self.put(name, it.queue, it.manager)
        return copies

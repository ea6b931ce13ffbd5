"""Random overlapping IBM MQ clusters with a gateway, and a model of IBM's cluster workload management algorithm."""

import dataclasses
import random

GATE, OUTSIDE = "GATE", "OUT"
LOCAL_QUEUES = ["Q0", "Q1", "Q2", "Q3"]


class PutFails(Exception):
    """A put fails at the queue manager of the application."""


@dataclasses.dataclass
class Definition:
    kind: str
    clusters: list
    bind: str = "NOTFIXED"
    target: str = ""
    manager: str = ""
    priority: int = 0
    use_queue: str = "QMGR"
    put: bool = True

    def command(self, name):
        shared = {0: "", 1: f"CLUSTER({''.join(self.clusters)})", 2: "CLUSNL(BOTH)"}[len(self.clusters)]
        own = {
            "QLOCAL": f"CLWLUSEQ({self.use_queue})",
            "QALIAS": f"TARGET({self.target})",
            "QREMOTE": f"RNAME('{self.target}') RQMNAME('{self.manager}')",
        }[self.kind]
        put = "ENABLED" if self.put else "DISABLED"
        return f"DEFINE {self.kind}({name}) {own} {shared} DEFBIND({self.bind}) CLWLPRTY({self.priority}) PUT({put}) DEFPSIST(YES)"


class MqClusters:
    """The clusters E and W overlap at the gateway, which also has channels to a queue manager outside."""

    def __init__(self, seed):
        self.chance = chance = random.Random(seed)
        self.clusters = {GATE: ["E", "W"], "A": ["E"], "B": ["E"], "C": ["W"], "D": chance.choice([["W"], ["E", "W"]])}
        self.use_queue = {member: chance.choice(["LOCAL", "ANY"]) for member in self.clusters}
        self.objects = {member: {"OWN": Definition("QLOCAL", [])} for member in self.clusters}
        self.stopped = set()
        for name, bind in zip(LOCAL_QUEUES, ["OPEN", "NOTFIXED"] * 2, strict=True):
            for member in chance.sample(list(self.clusters), chance.randint(2, 4)):
                use_queue = chance.choice(["QMGR", "LOCAL", "ANY"])
                self.share(member, name, "QLOCAL", bind=bind, use_queue=use_queue, put=chance.random() > 0.15)
            self.objects[GATE][f"TO.{name}"] = Definition("QALIAS", ["E", "W"], target=name)
        for member in chance.sample("ABCD", 3):
            self.share(member, "ALIAS", "QALIAS", target="OWN", bind="OPEN")
            self.share(member, "REMOTE", "QREMOTE", target="OWN", manager=GATE)
            self.share(member, "ANY", "QREMOTE")
        self.objects[GATE]["INSIDE"] = Definition("QREMOTE", [])
        self.objects[GATE]["A"] = Definition("QREMOTE", ["W"], manager="A")

    def share(self, member, name, kind, **attributes):
        clusters = self.chance.choice([self.clusters[member], self.clusters[member][:1]])
        self.objects[member][name] = Definition(kind, clusters, priority=self.chance.choice([0, 5, 5, 5]), **attributes)

    def script(self, name, ports):
        lines = []
        if name in (GATE, OUTSIDE):
            peer = GATE if name == OUTSIDE else OUTSIDE
            lines += [f"DEFINE QLOCAL({peer}) USAGE(XMITQ)", f"DEFINE CHANNEL({peer}.{name}) CHLTYPE(RCVR)"]
            lines += [f"DEFINE CHANNEL({name}.{peer}) CHLTYPE(SDR) CONNAME('127.0.0.1({ports[peer]})') XMITQ({peer})"]
        if name == OUTSIDE:
            lines += [f"DEFINE QREMOTE({queue}) RNAME({queue}) RQMNAME(INSIDE) XMITQ({GATE})" for queue in LOCAL_QUEUES]
            return "\n".join(lines) + "\n"
        lines += [f"ALTER QMGR CLWLUSEQ({self.use_queue[name]})"]
        for cluster in self.clusters[name]:
            # Only the senders have the address of the gateway, which is the repository.
            address = "" if name == GATE else f"CONNAME('127.0.0.1({ports[name]})')"
            lines += [f"DEFINE CHANNEL({cluster}.{name}) CHLTYPE(CLUSRCVR) {address} CLUSTER({cluster})"]
            if name != GATE:
                lines += [f"DEFINE CHANNEL({cluster}.{GATE}) CHLTYPE(CLUSSDR) CONNAME('127.0.0.1({ports[GATE]})') CLUSTER({cluster})"]
        lines += [definition.command(queue) for queue, definition in self.objects[name].items()]
        lines += ["DEFINE NAMELIST(BOTH) NAMES(E, W)"] * any("BOTH" in line for line in lines)
        return "\n".join(lines) + "\n"

    def candidates(self, at, name, over_cluster_channel=False):
        """The queue managers that remain after the steps of the algorithm. They take turns."""
        instances = {
            member: objects[name]
            for member, objects in self.objects.items()
            if name in objects and (member == at or set(objects[name].clusters) & set(self.clusters[at]))
        }
        instances = {member: it for member, it in instances.items() if it.put}
        if not instances:
            raise PutFails
        if local := instances.get(at):
            use_queue = self.use_queue[at] if local.use_queue == "QMGR" else local.use_queue
            if use_queue == "LOCAL" or local.kind != "QLOCAL" or not local.clusters or over_cluster_channel:
                return [at]
        running = {member: it for member, it in instances.items() if member not in self.stopped} or instances
        highest = max(it.priority for it in running.values())
        return [member for member, it in running.items() if it.priority == highest]

    def put(self, at, address, over_cluster_channel=False):
        """The queues that get the messages for an address in equal shares, each with its queue manager."""
        name, _, manager = address.partition("@")
        if at == OUTSIDE:
            return self.forward(GATE, name, False)
        if manager:
            return {(member, name) for member in (self.candidates(at, manager) if manager == "ANY" else [manager])}
        places = set()
        for member in self.candidates(at, name, over_cluster_channel):
            it = self.objects[member][name]
            if it.kind == "QALIAS":
                places |= self.put(at, it.target) if member == at else self.forward(member, it.target, True)
            else:
                places.add((it.manager or member, it.target or name))
        return places

    def forward(self, at, name, over_cluster_channel):
        try:
            return self.put(at, name, over_cluster_channel)
        except PutFails:
            return {(at, "DLQ")}

    def addresses(self, at):
        shared = ["ALIAS", "REMOTE", "OWN@ANY", *(f"TO.{name}" for name in LOCAL_QUEUES)]
        return LOCAL_QUEUES if at == OUTSIDE else LOCAL_QUEUES + shared + ["OWN@A"] * ("A" not in self.stopped)

    def binds_on_open(self, address):
        return any(objects[address].bind == "OPEN" for objects in self.objects.values() if address in objects)

"""Three brokers of ActiveMQ become Postroad brokers under load, by the steps of docs/moving.md."""

import collections
import pathlib
import subprocess
import threading

import pytest
from harness import Broker
from harness.ports import free_ports
from sites import JAVA, ActiveMq, Jvm, await_way, class_path, connector, leave, subscribe_durably, until

pytestmark = pytest.mark.long


class Load:
    """The process of Load.java, and its lines."""

    def __init__(self, stack, brokers):
        sites = [f"{broker.name}={broker.port}" for broker in brokers]
        command = [
            *JAVA,
            "-Dactivemq.idgenerator.localport=1",
            "-cp",
            class_path(),
            str(pathlib.Path(__file__).with_name("Load.java")),
            *sites,
        ]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        stack.callback(self.process.kill)
        self.lines = collections.defaultdict(list)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            kind, _, rest = line.strip().partition(" ")
            self.lines[kind].append(rest)

    def go_on(self):
        self.process.stdin.write("\n")
        self.process.stdin.flush()

    def missing(self, sent):
        return sorted(set(sent) - set(self.lines["got"]))[:20]

    def await_flow(self):
        """Each site sends again, and all that was confirmed so far arrives."""
        before = len(self.lines["sent"])
        senders = lambda: {line.split("-")[1] for line in self.lines["sent"][before:]}  # noqa: E731
        until(lambda: len(senders()) == 3 and len(self.lines["sent"]) > before + 300)
        sent = list(self.lines["sent"])
        until(lambda: self.missing(sent), [])


def replace(stack, jvm, folder):
    (old,) = jvm.brokers
    new = Broker(folder, name=old.name)
    stack.callback(new.end)
    imported = new.cli("import", "activemq", str(jvm.folder / f"{old.name}.xml"), "--neighbours", "activemq")
    assert imported.returncode == 0, imported.stderr
    new.config.write_text(imported.stdout.replace("127.0.0.1:8161", f"127.0.0.1:{new.http_port}"))
    jvm.process.terminate()
    jvm.process.wait()
    old.connectors, (old.port, old.stomp_port) = "", free_ports(2)
    jvm.start().await_ready()
    new.arguments = ["--isolated"]
    new.start()
    drained = new.cli("drain", "activemq", f"tcp://127.0.0.1:{old.port}")
    assert drained.returncode == 0, drained.stdout + drained.stderr
    print(drained.stdout)
    jvm.kill()
    new.arguments = []
    new.restart("stop")


@pytest.mark.parametrize("order", ["BAC", "ACB"])
def test_a_network_moves_site_by_site_and_loses_nothing(tmp_path_factory, stack, at, order):
    a, b, c = brokers = [ActiveMq(name) for name in "ABC"]
    a.connectors = connector(b.port, "toB", duplex="true", networkTTL=3)
    b.connectors = connector(c.port, "toC", networkTTL=3)
    c.connectors = connector(b.port, "toB", networkTTL=3)
    jvms = {broker.name: Jvm(tmp_path_factory.mktemp(broker.name), broker) for broker in brokers}
    for jvm in jvms.values():
        stack.callback(jvm.kill)
        jvm.start()
    for jvm in jvms.values():
        jvm.await_ready()
    load = Load(stack, brokers)
    until(lambda: "ready" in load.lines)
    for source, sink in [(a, c), (c, a)]:
        subscriber = subscribe_durably(at, sink, "/topic/PROBE", "probe")
        await_way(at(source), "/topic/PROBE", subscriber)
        leave(subscriber)
    load.go_on()
    load.await_flow()
    for name in order:
        replace(stack, jvms[name], tmp_path_factory.mktemp(f"new{name}"))
        load.await_flow()
    load.go_on()
    until(lambda: "stopped" in load.lines)
    until(lambda: load.missing(load.lines["sent"]), [])
    assert load.lines["failed"] == []
    print(f"{len(load.lines['sent'])} confirmed, {len(load.lines['got']) - len(set(load.lines['got']))} repeats")

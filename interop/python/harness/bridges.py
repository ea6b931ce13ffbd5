"""Bridges as tests define and watch them, and Mosquitto as their far side."""

import collections
import getpass
import os
import shutil
import signal
import socket
import subprocess

from harness.ports import free_ports
from harness.waiting import eventually

QUICK = {"first": "50ms", "max": "300ms"}
PATIENCE_S = 60.0


def define(broker, address, name="far", wait=True, **settings):
    """Define a bridge, and wait until it is connected."""
    answer = broker.api.must("PUT", "bridges", name, body={"address": [address], "backoff": QUICK, **settings})
    if wait:
        await_bridge(broker, name, state="running")
    return answer


def shown(broker, name="far"):
    """A bridge's settings and state."""
    return broker.api.must("GET", "bridges", name)


def await_bridge(broker, name="far", **members):
    """Wait until a bridge shows these values."""
    def look():
        bridge = shown(broker, name)
        return {key: bridge[key] for key in members}

    eventually(look, members, PATIENCE_S)


def await_words(broker, words, name="far"):
    """Wait until a reason of the bridge or of one of its rules has these words."""
    def look():
        bridge = shown(broker, name)
        said = [bridge["reason"], bridge["warning"], *(flow["refused"] for flow in bridge["flows"])]
        return words if any(words in text for text in said) else said

    eventually(look, words, PATIENCE_S)


def gather(receive, wanted):
    """Call `receive` until each of `wanted` has come; how many came again. Nothing else may come."""
    seen, wanted = collections.Counter(), set(wanted)
    while len(seen) < len(wanted):
        body = receive()
        assert body in wanted
        seen[body] += 1
    return seen.total() - len(wanted)


def accepting(receiver):
    """A `receive` for `gather`."""
    def receive():
        if receiver.link.credit == 0:
            receiver.credit(500)
        message = receiver.receive(PATIENCE_S)
        message.accept()
        return message.body

    return receive


def listens(port):
    """Whether a server on this machine takes connections."""
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


class Mosquitto:
    """A Mosquitto of its own. It writes its store after each change."""

    def __init__(self, folder, config="allow_anonymous true"):
        self.folder, [self.port] = folder, free_ports(1)
        self.url = f"mqtt://127.0.0.1:{self.port}"
        self.program = shutil.which("mosquitto", path=f"{os.environ['PATH']}:/usr/sbin")
        self.process = None
        (folder / "mosquitto.conf").write_text(
            f"user {getpass.getuser()}\npersistence true\npersistence_location {folder}/\nmax_queued_messages 0\n"
            f"autosave_on_changes true\nautosave_interval 1\nlog_type subscribe\nlog_type warning\nlog_type error\n"
            f"listener {self.port} 127.0.0.1\n{config}\n"
        )

    def start(self):
        """Start it and wait until it listens."""
        with open(self.folder / "mosquitto.log", "ab") as log:
            self.process = subprocess.Popen(
                [self.program, "-c", self.folder / "mosquitto.conf"], stdin=subprocess.DEVNULL, stdout=log, stderr=log
            )
        eventually(lambda: listens(self.port), True, PATIENCE_S)
        return self

    def await_subscription(self, topic_filter):
        """Wait until a bridge has subscribed."""
        def subscribed():
            lines = (self.folder / "mosquitto.log").read_text().splitlines()
            return any("postroad:" in line and line.endswith(f" {topic_filter}") for line in lines)

        eventually(subscribed, True, PATIENCE_S)

    def save(self):
        """Let it write its store, and wait for that."""
        store = self.folder / "mosquitto.db"
        for _ in range(2):  # The first file may have been begun before.
            store.unlink(missing_ok=True)
            self.process.send_signal(signal.SIGUSR1)
            eventually(store.exists, True, PATIENCE_S)

    def kill(self):
        """End it as a power cut would."""
        self.process.kill()
        self.process.wait()

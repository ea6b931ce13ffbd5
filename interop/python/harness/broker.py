"""One broker process: its own folder, free ports, started, killed, restarted on the same data, stopped."""

import os
import pathlib
import shutil
import signal
import socket
import subprocess
import urllib.error

from harness.client import Client
from harness.launcher import BINARY, LAUNCHER, ROOT
from harness.machines import Machine
from harness.ports import free_ports
from harness.rest import Rest
from harness.waiting import eventually

# The binary of release 0.7, for the upgrade tests. Without one, they upgrade from this build to itself.
BEFORE = os.environ.get("POSTROAD_BEFORE") or BINARY
STOP_PATIENCE_S = 30.0
# Small files: a test writes little, and hundreds of brokers come and go.
SEGMENT_SIZE = "8MiB"


class Broker:
    """Started with `start`, used through `api` (REST), `connect` (AMQP) and the short names below."""

    def __init__(self, folder, config="", auto_create=False, broker="", name="A", machine=Machine()):
        self.machine = machine
        self.folder = pathlib.Path(folder)
        self.name = name
        self.data = self.folder / "data"
        self.log = self.folder / "broker.log"
        self.config = self.folder / "broker.toml"
        self.amqp_port, self.http_port, self.mqtt_port, self.stomp_port = free_ports(4)
        self.api = Rest(self.http_port, machine.host)
        self.process = None
        self.clients = []
        # The user and password of clients that name none.
        self.credentials = {}
        self.looks = 0
        self.program = BINARY
        self.arguments = []
        self.configure(config, auto_create, broker)

    def configure(self, config="", auto_create=False, broker=""):
        """Write the configuration file; `broker` are further lines of its first table."""
        creating = "[auto_create]\nenabled = true\n" if auto_create else ""
        self.config.write_text(
            f'[broker]\nname = "{self.name}"\n{broker}\n{creating}[storage]\nsegment_size = "{SEGMENT_SIZE}"\n'
            f'\n[[listener]]\nprotocol = "amqp"\naddress = "{self.machine.host}:{self.amqp_port}"\n'
            f'\n[[listener]]\nprotocol = "mqtt"\naddress = "{self.machine.host}:{self.mqtt_port}"\n'
            f'\n[[listener]]\nprotocol = "stomp"\naddress = "{self.machine.host}:{self.stomp_port}"\n'
            f'\n[[listener]]\nprotocol = "http"\naddress = "{self.machine.host}:{self.http_port}"\n\n{config}\n'
        )

    # The process.

    def start(self):
        """Start it and wait until it says that it is ready."""
        self.launch()
        return self.await_ready()

    def launch(self):
        """Start it."""
        serve = [*self.machine.prefix, LAUNCHER, "serve", self.program, self.folder, "--config", self.config, "--data-dir", self.data]
        remote = ["--allow-open-remote"] if self.machine.prefix else []
        # Release 0.7 behaves as this build only with this value. One in the file or in the arguments takes precedence.
        pinned = {} if self.program == BINARY else {"POSTROAD_TEST_COMPATIBILITY": "0.7"}
        self.process = subprocess.Popen([*serve, *remote, *self.arguments], cwd=self.folder, env={**os.environ, **pinned})

    def await_ready(self):
        """Wait until it says that it is ready."""
        # The launcher speaks no TLS. A test with such a listener gives `api` an HTTPS URL, or replaces `ready`.
        if self.api.root.startswith("https://") or "ready" in vars(self):
            eventually(lambda: self.process.poll() is not None or self.ready())
            assert self.process.poll() is None, f"the broker ended with {self.process.returncode}:\n{self.tail()}"
            return self
        ready = [LAUNCHER, "ready", str(self.process.pid), self.folder, self.api.root.removeprefix("http://")]
        waited = subprocess.run(ready, stdin=subprocess.DEVNULL, capture_output=True, text=True)
        if waited.returncode != 0:
            raise AssertionError(f"broker {self.name}, exit code {self.process.poll()}: {waited.stderr}")
        return self

    def ready(self):
        """True if the broker takes clients."""
        try:
            return self.api.raw("GET", "/readyz").status == 200
        except (urllib.error.URLError, ConnectionError, socket.timeout):
            return False

    def kill(self):
        """End it as a power cut would."""
        self.process.kill()
        self.process.wait()

    def stop(self):
        """End it in order; its exit code."""
        self.process.send_signal(signal.SIGTERM)
        return self.process.wait(timeout=STOP_PATIENCE_S)

    def restart(self, how="kill"):
        """Kill or stop it, and start it again on the same data."""
        self.drop_clients()
        self.kill() if how == "kill" else self.stop()
        return self.start()

    def end(self):
        """Whatever state it is in, leave nothing behind but its log."""
        self.drop_clients()
        if self.process is not None and self.process.poll() is None:
            self.kill()
        shutil.rmtree(self.data, ignore_errors=True)

    def tail(self, lines=60):
        """The last lines of its log."""
        if not self.log.exists():
            return "(no log)"
        return "\n".join(self.log.read_text(errors="replace").splitlines()[-lines:])

    # Clients.

    def connect(self, container=None, **options):
        """An AMQP connection; it is dropped when the test ends."""
        client = Client(self.amqp_port, container, host=self.machine.host, **{**self.credentials, **options})
        self.clients.append(client)
        return client

    def drop_clients(self):
        """Cut every connection made by `connect`."""
        for client in self.clients:
            client.drop()
        self.clients.clear()

    def cli(self, *arguments):
        """Run the command line against this broker."""
        environment = {**os.environ, "POSTROAD_URL": f"http://{self.machine.host}:{self.http_port}"}
        return subprocess.run(
            [BINARY, *arguments], stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, env=environment
        )

    def shell(self, commands):
        """Run commands as people type them, in the broker's folder."""
        path = f"{pathlib.Path(BINARY).parent}:{os.environ['PATH']}"
        return subprocess.run(
            ["bash", "-ec", commands], cwd=self.folder, env={**os.environ, "PATH": path},
            stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60,
        )

    # Definitions and their state, by REST.

    def channels(self, *names, **settings):
        """Define channels, all with the same settings."""
        for name in names:
            self.api.must("PUT", "channels", name, body=settings)

    def queues(self, *names, **settings):
        """Define queues, all with the same settings."""
        for name in names:
            self.api.must("PUT", "queues", name, body=settings)

    def link(self, other, name=None, **settings):
        """Define a link to another broker, and wait until it runs."""
        name = name or other.name
        body = {"to": other.name, "address": [other.url], "backoff": {"first": "50ms", "max": "500ms"}, **settings}
        self.api.must("PUT", "links", name, body=body)
        eventually(lambda: self.link_state(name), "running")
        return name

    def link_state(self, name):
        """Whether a link runs."""
        return self.api.must("GET", "links", name)["state"]

    @property
    def url(self):
        """Where it listens for clients and brokers."""
        return f"amqp://{self.machine.host}:{self.amqp_port}"

    def join(self, source, destination, name=None, **settings):
        """Define a join; its name."""
        body = {"source": source, "destination": destination, **settings}
        if name is None:
            return self.api.must("POST", "joins", body=body)["name"]
        self.api.must("PUT", "joins", name, body=body)
        return name

    def chain(self, *stores, **settings):
        """Join stores in sequence; the names of the joins."""
        return [self.join(a, b, **settings) for a, b in zip(stores, stores[1:])]

    def object(self, channel, name, **settings):
        """Define a named object."""
        self.api.must("PUT", "channels", channel, "named-objects", name, body=settings)

    def show(self, kind, name):
        """The settings and the state of a channel or queue."""
        return _flat(self.api.must("GET", kind, name))

    def show_object(self, channel, name):
        """The settings and the state of a named object."""
        return _flat(self.api.must("GET", "channels", channel, "named-objects", name))

    def show_join(self, name):
        """A join's settings and state."""
        return self.api.must("GET", "joins", name)

    def depth(self, name, kind="channels"):
        """Events stored in a channel, or messages in a queue."""
        return self.api.must("GET", kind, name)["depth"]

    def depths(self, *names):
        """Events stored in each; a name that starts with `queue:` is a queue."""
        return [self.depth(n[6:], "queues") if n.startswith("queue:") else self.depth(n) for n in names]

    def contents(self, channel):
        """What a channel holds, oldest first, read through a named object made for the look and removed after it."""
        self.looks += 1
        name = f"look-{self.looks}"
        self.object(channel, name, start_event_id=0, persistent=False)
        with Client(self.amqp_port, host=self.machine.host) as client:
            messages = client.receiver(f"{channel}::{name}").drain(5000)
            client.close()
        self.api.must("DELETE", "channels", channel, "named-objects", name, query="?force=true&discard=true")
        return messages

    def settled(self):
        """Wait until no running join has anything left to do."""
        def busy():
            joins = self.api.must("GET", "joins")["items"]
            return [j["name"] for j in joins if j["state"] in ("running", "retrying") and j["lag_events"] > 0]

        # A join may find new work while another one ends: two looks in a row without any.
        eventually(lambda: busy() + busy(), [])

    def stored(self, *names):
        """The depths once all joins are at rest."""
        self.settled()
        return self.depths(*names)

    def metrics(self):
        """The metrics page as a map from the full series name to its value."""
        page = self.api.raw("GET", "/metrics").body
        series = {}
        for line in page.splitlines():
            if line and not line.startswith("#"):
                name, _, value = line.rpartition(" ")
                series[name] = float(value)
        return series


def _flat(resource):
    """A resource with its settings beside its state; consumers as their number."""
    settings = resource.pop("settings", {})
    flat = {**settings, **resource}
    if isinstance(flat.get("consumers"), list):
        flat["consumers"] = len(flat["consumers"])
    return flat

"""One attack on a fresh broker, and what it cost the others."""

import dataclasses
import os
import pathlib
import time

import amqp
import mqtt
from harness.broker import Broker
from innocent import Innocent, over_queue, over_topic

MEMORY_MIB = 64
CONFIGURATION = f'[limits]\nmemory = "{MEMORY_MIB}MiB"\ncache = "8MiB"\n'
# The receive buffer of a client that will not read, in bytes.
SMALL_WINDOW = 4_096
# The work that an attack leaves behind is watched for so long at most.
AFTERMATH_S = 4.0


@dataclasses.dataclass
class Harm:
    """The longest rounds of the innocent clients, and the broker's peak resident memory beside its limit."""

    queue_ms: float
    topic_ms: float
    peak_mib: float
    limit_mib: float

    @property
    def wait_ms(self):
        return max(self.queue_ms, self.topic_ms)


class Scene:
    """The broker as an attack sees it. Connections stay open until the attack is judged."""

    def __init__(self, broker):
        self.broker, self.connections = broker, []

    def _keep(self, connection):
        self.connections.append(connection)
        return connection

    def _socket(self, port, reads):
        return amqp.connect(port, None if reads else SMALL_WINDOW)

    def socket(self, port, reads=True):
        return self._keep(self._socket(port, reads))

    def amqp(self, reads=True, **options):
        return self._keep(amqp.Peer(self._socket(self.broker.amqp_port, reads), f"evil-{len(self.connections)}", **options))

    def mqtt(self, reads=True):
        return self._keep(mqtt.Device(self._socket(self.broker.mqtt_port, reads), f"evil-{len(self.connections)}"))

    def stomp_subscriber(self, destination):
        """A client of STOMP that reads nothing behind the receipt of its subscription."""
        sock = self.socket(self.broker.stomp_port, reads=False)
        sock.sendall(f"CONNECT\naccept-version:1.2\n\n\0SUBSCRIBE\nid:1\ndestination:{destination}\nreceipt:1\n\n\0".encode())
        answers = b""
        while b"RECEIPT" not in answers:
            more = sock.recv(1_000)
            assert more and b"ERROR" not in more, answers + more
            answers += more

    def get(self, path):
        """Ask over HTTP; the socket, from which nothing was read."""
        sock = self.socket(self.broker.http_port, reads=False)
        sock.sendall(f"GET {path} HTTP/1.1\r\nhost: localhost\r\n\r\n".encode())
        return sock

    def fill(self, address, messages):
        """Send messages, all of which must be taken."""
        assert self.amqp().send_to(address).send(messages) == 0, "the broker refused messages"

    def _proc(self, name):
        return pathlib.Path(f"/proc/{self.broker.process.pid}/{name}").read_text()

    def peak_mib(self):
        return int(self._proc("status").partition("VmHWM:")[2].split()[0]) / 1_024

    def _cpu_s(self):
        return sum(map(int, self._proc("stat").rpartition(")")[2].split()[11:13])) / os.sysconf("SC_CLK_TCK")

    def await_rest(self):
        """Wait until the broker uses less than a fifth of a core."""
        deadline, before = time.monotonic() + AFTERMATH_S, -1.0
        while self._cpu_s() - before > 0.1 and time.monotonic() < deadline:
            before = self._cpu_s()
            time.sleep(0.5)


def run(attack, folder):
    """Attack a broker, kill it, and start it again. The peak of memory is the higher one of both lives."""
    folder.mkdir()
    broker = Broker(folder, CONFIGURATION, auto_create=True)
    scene, innocents = Scene(broker), []
    try:
        broker.start()
        innocents += [Innocent(over_queue(broker)), Innocent(over_topic(broker))]
        attack(scene)
        scene.await_rest()
        waits, peak = [innocent.end() for innocent in innocents], scene.peak_mib()
        broker.restart()
        return Harm(*waits, max(peak, scene.peak_mib()), MEMORY_MIB + 256 + len(scene.connections) / 16)
    finally:
        for innocent in innocents:
            innocent.process.kill()
        broker.end()
        for connection in scene.connections:
            connection.close()

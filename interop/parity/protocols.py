"""Operations of a history over STOMP, AMQP and MQTT. Each has its own connections, and describes what it saw without ids and times."""

import contextlib
import dataclasses
import queue
import socket
from collections.abc import Iterator
from typing import Any

from harness.client import Client
from harness.mqtt import Device
from proton import int32
from scenario import PASSWORD

type Operation = dict[str, Any]
# Headers whose values differ from run to run. Only their presence is compared.
VOLATILE = {"message-id", "ack", "timestamp"}
# Headers that only one of the brokers adds. The list of differences names them.
ONE_SIDED = ("JMS_AMQP_", "ActiveMQ.MQTT.", "postroad-", "dlqDeliveryFailureCause")


@dataclasses.dataclass
class Frame:
    command: str
    headers: dict[str, str]
    body: str

    def __str__(self) -> str:
        shown = {name: "*" if name in VOLATILE else value for name, value in self.headers.items() if not name.startswith(ONE_SIDED)}
        return f"{self.command} {sorted(shown.items())} {self.body!r}"


class Stomp:
    """A STOMP connection without a library, so that it sees whole frames."""

    def __init__(self, port: int, version: str, patience_s: float) -> None:
        self.version = version
        self.patience_s = patience_s
        self.socket = socket.create_connection(("127.0.0.1", port), patience_s)
        self.input = b""
        self.messages: list[Frame] = []
        self.write("CONNECT", {"accept-version": version, "host": "localhost", "login": "app", "passcode": PASSWORD})
        connected = self.read(patience_s)
        if connected is None or connected.command != "CONNECTED":
            raise ConnectionError(f"no STOMP connection: {connected}")
        self.names_activemq = "activemq" in connected.headers["server"].lower()

    def write(self, command: str, headers: dict[str, str], body: str = "") -> None:
        self.socket.sendall("".join([command, "\n", *(f"{name}:{value}\n" for name, value in headers.items()), "\n", body, "\0"]).encode())

    def read(self, patience_s: float) -> Frame | None:
        self.socket.settimeout(patience_s)
        while b"\0" not in self.input:
            try:
                more = self.socket.recv(65536)
            except TimeoutError:
                return None
            if not more:
                return None
            self.input += more
        frame, self.input = self.input.split(b"\0", 1)
        head, _, body = frame.decode().lstrip("\n").partition("\n\n")
        command, *lines = head.split("\n")
        return Frame(command, dict(line.split(":", 1) for line in lines), body)

    def do(self, command: str, headers: dict[str, str], body: str = "") -> str:
        """Sends a frame. Returns "ok" after its receipt, or else the command of the response."""
        self.write(command, {**headers, "receipt": "r"}, body)
        while (frame := self.read(self.patience_s)) and frame.command == "MESSAGE":
            self.messages.append(frame)
        return "no response" if frame is None else frame.command.replace("RECEIPT", "ok")

    def collect(self, expected: int, quiet_s: float) -> list[Frame]:
        """The frames until a pause. It waits longer while fewer than `expected` have come."""
        while frame := self.read(self.patience_s if len(self.messages) < expected else quiet_s):
            self.messages.append(frame)
        messages, self.messages = self.messages, []
        return messages

    def settle(self, command: str, message: Frame, **more: str) -> str:
        if self.version == "1.2":
            return self.do(command, {"id": message.headers["ack"], **more})
        return self.do(command, {name: message.headers[name] for name in ("message-id", "subscription") if name in message.headers} | more)


@dataclasses.dataclass
class Clients:
    """The clients of one site. `expected` is the number of results that the reference run had for the operation."""

    ports: dict[str, int]
    quiet_s: float
    patience_s: float
    expected: int

    def perform(self, op: Operation) -> str | list[str]:
        operations = {
            ("send", "stomp"): self.send_stomp,
            ("send", "amqp"): self.send_amqp,
            ("collect", "stomp"): self.collect_stomp,
            ("collect", "amqp"): self.collect_amqp,
            ("exchange", "mqtt"): self.exchange_mqtt,
        }
        return operations[op["op"], op["protocol"]](op)

    @contextlib.contextmanager
    def stomp(self, op: Operation) -> Iterator[Stomp]:
        connection = Stomp(self.ports["stomp"], op.get("version", "1.2"), self.patience_s)
        with connection.socket:
            yield connection
            connection.do("DISCONNECT", {})

    def send_stomp(self, op: Operation) -> str:
        with self.stomp(op) as connection:
            for n in range(op["count"]):
                headers = {"destination": f"/queue/{op['to']}", "persistent": "true", "batch": op["name"], "n": str(n)}
                headers |= {"colour": colour(n), **op.get("frame", {})}
                if op.get("headers"):
                    headers |= {"correlation-id": f"c{n}", "type": colour(n), "reply-to": "/queue/replies"}
                if (result := connection.do("SEND", headers, f"text {n}")) != "ok":
                    return result
            return f"ok; the server names ActiveMQ: {connection.names_activemq}"

    def collect_stomp(self, op: Operation) -> list[str]:
        """Receives all messages of a queue, and settles them as `settles` says. The sweep at the end shows which are left."""
        with self.stomp(op) as connection:
            headers = {"destination": f"/queue/{op['from']}", "ack": "client-individual"}
            headers |= {"id": "1"} if connection.version != "1.0" else {}
            headers |= {name: op[name] for name in ("selector", "transformation") if name in op}
            if (result := connection.do("SUBSCRIBE", headers)) != "ok":
                return [result]
            messages = connection.collect(self.expected, self.quiet_s)
            how = op.get("settles", "all")
            if how == "after abort":
                connection.do("BEGIN", {"transaction": "t"})
                for message in messages:
                    connection.settle("ACK", message, transaction="t")
                connection.do("ABORT", {"transaction": "t"})
            for message in messages[-1:] if how == "last" else messages:
                connection.settle("NACK" if how == "nack" else "ACK", message)
            return [str(message) for message in messages + connection.collect(0, self.quiet_s)]

    def send_amqp(self, op: Operation) -> str:
        with Client(self.ports["amqp"], user="app", password=PASSWORD) as client:
            sender = client.sender(f"queue://{op['to']}")
            for n in range(op["count"]):
                headers = {"correlation_id": f"c{n}", "subject": colour(n)} if op.get("headers") else {}
                properties = {"batch": op["name"], "n": int32(n), "colour": colour(n)}
                sender.send(f"text {n}", durable=True, creation_time=1, properties=properties, **headers)
        return "ok"

    def collect_amqp(self, op: Operation) -> list[str]:
        seen: list[str] = []
        with Client(self.ports["amqp"], user="app", password=PASSWORD) as client:
            receiver = client.receiver(f"queue://{op['from']}", credit=1000, selector=op.get("selector"))
            with contextlib.suppress(TimeoutError):
                while True:
                    delivery = receiver.receive(self.patience_s if len(seen) < self.expected else self.quiet_s)
                    delivery.accept()
                    message = delivery.wire
                    properties = [message.properties.get(name) for name in ("batch", "n", "colour")]
                    seen.append(str([message.body, message.durable, message.priority, message.correlation_id, message.subject, properties]))
        return seen

    def exchange_mqtt(self, op: Operation) -> list[str]:
        """A device and a STOMP client subscribe to one topic, and each publishes once."""
        device = Device(self.ports["mqtt"], op["name"], version=4, user="app", password=PASSWORD)
        device.connect()
        with self.stomp(op) as connection:
            device.subscribe(op["filter"], qos=1)
            connection.do("SUBSCRIBE", {"destination": f"/topic/{op['to']}", "id": "1"})
            device.publish(op["to"].replace(".", "/"), "from MQTT", qos=1)
            connection.do("SEND", {"destination": f"/topic/{op['to']}", "persistent": "true"}, "from STOMP")
            seen = [str(message) for message in connection.collect(2, self.quiet_s)]
        with contextlib.suppress(queue.Empty):
            while True:
                message = device.receive(self.patience_s if len(seen) < self.expected else self.quiet_s)
                seen.append(f"{message.topic} {message.payload!r}")
        device.leave()
        return seen


def colour(n: int) -> str:
    return "blue" if n % 2 else "red"

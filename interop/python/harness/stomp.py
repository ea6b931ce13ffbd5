"""Programs that speak STOMP: connections of stomp.py that keep what they got."""

import queue

import stomp

from harness.waiting import PATIENCE_S

CLIENTS = {"1.0": stomp.Connection10, "1.1": stomp.Connection11, "1.2": stomp.Connection12}


class Program(stomp.ConnectionListener):
    """A connection of stomp.py that keeps what it got."""

    def __init__(self, broker, version="1.2", user=None, password=None, text=True, **headers):
        self.messages, self.receipts, self.errors = queue.Queue(), queue.Queue(), queue.Queue()
        # A body without a content-length is text, as ActiveMQ has it.
        self.client = CLIENTS[version]([("127.0.0.1", broker.stomp_port)], auto_content_length=False, auto_decode=text)
        self.client.transport.vhost = headers.get("host")
        self.client.set_listener("", self)
        self.client.connect(user, password, wait=True, headers=headers)

    def on_connected(self, frame):
        self.connected = frame.headers

    def on_message(self, frame):
        self.messages.put(frame)

    def on_receipt(self, frame):
        self.receipts.put(frame.headers["receipt-id"])

    def on_error(self, frame):
        self.errors.put(frame)

    def subscribe(self, destination, ack="auto", **headers):
        """Subscribe, and wait until the broker says so."""
        self.client.subscribe(destination, id=destination, ack=ack, headers={"receipt": destination, **headers})
        assert self.receipts.get(timeout=PATIENCE_S) == destination

    def send(self, destination, body, **headers):
        """Send, and wait until the message is safe."""
        self.client.send(destination, body, headers={"receipt": "sent", **headers})
        assert self.receipts.get(timeout=PATIENCE_S) == "sent"

    def take(self, count):
        """The bodies of the next messages."""
        return [self.receive().body for _ in range(count)]

    def receive(self):
        """The next message."""
        return self.messages.get(timeout=PATIENCE_S)

    def do(self, command, **headers):
        """Send any frame, and wait for its receipt."""
        self.client.send_frame(command, {"receipt": "done", **headers})
        assert self.receipts.get(timeout=PATIENCE_S) == "done"

    def refusal(self, command, **headers):
        """Send any frame: the text of the ERROR that answers it."""
        self.client.send_frame(command, {"receipt": "refused", **headers})
        error = self.errors.get(timeout=PATIENCE_S)
        assert error.headers["receipt-id"] == "refused"
        return error.body

"""Just enough MQTT 3.1.1 for the attacks."""

import struct

CONNACK, PUBLISH, PUBACK, SUBACK = 2, 3, 4, 9
REFUSED = 0x80


def _text(text):
    return struct.pack(">H", len(text)) + text.encode()


def _packet(first, body):
    length, left = b"", len(body)
    while left >= 128:
        length, left = length + bytes([left % 128 + 128]), left // 128
    return bytes([first]) + length + bytes([left]) + body


class Device:
    """One connection with a clean session."""

    def __init__(self, sock, name):
        self.socket, self.input = sock, sock.makefile("rb")
        sock.sendall(_packet(0x10, _text("MQTT") + b"\x04\x02\x00\x00" + _text(name)))
        assert self.until(CONNACK) == b"\x00\x00"

    def next(self):
        """The kind and the body of the next packet."""
        kind, length, shift = self.input.read(1), 0, 0
        if not kind:
            raise ConnectionError("the socket is closed")
        while (byte := self.input.read(1)[0]) >= 128:
            length, shift = length + (byte - 128 << shift), shift + 7
        return kind[0] >> 4, self.input.read(length + (byte << shift))

    def until(self, wanted):
        while True:
            kind, body = self.next()
            if kind == wanted:
                return body

    def ask_for(self, *filters, times=1):
        """Subscribe with QoS 0, without waiting for the answer."""
        self.socket.sendall(_packet(0x82, b"\x00\x01" + b"".join(_text(each) + b"\x00" for each in filters)) * times)
        return self

    def granted(self):
        """How many filters the next answer grants."""
        return sum(code != REFUSED for code in self.until(SUBACK)[2:])

    def publish(self, topics, retain=False):
        """Send one byte with QoS 1 to each topic, in one write."""
        numbered = enumerate(topics, start=1)
        self.socket.sendall(b"".join(_packet(0x32 + retain, _text(topic) + struct.pack(">H", n) + b"x") for n, topic in numbered))

    def publish_all(self, topics, retain=False):
        """The same, 500 at a time, until all are confirmed."""
        for at in range(0, len(topics), 500):
            self.publish(topics[at:at + 500], retain)
            for _ in topics[at:at + 500]:
                self.until(PUBACK)

    def close(self):
        self.input.close()
        self.socket.close()

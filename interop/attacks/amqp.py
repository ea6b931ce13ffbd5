"""Just enough AMQP 1.0 to do what no client library does: give credit and never read, attach by the thousand, send odd bytes."""

import socket
import struct

OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
HEADER = b"AMQP\x00\x01\x00\x00"
NULL, TRUE, FALSE = b"\x40", b"\x41", b"\x42"
WINDOW = 2**31 - 1
FRAME_PAYLOAD = 60_000
LINKS_PER_SESSION = 1_000
PATIENCE_S = 120


def uint(number):
    return b"\x70" + struct.pack(">I", number)


def _sized(code, data):
    return code + struct.pack(">I", len(data)) + data


def binary(data):
    return _sized(b"\xb0", data)


def string(text):
    return NULL if text is None else _sized(b"\xb1", text.encode())


def symbol(text):
    return NULL if text is None else _sized(b"\xb3", text.encode())


def flag(value):
    return TRUE if value else FALSE


def list_of(*items):
    return _sized(b"\xd0", struct.pack(">I", len(items)) + b"".join(items))


def map_of(pairs):
    return _sized(b"\xd1", struct.pack(">I", 2 * len(pairs)) + b"".join(key + value for key, value in pairs))


def described(code, value):
    return b"\x00\x53" + bytes([code]) + value


def frame(code, *fields, payload=b"", channel=0):
    body = described(code, list_of(*fields)) + payload
    return struct.pack(">IBBH", len(body) + 8, 2, 0, channel) + body


ACCEPTED = described(0x24, list_of())


def message(body=b"x", durable=False, to=None, message_id=None, **properties):
    """The sections of a message. A body of text becomes a value, as JMS sends it."""
    sections = described(0x70, list_of(TRUE)) if durable else b""
    if to or message_id:
        sections += described(0x73, list_of(string(message_id), NULL, string(to)))
    if properties:
        sections += described(0x74, map_of([(string(key), string(value)) for key, value in properties.items()]))
    return sections + (described(0x77, string(body)) if isinstance(body, str) else described(0x75, binary(body)))


def _source(address=None, selector=None, durable=False, browse=False):
    filters = map_of([(symbol("selector"), b"\x00\x80\x00\x00\x46\x8c\x00\x00\x00\x04" + string(selector))]) if selector else NULL
    lasting = (uint(2), symbol("never")) if durable else (NULL, NULL)
    return described(0x28, list_of(string(address), *lasting, NULL, NULL, NULL, symbol("copy" if browse else None), filters))


def _numbers(body, skip):
    """The first fields of a performative behind `skip` fields of one byte, as far as they are numbers or null."""
    at = 3 + (3 if body[3] == 0xC0 else 9) + skip
    while at < len(body) and body[at] in (0x40, 0x43, 0x52, 0x70):
        size = {0x52: 1, 0x70: 4}.get(body[at], 0)
        yield None if body[at] == 0x40 else int.from_bytes(body[at + 1:at + 1 + size], "big")
        at += 1 + size


class Ended(Exception):
    """The broker has ended the link, the session or the connection."""


class Peer:
    """One connection. It has one sender at most, and any number of receivers."""

    def __init__(self, sock, name, max_frame=65_536):
        self.socket, self.input = sock, sock.makefile("rb")
        self.links = self.transfers = self.sent = self.answered = self.refused = self.limit = self.received = self.attached = 0
        self.sender = None
        sock.sendall(HEADER + frame(OPEN, string(name), NULL, uint(max_frame)))
        if self.input.read(8) != HEADER:
            raise Ended("no AMQP header")

    def next(self, may_detach=False):
        """The code and the bytes of the next frame. Outcomes and credit are noted."""
        head = self.input.read(8)
        if len(head) < 8:
            raise Ended("the socket is closed")
        body = self.input.read(struct.unpack(">I", head[:4])[0] - 8)
        code = body[2] if body else None
        if code in (END, CLOSE) or code == DETACH and not may_detach:
            raise Ended(body.decode(errors="replace"))
        if code == DISPOSITION:
            first, last = [*_numbers(body, 1), None][:2]
            count = 1 if last is None else last - first + 1
            self.answered += count
            self.refused += 0 if b"\x00\x53\x24" in body else count
        elif code == FLOW and len(fields := list(_numbers(body, 0))) >= 7 and fields[4] is not None:
            self.limit = (fields[5] or 0) + fields[6]
        elif code == TRANSFER:
            self.received += 1
        elif code == ATTACH:
            self.attached += 1
        return code, body

    def until(self, wanted):
        """The next frame of one kind."""
        while True:
            code, body = self.next()
            if code == wanted:
                return body

    def _attach(self, is_receiver, source, target, settled=False):
        """The frames that attach one more link, and its channel and handle."""
        channel, handle = divmod(self.links, LINKS_PER_SESSION)
        begin = frame(BEGIN, NULL, uint(0), uint(WINDOW), uint(WINDOW), channel=channel) if handle == 0 else b""
        ends = (source, described(0x29, list_of(string(target))))
        fields = (string(f"link-{self.links}"), uint(handle), flag(is_receiver), bytes([0x50, settled]), NULL, *ends, NULL, NULL, uint(0))
        self.links += 1
        return begin + frame(ATTACH, *fields, channel=channel), channel, handle

    def ask_for(self, address, credit=100_000, settled=False, **options):
        """Attach a receiver and give it credit, without waiting for the answer."""
        attach, channel, handle = self._attach(True, _source(address, **options), None, settled)
        session = (uint(0), uint(WINDOW), uint(0 if channel else self.transfers), uint(WINDOW))
        self.socket.sendall(attach + frame(FLOW, *session, uint(handle), uint(0), uint(credit), channel=channel))
        return self

    def receiver(self, address, **options):
        """Attach a receiver. If it is refused, a later call raises `Ended`."""
        self.ask_for(address, **options).until(ATTACH)
        return self

    def send_to(self, address):
        """Attach the sender; with `None` each message names its address."""
        attach, _, self.sender = self._attach(False, _source(), address)
        self.socket.sendall(attach)
        while self.limit == 0:
            self.next()
        return self

    def transfer(self, payload, more=False):
        """Send one frame of a message."""
        fields = (uint(self.sender), uint(self.sent), binary(struct.pack(">I", self.sent)), uint(0), FALSE, flag(more))
        self.socket.sendall(frame(TRANSFER, *fields, payload=payload))
        self.transfers += 1
        self.sent += not more

    def send(self, messages):
        """Send as fast as credit allows, and wait for all outcomes; how many were refused."""
        before = self.refused
        for sections in messages:
            while self.sent >= self.limit:
                self.next()
            for at in range(0, len(sections), FRAME_PAYLOAD):
                self.transfer(sections[at:at + FRAME_PAYLOAD], more=at + FRAME_PAYLOAD < len(sections))
        while self.answered < self.sent:
            self.next()
        return self.refused - before

    def accept(self, first, last):
        self.socket.sendall(frame(DISPOSITION, TRUE, uint(first), uint(last), TRUE, ACCEPTED))

    def name_all(self):
        """Say of all deliveries that a part of them has come, which settles none."""
        received = described(0x23, list_of(uint(0), b"\x44"))
        self.socket.sendall(frame(DISPOSITION, TRUE, uint(0), uint(2**31 - 1), FALSE, received))

    def attach_loosely(self, target):
        """Attach a sender with a long name and this encoded target, and never detach it."""
        channel, handle = divmod(self.links, LINKS_PER_SESSION)
        begin = frame(BEGIN, NULL, uint(0), uint(WINDOW), uint(WINDOW), channel=channel) if handle == 0 else b""
        fields = (string(f"{self.links:01000}"), uint(handle), FALSE, NULL, NULL, _source(), target, NULL, NULL, uint(0))
        self.links += 1
        self.socket.sendall(begin + frame(ATTACH, *fields, channel=channel))

    def close(self):
        self.input.close()
        self.socket.close()


def connect(port, window=None):
    """A socket. With a small `window` in bytes, the broker soon notices that nobody reads."""
    sock = socket.socket()
    if window:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, window)
    sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    sock.settimeout(PATIENCE_S)
    sock.connect(("127.0.0.1", port))
    return sock

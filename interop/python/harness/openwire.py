"""OpenWire frames in the loose encoding, for bytes that ActiveMQ's Java client can't write."""

import socket
import struct

DISPATCH = 21
ERRORS = (16, 31)


def _text(value):
    return struct.pack(">?H", True, len(value)) + value.encode()


def _command(kind, fields):
    return struct.pack(">IBi?", len(fields) + 6, kind, kind, True) + fields


def subscription(client, queue, before=b""):
    """The frames that log in, send `before`, and consume from a queue with a prefetch of 1."""
    own = _text(client)
    consumer = b"\1\x7a" + own + struct.pack(">qq", 1, 1)
    wire_format = struct.pack(">IB8si?ii", 22, 1, b"ActiveMQ", 12, True, 4, 0)
    login = _command(3, b"\1\x78" + own + own + bytes(9))
    return wire_format + login + before + _command(5, consumer + b"\0\1\x64" + _text(queue) + struct.pack(">i", 1) + bytes(18))


def echo_text(port, queue, text):
    """Sends a TextMessage with these bytes to a queue, and returns the frame that delivers it. Unnamed fields are empty or zero."""
    own = _text("ID:raw")
    producer = b"\1\x7b" + own + struct.pack(">qq", 1, 1)
    destination = b"\1\x64" + _text(queue)
    message_id = b"\1\x6e\0" + producer + struct.pack(">qq", 1, 0)
    content = struct.pack(">?ii", True, len(text) + 4, len(text)) + text
    send = _command(28, producer + destination + bytes(2) + message_id + bytes(27) + content + bytes(38))
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as frames:
        connection.sendall(subscription("ID:raw", queue, send))
        while (frame := frames.read(struct.unpack(">I", frames.read(4))[0]))[0] != DISPATCH:
            assert frame[0] not in ERRORS, frame
        return frame

"""OpenWire frames in the loose encoding, for bytes that ActiveMQ's Java client can't write."""

import contextlib
import itertools
import socket
import struct

DISPATCH = 21
RESPONSE = 30
INTEGER_RESPONSE = 34
ERRORS = (16, 31)
_NUMBERS = itertools.count(1)


def _text(value):
    return struct.pack(">?H", True, len(value)) + value.encode()


def _command(kind, fields, number=None):
    return struct.pack(">IBi?", len(fields) + 6, kind, number or kind, True) + fields


def _login(client, login=None, has_reconnected=False):
    wire_format = struct.pack(">IB8si?ii", 22, 1, b"ActiveMQ", 12, True, 4, 0)
    credentials = _text(login[1]) + _text(login[0]) if login else bytes(2)
    return wire_format + _command(3, b"\1\x78" + _text(client) * 2 + credentials + bytes(4) + bytes([has_reconnected] * 2) + b"\0")


def listener(port):
    """The table of a configuration file."""
    return f'[[listener]]\nprotocol = "openwire"\naddress = "127.0.0.1:{port}"\n'


@contextlib.contextmanager
def _exchange(port, commands, count):
    """Yields whether `count` commands have all succeeded, while their connection is open."""
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as frames:
        connection.sendall(commands)
        kinds = iter(lambda: frames.read(struct.unpack(">I", frames.read(4))[0])[0], None)
        responses = (kind for kind in kinds if kind in (RESPONSE, INTEGER_RESPONSE, *ERRORS))
        yield all(kind not in ERRORS for kind in itertools.islice(responses, count))


def temporary_queue(port, name, login=None):
    """A context in which a client has a temporary queue. It yields False if that was refused."""
    creation = _command(8, b"\1\x78" + _text("ID:raw") + b"\1\x66" + _text(name) + bytes(10))
    return _exchange(port, _login("ID:raw", login) + creation, 2)


def prepares_resent_branch(port, queue):
    """Whether a consumer of a queue can prepare an XA branch that it resends with a gap in its command numbers."""
    consumer = subscription("ID:raw", queue).removeprefix(_login("ID:raw"))
    xid = b"\1\x70" + struct.pack(">i?ic?ic", 1, True, 1, b"g", True, 1, b"b")
    begin, end, prepare = (_command(7, b"\0" + xid + bytes([operation]), number) for operation, number in [(0, 10), (7, 12), (1, 13)])
    with _exchange(port, _login("ID:raw", has_reconnected=True) + consumer + begin + end + prepare, 5) as is_prepared:
        return is_prepared


def subscription(client, queue, before=b"", prefetch=1):
    """The frames that log in, send `before`, and consume from a queue."""
    own = _text(client)
    consumer = b"\1\x7a" + own + struct.pack(">qq", 1, 1)
    return _login(client) + before + _command(5, consumer + b"\0\1\x64" + _text(queue) + struct.pack(">i", prefetch) + bytes(18))


def _message(name, text, is_topic=False, number=1):
    producer = b"\1\x7b" + _text("ID:raw") + struct.pack(">qq", 1, 1)
    destination = (b"\1\x65" if is_topic else b"\1\x64") + _text(name)
    message_id = b"\1\x6e\0" + producer + struct.pack(">qq", number, 0)
    content = struct.pack(">?ii", True, len(text) + 4, len(text)) + text
    return _command(28, producer + destination + bytes(2) + message_id + bytes(27) + content + bytes(38))


def send_texts(port, name, is_topic, texts):
    """Sends non-persistent TextMessages, and waits for their responses."""
    sends = b"".join(_message(name, text.encode(), is_topic, next(_NUMBERS)) for text in texts)
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as frames:
        connection.sendall(_login("ID:raw") + sends)
        responses = 0
        while responses <= len(texts):
            frame = frames.read(struct.unpack(">I", frames.read(4))[0])
            assert frame[0] not in ERRORS, frame
            responses += frame[0] == RESPONSE


def acknowledge_last(port: int, channel: str, name: str, texts: list[str]) -> None:
    """Sends texts to a channel, receives them from its named object, and acknowledges the last one individually."""
    sends = b"".join(_message(channel, text.encode(), True, number) for number, text in enumerate(texts, 1))
    consumer, producer = (b"\1" + kind + _text("ID:raw") + struct.pack(">qq", 1, 1) for kind in (b"\x7a", b"\x7b"))
    last = b"\1\x6e\0" + producer + struct.pack(">qq", len(texts), 0)
    acknowledgement = _command(22, bytes(2) + consumer + b"\4\0" + last + struct.pack(">i", 1) + b"\0")
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as frames:

        def await_frame(kind: int, content: bytes) -> None:
            while (frame := frames.read(struct.unpack(">I", frames.read(4))[0]))[0] != kind or content not in frame:
                assert frame[0] not in ERRORS, frame

        connection.sendall(subscription("ID:raw", f"{channel}::{name}", sends, len(texts)))
        await_frame(DISPATCH, texts[-1].encode())
        connection.sendall(acknowledgement)
        await_frame(RESPONSE, struct.pack(">i", 22))


def echo_text(port, queue, text):
    """Sends a TextMessage with these bytes to a queue, and returns the frame that delivers it. Unnamed fields are empty or zero."""
    send = _message(queue, text)
    with socket.create_connection(("127.0.0.1", port), timeout=60) as connection, connection.makefile("rb") as frames:
        connection.sendall(subscription("ID:raw", queue, send))
        while (frame := frames.read(struct.unpack(">I", frames.read(4))[0]))[0] != DISPATCH:
            assert frame[0] not in ERRORS, frame
        return frame

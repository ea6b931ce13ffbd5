"""A line between two brokers that a test can cut."""

import contextlib
import queue
import socket
import threading
import time


class Line:
    """A port that forwards every connection to another port."""

    def __init__(self, port, bytes_a_second=None, delay_s=0.0, buffer=None):
        """With a small `buffer`, the caller's TCP sees how slow the line is, as on a real one."""
        self.target = port
        self.delay_s = delay_s
        self.width = bytes_a_second
        self.is_up = True
        self.held = set()
        self.seen = None
        self.sockets = set()
        self.lock = threading.Lock()
        self.listener = socket.create_server(("127.0.0.1", 0))
        if buffer:
            self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, buffer)
            self.listener.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 1400)
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self._accept, daemon=True).start()

    @property
    def url(self):
        """Where it listens, for a link."""
        return f"amqp://127.0.0.1:{self.port}"

    def cut(self):
        """Close all connections at both ends; what was on its way is lost."""
        with self.lock:
            for each in self.sockets:
                # Closing alone would leave the threads in their reads.
                with contextlib.suppress(OSError):
                    each.shutdown(socket.SHUT_RDWR)
        self.held.clear()

    def down(self):
        """Cut it, and let nobody connect before `up`."""
        self.is_up = False
        self.cut()

    def up(self):
        """Connections are forwarded again."""
        self.is_up = True

    def close(self):
        """Cut it for good."""
        self.down()
        self.listener.close()

    def hold(self, direction):
        """Swallow all bytes of one direction, `there` or `back`, until the line is cut."""
        self.held.add(direction)

    def frames(self, during):
        """How many frames that say something cross in each direction within so many seconds."""
        self.seen = {"there": bytearray(), "back": bytearray()}
        time.sleep(during)
        seen, self.seen = self.seen, None
        return {direction: sum(1 for _ in _speaking(bytes(data))) for direction, data in seen.items()}

    def _accept(self):
        while True:
            try:
                near, _ = self.listener.accept()
            except OSError:
                return
            try:
                far = socket.create_connection(("127.0.0.1", self.target)) if self.is_up else None
            except OSError:
                far = None
            if far is None:
                near.close()
                continue
            for end in (near, far):
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            with self.lock:
                self.sockets |= {near, far}
            for way in (("there", near, far), ("back", far, near)):
                threading.Thread(target=self._delay if self.delay_s else self._forward, args=way, daemon=True).start()

    def _delay(self, direction, source, sink):
        """Each byte arrives `delay_s` later, and holds up none behind it."""
        under_way = queue.Queue()

        def read():
            with contextlib.suppress(OSError):
                while data := source.recv(512 if self.width else 65536):
                    if direction not in self.held:
                        under_way.put((time.monotonic() + self.delay_s, data))
                    if self.width:
                        time.sleep(len(data) / self.width)
            under_way.put(None)

        threading.Thread(target=read, daemon=True).start()
        with contextlib.suppress(OSError):
            while piece := under_way.get():
                time.sleep(max(0.0, piece[0] - time.monotonic()))
                sink.sendall(piece[1])
        with self.lock:
            self.sockets -= {source, sink}
        for end in (source, sink):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)
            end.close()

    def _forward(self, direction, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(512 if self.width else 65536):
                if self.seen is not None:
                    self.seen[direction] += data
                if direction not in self.held:
                    sink.sendall(data)
                if self.width:
                    time.sleep(len(data) / self.width)
        with self.lock:
            self.sockets -= {source, sink}
        source.close()
        sink.close()


def _speaking(data):
    """The AMQP frames with a body; those without one are signs of life."""
    while data:
        size = int.from_bytes(data[:4], "big")
        if size > 8:
            yield data[:size]
        data = data[max(size, 8):]

"""Ports that stay free while tests run beside each other.

A port that the system picks may be picked again before a broker listens on it, or while the broker restarts. So each process takes
its ports from blocks below the system's range, and holds a block by a lock that ends with the process.
"""

import fcntl
import itertools
import os
import socket

FIRST, END, BLOCK = 12_000, 32_000, 50
# After so many blocks a process begins with its first one again. Its brokers of that time have ended.
MOST_BLOCKS = 20
# Ports belong to the machine, so runs with different temporary folders share this file.
LOCKS = os.open(f"/tmp/postroad-test-ports-{os.getuid()}", os.O_RDWR | os.O_CREAT, 0o600)


def _blocks():
    for first in range(FIRST, END, BLOCK):
        try:
            fcntl.lockf(LOCKS, fcntl.LOCK_EX | fcntl.LOCK_NB, 1, first)
        except OSError:
            continue
        yield range(first, first + BLOCK)


def _is_free(port):
    with socket.socket() as probe:
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


_OWN = itertools.cycle(itertools.chain.from_iterable(itertools.islice(_blocks(), MOST_BLOCKS)))


def await_port(port):
    """Waits until no other process of these tests uses a port below the blocks. It is this one's from then on."""
    fcntl.lockf(LOCKS, fcntl.LOCK_EX, 1, port)


def free_ports(count):
    """Ports that nobody listens on, and that no other test gets."""
    ports = list(itertools.islice(filter(_is_free, itertools.islice(_OWN, MOST_BLOCKS * BLOCK)), count))
    assert len(ports) == count, f"fewer than {count} ports are free between {FIRST} and {END}"
    return ports

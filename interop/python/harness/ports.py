"""Ports that stay free while tests run in parallel. The launcher reserves them until this process exits."""

import fcntl
import os
import subprocess
import threading

from harness.launcher import LAUNCHER

# Started at import, before a test enters a network namespace in which a reservation would have no effect on other processes.
_RESERVER = subprocess.Popen([LAUNCHER, "ports"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
_RESERVER_LOCK = threading.Lock()


def free_ports(count):
    """Ports that nobody listens on, and that no other test gets."""
    with _RESERVER_LOCK:
        print(count, file=_RESERVER.stdin, flush=True)
        ports = [int(port) for port in _RESERVER.stdout.readline().split()]
    assert len(ports) == count, f"the launcher could not reserve {count} ports"
    return ports


def await_port(port):
    """Locks a fixed port, which stored data names, until this process exits."""
    fcntl.lockf(os.open(f"/tmp/postroad-test-ports-{os.getuid()}", os.O_RDWR | os.O_CREAT, 0o600), fcntl.LOCK_EX, 1, port)

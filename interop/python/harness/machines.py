"""Machines on one computer: network namespaces around a bridge.

The test itself moves into a namespace that has the bridge. So the computer's own network is not touched, and nothing is left behind.
"""

import ctypes
import os
import subprocess

CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
# No machine has this address: packets to it vanish, as with a pulled cable.
NOWHERE = "02:00:00:00:00:00"


def _check(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def _here():
    return os.open("/proc/thread-self/ns/net", os.O_RDONLY)


def _ip(*commands, prefix=()):
    done = subprocess.run([*prefix, "ip", "-batch", "-"], input="\n".join(commands) + "\n", text=True, capture_output=True)
    if done.returncode != 0:
        raise OSError(done.stderr.strip())


class Machine:
    """An address, and the words that run a program there."""

    def __init__(self, host="127.0.0.1", prefix=()):
        self.host, self.prefix = host, prefix

    def cut(self, other):
        """Nothing gets from either machine to the other one. Clients still reach both."""
        for one, two in ((self, other), (other, self)):
            _ip(f"neigh replace {two.host} lladdr {NOWHERE} dev eth0", prefix=one.prefix)

    def slow_down(self, rate):
        """It sends no faster than this, in the words of tc."""
        limit = ["tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", rate, "burst", "64kb", "latency", "50ms"]
        subprocess.run([*self.prefix, *limit], check=True)

    def mend(self):
        """Its packets arrive again."""
        _ip("neigh flush dev eth0 nud all", prefix=self.prefix)


class Machines:
    """Where there are no namespaces, `missing` says why, and all machines are this one."""

    def __init__(self):
        self.home, self.spaces, self.missing = None, [], None
        try:
            self.home = _here()
            self._enter_new()
            _ip("link set lo up", "link add name hub address 02:00:00:00:00:01 type bridge",
                "addr add 10.77.0.1/24 dev hub", "link set hub up")
            self.add()
        except OSError as error:
            self.missing = f"network namespaces need Linux, root and the program ip: {error}"
            self.end()

    def _enter_new(self):
        _check(LIBC.unshare(CLONE_NEWNET))
        self.spaces.append(_here())

    def add(self):
        """One more machine."""
        if self.missing:
            return Machine()
        self._enter_new()
        _check(LIBC.setns(self.spaces[0], CLONE_NEWNET))
        number, space = len(self.spaces), f"/proc/{os.getpid()}/fd/{self.spaces[-1]}"
        machine = Machine(f"10.77.0.{number}", ("nsenter", f"--net={space}"))
        _ip(f"link add name to{number} type veth peer name eth0 netns {space}", f"link set to{number} master hub up")
        _ip("link set lo up", f"addr add {machine.host}/24 dev eth0", "link set eth0 up", prefix=machine.prefix)
        return machine

    def end(self):
        """The test goes back to the computer's own network."""
        if self.spaces:
            _check(LIBC.setns(self.home, CLONE_NEWNET))
        for space in filter(None, [self.home, *self.spaces]):
            os.close(space)
        self.home, self.spaces = None, []

"""Waiting for what happens on its own time, without fixed sleeps."""

import os
import signal
import time

# Only a test that fails waits so long. A busy machine must not make it fail.
PATIENCE_S = 30.0


def eventually(look, expected=True, within=PATIENCE_S):
    """Call `look` until it returns `expected`; fail with what it returned last. Returns that value.

    A look at an item or a member that is not there yet counts as "not yet", too.
    """
    deadline = time.monotonic() + within
    pause = 0.005
    while True:
        try:
            seen = look()
        except (LookupError, StopIteration) as missing:
            seen = missing
        if seen == expected:
            return seen
        if time.monotonic() > deadline:
            raise AssertionError(f"expected {expected!r} within {within} s, last saw {seen!r}")
        time.sleep(pause)
        pause = min(pause * 1.5, 0.1)


def freeze(process):
    """Stop a child process until SIGCONT. The signal takes effect later: on a busy machine its threads run on for a while."""
    process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

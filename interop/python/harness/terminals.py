"""Replays the `console` blocks of a page on pseudo-terminals, and requires exactly the output that the page shows.

`# Terminal N` selects a terminal, `$ COMMAND` starts a command there, and `^C` interrupts it. Every other line is output.
As a program, it replays the file that its argument names, and prints each line of output behind the time when it was read.
"""

import contextlib
import os
import pathlib
import pty
import queue
import re
import signal
import subprocess
import sys
import threading
import time

PATIENCE_S = 90


class Terminal:
    """One command, whose output is read line by line."""

    def __init__(self, command, directory=None, environment=None):
        self.command = command
        self.is_interrupted = False
        self.has_shown_error = False
        self.lines = queue.Queue()
        screen, device = pty.openpty()
        # A shell that starts the tests in the background makes them ignore SIGINT.
        words = ["env", "--default-signal=INT", "bash", "-c", f"exec {command}"]
        self.process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=device, stderr=device, cwd=directory, env=environment)
        os.close(device)
        threading.Thread(target=self._read, args=[screen], daemon=True).start()

    def _read(self, screen):
        # Linux reports the end of a terminal's output as an error.
        with contextlib.suppress(OSError), open(screen, encoding="utf-8") as lines:
            for line in lines:
                self.lines.put((time.monotonic(), line.rstrip()))
        self.lines.put((time.monotonic(), None))

    def read(self):
        """The time and the text of the next line. The text is None when the command has ended."""
        try:
            return self.lines.get(timeout=PATIENCE_S)
        except queue.Empty:
            raise AssertionError(f"`{self.command}` printed nothing for {PATIENCE_S} s") from None

    def expect(self, expected):
        at, line = self.read()
        print(f"{at}\t{line}")
        self.has_shown_error |= expected.startswith("error: ")
        assert line is not None and comparable(line) == comparable(expected), f"`{self.command}` printed {line!r} in place of {expected!r}"

    def skip_to(self, expected):
        seen = []
        while (line := self.read()[1]) != expected:
            assert line is not None, f"`{self.command}` ended without {expected!r}: {seen}"
            seen.append(line)

    def interrupt(self):
        """Presses Ctrl-C once the program waits. An interrupt inside one of Proton's constructors makes Python print a traceback."""
        stat, deadline = pathlib.Path(f"/proc/{self.process.pid}/stat"), time.monotonic() + PATIENCE_S
        while self.process.poll() is None and stat.read_text().rpartition(")")[2].split()[0] == "R":
            assert time.monotonic() < deadline, f"`{self.command}` is busy for {PATIENCE_S} s"
            os.sched_yield()
        self.is_interrupted = True
        self.process.send_signal(signal.SIGINT)

    def finish(self):
        """The command must end without further output, and succeed unless it was interrupted or has shown an error."""
        rest = list(iter(lambda: self.read()[1], None))
        assert rest == [], f"`{self.command}` also printed {rest}"
        code = self.process.wait(PATIENCE_S)
        assert code == 0 or self.is_interrupted or self.has_shown_error, f"`{self.command}` exited with {code}"

    def kill(self):
        self.process.kill()
        self.process.wait()


def transcript(page):
    return "".join(re.findall(r"^```console\n(.*?)^```$", page, re.MULTILINE | re.DOTALL))


def comparable(line):
    """A line without what differs between runs: the host's name, which a broker takes, and the duration of a send."""
    return re.sub(r"(?<=^Broker )'.*'|(?<= in )[\d.]+ s$", "", line)


def steps(lines):
    """Each line with the name of its terminal."""
    name = None
    for line in lines:
        if line.startswith("# Terminal "):
            name = line
        else:
            yield name, line


def replay(lines):
    """A command must end behind its last line, before the next step begins."""
    terminals, pending = {}, list(steps(lines))
    with contextlib.ExitStack() as stack:
        while pending:
            name, line = pending.pop(0)
            if line.startswith("$ "):
                terminals[name] = Terminal(line[2:])
                stack.callback(terminals[name].kill)
            elif line == "^C":
                terminals[name].interrupt()
            else:
                terminals[name].expect(line)
            following = next((text for other, text in pending if other == name), "$ ")
            if following.startswith("$ "):
                terminals[name].finish()


if __name__ == "__main__":
    replay(pathlib.Path(sys.argv[1]).read_text().splitlines())

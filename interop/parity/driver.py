"""The JVM that hosts ActiveMQ's brokers and clients for all runs."""

import itertools
import json
import pathlib
import subprocess
import threading
from concurrent.futures import Future

from sites import JAVA, class_path

TIMEOUT_S = 300
JAVAC = ["javac", "-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC", "-proc:none", "-Xlint:all,-path", "-Werror"]


class DriverError(Exception):
    """A request failed for another reason than a JMS exception."""


class Driver:
    """Any thread may call it."""

    def __init__(self, folder):
        self.folder = folder
        self.ids = itertools.count()
        self.pending = {}
        self.lock = threading.Lock()
        subprocess.run([*JAVAC, "-cp", class_path(), "-d", folder, *pathlib.Path(__file__).parent.glob("*.java")], check=True)
        command = [*JAVA, "-Xmx1g", "-Dactivemq.idgenerator.localport=1", "-cp", f"{folder}:{class_path()}", "Driver"]
        with open(folder / "driver.log", "wb") as log:
            self.process = subprocess.Popen(command, cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, text=True)
        threading.Thread(target=self._read, daemon=True).start()

    def _read(self):
        for line in self.process.stdout:
            reply = json.loads(line)
            self.pending.pop(reply["id"]).set_result(reply)
        for future in list(self.pending.values()):
            future.set_result({"error": "the JVM has ended"})

    def call(self, owner, op, **fields):
        future = Future()
        with self.lock:
            number = next(self.ids)
            self.pending[number] = future
            print(json.dumps({"id": number, "owner": owner, "op": op, **fields}), file=self.process.stdin, flush=True)
        reply = future.result(TIMEOUT_S)
        if "error" in reply:
            raise DriverError(f"{op}: {reply['error']}")
        return reply["result"]

    def close(self):
        self.process.kill()
        self.process.wait()

"""The programs of `examples/cookbook`, built in a directory of their own."""

import os
import pathlib
import shlex
import shutil
import subprocess
import sys

from harness.launcher import BINARY, ROOT

LANGUAGES = ["python", "asyncio", "javascript", "go", "java"]
# The programs are too short for the optimising compiler to pay.
QUICK_JVM = "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC"
# Netty warns if no network interface has a MAC address.
NETTY_ID = "-Dio.netty.machineId=02:00:00:00:00:01"
ENVIRONMENT = {
    **os.environ,
    "PATH": f"{pathlib.Path(BINARY).parent}:{os.environ['PATH']}",
    "LC_ALL": "C.UTF-8",
    "MAVEN_OPTS": f"{os.environ.get('MAVEN_OPTS', '')} {QUICK_JVM}",
}
PYTHON = shlex.quote(sys.executable)


class Cookbook:
    def __init__(self, directory):
        self.root = directory / "cookbook"
        shutil.copytree(ROOT / "examples" / "cookbook", self.root, ignore=shutil.ignore_patterns("node_modules", "target"))
        self.run("javascript", "npm ci --omit=dev --no-audit --no-fund --prefer-offline")
        self.run("go", "go build -ldflags=-w -o bin/ ./...")
        # This also runs Java's test fixture: a second start of Maven would take as long again.
        self.maven_output = self.run("java", f"mvn --batch-mode --no-transfer-progress test -DargLine='{QUICK_JVM}'")

    def run(self, directory, command):
        """The output of a shell command that must succeed."""
        done = subprocess.run(
            command, shell=True, cwd=self.root / directory, env=ENVIRONMENT, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=900,
        )
        assert done.returncode == 0, done.stdout
        return done.stdout

    def command(self, language, program):
        """The shell command that starts a program, from any directory."""
        root = shlex.quote(str(self.root))
        return {
            "python": f"{PYTHON} {root}/python/{program}.py",
            "asyncio": f"{PYTHON} {root}/python/{program}_async.py",
            "javascript": f"node {root}/javascript/{program}.js",
            "go": f"{root}/go/bin/{program}",
            "java": f"java @{root}/java/jvm.options {QUICK_JVM} {NETTY_ID} "
            f"-cp {root}/java/target/classes:{root}/java/target/dependency/'*' {program.title()}",
        }[language]

"""Runs the interoperability tests of Eclipse Paho, each against a broker of its own. They are in no package registry, and they wait by
the clock, so they are run by hand:

    git clone https://github.com/eclipse-paho/paho.mqtt.testing
    python paho_suite.py paho.mqtt.testing [TEST ...]
"""

import concurrent.futures
import pathlib
import re
import subprocess
import sys
import tempfile

from harness import Broker

CONFIG = '[[topic]]\nname = "closed"\ntopic_string = "test/nosubscribe"\nsubscribe = "disabled"'
# The tests that fail; docs/conformance.md says why.
EXPLAINED = {("client_test5.py", f"test_{name}") for name in ("server_keep_alive", "subscribe_failure", "flow_control2")}


def run(script, test):
    """The output of a test if it fails."""
    with tempfile.TemporaryDirectory() as folder:
        broker = Broker(folder, CONFIG).start()
        # The scripts hand their own options on to unittest, which refuses them.
        program = script.read_text().replace("port = 1883", f"port = {broker.mqtt_port}")
        try:
            done = subprocess.run([sys.executable, "-", f"Test.{test}"], input=program, cwd=script.parent,
                                  capture_output=True, text=True, timeout=120)
            return done.stderr if done.returncode else None
        except subprocess.TimeoutExpired:
            return "no end"
        finally:
            broker.end()


def main(checkout, *only):
    scripts = [pathlib.Path(checkout, "interoperability", name) for name in ("client_test.py", "client_test5.py")]
    tests = [(script, test) for script in scripts for test in re.findall(r"def (test\w+)", script.read_text())
             if not only or test in only]
    surprises = 0
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        for (script, test), failure in zip(tests, pool.map(lambda each: run(*each), tests)):
            is_explained = (script.name, test) in EXPLAINED
            print(script.name, test, "passed" if failure is None else "differs" if is_explained else f"FAILED\n{failure}")
            surprises += (failure is not None) != is_explained
    return surprises


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))

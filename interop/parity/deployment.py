"""The brokers of one run: ActiveMQ, or Postroad imported from the same file."""

import os
import subprocess
import time
import threading

from harness import Broker
from harness.launcher import IS_CLUSTER, LAUNCHER
from harness.ports import free_ports
from scenario import PASSWORD
from sites import complete_logins

# The harness hands out ports from one iterator.
PORTS = threading.Lock()
DRAIN_TIMEOUT_S = 90


class Site:
    """One broker. It keeps its name and its port through restarts and a migration."""

    def __init__(self, driver, scenario, folder, is_postroad):
        folder.mkdir(parents=True)
        self.driver = driver
        self.scenario = scenario
        self.folder = folder
        self.name = folder.name
        self.is_postroad = is_postroad
        self.runs_activemq = False
        with PORTS:
            self.postroad = Broker(folder, name=self.name)
            self.other_ports = dict(zip(scenario.protocols(), free_ports(3), strict=False))
        self.port = self.postroad.amqp_port
        self.drain_port = self.postroad.stomp_port
        self.file = folder / "activemq.xml"

    def configure(self, callees, neighbours, deployment):
        peers = {site.name: site.port for site in callees}
        self.file.write_text(self.scenario.xml(self.name, self.folder, self.port, peers, self.other_ports))
        if deployment == "activemq":
            return
        imported = self.postroad.cli("import", "activemq", self.file, "--neighbours", "activemq" if deployment == "mixed" else "postroad")
        assert imported.returncode == 0, imported.stderr
        config = imported.stdout.replace("127.0.0.1:8161", f"127.0.0.1:{self.postroad.http_port}")
        links = {f"{self.name}to{site.name}": site.name for site in callees}
        config = complete_logins(config, self.folder, PASSWORD, links, [site.name for site in neighbours])
        for caller in neighbours if self.scenario.duplex else []:
            if caller not in callees:
                config += self._reverse_link(caller)
        self.postroad.config.write_text(config + '\n[storage]\nsegment_size = "8MiB"\n')

    def _reverse_link(self, caller):
        """The step that the caller's import report asks for, so that the hop limits of a duplex connector apply in both directions."""
        message_ttl, consumer_ttl = self.scenario.hop_limits()
        if min(message_ttl, consumer_ttl) >= self.scenario.sites - 1:
            return ""
        link = f'name = "{caller.name}to{self.name}"\nto = "{caller.name}"\ninitiate = "never"'
        return f"\n[[link]]\n{link}\nmessage_ttl = {message_ttl}\nconsumer_ttl = {consumer_ttl}\n"

    def start(self):
        if self.is_postroad:
            self.postroad.start()
        else:
            self._start_activemq(self.file)

    def _start_activemq(self, file):
        self.driver.call(self.name, "start-broker", file=str(file))
        self.runs_activemq = True

    def _stop_activemq(self):
        if self.runs_activemq:
            self.runs_activemq = False
            self.driver.call(self.name, "stop-broker")

    def restart(self, how="stop"):
        """ActiveMQ shares its JVM with the clients, so it always stops in order. A kill of Postroad must have the same outcome."""
        self._stop_activemq()
        if self.is_postroad and IS_CLUSTER:
            subprocess.run([LAUNCHER, "fault", self.folder, "kill-leader" if how == "kill" else "rolling-restart"], check=True)
            return
        if self.is_postroad and how == "kill":
            self.postroad.kill()
        elif self.is_postroad:
            self.postroad.stop()
        self.start()

    def _await_acknowledgements(self):
        """ActiveMQ may be seconds behind a peer's confirmations, and the drain would take those messages again."""
        before = None
        while (dequeued := self.driver.call(self.name, "dequeued")) != before:
            before = dequeued
            time.sleep(0.5)

    def migrate(self):
        """Replaces ActiveMQ by the steps of docs/moving.md. Returns the outcome of the drain."""
        self._await_acknowledgements()
        self._stop_activemq()
        hidden = self.folder / "hidden.xml"
        hidden.write_text(self.scenario.xml(self.name, self.folder, self.drain_port, {}))
        self._start_activemq(hidden)
        self.is_postroad = True
        self.postroad.arguments = ["--isolated"]
        self.postroad.start()
        outcome = self._drain()
        self.postroad.arguments = []
        self.restart()
        return outcome

    def _drain(self):
        url = f"http://127.0.0.1:{self.postroad.http_port}"
        command = [self.postroad.program, "drain", "activemq", f"tcp://127.0.0.1:{self.drain_port}", "--url", url]
        if (scheduler := self.folder / self.name / "scheduler").exists():
            command += ["--scheduler-dir", scheduler]
        if "[[user]]" in self.postroad.config.read_text():
            command += ["--from-user", "operator", "--user", "operator", "--password", PASSWORD]
        environment = {**os.environ, "ACTIVEMQ_PASSWORD": PASSWORD}
        try:
            done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=DRAIN_TIMEOUT_S)
        except subprocess.TimeoutExpired:
            return "the drain does not end"
        return "ok" if done.returncode == 0 else done.stderr

    def close(self):
        self.postroad.end()
        self._stop_activemq()


def deploy(stack, driver, scenario, deployment, folder):
    """Starts the sites. ActiveMQ finds brokers of one JVM by name, so each name includes that of the run's directory."""
    sites = []
    for index in range(scenario.sites):
        is_postroad = deployment == "postroad" or (deployment == "mixed" and index in scenario.moved)
        sites.append(Site(driver, scenario, folder / f"{'ABC'[index]}{folder.name}", is_postroad))
    for index, site in reversed(list(enumerate(sites))):
        neighbours = [sites[other] for other in scenario.neighbours(index)]
        site.configure(sites[index + 1 : index + 2] if scenario.duplex else neighbours, neighbours, deployment)
        stack.callback(site.close)
        site.start()
    return sites

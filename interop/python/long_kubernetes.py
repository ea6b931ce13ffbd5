"""The commands of docs/tasks/kubernetes.md, with Helm against a real API server and controller manager."""

import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import threading

import pytest

from harness import eventually
from harness.kubernetes import NAMESPACE, Kubernetes
from harness.launcher import ROOT
from test_generated_defaults import by_chart, check

PAGE = (ROOT / "docs/tasks/kubernetes.md").read_text()
UPGRADE = "helm upgrade hamburg packaging/helm/postroad -f values.yaml"
TEMPLATE = UPGRADE.replace("upgrade", "template")
PATIENCE_S = 120


def blocks(title):
    section = PAGE.split(f"\n## {title}\n")[1].split("\n## ")[0]
    return re.findall(r"^```bash\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)


class Release:
    """The release `hamburg`, and the messages that it has confirmed."""

    def __init__(self, kubernetes):
        self.kubernetes, self.sent = kubernetes, []

    def must(self, commands):
        done = self.kubernetes.shell(commands)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def refused(self, commands, reason):
        before = self.must("helm history hamburg")
        done = self.kubernetes.shell(commands)
        assert done.returncode != 0 and reason in done.stdout, done.stdout
        assert self.must("helm history hamburg") == before

    def postroad(self, words, pod=1):
        return self.kubernetes.shell(f"kubectl exec hamburg-{pod} -- postroad {words}")

    def members(self):
        """The members that answer, by the name of their pod."""
        listed = self.postroad("member list --json")
        items = json.loads(listed.stdout)["items"] if listed.returncode == 0 else []
        return {re.search(r"hamburg-\d", it["address"])[0]: it for it in items if it["reached"]}

    def await_whole(self, count):
        """Waits until so many members vote and none is missing, then sends a message."""
        eventually(lambda: [it["role"] != "copy" for it in self.members().values()], [True] * count, PATIENCE_S)
        eventually(lambda: re.findall(r"^- .*[Mm]ember.*", self.postroad("status").stdout, re.MULTILINE), [], PATIENCE_S)
        self.sent.append(f"message-{len(self.sent)}")
        self.must(f"kubectl exec hamburg-1 -- postroad send orders {self.sent[-1]}")

    @contextlib.contextmanager
    def traffic(self):
        """Sends to the three pods in turn. Afterwards the queue must have each confirmed message once."""
        ends, confirmed = threading.Event(), []

        def send():
            for number in range(2000):
                if ends.wait(0.3):
                    return
                if self.postroad(f"send traffic m{number}", pod=number % 3).returncode == 0:
                    confirmed.append(f"m{number}")

        self.must("kubectl exec hamburg-1 -- postroad queue create traffic")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            sender = pool.submit(send)
            try:
                yield
            finally:
                ends.set()
            sender.result()
        depth = json.loads(self.postroad("queue show traffic --json").stdout)["depth"]
        received = self.postroad(f"receive traffic --count {depth}").stdout.split()
        assert confirmed and [it for it in received if it in confirmed] == confirmed

    def pods(self):
        return {it["metadata"]["name"]: it for it in self.kubernetes.call("GET", f"{NAMESPACE}/pods")["items"]}

    def is_ready(self, pod):
        return self.pods()[pod]["status"]["conditions"][0]["status"] == "True"


@pytest.fixture
def release(tmp_path):
    (tmp_path / "packaging").symlink_to(ROOT / "packaging")
    with contextlib.closing(Kubernetes(tmp_path)) as kubernetes:
        kubernetes.start()
        yield Release(kubernetes)
    for log in sorted(tmp_path.glob("hamburg-*.log")):
        print(log.name, *log.read_text().splitlines()[-15:], sep="\n")


def test_a_cluster_through_its_life(release):
    release.must(*blocks("Install"))
    release.await_whole(3)
    release.refused(f"{UPGRADE} --set tls.caKey=ca.pem", "has no key 'ca.pem'")
    release.refused(f"{UPGRADE} --set replicaCount=3", "replicaCount")
    unusual = "--set-json image.tag=20270103 --set-string 'passwordSecret=123,cluster.config=# min_voters = 3'"
    rendered = release.must(f"{TEMPLATE} {unusual}")
    assert [it for it in ('"postroad:20270103"', 'secretName: "123"', "min_voters = 2") if it not in rendered] == []
    for value in ("", "0.5", "0.7", "latest"):
        assert "compatibility" not in release.must(f"{TEMPLATE} --set-string compatibility={value},replicas=3")

    with release.traffic():
        release.must(*blocks("Change the configuration"))
        eventually(lambda: release.postroad("queue show invoices").returncode, 0, PATIENCE_S)
        release.await_whole(3)

        old = release.must("cat secrets/admin").strip()
        release.must(*blocks("Rotate the password"))
        release.await_whole(3)
    assert "login" in release.postroad(f"queue list --password {old}").stdout

    lost = release.members()["hamburg-0"]["member"]
    release.must(*blocks("Replace a lost volume"))
    eventually(lambda: release.members()["hamburg-0"]["member"] > lost, True, PATIENCE_S)
    release.await_whole(3)

    before = {pod["metadata"]["uid"] for pod in release.pods().values()}
    release.must(*blocks("Scale up"))
    release.await_whole(5)
    release.refused(f"{UPGRADE} --set replicas=3", "hamburg-3 would be deleted and still count as a member")
    release.refused(f"{UPGRADE} --set replicas=1", "can't be scaled to a single broker")
    release.refused(f"{UPGRADE} --set replicas=2", "keep at least 3")
    release.must("kubectl annotate pod hamburg-3 postroad/removed=true")
    release.refused(f"{UPGRADE} --set replicas=3", "hamburg-3 is still ready")

    remove, shrink = blocks("Scale down")
    for pod in ("hamburg-4", "hamburg-3"):
        release.must(remove.replace("NUMBER", str(release.members()[pod]["member"])).replace("POD", pod))
        eventually(lambda pod=pod: release.is_ready(pod), False)
    release.must(shrink)
    release.await_whole(3)
    eventually(lambda: {pod["metadata"]["uid"] for pod in release.pods().values()}, before)
    assert release.postroad(f"receive orders --count {len(release.sent)}").stdout.split() == release.sent


def test_a_single_broker_grows_and_confirms_nothing_alone(release):
    (install,) = blocks("Install")
    release.must(install.replace("replicas: 3", "replicas: 1"))
    release.must("kubectl exec hamburg-0 -- postroad send orders single")

    release.refused(f"{UPGRADE} --set replicas=3", "kubectl delete statefulset hamburg")
    release.kubernetes.pending = {"hamburg-1", "hamburg-2"}
    release.must(f"kubectl delete statefulset hamburg --cascade=foreground; {UPGRADE} --set replicas=3")
    eventually(lambda: "min_voters" in release.postroad("send orders alone", pod=0).stdout, True, PATIENCE_S)
    assert not release.is_ready("hamburg-0")
    release.kubernetes.pending = set()
    release.await_whole(3)
    assert release.postroad("receive orders --count 2").stdout.split() == ["single", *release.sent]


def test_the_volume_procedures_under_an_assigned_user_id(release):
    (install,), (functions,) = blocks("Install"), blocks("Run a command on a volume")
    release.must(install.replace("replicas: 3", "replicas: 3\nuserId: assigned"))
    assert not {"runAsUser", "runAsGroup", "fsGroup"} & release.pods()["hamburg-0"]["spec"]["securityContext"].keys()
    release.await_whole(3)
    release.must(functions + blocks("Back up")[0])
    release.must("kubectl exec hamburg-1 -- postroad send orders after-the-backup")
    for title in ("Restore", "Recover from the last member"):
        release.must(functions + blocks(title)[0])
        release.await_whole(3)

    release.refused(f"{UPGRADE} --set storage.size=50Gi", "Enlarge the volumes")
    before = {pod["metadata"]["uid"] for pod in release.pods().values()}
    release.must(*blocks("Enlarge the volumes"))
    assert release.must("kubectl get pvc -o jsonpath={..requests.storage}").split() == ["50Gi"] * 3 + ["100Gi"]
    assert {pod["metadata"]["uid"] for pod in release.pods().values()} == before
    assert release.postroad(f"receive orders --count {len(release.sent)}").stdout.split() == release.sent


def test_the_chart_grants_nothing_unasked(make_broker):
    helm = shutil.which("helm", path=os.environ.get("POSTROAD_KUBERNETES")) or "helm"
    check(make_broker, lambda broker: by_chart(broker, helm))

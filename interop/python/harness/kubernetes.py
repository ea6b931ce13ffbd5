"""A Kubernetes control plane on loopback, and a stand-in for the kubelet that runs each pod as a process on the image's files.

It needs root, and etcd, kube-apiserver, kube-controller-manager, kubectl and helm in the path or in `POSTROAD_KUBERNETES`.
"""

import base64
import json
import os
import pathlib
import re
import secrets
import shlex
import shutil
import ssl
import subprocess
import threading
import time
import urllib.error
import urllib.request
from typing import Any

from harness.launcher import BINARY, ROOT
from harness.ports import free_ports
from harness.waiting import eventually

type Object = dict[str, Any]

NAMESPACE = "/api/v1/namespaces/default"
# The id for a pod that names none, as OpenShift assigns it.
ASSIGNED_USER = 1000680000
MOST_PODS = 5
RESTART_DELAY_S = 2
CONTROLLERS = "statefulset,garbagecollector,pvc-protection,disruption"
# No proxy leads to loopback. The certificates are the test's own.
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl._create_unverified_context()))


class Pod:
    """One pod: a root directory with its volumes, and a process that is restarted when it exits."""

    def __init__(self, cluster: Kubernetes, manifest: Object) -> None:
        self.cluster, self.spec, self.name = cluster, manifest["spec"], manifest["metadata"]["name"]
        (self.container,) = self.spec["containers"]
        self.is_task = self.spec["restartPolicy"] == "Never"
        self.address = cluster.address_of(MOST_PODS if self.is_task else int(self.name.rpartition("-")[2]))
        self.root = cluster.folder / "pods" / self.name
        self.process: subprocess.Popen[bytes] | None = None
        self.started = 0.0
        self.is_ready: bool | None = None
        shutil.rmtree(self.root, ignore_errors=True)
        shutil.copytree(cluster.folder / "image", self.root, copy_function=os.link)
        self.write_hosts()
        self.mount("configMap")

    def write_hosts(self) -> None:
        """Gives the pods the names that their Services would. A pod's own address stands in for its loopback."""
        stem, domain = self.name.rpartition("-")[0], f"{self.spec.get('subdomain')}.default.svc"
        hosts = [f"{self.cluster.address_of(number)} {stem}-{number}.{domain}\n" for number in range(MOST_PODS)]
        hosts += [f"{self.address} {name}\n" for alias in self.spec.get("hostAliases", []) for name in alias["hostnames"]]
        if self.is_task:
            hosts.append(f"{self.cluster.address_of(0)} {stem}\n")
        (self.root / "etc/hosts").write_text("".join(hosts))

    def volumes(self, kind: str) -> list[tuple[Object, Object]]:
        """The sources of one kind, each with its mount."""
        mounts = {mount["name"]: mount for mount in self.container["volumeMounts"]}
        return [(volume[kind], mounts[volume["name"]]) for volume in self.spec["volumes"] if kind in volume]

    def mount(self, kind: str) -> None:
        """Writes the files of the ConfigMaps or Secrets. All pods share one network, so each listens on its own address only."""
        for source, mount in self.volumes(kind):
            target = self.root / mount["mountPath"].lstrip("/")
            if kind == "secret":
                files = {target / key: value for key, value in self.cluster.secret(source["secretName"]).items()}
            else:
                text = self.cluster.call("GET", f"{NAMESPACE}/configmaps/{source['name']}")["data"][mount["subPath"]]
                files = {target: text.replace("0.0.0.0", self.address).encode()}
            for path, content in files.items():
                path.parent.mkdir(parents=True, exist_ok=True)
                path.with_suffix(".new").write_bytes(content)
                path.with_suffix(".new").replace(path)

    def environment(self) -> dict[str, str]:
        """The container's variables. A Secret's bytes are passed unchanged."""
        found: dict[str, str] = {}
        for variable in self.container.get("env", []):
            source = variable.get("valueFrom", {})
            if reference := source.get("secretKeyRef"):
                value = self.cluster.secret(reference["name"])[reference["key"]].decode()
            else:
                value = self.name if "fieldRef" in source else re.sub(r"\$\((\w+)\)", lambda name: found[name[1]], variable["value"])
            found[variable["name"]] = value
        return found

    def start(self) -> None:
        """Starts the container if its volume claims exist. The script `exec` runs a command in it."""
        context = self.spec["securityContext"]
        user = context.get("runAsUser", ASSIGNED_USER)
        binds = []
        for claim, mount in self.volumes("persistentVolumeClaim"):
            path = f"{NAMESPACE}/persistentvolumeclaims/{claim['claimName']}"
            bound = self.cluster.call("PATCH", f"{path}/status", {"status": {"phase": "Bound"}})
            volume = self.cluster.folder / "volumes" / bound["metadata"]["uid"]
            volume.mkdir(parents=True, exist_ok=True)
            os.chown(volume, user, user)
            binds.append(shlex.join(["mount", "--mkdir", "--bind", str(volume), f"{self.root}{mount['mountPath']}"]))
        variables = [f"{name}={value}" for name, value in self.environment().items()]
        identity = f"--userspec={user}:{context.get('runAsGroup', 0)}"
        enter = ["env", "-i", "PATH=/usr/bin", *variables, shutil.which("chroot") or "chroot", identity]
        (self.root / "exec").write_text(f'exec {shlex.join([*enter, str(self.root)])} "$@"\n')
        command = ["sh", "-c", " && ".join([*binds, '. "$0"']), str(self.root / "exec"), "postroad", *self.container["args"]]
        self.process = self.cluster.spawn(self.name, ["unshare", "--mount", *command])
        self.started = time.monotonic()

    def probe(self) -> bool:
        """The result of the readiness probe."""
        probe = self.container["readinessProbe"]["httpGet"]
        port = next(it["containerPort"] for it in self.container["ports"] if it["name"] == probe["port"])
        try:
            OPENER.open(f"{probe['scheme'].lower()}://{self.address}:{port}{probe['path']}", timeout=6).close()
        except OSError:
            return False
        return True

    def attend(self, may_start: bool) -> None:
        """Updates the Secrets, restarts the container, and reports a change of readiness."""
        self.mount("secret")
        if self.is_task and self.process is not None:
            phase = {None: "Running", 0: "Succeeded"}.get(self.process.poll(), "Failed")
            self.cluster.call("PATCH", f"{NAMESPACE}/pods/{self.name}/status", {"status": {"phase": phase}})
            return
        is_running = self.process is not None and self.process.poll() is None
        if may_start and not is_running and time.monotonic() > self.started + RESTART_DELAY_S:
            self.start()
        is_ready = is_running and self.probe()
        if is_ready != self.is_ready:
            since = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": since}]}
            self.cluster.call("PATCH", f"{NAMESPACE}/pods/{self.name}/status", {"status": status})
            self.is_ready = is_ready

    def stop(self) -> None:
        """Ends the container in order."""
        if self.process is not None:
            self.process.terminate()
            self.process.wait(self.spec["terminationGracePeriodSeconds"])


class Kubernetes:
    """The control plane and its pods. The pods named in `pending` are not started."""

    def __init__(self, folder: pathlib.Path) -> None:
        self.folder, self.token = folder, secrets.token_hex(16)
        self.port, *self.etcd_ports = free_ports(3)
        self.pending: set[str] = set()
        self.pods: dict[str, Pod] = {}
        self.processes: list[subprocess.Popen[bytes]] = []
        self.ends = threading.Event()
        self.kubelet = threading.Thread(target=self.run_pods)
        tools = [os.environ.get("POSTROAD_KUBERNETES", ""), str(pathlib.Path(BINARY).parent), os.environ["PATH"]]
        self.environment = {"PATH": ":".join(filter(None, tools)), "HOME": str(folder), "KUBECONFIG": str(folder / "kubeconfig")}

    def address_of(self, pod: int) -> str:
        """A loopback address that no other test has, because the API server's port is reserved."""
        return f"127.{self.port // 256}.{self.port % 256}.{10 + pod}"

    def spawn(self, name: str, command: list[str]) -> subprocess.Popen[bytes]:
        """Starts a process that `close` ends."""
        with open(self.folder / f"{name}.log", "ab") as log:
            self.processes.append(subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=log, stderr=log))
        return self.processes[-1]

    def start(self) -> None:
        """Starts etcd, the API server, the controllers and the stand-in for the kubelet."""
        subprocess.run([ROOT / "packaging/image-root", BINARY, self.folder / "image"], check=True)
        subprocess.run(["openssl", "genrsa", "-out", self.folder / "accounts.key", "2048"], check=True, capture_output=True)
        (self.folder / "tokens.csv").write_text(f"{self.token},admin,admin,system:masters\n")
        (self.folder / "kubeconfig").write_text(json.dumps({
            "apiVersion": "v1", "kind": "Config", "current-context": "test",
            "clusters": [{"name": "test", "cluster": {"server": f"https://127.0.0.1:{self.port}", "insecure-skip-tls-verify": True}}],
            "users": [{"name": "test", "user": {"token": self.token}}],
            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
        }))
        etcd, peer = (f"http://127.0.0.1:{port}" for port in self.etcd_ports)
        self.spawn("etcd", [
            "etcd", "--data-dir=etcd", f"--listen-client-urls={etcd}", f"--advertise-client-urls={etcd}", f"--listen-peer-urls={peer}",
            f"--initial-advertise-peer-urls={peer}", f"--initial-cluster=default={peer}",
        ])
        self.spawn("apiserver", [
            "kube-apiserver", f"--etcd-servers={etcd}", "--bind-address=127.0.0.1", f"--secure-port={self.port}", "--cert-dir=certificates",
            "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/24",
            "--token-auth-file=tokens.csv", "--service-account-issuer=test", "--service-account-key-file=accounts.key",
            "--service-account-signing-key-file=accounts.key", "--disable-admission-plugins=ServiceAccount,PersistentVolumeClaimResize",
        ])
        eventually(lambda: self.shell("kubectl get namespace default").returncode, 0, 180)
        self.spawn("controllers", [
            "kube-controller-manager", "--kubeconfig=kubeconfig", "--secure-port=0", "--leader-elect=false", f"--controllers={CONTROLLERS}",
        ])
        self.kubelet.start()

    def call(self, method: str, path: str, patch: Object | None = None) -> Any:
        """One request to the API server."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/merge-patch+json"}
        body = None if patch is None else json.dumps(patch).encode()
        with OPENER.open(urllib.request.Request(f"https://127.0.0.1:{self.port}{path}", body, headers, method=method), timeout=60) as reply:
            return json.load(reply)

    def secret(self, name: str) -> dict[str, bytes]:
        """The keys of a Secret."""
        return {key: base64.b64decode(value) for key, value in self.call("GET", f"{NAMESPACE}/secrets/{name}")["data"].items()}

    def run_pods(self) -> None:
        """The loop of the kubelet's stand-in."""
        while not self.ends.wait(0.5):
            manifests = {pod["metadata"]["uid"]: pod for pod in self.call("GET", f"{NAMESPACE}/pods")["items"]}
            for uid in self.pods.keys() - manifests.keys():
                self.pods.pop(uid).stop()
            for uid, manifest in manifests.items():
                try:
                    pod = self.pods[uid] = self.pods.get(uid) or Pod(self, manifest)
                    pod.attend(may_start=pod.name not in self.pending)
                except urllib.error.HTTPError as error:
                    # An object was deleted meanwhile, or is not there yet.
                    if error.code != 404:
                        raise

    def shell(self, commands: str) -> subprocess.CompletedProcess[str]:
        """Runs commands as people type them. `kubectl exec` needs a kubelet, so a function stands in for it."""
        prelude = 'kubectl() { if [ "$1" = exec ]; then sh "$HOME/pods/$2/exec" "${@:4}"; else command kubectl "$@"; fi; }\n'
        return subprocess.run(
            ["bash", "-euo", "pipefail", "-c", prelude + commands], cwd=self.folder, env={**self.environment, "IMAGE": "postroad"},
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=300, check=False,
        )

    def close(self) -> None:
        """Ends all processes."""
        self.ends.set()
        if self.kubelet.is_alive():
            self.kubelet.join()
        for process in reversed(self.processes):
            process.kill()
            process.wait()

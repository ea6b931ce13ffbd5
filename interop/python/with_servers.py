"""The broker behind nginx and under Prometheus. Both must be installed: `pytest with_servers.py`."""

import contextlib
import json
import subprocess
import urllib.request

from harness import eventually
from harness.broker import ROOT
from harness.ports import free_ports


@contextlib.contextmanager
def running(*words):
    process = subprocess.Popen(words, stdin=subprocess.DEVNULL)
    try:
        yield
    finally:
        process.terminate()
        process.wait()


def fetched(url):
    """The body, or nothing while the server starts."""
    with contextlib.suppress(OSError), urllib.request.urlopen(url, timeout=10) as answer:
        return answer.read().decode()
    return ""


def test_commands_and_the_console_work_behind_the_nginx_of_the_manual(broker):
    [port], folder = free_ports(1), broker.folder
    location = (ROOT / "docs/tasks/service.md").read_text().split("```nginx")[1].split("```")[0]
    paths = "".join(f"{kind}_temp_path {folder};" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    server = f"server {{ listen 127.0.0.1:{port}; {location.replace('8161', str(broker.http_port))} }}"
    (folder / "nginx.conf").write_text(
        f"daemon off; master_process off; pid {folder}/pid; events {{}} http {{ access_log off; {paths} {server} }}"
    )
    url = f"http://127.0.0.1:{port}/postroad"
    with running("nginx", "-e", "stderr", "-c", folder / "nginx.conf"):
        eventually(lambda: 'src="console/app.js"' in fetched(f"{url}/"), True)
        assert "render(" in fetched(f"{url}/console/app.js")
        created = broker.cli("queue", "create", "jobs", "--url", url)
        assert created.returncode == 0, created.stderr
    assert broker.depth("jobs", "queues") == 0


def test_prometheus_takes_the_metrics_and_the_rules(broker):
    [port], folder = free_ports(1), broker.folder
    broker.queues("jobs")
    target = {"job_name": "postroad", "scrape_interval": "1s", "static_configs": [{"targets": [f"127.0.0.1:{broker.http_port}"]}]}
    config = {"rule_files": [str(ROOT / "packaging/monitoring/alerts.yml")], "scrape_configs": [target]}
    (folder / "prometheus.yml").write_text(json.dumps(config))
    flags = [f"--config.file={folder}/prometheus.yml", f"--storage.tsdb.path={folder}/tsdb", f"--web.listen-address=127.0.0.1:{port}"]
    with running("prometheus", *flags):
        query = f"http://127.0.0.1:{port}/api/v1/query?query=postroad_store_depth"
        eventually(lambda: '"jobs"' in fetched(query), True, within=60)
    asked = urllib.request.Request(f"{broker.api.root}/metrics", headers={"Accept": "text/plain"})
    with urllib.request.urlopen(asked) as page:
        checked = subprocess.run(["promtool", "check", "metrics"], input=page.read(), capture_output=True, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr

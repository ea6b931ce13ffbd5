"""Data that has run with authentication is served only with it, and the image never starts without it."""

import base64
import hashlib
import json
import shutil
import urllib.error
import urllib.request

import pytest

from harness import Cluster, Refused, eventually, proves
from harness.cluster import FAILOVER_S
from harness.machine import page_as_script, run_alone
from harness.rest import Rest
from test_generated_defaults import ADMIN, by_image, launch_image, must, operate, serve

LOGIN = ("admin", "secret")
APP = '[[user]]\nname = "app"\npassword = "known to app"\ngroups = ["apps"]\n'


def hash_of(password):
    salt = b"a salt for tests"
    code = hashlib.pbkdf2_hmac("sha256", password.encode(), salt, 1000)
    return ":".join(["pbkdf2-sha256:1000", *(base64.b64encode(it).decode() for it in (salt, code))])


@pytest.fixture
def secured(make_broker, monkeypatch):
    monkeypatch.setenv("POSTROAD_USER", LOGIN[0])
    monkeypatch.setenv("POSTROAD_PASSWORD", LOGIN[1])

    def make(arguments=(), users=ADMIN):
        broker = make_broker(users + APP + '[[queue]]\nname = "q"\n', arguments)
        broker.api.login, broker.credentials = LOGIN, {"user": LOGIN[0], "password": LOGIN[1]}
        return broker

    return make


def anonymous_status(broker):
    return Rest(broker.http_port).call("GET", "queues").status


@pytest.mark.parametrize("how", [["--instead"], ["--beside", "A"]], ids=["instead", "beside"])
@pytest.mark.parametrize("is_recorded", [True, False], ids=["recorded", "backup of 0.7"])
@pytest.mark.parametrize("has_logins", [True, False], ids=["secured", "open"])
def test_a_restored_backup_needs_logins_if_the_original_did(secured, make_broker, how, is_recorded, has_logins):
    broker = secured() if has_logins else make_broker()
    must(broker.cli("backup", str(broker.folder / "backups")))
    broker.end()
    if not is_recorded:
        [file] = broker.folder.glob("backups/*/backup.json")
        file.write_text(json.dumps({key: value for key, value in json.loads(file.read_text()).items() if key != "secured"}))
    must(broker.cli("restore", str(broker.folder / "backups"), *how, "--data-dir", str(broker.data)))
    assert serve(broker) != has_logins
    proves("AU-20")


@pytest.mark.parametrize("setting, flags", [('[security]\nmode = "open"\n', []), ("", ["--without-logins"])], ids=["mode", "flag"])
def test_a_file_without_users_opens_secured_data_only_on_purpose(secured, setting, flags):
    broker = secured()
    broker.stop()
    (broker.folder / "users").mkdir()
    for text in ("", 'include = ["users/*.toml"]\n', "[security]\nallow_open_remote = true\n"):
        broker.config.write_text(f'{text}[broker]\nname = "A"\n')
        assert not serve(broker, "--config", broker.config) and "defines no users" in broker.tail(1)
    broker.configure(setting)
    assert serve(broker, "--config", broker.config, *flags) and anonymous_status(broker) == 200
    proves("AU-20")


def refusal_of_a_send(broker):
    try:
        with broker.connect() as client:
            client.sender("q").send("x")
    except Refused as refused:
        return refused.reason
    return None


@pytest.mark.parametrize("admin", [ADMIN, f'[[user]]\nname = "admin"\npassword_hash = "{hash_of(LOGIN[1])}"\n'], ids=["password", "hash"])
def test_the_first_member_on_an_empty_disk_confirms_nothing_once_the_others_call(secured, admin):
    cluster = Cluster(lambda words: secured(words, admin))
    first = cluster.members[0]
    first.kill()
    shutil.rmtree(first.data)
    first.start()
    eventually(lambda: refusal_of_a_send(first), "DISK_FULL", FAILOVER_S)
    for member in cluster.members[1:]:
        member.kill()
    assert refusal_of_a_send(first) == "DISK_FULL"


def test_only_the_password_of_an_administrator_proves_a_member(secured):
    broker = secured()

    def call(proof):
        info = json.dumps({"address": "", "version": "0.8.0", "formats": [1, 1], "secure": True})
        headers = {"postroad-info": info, "postroad-proof": base64.b64encode(json.dumps(proof).encode()).decode()}
        with pytest.raises(urllib.error.HTTPError) as refused:
            urllib.request.urlopen(urllib.request.Request(f"{broker.api.root}/cluster/packets", headers=headers), timeout=30)
        refused.value.close()
        return refusal_of_a_send(broker)

    endless = hash_of("guess").replace(":1000:", ":4000000000:")
    for wrong in ([], {"admin": ""}, {"admin": endless}, {"admin": hash_of("guess")}, {"app": hash_of("known to app")}):
        assert call(wrong) is None, wrong
    assert call({"admin": hash_of(LOGIN[1])}) == "DISK_FULL"


def test_a_broker_that_could_not_recognise_its_members_founds_no_cluster(secured):
    first = secured()
    first.api.must("PUT", "users", "made", body={"password": "made", "groups": ["admin"]})
    first.configure(APP)
    first.restart()
    second = secured()
    second.end()
    assert not serve(second, "--config", second.config, "--join", f"http://made:made@127.0.0.1:{first.http_port}")
    assert "[cluster] advertise" in second.tail(1)


def test_the_image_secures_an_open_volume_and_keeps_its_password(make_broker):
    broker = make_broker(start=False)
    assert launch_image(broker, "--allow-open-remote")
    must(broker.cli("send", "q", "kept"))
    broker.stop()
    by_image(broker)
    login = broker.api.login
    assert "user admin-password" in broker.tail() and login[1] not in broker.tail(10_000)
    assert (broker.data / "secrets/admin").stat().st_mode & 0o077 == 0
    broker.kill()
    assert not launch_image(broker, "--allow-open-remote")
    by_image(broker)
    assert broker.api.login == login and must(operate(broker, "receive", "q", "--count", "1")).strip() == "kept"
    proves("CFG-9")


def test_a_generated_password_that_was_replaced_does_not_return(make_broker):
    broker = make_broker(start=False)
    by_image(broker)
    first = broker.api.login
    broker.stop()
    assert launch_image(broker, POSTROAD_ADMIN_USER="admin", POSTROAD_ADMIN_PASSWORD="chosen")
    broker.stop()
    by_image(broker)
    assert broker.api.login != first


def test_the_image_generates_no_password_in_place_of_a_forgotten_file(secured):
    broker = secured()
    broker.stop()
    assert not launch_image(broker) and f"--config {broker.config}" in broker.tail(1)


def test_the_image_joins_a_cluster_only_with_a_given_password(make_broker):
    first, second = make_broker(start=False), make_broker(start=False)
    by_image(first)
    join = ["--join", first.api.root]
    assert not launch_image(second, *join) and "POSTROAD_ADMIN_PASSWORD" in second.tail()
    assert launch_image(second, *join, POSTROAD_ADMIN_USER="admin", POSTROAD_ADMIN_PASSWORD=first.api.login[1]), second.tail()
    second.api.login = first.api.login
    eventually(lambda: second.api.call("GET", "members").status, 200, FAILOVER_S)
    assert anonymous_status(second) == 401


def test_dev_leaves_loopback_only_when_told(tmp_path):
    page = """```sh
if postroad dev --temp --listen http://0.0.0.0:8161; then exit 1; fi
postroad dev --temp --allow-open-remote --listen amqp://0.0.0.0:5672 --listen http://0.0.0.0:8161 &
postroad send orders x
```"""
    answer = run_alone(["bash", "-c", page_as_script(page)], tmp_path)
    assert answer.returncode == 0, answer.stdout

"""The manual's settings for Active Directory, against a Samba domain controller that serves only LDAP, on loopback."""

import os
import re
import socket
import subprocess

import pytest

from harness import eventually
from harness.broker import ROOT
from harness.rest import Rest

# Samba's LDAP port is fixed, so it gets a loopback address of its own.
HOST = f"127.89.{os.getpid() >> 8 & 255}.{os.getpid() % 250 + 2}"
PASSWORD = "A-password-of-this-test-1"


def listens(samba):
    assert samba.poll() is None, "Samba has ended"
    with socket.socket() as probe:
        return probe.connect_ex((HOST, 389)) == 0


@pytest.fixture(scope="module")
def domain(tmp_path_factory):
    assert os.geteuid() == 0, "Samba needs root"
    socket.create_server((HOST, 389)).close()
    folder = tmp_path_factory.mktemp("ad")
    config = folder / "etc" / "smb.conf"
    config.parent.mkdir()
    config.touch()

    def tool(*arguments):
        done = subprocess.run(["samba-tool", *arguments, f"--configfile={config}"], capture_output=True, text=True)
        assert done.returncode == 0, done.stderr[-2000:]

    options = [f"interfaces={HOST}/8", "bind interfaces only=yes", "server services=ldap", "tls enabled=no"]
    options += ["ldap server require strong auth=no", f"pid directory={folder}", f"ncalrpc dir={folder}/rpc", f"log file={folder}/log"]
    options += ["vfs objects=acl_xattr xattr_tdb", f"xattr_tdb:file={folder}/xattr.tdb"]
    options = [f"--option={option}" for option in options]
    names = ["--realm=CORP.EXAMPLE", "--domain=CORP", "--host-name=dc", f"--host-ip={HOST}", "--dns-backend=NONE"]
    tool("domain", "provision", f"--targetdir={folder}", *names, *options)
    for user in ("postroad", "ann", "olga"):
        tool("user", "create", user, PASSWORD)
    for group, member in {"Team": "ann", "Contractors": "Team", "Ops": "olga", "Broker Admins": "Ops"}.items():
        tool("group", "add", group)
        tool("group", "addmembers", group, member)
    command = ["/usr/sbin/samba", "--interactive", "--model=single", f"--configfile={config}", *options]
    with subprocess.Popen(command, stdin=subprocess.PIPE) as samba:
        try:
            eventually(lambda: listens(samba))
            yield
        finally:
            samba.kill()


@pytest.mark.parametrize("resolve", ["true", "false"])
def test_nested_and_primary_groups(domain, make_broker, monkeypatch, resolve):
    monkeypatch.setenv("LDAP_PASSWORD", PASSWORD)
    recipe = re.search(r"### Active Directory\n```toml\n(.*?)```", (ROOT / "docs/tasks/company-logins.md").read_text(), re.S)[1]
    recipe, replaced = re.subn(r"url = .*", f'url = "ldap://{HOST}"\nstart_tls = false\ntimeout = "25s"', recipe)
    assert replaced == 1
    root = '[[user]]\nname = "root"\ngroups = ["admin"]\npassword = "r"\n'
    broker = make_broker(root + recipe.replace("groups = true", f"groups = {resolve}"))
    broker.api.login = ("root", "r")

    def ask(user, *path):
        api = Rest(broker.http_port)
        api.login = (user, PASSWORD)
        return api.call("GET", *path)

    granted = 200 if resolve == "true" else 403
    assert {ask(name, "session").body["user"] for name in ("ann", "ANN", "ann@corp.example")} == {"ldap:ann"}
    assert [ask(user, "users").status for user in ("olga", "ann")] == [granted, 403]
    broker.api.must("PUT", "authorities", "all", body={"who": "anyone", "allow": ["view"]})
    for group in ("contractors", "Domain Users"):
        broker.api.must("PUT", "authorities", "e", body={"who": f"group:{group}", "queue": "DLQ", "deny": ["view"], "allow": ["browse"]})
        assert [ask("ann", "queues", "DLQ", *rest).status for rest in ([], ["browse"])] == [403, granted], group

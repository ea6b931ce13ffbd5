"""An LDAP directory: Debian's slapd on loopback, with a folder, a certificate and entries of its own."""

import base64
import pathlib
import shutil
import socket
import subprocess

from harness.ports import free_ports
from harness.waiting import eventually, freeze

SLAPD = shutil.which("slapd") or "/usr/sbin/slapd"
PEOPLE, GROUPS = "ou=people,dc=example", "ou=groups,dc=example"
SEARCHER, SEARCHER_PASSWORD = "cn=broker,dc=example", "the searcher's secret"

# It takes a bind without a password for an anonymous one, as Active Directory does. Only those who have bound may read.
CONFIGURATION = """
include /etc/ldap/schema/core.schema
include /etc/ldap/schema/cosine.schema
modulepath /usr/lib/ldap
moduleload back_mdb
allow bind_anon_dn
TLSCertificateFile server.pem
TLSCertificateKeyFile server.key
sizelimit size.soft=500 size.hard=500 size.prtotal=unlimited
database mdb
dbnosync
suffix dc=example
directory entries
access to attrs=userPassword by anonymous auth
access to * by users read by anonymous auth
"""
CERTIFICATES = """
new="openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
$new -subj /CN=directory -keyout ca.key -out ca.pem
$new -subj /CN=stranger -keyout stranger.key -out stranger.pem
$new -subj /CN=server -keyout server.key -out server.pem -CA ca.pem -CAkey ca.key \
    -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
"""


def password_of(user):
    return f"directory secret {user.encode().hex()}"


def _dn(user):
    if user.startswith("group:"):
        return f"cn={user.removeprefix('group:')},{GROUPS}"
    return "uid=" + "".join(f"\\{byte:02x}" for byte in user.encode()) + f",{PEOPLE}"


def _entry(dn, *attributes):
    return "".join(f"{name}:: {base64.b64encode(value.encode()).decode()}\n" for name, value in [("dn", dn), *attributes]) + "\n"


class Directory:
    """`groups` names the members of each group. They are users, with `password_of` their name, or `group:NAME`."""

    def __init__(self, folder, groups):
        self.folder = pathlib.Path(folder)
        self.port, self.tls_port = free_ports(2)
        self.url, self.tls_url = f"ldap://127.0.0.1:{self.port}", f"ldaps://127.0.0.1:{self.tls_port}"
        self.process = None
        (self.folder / "slapd.conf").write_text(CONFIGURATION)
        subprocess.run(["sh", "-ec", CERTIFICATES], cwd=self.folder, check=True, capture_output=True)
        self.fill(groups)

    def fill(self, groups):
        """Replace all entries, and start."""
        self.end()
        shutil.rmtree(self.folder / "entries", ignore_errors=True)
        (self.folder / "entries").mkdir()
        has_password = ("objectClass", "simpleSecurityObject")
        entries = [
            _entry("dc=example", ("objectClass", "domain")),
            *(_entry(dn, ("objectClass", "organizationalUnit")) for dn in (PEOPLE, GROUPS)),
            _entry(SEARCHER, ("objectClass", "organizationalRole"), has_password, ("userPassword", SEARCHER_PASSWORD)),
        ]
        for user in sorted({user for members in groups.values() for user in members if not user.startswith("group:")}):
            entries.append(_entry(_dn(user), ("objectClass", "account"), has_password, ("userPassword", password_of(user))))
        for group, members in groups.items():
            entries.append(_entry(f"cn={group},{GROUPS}", ("objectClass", "groupOfNames"), *(("member", _dn(user)) for user in members)))
        added = subprocess.run(
            [SLAPD, "-T", "add", "-f", "slapd.conf"], cwd=self.folder, input="".join(entries), text=True, capture_output=True
        )
        assert added.returncode == 0, added.stderr
        self.start()

    def start(self):
        # With -d it stays in the foreground.
        self.process = subprocess.Popen([SLAPD, "-d", "0", "-f", "slapd.conf", "-h", f"{self.url} {self.tls_url}"], cwd=self.folder)
        eventually(self._listens)

    def _listens(self):
        assert self.process.poll() is None, "slapd has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", self.tls_port)) == 0

    def hang(self):
        """It takes connections, and answers nothing."""
        freeze(self.process)

    def end(self):
        if self.process is not None:
            self.process.kill()
            self.process.wait()

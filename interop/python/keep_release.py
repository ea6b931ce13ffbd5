"""Keeps what the built program stores, and the names in its manual, for `test_release_promises.py`: `python keep_release.py COMMIT`.

Do that for each release, and never again afterwards.
"""

import pathlib
import sys
import tarfile
import tempfile
import types

from conftest import brokers_in
from harness import Cluster, eventually, offers, sites, sites_0_3, sites_0_4, sites_0_5, sites_0_6, sites_0_7
from harness import kept as archives
from harness.standby import must


def pack(folder, name, archive):
    with tarfile.open(archive, "x:gz") as packed:
        packed.add(folder, name)


def keep_names(_, kept):
    with open(kept / "names.txt", "x") as file:
        file.writelines(f"{name}\n" for name in sorted(set(offers.documented())))


def keep_pair(module, make_broker, kept):
    """Keep the first site of a module as a crash leaves it and as a backup, and the second one after an orderly stop."""
    first, second = (broker.start() for broker in module.make_sites(make_broker))
    module.define(first, second)
    assert second.stop() == 0
    module.fill(first)
    assert first.cli("backup", str(first.folder / "backups")).returncode == 0
    first.kill()
    pack(first.data, "data", kept / f"{first.name.lower()}-killed.tar.gz")
    pack(first.folder / "backups", "backups", kept / f"{first.name.lower()}-backup.tar.gz")
    pack(second.data, "data", kept / f"{second.name.lower()}-stopped.tar.gz")


def keep_sites(make_broker, kept):
    for module in (sites, sites_0_3, sites_0_4):
        keep_pair(module, make_broker, kept)


def keep_secured(make_broker, kept):
    site = sites_0_5.make_site(make_broker)
    sites_0_5.fill(site)
    must(site, "backup", str(site.folder / "backups"), "--user", "admin", "--password", sites_0_5.PASSWORD)
    site.kill()
    pack(site.data, "data", kept / "g-killed.tar.gz")
    pack(site.folder / "backups", "backups", kept / "g-backup.tar.gz")


def keep_balanced(make_broker, kept):
    site, peer = sites_0_6.make_sites(make_broker)
    sites_0_6.fill(site, peer)
    must(site, "backup", str(site.folder / "backups"), "--user", "admin", "--password", sites_0_5.PASSWORD)
    site.kill()
    pack(site.data, "data", kept / "h-killed.tar.gz")
    pack(site.folder / "backups", "backups", kept / "h-backup.tar.gz")
    pack(peer.data, "data", kept / "i-stopped.tar.gz")


def keep_level_5(make_broker, kept):
    site = sites_0_7.make_site(make_broker)
    sites_0_7.fill(site)
    must(site, "queue", "export", "orders", str(kept / "j-messages.jsonl"))
    exported = must(site, "config", "export").replace(str(site.data), "data")
    (kept / "j-configuration.toml").write_text(archives.without_ports(exported, [site]))
    must(site, "backup", str(site.folder / "backups"))
    site.kill()
    pack(site.data, "data", kept / "j-killed.tar.gz")
    pack(site.folder / "backups", "backups", kept / "j-backup.tar.gz")


def keep_held(make_broker, kept):
    brokers = sites_0_7.hold_publication(make_broker)
    for broker in brokers:
        broker.kill()
    archives.pack(brokers, kept / "held.tar.gz")


def keep_cluster(make_broker, kept):
    members = sites.make_members(make_broker)
    for member in members:
        member.arguments = [] if member is members[0] else ["--join", members[0].api.root]
        member.start()
    cluster = Cluster(None, members)
    leader = cluster.leader()
    leader.queues("jobs", type="persistent")
    leader.connect().sender("jobs").send_all([f"{number:<50000}" for number in range(30)])
    cluster.await_whole()
    for member in members:
        member.kill()
    for number, member in enumerate(members, 1):
        pack(member.data, "data", kept / f"member-{number}.tar.gz")


def keep_standby(make_broker, kept):
    """Keep two sites after a planned switch, as a crash leaves them."""
    east, west = sites_0_4.make_standby(make_broker)
    west.arguments = ["--join", east.api.root]
    east.start()
    west.start()
    sites_0_4.await_roles(east, east="active", west="standby")
    must(east, "send", "jobs", "at east")
    eventually(lambda: east.cli("site", "switch", "west").returncode, 0)
    sites_0_4.await_roles(west, east="standby", west="active")
    must(west, "send", "jobs", "at west")
    for member in (east, west):
        member.kill()
    pack(east.data, "data", kept / "east.tar.gz")
    pack(west.data, "data", kept / "west.tar.gz")


if __name__ == "__main__":
    kept = archives.RELEASES / sys.argv[1]
    kept.mkdir(exist_ok=True)
    for keep in [keep_names, keep_sites, keep_secured, keep_balanced, keep_level_5, keep_held, keep_cluster, keep_standby]:
        with tempfile.TemporaryDirectory() as folder, brokers_in(pathlib.Path(folder), types.SimpleNamespace()) as make_broker:
            keep(make_broker, kept)

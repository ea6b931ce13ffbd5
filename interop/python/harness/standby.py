"""A cluster at the sites east and west. Each member is reached over a line that a test can cut."""

import json
import shutil
import urllib.error

from harness.line import Line
from harness.waiting import eventually

QUEUE = '[[queue]]\nname = "q"\n'


def sites_at(member):
    """The sites as a member lists them, by name; none while it does not respond."""
    try:
        answer = member.api.raw("GET", "/api/v1/sites")
    except (urllib.error.URLError, ConnectionError, TimeoutError):
        return {}
    return {site["name"]: site for site in answer.body["items"]} if answer.status == 200 else {}


def must(member, *words):
    """The output of a command that must succeed."""
    done = member.cli(*words)
    assert done.returncode == 0, done.stderr
    return done.stdout


def lost_at(replaced, successor, *words):
    """The result of `site lost` for a member's directory, once the successor's cluster has a leader.

    All lines run in the test's process, so a pause of that process can cause an election. A refused command has exported nothing.
    """
    attempts = []

    def refusals():
        attempts.append(successor.cli("site", "lost", str(replaced.data), "--json", *words))
        return [code for code in ("NO_QUORUM", "UNAVAILABLE") if f"[{code}]" in attempts[-1].stderr]

    eventually(refusals, [])
    assert attempts[-1].returncode == 0, attempts[-1].stderr
    return json.loads(attempts[-1].stdout)


class TwoSites:
    """East is active at first. `each` is the number of members at a site, or a pair of such numbers."""

    def __init__(self, make_broker, each=1, cluster="", config=QUEUE, delay_s=0.0, login=None):
        self.config, self.lines = config, {}
        sizes = zip(("east", "west"), each if isinstance(each, tuple) else (each, each), strict=True)
        self.members = {site: [make_broker(start=False) for _ in range(size)] for site, size in sizes}
        for site, members in self.members.items():
            for member in members:
                member.site, member.api.login = site, login
                self.lines[member] = Line(member.http_port, delay_s=delay_s)
        self.configure(cluster)
        first, *others = self.all()
        first.start()
        for member in others:
            member.arguments = ["--join", first.api.root]
            member.launch()
        self.await_whole("east")

    def all(self):
        return [*self.members["east"], *self.members["west"]]

    def configure(self, cluster):
        """Write all files, with these further keys of [cluster]."""
        for member, line in self.lines.items():
            member.configure(f'{self.config}\n[cluster]\nsite = "{member.site}"\nadvertise = "127.0.0.1:{line.port}"\n{cluster}')
            member.config.write_text(member.config.read_text().replace('"8MiB"', '"1MiB"\ncheckpoint_every = "1MiB"'))

    def await_whole(self, active):
        """Wait until exactly the members of this site vote, and all have everything."""
        member = self.members[active][0]

        def listed():
            sites = sites_at(member)
            if sites[active]["role"] != "active":
                return sites
            members = member.api.raw("GET", "/api/v1/members").body["items"]
            return sorted((it["site"], it["role"] != "copy") for it in members if it["reached"] and it["behind"] == 0)

        eventually(listed, sorted((it.site, it.site == active) for it in self.all()), 60)
        for it in self.all():
            it.await_ready()

    def cut(self):
        for line in self.lines.values():
            line.down()

    def mend(self):
        for line in self.lines.values():
            line.up()

    def rejoin(self, member, successor):
        """A replaced member joins with an empty directory."""
        shutil.rmtree(member.data)
        member.arguments = ["--join", successor.api.root]
        member.launch()

    def close(self):
        for line in self.lines.values():
            line.close()

"""A cluster: one broker on three members, each a process with a folder and ports of its own."""

import shutil
import urllib.error

from harness.waiting import eventually

FAILOVER_S = 30.0


class Cluster:
    """The first member is a broker of its own that the two others join."""

    def __init__(self, make_member, members=None):
        self.members = members or [make_member([])]
        while len(self.members) < 3:
            self.members.append(make_member(["--join", self.members[0].api.root]))
        self.await_whole()

    def await_whole(self):
        """Waits until all three vote and have everything."""
        def roles():
            return sorted(m["role"] for m in self.listed() if m["reached"] and m["behind"] == 0)

        eventually(roles, ["leader", "voter", "voter"], FAILOVER_S)

    def shown(self, member):
        """A member's line in the list."""
        return next((m for m in self.listed() if m["address"] == member.api.root), {})

    def replace(self, member):
        """A member that does not run loses its disk, and joins anew."""
        shutil.rmtree(member.data)
        member.arguments = ["--join", self.leader().api.root]
        self.come_back(member)

    def listed(self):
        """The members, as the first that answers lists them."""
        for member in self.members:
            try:
                answer = member.api.raw("GET", "/api/v1/members")
            except (urllib.error.URLError, ConnectionError, TimeoutError):
                continue
            if answer.status == 200:
                return answer.body["items"]
        return []

    def leader(self):
        """The member that leads."""
        def look():
            urls = [m["address"] for m in self.listed() if m["role"] == "leader" and m["reached"]]
            found.extend(m for m in self.members if m.api.root in urls)
            return bool(found)

        found = []
        eventually(look, True, FAILOVER_S)
        return found[-1]

    def followers(self):
        """The members that don't lead."""
        leader = self.leader()
        return [member for member in self.members if member is not leader]

    def kill_leader(self):
        """Ends the leader as a power cut would, and waits until another member leads. Gives the one that was killed."""
        killed = self.leader()
        killed.kill()
        eventually(lambda: self.leader() is not killed and self.leader().ready(), True, FAILOVER_S)
        eventually(lambda: all(m.api.raw("GET", "/api/v1/members").status == 200 for m in self.members if m.process.poll() is None))
        return killed

    def hand_over(self, member):
        """Lets a member lead. The request goes through that member itself."""
        self.await_whole()
        eventually(lambda: member.api.call("POST", "members", self.shown(member).get("member"), "lead").status, 200, FAILOVER_S)
        eventually(lambda: self.leader() is member, True, FAILOVER_S)
        self.await_whole()

    def come_back(self, member):
        """Starts a member again, and waits until it has everything."""
        member.start()
        self.await_whole()

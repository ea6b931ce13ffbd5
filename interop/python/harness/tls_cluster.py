"""Three members on this machine that use TLS among themselves. Their listeners for clients have none."""

from collections.abc import Callable

from harness.broker import Broker
from harness.ports import free_ports
from harness.waiting import eventually


def start_tls_cluster(make_member: Callable[[], Broker], login: tuple[str, str] | None = None) -> list[Broker]:
    """`make_member` returns a broker that has not started. Returns the members, the leader first."""
    members = [make_member() for _ in range(3)]
    ports = free_ports(3)
    members[0].cli("init", members[0].folder / "unused.toml").check_returncode()
    tls = members[0].folder / "tls"
    credentials = f"{':'.join(login)}@" if login else ""
    for member, port in zip(members, ports, strict=True):
        with member.config.open("a") as file:
            file.write(f'[tls]\ncertificate = "{tls}/broker.pem"\nkey = "{tls}/broker.key"\nca = "{tls}/ca.pem"\n')
            file.write(f'[[listener]]\nprotocol = "http"\naddress = "127.0.0.1:{port}"\ntls = true\n')
        if member is not members[0]:
            member.arguments = ["--join", f"https://{credentials}127.0.0.1:{ports[0]}"]
        member.api.login = login
        member.launch()
        # The founder hashes each user's password.
        eventually(member.ready, within=300)
    await_roles(members[0], ["leader", "voter", "voter"])
    return members


def await_roles(member: Broker, expected: list[str]) -> None:
    """Waits until the reachable members have these roles, in the order in which they joined."""
    eventually(lambda: [row["role"] for row in member.api.call("GET", "members").body["items"] if row["reached"]], expected)

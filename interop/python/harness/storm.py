"""Many MQTT 3.1.1 logins at once, without a thread for each."""

import resource

from harness.packets import sized, text

ACCEPTED = b"\x20\2\0\0"


def connect_packet(client_id: str, *login: str) -> bytes:
    """A clean session without a keep-alive. `login` is nothing, or a user and a password."""
    flags = b"\xc2" if login else b"\2"
    return b"\x10" + sized(text("MQTT") + b"\4" + flags + b"\0\0" + b"".join(map(text, [client_id, *login])))


def allow_many_sockets() -> None:
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))

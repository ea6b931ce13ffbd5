"""Users for configuration files, whose password hash is quick to check."""

import base64
import hashlib

PASSWORD = "secret-word"
SALT = b"a salt for tests"


def user(name: str, group: str = "admin") -> str:
    """The table of a user with `PASSWORD`."""
    parts = (SALT, hashlib.pbkdf2_hmac("sha256", PASSWORD.encode(), SALT, 10))
    hashed = ":".join(base64.b64encode(part).decode() for part in parts)
    return f'[[user]]\nname = "{name}"\npassword_hash = "pbkdf2-sha256:10:{hashed}"\ngroups = ["{group}"]\n'

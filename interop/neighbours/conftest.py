import contextlib

import pytest
from sites import Programs


@pytest.fixture
def at():
    """Connects a program to a broker."""
    with Programs() as programs:
        yield programs


@pytest.fixture
def stack():
    with contextlib.ExitStack() as ends:
        yield ends

"""Fixtures that choose the client's transport.

The tests' process runs the server's code, so it has the C core like Watchword's own processes (tests/conftest.py).
"""

import pytest

from watchword.transport import choice

H2, CORE = "h2", "core"
only_h2 = pytest.mark.parametrize("transport", [H2], indirect=True)


def _choose(patch, name):
    patch.setattr(choice, "_is_own_process", name == CORE)
    patch.delenv(choice.CORE_VARIABLE, raising=False)


@pytest.fixture(params=[H2, CORE])
def transport(request, monkeypatch):
    """Runs a test with each transport."""
    _choose(monkeypatch, request.param)
    return request.param


@pytest.fixture(autouse=True, scope="module")
def as_users_program():
    """For folders whose nodes and services are other processes: a client in the test stands for a user's program."""
    with pytest.MonkeyPatch.context() as patch:
        _choose(patch, H2)
        yield

import os
from collections.abc import Iterator

import pytest

from tests.install.machines import Lab
from tests.support.client.transports import as_users_program

__all__ = ["as_users_program"]  # fixtures

# `make test-site` and `make test-kubernetes` run these, by naming their folders.
collect_ignore = ["site", "kubernetes"]


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """The network on which the tests of one file share their machines.

    With WATCHWORD_KEEP_MACHINES=1 the machines keep running afterward, so that a failure can be examined.
    """
    if os.geteuid() != 0:
        pytest.skip("machine: only root can start machines")
    lab = Lab(tmp_path_factory.mktemp("lab"))
    yield lab
    if os.environ.get("WATCHWORD_KEEP_MACHINES"):
        print(f"the machines still run; see: python -m tests.install {lab.folder}")  # noqa: T201
    else:
        lab.remove()

"""One organization for all tests of a module."""

import pytest

from tests.support.sso.organization import running


@pytest.fixture(scope="module")
def organization(tmp_path_factory):
    with running(tmp_path_factory.mktemp("sso")) as organization:
        yield organization

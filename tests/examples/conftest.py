"""The examples and the libraries, each built once."""

from functools import cache

import pytest

from tests.examples.programs import go_example, node_example
from tests.support.client.fake_cluster import authority, fake_cluster
from tests.support.client.libraries import LANGUAGES, Library
from tests.support.client.transports import as_users_program
from tests.support.end_to_end.fixtures import start
from tests.support.haproxy import proxy

__all__ = ["as_users_program", "authority", "fake_cluster", "proxy", "start"]  # fixtures


@pytest.fixture(scope="session")
def node(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    return node_example(tmp_path_factory.mktemp("node"))


@pytest.fixture(scope="session")
def go(tmp_path_factory: pytest.TempPathFactory) -> list[str]:
    return go_example(tmp_path_factory.mktemp("go"))


@pytest.fixture(params=["node", "go"])
def example(request: pytest.FixtureRequest) -> list[str]:
    command: list[str] = request.getfixturevalue(request.param)
    return command


@pytest.fixture(scope="session")
def built(tmp_path_factory: pytest.TempPathFactory):
    return cache(lambda language: Library(language, tmp_path_factory.mktemp(language)))


@pytest.fixture(params=LANGUAGES)
def library(request: pytest.FixtureRequest, built):
    return built(request.param)

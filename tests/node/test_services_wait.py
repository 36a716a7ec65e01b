"""A starting container waits for its services before it is ready: only if it has some, only briefly, and only once."""

from pathlib import Path

import pytest

from cluster.node.services_wait import WAIT_S, ServicesWait
from tests.support.state.applications import Desk
from tests.support.state.site import Site


@pytest.fixture
def mark(tmp_path: Path) -> Path:
    (tmp_path / "starting").touch()
    return tmp_path / "starting"


def test_the_wait_ends_with_the_mark_and_never_begins_again(mark: Path) -> None:
    state = Desk().state
    wait = ServicesWait(mark, "new")
    wait.update(state, 0)
    assert not wait.is_over
    mark.unlink()
    wait.update(state, 1)
    assert wait.is_over
    mark.touch()
    wait.update(state, 2)
    assert wait.is_over


def test_the_wait_is_limited_from_the_moment_at_which_the_node_serves(mark: Path) -> None:
    state = Desk().state
    wait = ServicesWait(mark, "new")
    wait.update(state, 1000)
    wait.update(state, 1000 + WAIT_S - 1)
    assert not wait.is_over
    wait.update(state, 1000 + WAIT_S)
    assert wait.is_over


def test_a_site_without_listening_services_and_an_installed_machine_do_not_wait(mark: Path) -> None:
    wait = ServicesWait(mark, "new")
    wait.update(Site().state, 0)
    assert wait.is_over
    assert ServicesWait(None, "new").is_over

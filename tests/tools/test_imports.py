"""What a program imports decides how long its start takes, and how much memory it keeps."""

import os
import re
import subprocess
import sys
from collections.abc import Callable

import typer

from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import Cluster
from tools.main import application

__all__ = ["start"]  # fixtures


def imported(*words: str, code: int, profile: str = "") -> set[str]:
    """The modules that a new process has loaded for this command."""
    done = subprocess.run(
        [sys.executable, "-P", "-v", "-m", "tools.main", *words],
        env={**os.environ, "WATCHWORD_PROFILE": profile},
        capture_output=True,
        text=True,
        check=False,
        timeout=100,
    )
    assert done.returncode == code, done.stdout
    return set(re.findall(r"^import '([\w.]+)'", done.stderr, re.MULTILINE))


def test_status_imports_no_other_library_than_a_list_of_users(start: Callable[..., Cluster]) -> None:
    profile = str(start("--nodes", "1").directory / "client.toml")
    users, status = (imported(*words, code=0, profile=profile) for words in (("user", "list"), ("status",)))
    packages = {name.partition(".")[0] for name in status - users} - sys.stdlib_module_names
    assert packages <= {"agent", "cluster", "connectors", "datastore", "frontends", "tools", "watchword"}
    assert len(status) < 1.1 * len(users)
    assert {"grpc", "httpx", "sansldap", "structlog", "phonenumbers", "frontends"} & users == {"grpc"}


def test_a_service_does_not_import_what_its_libraries_offer_for_terminals() -> None:
    modules = imported("radius", "--config", "missing.toml", code=2)
    assert {"httpx", "structlog", "click", "pygments", "rich.text"} & modules == {"httpx", "structlog"}


def test_commands_do_not_pile_up_in_a_process_that_runs_many() -> None:
    def count(app: typer.Typer | None) -> int:
        assert app is not None
        return len(app.registered_commands) + sum(count(each.typer_instance) for each in app.registered_groups)

    assert count(application()) == count(application())

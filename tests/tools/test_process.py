"""The command as a process: exit codes, streams and help. Where a shell starts it, it is the installed one."""

import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.client.fake_cluster import FakeCluster
from tests.tools.process import watchword
from tools.main import application
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication

INSTALLED = Path(sys.executable).with_name("watchword")


@pytest.mark.parametrize(
    ("decision", "code", "words"),
    [
        (authentication.DECISION_ACCEPT, 0, "ACCEPT\n"),
        (authentication.DECISION_REJECT, 1, "REJECT\n"),
        (authentication.DECISION_UNSPECIFIED, 1, "REJECT\n"),
    ],
)
def test_verify(fake_cluster: FakeCluster, decision: authentication.Decision.ValueType, code: int, words: str) -> None:
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [authentication.VerifyResponse(decision=decision)]
    done = watchword("verify", "alice", stdin="123456\n", WATCHWORD_PROFILE=str(fake_cluster.profile_path()))
    assert (done.returncode, done.stdout, done.stderr) == (code, words, "")


def test_no_node_can_be_reached(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    path = str(fake_cluster.profile_path())
    node.stop()
    done = watchword("verify", "alice", "-", "--timeout", "0.3", "--profile", path, stdin="123456\n")
    assert (done.returncode, done.stdout) == (3, "")
    assert done.stderr.count("\n") == 1
    assert "no connection" in done.stderr


def test_a_missing_profile(tmp_path: Path) -> None:
    done = watchword("status", WATCHWORD_PROFILE=str(tmp_path / "client.toml"))
    assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1)


@pytest.mark.parametrize("unbuffered", ["", "1"])
def test_verify_with_a_closed_output_neither_accepts_nor_rejects(fake_cluster: FakeCluster, unbuffered: str) -> None:
    """The exit code is neither that of an acceptance nor that of a rejection."""
    [node] = fake_cluster.start(1)
    node.answers["Verify"] = [authentication.VerifyResponse(decision=authentication.DECISION_ACCEPT)]
    reader, writer = os.pipe()
    os.close(reader)
    environment = {"PATH": os.environ["PATH"], "WATCHWORD_PROFILE": str(fake_cluster.profile_path())}
    environment["PYTHONUNBUFFERED"] = unbuffered
    done = subprocess.run(
        [INSTALLED, "verify", "alice", "123456"], stdout=writer, env=environment, check=False, timeout=60
    )
    os.close(writer)
    assert done.returncode == 4


@pytest.mark.parametrize("redirection", ["2>/dev/full", "2>&-", "2>/dev/full >/dev/full", "2>&- >&-"])
@pytest.mark.parametrize("option", ["", "--json -v"])
def test_the_exit_code_is_right_even_if_the_error_cannot_be_written(
    tmp_path: Path, redirection: str, option: str
) -> None:
    """A full disk under standard error must not look like a rejection."""
    environment = {"PATH": os.environ["PATH"], "WATCHWORD_PROFILE": str(tmp_path / "client.toml")}
    done = subprocess.run(
        ["/bin/sh", "-c", f"exec {INSTALLED} {option} verify alice 123456 {redirection}"],
        env=environment,
        capture_output=True,
        check=False,
        timeout=60,
    )
    assert (done.returncode, done.stdout) == (2, b"")


def test_standard_input_is_closed(fake_cluster: FakeCluster) -> None:
    fake_cluster.start(1)
    environment = {"PATH": os.environ["PATH"], "WATCHWORD_PROFILE": str(fake_cluster.profile_path())}
    for command in ("verify alice", "verify alice -", "user delete alice"):
        done = subprocess.run(
            ["/bin/sh", "-c", f"exec {INSTALLED} {command} <&-"],
            env=environment,
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )
        assert (done.returncode, done.stdout, done.stderr.count("\n")) == (2, "", 1), done.stderr
        assert "unexpected" not in done.stderr


def test_json_stays_json_where_the_terminal_has_no_unicode(fake_cluster: FakeCluster) -> None:
    [node] = fake_cluster.start(1)
    name = "g\u00fcnther"
    node.answers["AddUser"] = [administration.AddUserResponse(user=administration.User(user_id=name))]
    done = watchword(
        *("user", "add", name, "--json"),
        WATCHWORD_PROFILE=str(fake_cluster.profile_path()),
        PYTHONIOENCODING="latin-1",
    )
    assert done.returncode == 0
    assert name in str(json.loads(done.stdout))


@pytest.mark.parametrize(
    "arguments",
    [(), *((name,) for name in ("up", "serve", "status", "user", "token", "verify", "unlock")), ("token", "add")],
)
def test_help_is_a_manual(arguments: tuple[str, ...]) -> None:
    done = watchword(*arguments, "--help") if arguments else watchword("help")
    assert done.returncode == (2 if arguments == ("verify",) else 0)
    assert done.stderr == ""
    for words in ("--profile", "--json", "--verbose"):
        assert words in done.stdout


def test_a_user_named_like_the_help_option_is_not_let_in() -> None:
    """Scripts use the exit code, and pass on the name that a person typed."""
    for typed in (("--help",), ("--help", "123456"), ("alice", "--help"), ("backup", "--help")):
        assert watchword("verify", *typed).returncode == 2
    assert watchword("backup", "verify", "--help").returncode == 0


def test_a_command_is_found_even_if_an_argument_is_named_like_another_command() -> None:
    def names(words: set[str]) -> set[str | None]:
        app = application(words)
        return {each.name for each in (*app.registered_commands, *app.registered_groups)}

    for name in names(set()):
        assert {name} <= names({str(name), "backup"}), "such as a user named backup"


def test_a_misspelt_command_is_corrected_in_one_line() -> None:
    found = watchword("user", "sho", "bob")
    assert found.returncode == 2
    assert found.stderr == "watchword: there is no command sho: did you mean show? see --help for usage\n"
    assert "did you mean delete?" in watchword("user", "remove", "bob").stderr, (
        "not role, which has more of its letters"
    )
    found = watchword("user", "role", "bob", "admin")
    assert found.stderr == "watchword: the value can't be admin: choose one of operator, helpdesk, auditor, none\n"
    for limit, problem in {"987654x": "a whole number", "0": "at least 1", "987654": "at most 1000"}.items():
        found = watchword("user", "list", "--limit", limit)
        assert found.stderr == f"watchword: --limit must be {problem}: see --help for usage\n"
    found = watchword("user", "add", "bob", "--emial", "bob@example.org")
    assert found.stderr.startswith("watchword: there is no option --emial: did you mean --mail?")
    assert "Value error" not in watchword("token", "add", "bob", "--type", "sms").stderr

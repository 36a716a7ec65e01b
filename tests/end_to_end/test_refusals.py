"""Forbidden and wrong requests to a real cluster: each gets one line with advice, and changes nothing."""

import json
import subprocess
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster

pytestmark = pytest.mark.timeout(480)


class Desk:
    """A cluster of one node, with the profiles of an operator and of a helpdesk."""

    def __init__(self, cluster: Cluster, directory: Path) -> None:
        self._profiles = {"operator": cluster.directory / "client.toml", "desk": directory / "desk" / "client.toml"}

    def run(self, who: str, *arguments: str, stdin: str = "") -> tuple[int, str, str]:
        command = [*COMMAND, *arguments, "--profile", str(self._profiles[who])]
        done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False, timeout=WAIT_S)
        return done.returncode, done.stdout, done.stderr

    def answer(self, *arguments: str, stdin: str = "") -> dict[str, Any]:
        code, out, err = self.run("operator", *arguments, "--json", stdin=stdin)
        assert code == 0, err
        found: dict[str, Any] = json.loads(out)
        return found

    def state(self) -> list[dict[str, Any]]:
        """Everything that the refused commands would change."""
        asked = (
            ("settings", "show"),
            ("client", "list"),
            ("user", "list"),
            ("node", "list"),
            ("user", "show", "alice"),
        )
        return [self.answer(*words) for words in asked]

    def refused(self, who: str, words: str, *arguments: str, stdin: str = "") -> None:
        code, out, err = self.run(who, *arguments, stdin=stdin)
        assert (code, out) == (2, ""), (arguments, err)
        assert err.count("\n") == 1, err
        assert words in err, err


def test_refused_and_nothing_changed(start: Callable[..., Cluster], tmp_path: Path) -> None:
    desk = Desk(start("--nodes", "1"), tmp_path)
    desk.answer("client", "add", "desk", "--role", "helpdesk", "--out", str(tmp_path / "desk"))
    desk.answer("client", "add", "boss", "--role", "operator", "--out", str(tmp_path / "boss"))
    token_id = ""
    for name in ("boss", "desk", "alice"):
        desk.answer("user", "add", name)
        token_id = desk.answer("token", "add", name, "--type", "hotp")["token_id"]
    desk.answer("pin", "set", "alice", stdin="2580\n")
    before = desk.state()

    # A helpdesk tries what only an operator may do, or asks for itself or for an operator.
    for arguments in (
        ("settings", "set", "lockout_failures", "3"),
        ("user", "delete", "alice", "--yes"),
        ("token", "add", "alice", "--type", "totp"),
        ("token", "recovery", "alice"),
        ("client", "add", "other", "--role", "operator", "--out", str(tmp_path / "other")),
        ("client", "revoke", "boss"),
        ("node", "invite"),
        ("node", "remove", "node-1"),
        ("node", "transfer"),
        ("lease", "release", "directory", "--epoch", "1"),
        ("events", "tail"),
    ):
        desk.refused("desk", "ask an operator for a certificate", *arguments)
    for name in ("boss", "desk"):
        desk.refused("desk", "for other staff or an operator", "bypass", name, "--reason", "T-1")
    desk.refused("desk", "ask an operator for a certificate", "pin", "set", "alice", stdin="9753\n")

    # Values out of range, and invalid PINs.
    desk.refused("operator", "lockout_failures: must be", "settings", "set", "lockout_failures", "0")
    desk.refused("operator", "pin_length_min: must be", "settings", "set", "pin_length_min", "99")
    desk.refused("operator", "oath_pin cannot be maybe", "settings", "set", "oath_pin", "maybe")
    desk.refused("operator", "the PIN: must be", "pin", "set", "alice", stdin="    \n")
    desk.refused("operator", "PIN", "pin", "set", "alice", stdin="7" * 10_000_000 + "\n")
    desk.refused("operator", "the PIN: must not", "pin", "set", "alice", stdin="1234\n")
    desk.refused("operator", "--kind: must be of", "events", "search", "--kind", "bogus")
    desk.refused("operator", "--pseudonym: must be", "events", "search", "--pseudonym", "zz")
    assert not (tmp_path / "other").exists()
    assert desk.state() == before
    code, _, _ = desk.run("desk", "token", "disable", token_id)
    assert code == 0, "a helpdesk may disable tokens"

"""The drill's check of the restored site."""

import json
from hashlib import sha256
from pathlib import Path

import msgspec
import pytest

from cluster.node.storage.replay import replay
from cluster.raft import entries
from cluster.raft.messages import Group
from cluster.state.apply import State
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import Command
from cluster.state.site.commands import ActivateSite, PutPart, SetSecret
from cluster.state.site.records import PARTS, SECRETS
from datastore.journal import JournalEntry
from frontends.site import services
from frontends.site.reading import SiteError
from tests.support.node.stopped import NOW, Stopped, write_copy
from tests.tools.drills import Run, node, place, reached, watchword
from tools.drill.site_check import check_site

__all__ = ["node", "place", "watchword"]

SITE = b'[applications.vpn]\nkind = "radius"\npassword = "passcode"\naddresses = ["192.0.2.1"]\nsecret = "secret:vpn"\n'
MAIL = b'[mail]\nsender = "mfa@example.org"\ntemplates = "secret:texts"\n[mail.server]\nhost = "localhost"\n'
VALUE = b"the-secret-of-the-gateway"


def state_with(node: Stopped, file: bytes, needs_from: bytes = b"") -> State:
    """A state with this site file. The cluster doesn't read it, and takes the needs of `needs_from` on trust."""
    needs = services.needs_of(services.validate_site_file(needs_from or file))
    commands: list[Command] = []

    def uploaded(data: bytes) -> tuple[bytes, ...]:
        commands.append(PutPart(data))
        return (sha256(data).digest(),)

    for name in needs["uses"]:
        commands.append(SetSecret(name, uploaded(VALUE + name.encode()), 0))
    commands.append(ActivateSite(0, uploaded(file), uploaded(msgspec.json.encode(needs))))
    packed = [pack(each, request_id=f"r-{number}", client=node.operator) for number, each in enumerate(commands)]
    state = node.state_at(1)
    replay(state, [JournalEntry(entries.pack_groups(NOW + 1, [Group(bytes(16), pack_group(packed))]), 2, 1)], "test")
    return state


def test_the_drill_checks_a_site(node: Stopped, watchword: Run, tmp_path: Path) -> None:
    write_copy(tmp_path / "good", node.identity, state_with(node, SITE))
    code, told = watchword("--from", tmp_path / "good")
    assert (code, [*reached(told).items()][-3:]) == (0, [("sign_in", True), ("site", True), ("tear_down", True)])

    write_copy(tmp_path / "bad", node.identity, state_with(node, MAIL))
    code, told = watchword("--from", tmp_path / "bad")
    assert (code, told["error"], reached(told)["site"]) == (1, "SITE_FILE", False)
    assert "the secret texts is not a folder" in told["message"]
    assert VALUE.decode() not in json.dumps(told)


@pytest.mark.parametrize(
    ("file", "cause"),
    [
        (SITE + b"[radios]\n", "radios: there is no such table"),
        (SITE.replace(b"secret:vpn", b"secret:other"), "the secret other was not delivered"),
        (SITE + MAIL, "would not start the service mail"),
    ],
)
def test_a_file_that_agents_could_not_run_fails(node: Stopped, file: bytes, cause: str) -> None:
    with pytest.raises(SiteError, match=cause):
        check_site(state_with(node, file, needs_from=SITE))


@pytest.mark.parametrize(
    ("lost", "cause"),
    [
        ((SECRETS.name, b"vpn"), "secret vpn is missing"),
        ((PARTS.name, sha256(VALUE + b"vpn").digest()), "secret vpn is incomplete"),
        ((PARTS.name, sha256(SITE).digest()), "site file is incomplete"),
    ],
)
def test_a_lost_record_fails(node: Stopped, lost: tuple[str, bytes], cause: str) -> None:
    state = state_with(node, SITE)
    with pytest.raises(SiteError, match=cause):
        check_site(State.load(state.position, [each for each in state.records() if each[:2] != lost]))

"""The report of a restore for people: its form, its undone changes, and its file."""

import json
import re
import textwrap
from hashlib import sha256

import pytest
from msgspec.structs import replace

from cluster.state.clients.commands import RevokeClient
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.store import IDENTITY, SINGLE
from cluster.state.rules.commands import ReplaceRules
from cluster.state.rules.records import Action, Rule
from cluster.state.rules.revisions import pack_rules
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.commands import IssueRecoveryCodes, Verify
from cluster.state.sign_in.one_time_codes import RECOVERY_GENERATED_BYTES
from cluster.state.site.commands import PutPart
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser
from datastore.files import RealFiles
from datastore.keys import key_text, write_kek_file
from factors.otp import Algorithm, Otp, code_at
from tests.support.node.stopped import KEK, NOW, SECOND, stopped_node, write_copy
from tools.main import run
from tools.restore import old_site, restore_report, restore_run, statements
from tools.restore.differences import UndoneChange

AT = "2026-09-21T14:13:29Z"
SECRET = bytes(range(20))
NEW_USERS = [f"new-{number:02}" for number in range(30)]


class Share:
    """A backup folder with the backup of entry 9, and optionally a later one."""

    def __init__(self, tmp_path, capsys):
        (tmp_path / "old").mkdir()
        (tmp_path / "new").mkdir(mode=0o700)
        self.node = stopped_node(tmp_path / "old")
        self.node.append(9)
        self.folder = tmp_path / "share"
        self.folder.mkdir()
        self.node.backup(self.folder / "earlier.backup", 9)
        self.kek = tmp_path / "kek"
        write_kek_file(RealFiles(), str(self.kek), key_text(KEK))
        self.directory = tmp_path / "new" / "node-1"
        self.details = self.directory / "restore-report.txt"
        self.capsys = capsys

    def change_later(self, *commands):
        later = self.node.state_at(9)
        packed = [
            pack(command, request_id=f"later-{number}", client=self.node.operator, generated=bytes([number]) * 30)
            if isinstance(command, AddToken)
            else pack(command, request_id=f"later-{number}", client=self.node.operator)
            for number, command in enumerate(commands)
        ]
        later.apply(10, 1, NOW + 10 * SECOND, [pack_group(packed)])
        write_copy(self.folder / "later.backup", self.node.identity, later)

    def change_before(self, *commands, version=None):
        """Replace the backup with one that has these changes, and return its state."""
        state = self.node.state_at(9)
        if version:
            draft = state.begin_draft()
            draft.write(IDENTITY, SINGLE, replace(state.identity, command_version=version))
            draft.write(SETTINGS, SINGLE, replace(state.settings, call_expects=1))
            state = state.copy_with_draft(draft)
        packed = []
        for number, command in enumerate(commands):
            client = self.node.operator.replace("/op", "/vpn") if isinstance(command, Verify) else self.node.operator
            size = {AddToken: 30, IssueRecoveryCodes: RECOVERY_GENERATED_BYTES}.get(type(command), 0)
            packed.append(pack(command, request_id=f"before-{number}", client=client, generated=bytes([number]) * size))
        (results,) = state.apply(10, 1, NOW + 9 * SECOND, [pack_group(packed)])
        assert not any(result.field for result in results)
        (self.folder / "earlier.backup").unlink()
        write_copy(self.folder / "earlier.backup", self.node.identity, state)
        return state

    def restore(self, *options):
        words = [self.folder, "--dir", self.directory, "--kek", self.kek, "--at", AT, *options]
        assert run(["restore", *map(str, words)]) == 0
        return self.capsys.readouterr().out


@pytest.fixture
def share(tmp_path, capsys, monkeypatch):
    monkeypatch.setenv("WATCHWORD_PROFILE", str(tmp_path / "no-profile"))
    monkeypatch.setattr(restore_run, "system_wall_ms", lambda: NOW + 100 * SECOND)
    return Share(tmp_path, capsys)


def test_the_result_is_first_and_the_numbered_tasks_are_last(share):
    share.change_later(RevokeClient("vpn"), AddUser("bob"))

    facts, tasks = share.restore().split("What to do:\n")

    assert facts.startswith("Restored: node-1 is the first node")
    assert "Not recovered: 1 change and the sign-ins up to 2026-09-21 14:13:30Z" in facts
    numbers = [line.partition(".")[0] for line in tasks.splitlines() if not line.startswith("   ")]
    assert numbers == [str(number) for number in range(1, len(numbers) + 1)]
    assert re.search(r"Start the node:\n   \S", tasks)


@pytest.mark.parametrize("is_running", [False, True])
def test_a_fence_is_promised_only_with_a_notice(share, monkeypatch, is_running):
    monkeypatch.setattr(old_site, "find_quorum", lambda _: "192.0.2.1:7400" if is_running else None)

    assert ("is fenced on return" in share.restore()) != is_running


def test_a_plain_report_fits_on_a_screen(share):
    share.change_before(
        AddToken("user-5", TokenType.HOTP, period_s=0, secret=SECRET),
        AddToken("user-6", TokenType.TOTP, secret=SECRET[::-1]),
        IssueRecoveryCodes("user-6"),
    )

    printed = share.restore("--operator", "op")

    printed = printed.replace(str(share.directory), "/var/lib/watchword/node")
    printed = printed.replace(f"{share.folder}/earlier", "/mnt/backups/watchword-0123abcd-1-123456-20260921T141329Z")
    printed = re.sub(r"\S+/bin/watchword", "watchword", printed)
    rows = [row for line in printed.splitlines() for row in textwrap.wrap(line, 80, subsequent_indent="   ") or [""]]
    assert len(rows) <= 25, "\n".join(rows)


def test_the_data_of_an_older_release_names_the_rejected_front_ends_and_no_migration_as_undone(share):
    parts = (b"# rules", pack_rules([Rule("out", applications=("payroll",), action=Action.DENY)]))
    state = share.change_before(
        *map(PutPart, parts),
        ReplaceRules(0, *((sha256(part).digest(),) for part in parts)),
        AddToken("user-5", TokenType.HOTP, period_s=0, secret=SECRET),
        Verify("user-5", code_at(Otp(SECRET, Algorithm.SHA1, 6), 0), application="vpn"),
        version=14,
    )
    state.apply(
        11, 1, NOW + 10 * SECOND, [pack_group([pack(AddUser("bob"), request_id="later", client=share.node.operator)])]
    )
    write_copy(share.folder / "later.backup", share.node.identity, state)

    document = json.loads(share.restore("--json"))

    assert 'signed users in as "vpn" will be rejected' in "".join(document["warnings"])
    assert [row["user"] for row in document["undone"]] == ["bob"]


def test_revocations_and_additions_are_counted_and_the_private_file_has_them_all(share):
    deleted = [f"user-{number}" for number in range(4, 10)]
    share.change_later(*map(AddUser, NEW_USERS), *map(DeleteUser, deleted), RevokeClient("vpn"))

    printed = share.restore()

    assert "Later revocations in force (--undo-revocations-by CALLER[:KIND] undoes them):" in printed
    assert "6 users deleted" in printed
    assert "1 certificate revoked" in printed
    assert [user for user in (*NEW_USERS, *deleted) if user in printed] == []
    assert f"Add the 30 later users and devices again that {share.details} lists" in printed
    assert "Restore on this machine only." in printed
    details = share.details.read_text()
    assert [user for user in NEW_USERS if f"- {user}: " not in details] == []
    assert [user for user in deleted if f"- user deleted: {user}, by " not in details] == []
    assert share.details.stat().st_mode & 0o777 == 0o600


def test_a_dry_run_refers_to_its_json_and_writes_nothing(share):
    share.change_later(*map(AddUser, NEW_USERS))

    printed = share.restore("--dry-run")

    assert printed.startswith("Dry run: nothing was changed.")
    assert "Add the 30 later users and devices again that --json lists" in printed
    assert list(share.directory.parent.iterdir()) == []


def test_without_the_file_nothing_is_summarized(share, monkeypatch):
    def fail(*_):
        raise OSError(28, "No space left on device")

    monkeypatch.setattr(restore_report, "replace_file", fail)
    share.change_later(*map(AddUser, NEW_USERS))

    printed = share.restore()

    assert [user for user in NEW_USERS if f"- {user}: " not in printed] == []


def test_changes_are_grouped_by_user(share):
    tokens = [AddToken("user-5", TokenType.HOTP, period_s=0, secret=bytes([number]) * 20) for number in (1, 2)]
    share.change_later(tokens[0], AddUser("bob"), tokens[1])

    items = re.findall(r"(?m)^   - ([\w-]+): (.*)", share.restore())

    assert [(user, changes.count("; ") + 1) for user, changes in items] == [("bob", 1), ("user-5", 2)], items


def test_the_real_number_of_skipped_codes_is_stated():
    document = {"counter_jump": 20, "skipped_codes": 40}

    assert statements.describe_skipped_codes(document) == "up to 40 codes"


def row_of(change):
    return change._asdict() | {"incarnation": 2, "may_be_forged": False, "callers": []}


def test_machines_that_left_are_no_changes_to_repeat_but_the_others_are_named():
    changes = [UndoneChange("machine_removed", name, f"the machine {name} was removed") for name in ("vpn-1", "vpn-2")]
    document = {"name": "vpn-1", "undone": [row_of(change) for change in changes], "undone_revocations": []}

    (task,) = statements.list_change_tasks(document)

    assert "are valid again: vpn-2." in task.text


@pytest.mark.parametrize("entries_lost", [None, 0, 7])
def test_later_data_from_another_place_is_never_denied(entries_lost):
    document = {
        "name": "vpn-1",
        "undone": [row_of(UndoneChange("user_disabled", "bob", "disabled", "bob"))],
        "compared_until": NOW,
        "entries_lost": entries_lost,
    }

    assert statements.describe_loss(document).startswith("1 change and the sign-ins up to")

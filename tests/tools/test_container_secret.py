"""What a container does with its mounted secret: the copies in memory, the warning, and the advice for a refusal."""

import os
from dataclasses import replace
from pathlib import Path

import pytest

from agent.machine.container import Layout
from agent.machine.host import REHEARSING, ContainerHost
from cluster.node.container import how_to_end_rehearsal
from datastore.keys import key_text, new_kek
from tests.tools.container import LAYOUT, PEERS
from tools.container.mounted_secret import SECRET_ERRORS, KeyFile, Secret, SecretFiles, copy_keys
from tools.container.refusals import LastError, describe_refusal, needs_repair
from tools.container.secret_watch import JOINING_WOULD_FAIL, find_secret_problem
from tools.restore.in_container import NEW_KEY_STEPS, REHEARSAL_KEY_STEPS
from watchword.errors import FailedPrecondition


def new_key_file() -> KeyFile:
    key = new_kek(os.urandom)
    return KeyFile(key_text(key).encode(), key)


OLD = new_key_file()
NEW = new_key_file()
OTHER = new_key_file()
JOIN = b"j" * 32


@pytest.fixture
def layout(tmp_path: Path) -> Layout:
    return replace(LAYOUT, data=tmp_path, runtime=tmp_path)


def problem_of(running: tuple[KeyFile, ...], mounted: tuple[KeyFile, ...], needed: tuple[KeyFile, ...]) -> str:
    needed_ids = [file.key.id for file in needed]
    return find_secret_problem(LAYOUT, Secret(JOIN, *running), Secret(JOIN, *mounted), needed_ids)


@pytest.mark.parametrize(
    ("running", "mounted", "needed"),
    [
        ((OLD,), (OLD,), (OLD,)),
        ((OLD, NEW), (OLD, NEW), (OLD,)),
        ((OLD, NEW), (OLD, NEW), (NEW, OLD)),
        ((OLD, NEW), (OLD, NEW), (NEW,)),
        ((OLD, NEW), (NEW, NEW), (NEW,)),
        ((NEW, NEW), (NEW, NEW), (NEW,)),
        ((NEW,), (NEW,), (NEW,)),
    ],
)
def test_no_step_of_a_rotation_causes_the_warning(running, mounted, needed) -> None:
    assert problem_of(running, mounted, needed) == ""


def test_the_warning_names_the_copy_of_the_key_in_use() -> None:
    before_rotation = problem_of((OLD,), (OTHER,), (OLD,))
    assert f"lacks the key-encryption key {OLD.key.id}" in before_rotation
    assert "from runtime/kek.key in" in before_rotation
    assert "from runtime/next-kek.key in" in problem_of((OLD, NEW), (OLD, OTHER), (NEW,))
    assert "from runtime/next-kek.key and runtime/kek.key in" in problem_of((OLD, NEW), (NEW, NEW), (NEW, OLD))
    unreadable = find_secret_problem(LAYOUT, Secret(JOIN, OLD), "kek can't be read", [OLD.key.id])
    assert "kek can't be read; restart nothing, save the key in use from runtime/kek.key" in unreadable


def test_another_join_secret_matters_only_with_peers() -> None:
    secrets = (Secret(JOIN, OLD), Secret(b"k" * 32, OLD))
    assert find_secret_problem(LAYOUT, *secrets, [OLD.key.id]) == JOINING_WOULD_FAIL
    assert find_secret_problem(replace(LAYOUT, peers=PEERS[:1]), *secrets, [OLD.key.id]) == ""


@pytest.mark.parametrize("name", ["kek", "next-kek"])
@pytest.mark.parametrize("text", [None, b"", b"x" * 64, OLD.text[:-9]])
def test_a_missing_empty_or_malformed_key_is_named_but_not_shown(tmp_path: Path, name: str, text: bytes | None) -> None:
    files = SecretFiles(tmp_path / "join-secret", tmp_path / "kek", tmp_path / "next-kek")
    for file, contents in (("join-secret", JOIN + b"\n"), ("kek", OLD.text), ("next-kek", NEW.text)):
        (tmp_path / file).write_bytes(contents)
    assert files.read() == Secret(JOIN, OLD, NEW)
    assert repr(files.read()) == "Secret(kek=KeyFile(), next_kek=KeyFile())"
    (tmp_path / name).unlink()
    if text is not None:
        (tmp_path / name).write_bytes(text)
    with pytest.raises(SECRET_ERRORS, match=f"/{name}") as caught:
        files.read()
    assert OLD.key.key.hex()[:16] not in str(caught.value)


def test_the_copies_follow_the_secret_and_a_dropped_key_is_kept(layout: Layout) -> None:
    def copies() -> dict[str, bytes]:
        return {file.name: file.read_bytes() for file in layout.runtime.iterdir()}

    copy_keys(layout, Secret(JOIN, OLD, NEW))
    assert copies() == {"kek.key": OLD.text, "next-kek.key": NEW.text}
    copy_keys(layout, Secret(JOIN, NEW))
    assert copies() == {"kek.key": NEW.text, f"former-{OLD.key.id}.key": OLD.text}
    copy_keys(layout, None)
    assert copies() == {f"former-{NEW.key.id}.key": NEW.text, f"former-{OLD.key.id}.key": OLD.text}
    assert {file.stat().st_mode & 0o777 for file in layout.runtime.iterdir()} == {0o600}


@pytest.mark.parametrize(
    ("exit_code", "reason", "waits"),
    [(5, "WRONG_KEY", True), (5, "", True), (2, "CERTIFICATE", True), (2, "ADDRESS", False), (6, "", False)],
)
def test_only_refused_files_are_waited_out(exit_code: int, reason: str, waits: bool) -> None:
    assert needs_repair(exit_code, LastError(reason)) == waits


def test_the_first_advice_for_a_refused_key_is_to_put_the_former_one_back(layout: Layout) -> None:
    error = LastError("WRONG_KEY", f"mfa.data was sealed under key-encryption key {OLD.key.id}, and this process has x")
    assert describe_refusal(layout, error, is_rehearsal=False).split("; ")[1].startswith("put the former key back")
    layout.former_kek(OLD.key.id).touch()
    assert f"still has it in {layout.former_kek(OLD.key.id)}" in describe_refusal(layout, error, is_rehearsal=False)


def test_a_restore_begins_with_leave_and_a_rehearsal_never_names_it(layout: Layout, monkeypatch) -> None:
    monkeypatch.setenv("WATCHWORD_PEERS", "a")
    assert NEW_KEY_STEPS.startswith("run `watchword leave")
    advice = [REHEARSAL_KEY_STEPS, how_to_end_rehearsal()]
    advice += [describe_refusal(layout, LastError(reason), is_rehearsal=True) for reason in ("WRONG_KEY", "DAMAGED")]
    host = ContainerHost.of(layout)
    host.node.mkdir(parents=True)
    host.config.touch()
    for mark in (host.config, layout.home / "rehearsal"):  # at the live site, and in a rehearsal
        mark.touch()
        with pytest.raises(FailedPrecondition) as caught:
            host.check_free_for(REHEARSING)
        advice.append(caught.value.advice)
    assert [text for text in advice if "leave" in text] == []

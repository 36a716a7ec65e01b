"""Changes of the configuration while a node runs: applied, reported as waiting for a restart, or refused."""

from pathlib import Path

import msgspec
import pytest

from cluster.node.configuration.options import NodeConfiguration
from cluster.node.configuration.watch import changed_options, is_reloadable, merge_reloadable_options
from datastore.keys import key_text, new_kek
from tests.support.node.watched_configuration import KEK, Stage

OTHER_KEK = new_kek(lambda count: b"o" * count)


@pytest.fixture
async def stage(tmp_path: Path) -> Stage:
    stage = Stage(tmp_path)
    await stage.checks()
    assert (stage.log, stage.applied, stage.heard) == ([], [], []), "the files that the node started with are no change"
    return stage


async def test_followed_options_are_applied(stage: Stage) -> None:
    await stage.put(
        '\n[log]\nlevel = "debug"\n[limits]\ndrain_s = 3\n[snapshots]\nage_s = 60\n[events]\nkeep_files=7\n'
    )
    (options,) = stage.applied
    assert (options.log.level, options.limits.drain_s, options.snapshots.age_s) == ("debug", 3, 60)
    assert options.events.keep_files == 7
    assert stage.log == [
        {
            "event": "configuration_applied",
            "options": ["log.level", "snapshots.age_s", "limits.drain_s", "events.keep_files"],
        }
    ]
    assert stage.texts == {}
    await stage.put("")
    assert stage.applied[1].log.level == "info", "a removed option has its default again"
    assert len(stage.heard) == 2


async def test_other_options_are_a_problem_until_they_are_changed_back(stage: Stage) -> None:
    await stage.put('\n[raft]\nheartbeat_ms = 50\n[log]\nfile = "log"\nlevel = "error"\n')
    (options,) = stage.applied
    assert (options.log.level, options.log.file, options.raft.heartbeat_ms) == ("error", "", 100)
    assert stage.events == ["configuration_applied", "configuration_needs_restart"]
    assert stage.log[1]["options"] == ["log.file", "raft.heartbeat_ms"]
    assert stage.texts == {
        "configuration_needs_restart": "changed but not yet in use: log.file, raft.heartbeat_ms; restart this node"
    }
    await stage.put('\n[log]\nlevel = "error"\n')
    assert stage.texts == {}
    assert len(stage.applied) == 1


async def test_a_wrong_file_changes_nothing_and_is_a_problem(stage: Stage) -> None:
    await stage.put("\n[snapshots]\nage_s = 60\ngenerations = 0\n")
    assert stage.applied == []
    assert stage.events == ["configuration_refused"]
    (problem,) = stage.problems.list_all()
    assert (problem.name, problem.since_ms) == ("configuration_refused", 1_000)
    assert "snapshots.generations" in problem.text
    stage.now_ms = 9_000
    await stage.put("nonsense\n")
    (problem,) = stage.problems.list_all()
    assert problem.since_ms == 1_000
    assert "not valid TOML" in problem.text
    stage.file.unlink()
    await stage.checks()
    assert "no such file" in stage.texts["configuration_refused"]
    await stage.put("")
    assert (stage.texts, stage.applied) == ({}, [])


@pytest.mark.parametrize(
    ("text", "expected"), [(key_text(OTHER_KEK), "does not contain the key in use"), ("nonsense", "it holds no key")]
)
async def test_a_key_file_that_would_prevent_the_next_start_is_a_problem(
    stage: Stage, text: str, expected: str
) -> None:
    stage.put_key(text)
    await stage.checks()
    assert expected in stage.texts["key_refused"]
    assert KEK.key.hex() not in str(stage.log)
    assert OTHER_KEK.key.hex() not in str(stage.log)
    stage.put_key(key_text(KEK))
    await stage.checks()
    assert stage.texts == {}
    assert len(stage.heard) == 2, "listeners are called for a changed key file, too"
    assert stage.held == [(KEK,)], "only keys with which the node can start"


async def test_a_second_key_is_held_as_soon_as_the_configuration_names_it(stage: Stage) -> None:
    await stage.checks()
    further = stage.file.with_name("next")
    await stage.put('next_kek = "file:next"\n')
    assert "next" in stage.texts["key_refused"], "the file does not exist yet"
    assert stage.held == []
    further.write_text(key_text(OTHER_KEK))
    further.chmod(0o600)
    await stage.checks()
    assert stage.held == [(KEK, OTHER_KEK)]
    assert "key_refused" not in stage.texts
    stage.file.write_text(stage.good.replace("file:kek", "file:next") + 'next_kek = "file:kek"\n')
    await stage.checks()
    assert stage.held[-1] == (OTHER_KEK, KEK)
    assert "configuration_needs_restart" not in stage.texts


def test_every_option_is_applied_or_reported() -> None:
    """Each option, changed alone, is either applied or reported, and no other option changes."""
    base = NodeConfiguration(name="n", client_address="a:1", peer_address="b:1", kek="file:k")
    for field in msgspec.structs.fields(NodeConfiguration):
        value = getattr(base, field.name)
        inner = msgspec.structs.fields(type(value)) if isinstance(value, msgspec.Struct) else ()
        for option in [f"{field.name}.{each.name}" for each in inner] or [field.name]:
            wanted = changed(base, option)
            assert changed_options(base, wanted) == (option,)
            taken = merge_reloadable_options(base, wanted)
            assert taken == (wanted if is_reloadable(option) else base)


def changed(options: NodeConfiguration, option: str) -> NodeConfiguration:
    table, _, name = option.partition(".")
    value = getattr(options, table)
    if name:
        old = getattr(value, name)
        value = msgspec.structs.replace(value, **{name: old + 1 if isinstance(old, int) else f"{old}x"})
    else:
        value = f"{value}x"
    return msgspec.structs.replace(options, **{table: value})

"""The manual's files and commands for imports with a real cluster, and a drop folder with three connectors."""

import asyncio
import json
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.connectors.imports.fake_tokens import container
from tests.support.command_lines import Typed, block_of, commands_of
from tests.support.end_to_end.running import Cluster, Process, wait_for
from watchword.internal_client import InternalClient
from watchword.profile import load_profile
from watchword.v1 import people_pb2

pytestmark = pytest.mark.timeout(240)

SECRET = "JRQWELLTMVSWILLOOVWWEZLSFUYDCMBR"
KEY = bytes(range(16))


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    cluster = Cluster.start(tmp_path / "cluster", "--nodes", "1")
    yield cluster
    cluster.close()


@pytest.mark.long
def test_imports_by_command_and_through_a_folder(
    cluster: Cluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    run = Typed(tmp_path, cluster.directory / "client.toml", monkeypatch, capsys)
    (tmp_path / "people.csv").write_text(block_of("import.md", "csv"))
    (tmp_path / "tokens.csv").write_text(f"4712,{SECRET},60\n")
    (tmp_path / "who-has-which.csv").write_text("4712,anna\n")
    revive, revive_listed, *commands = commands_of("import.md")
    look, people, tokens, *stock, join, connect, pair, export, open_export, give, take = commands
    looked = run(look)
    assert "\tanna\t+493012345678\tanna@example.org\t" in looked
    assert looked.endswith("\n2 rows, 0 of them wrong; nothing was changed\n")
    assert run(people) == "2 of 2 rows are in the cluster\n"
    assert run(tokens) == "1 of 1 rows are in the cluster\n"
    for command in (pair, export, open_export):
        run(command)
    assert b"anna" not in (tmp_path / "people.sealed").read_bytes()
    assert run("user import people-again.csv").startswith("2 of 2")
    assert "user_changed" not in run("events search --kind user_changed --json")
    _revive(run, tmp_path, [revive, revive_listed])
    run(give.removesuffix(" --with-secrets"), 2)
    assert run(give).startswith("wrote 1 token to")
    run("export open tokens.sealed --kek recovery.key --out leaving.csv")
    assert f"anna,totp,{SECRET}," in (tmp_path / "leaving.csv").read_text(), "another product can read the secrets"
    assert run(take).startswith("1 of 1"), "the user has the token already"
    _further_options(run)
    _hand_out(run, stock)
    run(join)
    (tmp_path / "drop").mkdir()
    toml = block_of("import.md", "toml").replace("/srv/watchword", str(tmp_path / "drop"))
    (tmp_path / "imports" / "imports.toml").write_text(f"quiet_s = 0.1\n{toml}")
    arguments = connect.replace("imports/imports.toml", str(tmp_path / "imports" / "imports.toml")).split()
    machines = [Process(*arguments) for _ in range(3)]

    def waiting() -> list[Process]:
        return [each for each in machines if "lease_held_elsewhere" in each.output]

    try:
        wait_for(lambda: len(waiting()) == 2, "two connectors that wait")
        (dying,) = (each for each in machines if each not in waiting())
        rows = "".join(f"user{number},staff\n" for number in range(1_500))
        _put(tmp_path / "drop", "many.csv", f"Login,group\n{rows}")
        begun = tmp_path / "drop" / "importing"
        wait_for(lambda: any(begun.glob("*.progress")), "the import to begin")
        dying.end(signal.SIGKILL)
        _put(tmp_path / "drop", "tokens.txt", f"otpauth://totp/berta?secret={SECRET}\n")
        _put(tmp_path / "drop", "wrong.csv", "Login,phone\nx,1\n")
        asyncio.run(_keep(tmp_path / "imports" / "client.toml", "dora"))
        _put(tmp_path / "drop", "kept.csv", "Login\nnewcomer\ndora\n")
        run("lease release imports")  # otherwise it expires after half a minute
        done, failed = tmp_path / "drop" / "done", tmp_path / "drop" / "failed"
        wait_for(lambda: len([*done.glob("*.report.txt"), *failed.glob("*.report.txt")]) == 4, "four reports")
        assert {path.name.partition("-")[2] for path in done.glob("*")} == {
            *("many.csv", "many.csv.report.txt"),
            "tokens.txt.report.txt",  # the file itself is deleted, since it has secrets
        }
        kept, wrong = sorted(failed.glob("*.report.txt"), key=lambda path: path.name.partition("-")[2])
        assert wrong.read_text().startswith("rows: 1, in the cluster: 0, wrong: 1\nline 2: phone: ")
        assert kept.read_text().startswith("rows: 2, in the cluster: 0, wrong: 1\nline 3: the cluster refuses it: ")
        run("user show newcomer", 1)
        assert "managed by the connector imports" in run("user show user1499")
        assert len(json.loads(run("token list berta --json"))["tokens"]) == 1
        assert list(begun.glob("*")) == []
    finally:
        for each in machines:
            each.close()


def _revive(run: Typed, folder: Path, commands: list[str]) -> None:
    (folder / "names.txt").write_text("anna\n")
    for command in commands:
        run("group remove staff anna")
        assert run("user import people.csv") == "2 of 2 rows are in the cluster; the warnings name what was left out\n"
        assert "staff" not in run("user show anna")
        run(command)
        assert "staff" in run("user show anna")


def _further_options(run: Typed) -> None:
    (run.directory / "names.csv").write_text("user\nanna\n")
    assert run("user import names.csv --welcome").startswith("1 of 1")
    (run.directory / "strange.csv").write_text("Login,desk,phone\ncarl,1,030 1234567\ndora,2,later\n")
    strange = "user import strange.csv --column user=Login --ignore-columns --country DE"
    assert run(strange, 1).startswith("nothing was changed: 1 of 2")
    run(strange.replace("DE", "Atlantis"), 2)  # said once, and not for each number
    assert run(f"{strange} --partial", 1).startswith("1 of 2")
    assert "+49301234567" in run("user show carl")
    (run.directory / "key").write_text(KEY.hex())
    (run.directory / "keys.xml").write_bytes(container(key=KEY))
    assert run("token import keys.xml --key key").startswith("1 of 1")


def _hand_out(run: Typed, commands: list[str]) -> None:
    """The commands for tokens in stock."""
    look, add, unassigned, assign = commands
    (run.directory / "box.csv").write_text(f"2600900000401,{KEY.hex()},60\n2600900000402,{KEY[::-1].hex()},60\n")
    run("user add alice")
    assert "2600900000401\t\ttotp\tSHA1\t6\t60\t\tadded\n" in run(look)
    assert run(add).startswith("2 of 2")
    assert run(unassigned).count("26009000004") == 2
    assert run(assign) == "alice has token 2600900000401 now\n"
    assert run(unassigned).count("26009000004") == 1
    assert "alice" in run("token list --serial 2600900000401")
    run("user delete alice --yes")
    assert run(unassigned).count("26009000004") == 2


async def _keep(profile: Path, user: str) -> None:
    """Let another connector, a directory's, keep the user."""
    async with InternalClient(load_profile(profile)) as client:
        lease = await client.acquire_lease("directory", 60)
        change = people_pb2.PersonChange(user_id=user)
        assert await client.put_people([change], lease=people_pb2.HeldLease(name="directory", epoch=lease.epoch)) == [
            None
        ]


def _put(folder: Path, name: str, text: str) -> None:
    """Write a file under a temporary name, and rename it when it is complete."""
    (folder / f"{name}.part").write_text(text)
    os.replace(folder / f"{name}.part", folder / name)

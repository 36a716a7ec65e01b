"""Every command works with only its required arguments, against a real node. New commands are found by themselves."""

import asyncio
import io
import re
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
import typer

from tests.support.end_to_end.fixtures import start
from tests.support.end_to_end.running import SECRET, Cluster, code, enrol
from tools.main import application, run

__all__ = ["start"]  # the fixture

# Values of required parameters, by "COMMAND PARAMETER" or by the placeholder in the help. A choice takes its first one.
VALUES = {
    "USER": "{user}",
    "USER...": "{user}",
    "TOKEN_ID": "{token}",
    "TEXT": "ticket-17",
    "NAME": "{user}",
    "GROUP": "staff",
    "SOURCE:NAME": "directory:staff",
    "<passkey|app|code|call|text>": "call",
    "SERIAL": "SPARE1",
    "CODE": code(0),
    "CODE1": code(0),
    "CODE2": code(1),
    "ID": "node-1",
    "ADDRESS": "anna@example.org",
    "NUMBER": "+493023125001",
    "HOST:PORT": "127.0.0.1:{port}",
    "KEY": "{files}/recovery.pub",
    "FILE": "new",
    "NODE_DIR": "new",
    "DIR": ".",
    "FILE|DIR": "{files}/backup.qbk",
    "SOURCE": "{files}/backup.qbk",
    "NAME VALUE": "lockout_failures=7",
    "N": "1",
    "HOST": "127.0.0.1",
    "KIT": "new",
    "LIST": "radius",
    "TIME": "1h",
    "break-in confirm kind": "staff",
    "client revoke name": "spare",
    "config check path": "{cluster}/node-1/watchword.toml",
    "events verify paths": "{files}/events",
    "export open file": "{files}/users.export",
    "token import file": "{files}/tokens.csv",
    "user add user": "newcomer",
    "user import file": "{files}/users.csv",
}
INPUT = {"verify": code(0), "pin set": "735219", "secret set": "a secret"}
# Commands that can't succeed here, with the reason that they must give. It must not be one of their defaults.
REFUSALS = {
    **dict.fromkeys(
        (
            "alerts test",
            "mail preview",
            "mail test",
            "web entra people",
            *(f"directory {each}" for each in ("check", "groups", "plan", "sync", "why")),
        ),
        "this machine does not run the service",
    ),
    **dict.fromkeys((f"break-in {each}" for each in ("accept", "began", "confirm", "replace")), "no break-in is on"),
    "break-in record": "add --yes",
    "acknowledge": "no problem with this ID",
    "application activate-key": "there is no SAML application",
    "application prepare-key": "there is no SAML application",
    "machine revoke-code": "there is no join code",
    "agent": "no certificate for an agent",
    "api-key revoke": "there is no API key",
    "application add": "give one of --radius",
    "application remove": "there is no application",
    "application show": "there is no application",
    "machine remove": "there is no machine",
    "machine set": "there is nothing to set",
    "secret remove": "there is no secret",
    "secret rotate": "there is no secret",
    "site apply": "new can't be read",
    "rules apply": "new can't be read",
    "site import": r"\bnew\b",
    "site revert": "there is no revision",
    "archive verify": "neither backups nor archives",
    "backup create": "has no backup folder",
    "diagnose": "watchword.toml: no such file",
    "directory approve": "no run waits",
    "directory status": "has never run",
    "events import": "no node's audit trail",
    "export open": "was sealed under",
    "group rebind": "no directory follows such a group",
    "group remove": "not in this local group",
    "api-key add": "give either --role, or --application",
    "client add": "give either --role, or --application",
    "group show": "there is no such group",
    "lease release": "there is no lease",
    "node accept-clock": "no node reports",
    "init": "add --write-kek FILE",
    "node join": "add --write-kek FILE",
    "node recover": "watchword.toml: no such file",
    "node remove": "no voting node would be left",
    "node renew": "watchword.toml: no such file",
    "node transfer": "no other node can lead",
    "phones allow": "name countries",
    "phones test": "no connector",
    "restore": "--dir is missing",
    "token confirm": "the state of token",
    "token export": "add --with-secrets",
    "token link": "only a passkey of a synchronized user",
    "token list": "give USER",
    "token restore": "give either TOKEN_ID or --since",
    "user activate": "app_address",
    "user confirm-phones": "no terminal on which to show the numbers",
    "user delete": "add --yes",
    "user enrol": "no link is sent",
    "user enroll": "no link is sent",
    "user forget": "no deleted user",
    "user restore": "give either USER or --since",
    "user set": "nothing to change",
}
# Those that need --config would serve until they are stopped, or contact other servers. They get as far as this error.
NO_CONFIGURATION = r"\bnew\b.*[Nn]o such file"
# These would listen on fixed ports, or change this machine's installation or the cluster's authority. tests/setup,
# tests/site, tests/failover and tests/authority run them.
ONLY_PARSED = {
    "authority replace",
    "up",
    "container",
    "setup",
    "join",
    "restart",
    "drain",
    "leave",
    "failover",
    "rejoin",
    "kit create",
    "kit verify",
    "kit open",
}


def commands(command: Any, words: tuple[str, ...] = ()) -> Iterator[tuple[str, Any]]:
    if not hasattr(command, "commands"):
        yield " ".join(words), command
    for name, inner in getattr(command, "commands", {}).items():
        yield from commands(inner, (*words, name))


def required_arguments(name: str, command: Any) -> Iterator[str]:
    for each in command.params:
        if each.required:
            choices = each.type_descriptor.choices
            placeholder = (each.metavar or "").removesuffix("…")
            value = VALUES.get(f"{name} {each.name}") or (choices[0] if choices else VALUES.get(placeholder))
            assert value, f"add a value for {placeholder} of `{name}` to VALUES"
            yield from [each.opts[0]] if each.param_type_name == "option" else []
            yield getattr(value, "value", value)


def prepare(files: Path, cluster: Cluster) -> None:
    """Make what some commands need: files, a spare token and a client."""
    (files / "users.csv").write_text("user_id,mail\nimported,imported@example.org\n")
    (files / "tokens.csv").write_text(f"serial,secret,type,interval\nSPARE1,{SECRET[::-1]},totp,30\n")
    for line in (
        "key recovery-pair",
        "token import tokens.csv",
        "client add spare --role auditor",
        "backup create backup.qbk",
        "export create users.export --recipient recovery.pub",
    ):
        assert run(line.split()) == 0, line
    (files / "events").mkdir()
    trail = next((cluster.node(1) / "events").iterdir())
    (files / "events" / trail.name).write_bytes(trail.read_bytes().rpartition(b"\n")[0] + b"\n")


async def with_token(cluster: Cluster, user: str) -> str:
    async with cluster.client() as client:
        return await enrol(client, user)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_every_command_works_with_only_its_required_arguments(
    start: Callable[..., Cluster], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    cluster = start("--nodes", "1")
    monkeypatch.setenv("WATCHWORD_PROFILE", str(cluster.directory / "client.toml"))
    monkeypatch.setenv("VISUAL", "true")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    prepare(tmp_path, cluster)
    found, failures = dict(commands(typer.main.get_command(application()))), []
    assert found.keys() >= {"user block", *REFUSALS, *ONLY_PARSED}
    for name, command in found.items():
        user, words = name.replace(" ", "-"), list(required_arguments(name, command))
        if name in ONLY_PARSED:
            command.make_context(name, words)
            continue
        token = asyncio.run(with_token(cluster, user)) if {"{user}", "{token}"} & set(words) else ""
        values = {
            "user": user,
            "token": token,
            "files": tmp_path,
            "cluster": cluster.directory,
            "port": cluster.port + 1,
        }
        arguments = [*name.split(), *(word.format(**values) for word in words)]
        (tmp_path / user).mkdir()
        monkeypatch.chdir(tmp_path / user)
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(f"{INPUT.get(name, '')}\n".encode())))
        capsys.readouterr()
        exit_code, said = run(arguments), "".join(capsys.readouterr())
        refusal = REFUSALS.get(name, NO_CONFIGURATION if "--config" in words else "")
        if exit_code and not (refusal and re.search(refusal, said)):
            failures.append(f"watchword {shlex.join(arguments)}: exit code {exit_code}: {said}")
    assert not failures, "\n".join(failures)

"""The Backup service: roles, the order and contents of the answers, and errors."""

import asyncio
import hashlib
import os
import threading
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import grpc
import pytest
import structlog

from cluster.node.backup.file_check import CheckedBackup, check_backup
from cluster.node.backup.on_demand_backups import RESERVE_BYTES, OnDemandBackups
from cluster.services import limits
from cluster.services.backup.service import BackupService
from cluster.services.core.state_gateway import StateGateway
from cluster.state.core.records import Role
from cluster.state.core.store import SINGLE
from cluster.state.members.records import LAST_BACKUP
from cluster.state.owned.records import OWNERS, Owner
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser
from datastore.backups.files import BackupFiles
from datastore.errors import WrongKey
from datastore.files import RealFiles
from datastore.generations import Generations
from datastore.recipients import OpeningKeys, new_recovery_key, recipient_text
from datastore.sealed import SealedReader
from tests.support.node.backups import CREATED_MS, identity_of, new_ring
from tests.support.services.certificates import Authority, client_uri
from tests.support.services.direct_node import DirectNode, first_state
from tests.support.services.running_server import RunningServer, Services, field_of, reason_of, run_server
from watchword.v1.backup_pb2 import (
    CreateBackupRequest,
    CreateBackupResponse,
    ExportTokensRequest,
    ExportTokensResponse,
)
from watchword.v1.backup_pb2_grpc import BackupStub

KEYS = new_ring()
LIMIT_S = 30.0


class Stage:
    """A node without Raft, with backups on a real disk."""

    def __init__(self, directory: Path) -> None:
        directory.chmod(0o700)
        self.directory = directory
        self.node = DirectNode()
        self.free = 10 * RESERVE_BYTES
        self.go = threading.Event()  # the writing thread waits until it is set
        self.go.set()
        self.backups = OnDemandBackups(
            files=RealFiles(),
            generations=Generations(RealFiles(), str(directory)),
            identity=identity_of(self.node.state),
            keys=lambda: KEYS,
            random=os.urandom,
            wall_ms=lambda: CREATED_MS,
            log=structlog.wrap_logger(None, processors=[_drop]),
            free=lambda _directory: self.free,
            pause=self._pause,
        )
        self.write_s = LIMIT_S

    def _pause(self) -> None:
        assert self.go.wait(LIMIT_S)

    def services(self, gate: object, log: object) -> Services:
        made = self.node.services(gate, log)  # type: ignore[arg-type]
        return replace(made, backup=BackupService(StateGateway(self.node), self.backups, write_s=self.write_s))

    async def cleared(self) -> None:
        async with asyncio.timeout(LIMIT_S):
            while self.backups.active:  # noqa: ASYNC110 - its thread ends
                await asyncio.sleep(0.005)
        assert not any(name.endswith(".tmp") for name in os.listdir(self.directory))

    def checked(self, data: bytes) -> CheckedBackup:
        (self.directory / "it").write_bytes(data)
        return check_backup(BackupFiles(), str(self.directory / "it"), KEYS)


def _drop(_logger: object, _method: str, _event: object) -> object:
    raise structlog.DropEvent


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    return Stage(tmp_path)


@pytest.fixture
async def server(authority: Authority, stage: Stage) -> AsyncIterator[RunningServer]:
    node = stage.node
    async with run_server(authority, node.roles_of, stage.services, node.is_revoked) as server:
        yield server


def request(request_id: str = "one", *recipients: str) -> CreateBackupRequest:
    return CreateBackupRequest(request_id=request_id, recipients=recipients)


async def taken(
    server: RunningServer, asked: CreateBackupRequest, client: str = "operator"
) -> list[CreateBackupResponse]:
    async with asyncio.timeout(LIMIT_S):
        return [response async for response in BackupStub(server.channel(client)).Create(asked)]


async def refused(server: RunningServer, asked: CreateBackupRequest, client: str = "operator") -> grpc.aio.AioRpcError:
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await taken(server, asked, client)
    return caught.value


async def test_a_backup_has_every_acknowledged_change(server: RunningServer, stage: Stage) -> None:
    proposals = StateGateway(stage.node)
    for number in range(700):
        await proposals.propose(AddUser(f"user-{number}-" + "x" * 100), f"add-{number}", client_uri("operator"), 5)
    parts = [part for part in await taken(server, request()) if part.WhichOneof("part") != "progress"]
    kinds = [part.WhichOneof("part") for part in parts]
    assert kinds[0] == "description"
    assert kinds[-1] == "end"
    assert set(kinds[1:-1]) == {"data"}
    said, data = parts[0].description, b"".join(part.data for part in parts[1:-1])
    assert max(len(part.data) for part in parts[1:-1]) == limits.BACKUP_PART_BYTES_MAX
    assert len(data) == said.size_bytes
    assert hashlib.sha256(data).digest() == said.sha256 == parts[-1].end.sha256
    checked = stage.checked(data)
    assert (checked.users, said.counts["users"]) == (700, 700)
    assert checked.summary.digest == said.digest
    assert (said.index, said.term) == (checked.summary.position.index, checked.summary.position.term)
    assert said.index == stage.node.state.position.index - 2, "the backup's event and its confirmation come after it"
    await stage.cleared()


async def test_the_event_of_a_backup_names_its_recipients(server: RunningServer, stage: Stage) -> None:
    recipient = new_recovery_key(os.urandom).recipient
    word = recipient_text(recipient)
    before = stage.node.state.position.index
    (said,) = [
        part.description
        for part in await taken(server, request("one", word, word))
        if part.WhichOneof("part") == "description"
    ]
    assert list(said.key_ids) == [KEYS.kek.id, recipient.id]
    last = stage.node.state.read(LAST_BACKUP, SINGLE)
    assert last is not None
    assert (last.made_by, last.index, last.digest) == ("client/operator", said.index, said.digest)
    assert stage.node.state.position.index == before + 3, "a barrier, the record and the confirmation"
    await taken(server, request("one", word))
    assert stage.node.state.position.index == before + 6, "a retry makes another copy and no other event"
    assert reason_of(await refused(server, request("one"))) == "REQUEST_ID_REUSED"


async def to_its_end(call: Any, kinds: set[str | None] | None = None) -> None:
    async with asyncio.timeout(LIMIT_S):
        while (part := await call.read()) is not grpc.aio.EOF:
            (set() if kinds is None else kinds).add(part.WhichOneof("part"))


@pytest.mark.parametrize("client", [role.value for role in Role if role is not Role.OPERATOR])
async def test_other_roles_are_refused(server: RunningServer, stage: Stage, client: str) -> None:
    error = await refused(server, request(), client)
    assert error.code() is grpc.StatusCode.PERMISSION_DENIED
    assert stage.backups.made_count == 0


@pytest.mark.parametrize(
    ("asked", "field"),
    [
        (request(""), "request_id"),
        (request("x", "not one"), "recipients"),
        (request("x", "recipient:1:" + "0" * 16 + ":" + "0" * 64), "recipients"),
        (request("x", "y" * 1_000), "recipients"),
        (request("x", *["recipient:1"] * 17), "recipients"),
    ],
)
async def test_wrong_fields_are_named(
    server: RunningServer, stage: Stage, asked: CreateBackupRequest, field: str
) -> None:
    error = await refused(server, asked)
    assert (error.code(), field_of(error)) == (grpc.StatusCode.INVALID_ARGUMENT, field)
    assert stage.backups.made_count == 0


async def test_too_many_backups_and_a_full_disk_have_their_own_errors(server: RunningServer, stage: Stage) -> None:
    stage.free = 0
    error = await refused(server, request())
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "NO_ROOM")
    stage.free = 10 * RESERVE_BYTES
    held = [stage.backups.make(stage.node.state.snapshot(), []) for _ in range(limits.BACKUPS_MAX)]
    for each in held:
        each.__enter__()
    error = await refused(server, request())
    assert (error.code(), reason_of(error)) == (grpc.StatusCode.RESOURCE_EXHAUSTED, "TOO_MANY_BACKUPS")
    for each in held:
        each.__exit__(None, None, None)
    await stage.cleared()
    assert await taken(server, request())


async def test_no_backup_is_sent_before_its_event_is_recorded(server: RunningServer, stage: Stage) -> None:
    """Without the event, the audit trail would not show who has a copy."""
    proposed = 0

    def before() -> None:
        nonlocal proposed
        proposed += 1
        if proposed == 2:
            from cluster.services.core.node_interfaces import Unavailable, UnavailableCause

            raise Unavailable(UnavailableCause.NO_QUORUM)

    stage.node.before = before
    kinds: set[str | None] = set()
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await to_its_end(BackupStub(server.channel("operator")).Create(request()), kinds)
    assert caught.value.code() is grpc.StatusCode.UNAVAILABLE
    assert kinds <= {"progress"}
    await stage.cleared()


async def test_a_client_that_does_not_read_is_disconnected(authority: Authority, stage: Stage) -> None:
    stage.write_s = 0.2
    proposals = StateGateway(stage.node)
    for number in range(3_000):
        await proposals.propose(AddUser(f"user-{number}-" + "x" * 200), f"add-{number}", client_uri("operator"), 5)
    async with run_server(authority, stage.node.roles_of, stage.services, stage.node.is_revoked) as server:
        small = ("grpc.http2.lookahead_bytes", 1_024)
        call = BackupStub(server.channel("operator", small, ("grpc.http2.bdp_probe", 0))).Create(request())
        async with asyncio.timeout(LIMIT_S):
            while not stage.backups.active:  # noqa: ASYNC110 - it has not begun with the call
                await asyncio.sleep(0.005)
        await stage.cleared()
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await to_its_end(call)
    assert reason_of(caught.value) == "ANSWERS_NOT_READ"


async def test_a_cancelled_backup_leaves_no_file(server: RunningServer, stage: Stage) -> None:
    call = BackupStub(server.channel("operator")).Create(request())
    await call.read()
    call.cancel()
    await stage.cleared()
    assert await taken(server, request("two"))


async def test_a_revoked_role_ends_the_backup(server: RunningServer, stage: Stage) -> None:
    stage.go.clear()
    call = BackupStub(server.channel("operator")).Create(request())
    assert (await call.read()).WhichOneof("part") == "progress"
    stage.node.state = first_state(roles={"everything": frozenset({Role.OPERATOR})})
    with pytest.raises(grpc.aio.AioRpcError) as caught:
        await to_its_end(call)
    stage.go.set()
    assert caught.value.code() is grpc.StatusCode.PERMISSION_DENIED
    await stage.cleared()


async def exported(
    server: RunningServer, asked: ExportTokensRequest, client: str = "operator"
) -> list[ExportTokensResponse]:
    async with asyncio.timeout(LIMIT_S):
        return [response async for response in BackupStub(server.channel(client)).ExportTokens(asked)]


async def test_only_the_recipients_can_read_exported_tokens(server: RunningServer, stage: Stage) -> None:
    proposals, secret = StateGateway(stage.node), b"12345678901234567890"
    commands = [AddUser("=anna"), AddToken("=anna", TokenType.HOTP, period_s=0, counter=7, secret=secret)]
    commands += [AddToken("=anna", TokenType.TOTP, pending=True), AddToken("=anna", TokenType.TOTP)]
    for number, command in enumerate(commands):
        generated = bytes([number] * 30)
        await proposals.propose(command, f"add-{number}", client_uri("operator"), 5, generated)
    key = new_recovery_key(os.urandom)
    asked = ExportTokensRequest(request_id="one", recipients=[recipient_text(key.recipient)])
    before = stage.node.state.position.index
    *parts, end = await exported(server, asked)
    assert (end.end.tokens, end.end.left_out) == (2, 1)
    assert stage.node.state.position.index == before + 2, "a barrier and the record"
    path = stage.directory / "tokens.sealed"
    path.write_bytes(b"".join(part.data for part in parts))
    assert secret not in path.read_bytes()
    with SealedReader(BackupFiles(), str(path), OpeningKeys((key,)), None, "export") as reader:
        lines = b"".join(reader.chunks()).decode().splitlines()
    assert sorted(line.split(",")[:2] for line in lines[1:]) == [["'=anna", "hotp"], ["'=anna", "totp"]]
    assert "'=anna,hotp,GEZDGNBVGY3TQOJQGEZDGNBVGY3TQOJQ,sha1,6,,7,,," in lines
    with pytest.raises(WrongKey):
        SealedReader(BackupFiles(), str(path), KEYS, None, "export")


async def test_an_export_has_a_programs_own_users_only_on_request(server: RunningServer, stage: Stage) -> None:
    draft = stage.node.state.begin_draft()
    draft.write(OWNERS, b"shop", Owner(10))
    stage.node.state = stage.node.state.copy_with_draft(draft)
    proposals = StateGateway(stage.node)
    for number, name in enumerate(("anna", "APP:shop:1", "APP:shop:2")):
        for step, command in enumerate((AddUser(name), AddToken(name, TokenType.TOTP))):
            await proposals.propose(command, f"{number}-{step}", client_uri("operator"), 5, bytes([number] * 30))
    recipients = [recipient_text(new_recovery_key(os.urandom).recipient)]
    for application, count in (("", 1), ("shop", 2)):
        asked = ExportTokensRequest(request_id=str(count), recipients=recipients, application=application)
        end = (await exported(server, asked))[-1].end
        assert (end.tokens, end.left_out) == (count, 0)


async def test_an_export_needs_a_valid_recipient(server: RunningServer, stage: Stage) -> None:
    word = recipient_text(new_recovery_key(os.urandom).recipient)
    for role in set(Role) - {Role.OPERATOR}:
        with pytest.raises(grpc.aio.AioRpcError, match="PERMISSION_DENIED"):
            await exported(server, ExportTokensRequest(request_id="x", recipients=[word]), role.value)
    for recipients in ([], ["not one"], [word, "not one"]):
        with pytest.raises(grpc.aio.AioRpcError) as caught:
            await exported(server, ExportTokensRequest(request_id="x", recipients=recipients))
        assert (caught.value.code(), field_of(caught.value)) == (grpc.StatusCode.INVALID_ARGUMENT, "recipients")
    with stage.backups.export_tokens((), [word]), pytest.raises(grpc.aio.AioRpcError) as caught:
        await exported(server, ExportTokensRequest(request_id="x", recipients=[word]))
    assert reason_of(caught.value) == "TOO_MANY_BACKUPS"
    assert await exported(server, ExportTokensRequest(request_id="x", recipients=[word]))

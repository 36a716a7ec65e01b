"""The life of a container: it gets a node if its volume has none, then runs that node and the agent as children."""

import asyncio
import contextlib
import json
import os
import resource
import sys
from collections.abc import AsyncIterator
from http import HTTPStatus
from pathlib import Path
from typing import Final, Literal

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.machine.client_files import request_of
from cluster.node import bootstrap
from cluster.node.certificates.listening import listen
from cluster.node.directory import DirectoryLock
from cluster.node.errors import EXIT_STOPPED, EXIT_UNEXPECTED, NodeError
from cluster.node.line_server import LineServer
from cluster.node.logs import make_logger, take_standard_logs
from cluster.node.metrics.responder import HttpResponder, Page
from cluster.node.signals import handling_signals
from cluster.state.core.commands import VERSION
from cluster.state.core.names import Address
from datastore.errors import DatastoreError
from datastore.keys import KeyEncryptionKey, load_kek
from tools.container import layout as files
from tools.container.admitting import Admitting
from tools.container.layout import PEERS_PORT_OFFSET, Layout
from tools.container.peers import Answer, Question, Step, ask, next_step, peer_context
from tools.nodes import joining
from tools.nodes.node_operator import write_operator_profile
from tools.output import reason_of
from watchword.errors import WatchwordError
from watchword.v1.members_pb2 import JoinResponse

RETRY_S: Final = 1.0
ADMISSION_S: Final = 120.0
AGENT_RETRY_S: Final = 5.0
_SOURCE: Final = str(Path(__file__).resolve().parents[2])


async def run(layout: Layout, secret_file: Path, kek_file: Path, next_kek_file: Path | None) -> int:
    """Run until SIGTERM, or until the node ends. Returns the exit code."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a core dump would expose the keys
    secret = files.read_secret(secret_file, "WATCHWORD_SECRET_FILE")
    next_kek = files.read_secret(next_kek_file, "WATCHWORD_NEXT_KEK_FILE") if next_kek_file else None
    files.prepare(layout, files.read_secret(kek_file, "WATCHWORD_KEK_FILE"), next_kek)
    lock = DirectoryLock.take(layout.home)
    log = make_logger(sys.stderr, "info")
    take_standard_logs(log)
    working = asyncio.ensure_future(Container(layout, secret, load_kek(f"file:{layout.kek}"), log).run())
    with handling_signals(lambda: working.cancelling() or working.cancel(), log):
        await asyncio.wait({working})
    lock.release()
    return EXIT_STOPPED if working.cancelled() else working.result()


class Container:
    """Answers its peers from the first moment to the last, whether or not its node runs."""

    def __init__(self, layout: Layout, secret: bytes, kek: KeyEncryptionKey, log: FilteringBoundLogger) -> None:
        self._layout = layout
        self._options = layout.node_options(layout.own)
        self._kek = kek
        self._log = log
        self._asking = peer_context(secret, kek, is_server=False)
        self._server = LineServer(peer_context(secret, kek, is_server=True), self._answer)
        self._admitting = Admitting(layout, kek.id)
        self._is_joining = False
        self._waiting_for = "starting"

    async def run(self) -> int:
        async with self._server.serving(listen(self._port(PEERS_PORT_OFFSET), "the port for other containers")):
            if not self._layout.config.exists():
                async with self._answering_probes():
                    await self._get_node()
            files.follow_environment(self._layout)
            return await self._run_children()

    def _port(self, offset: int) -> Address:
        return Address(self._options.node.listen or self._layout.own.host, self._layout.own.port + offset)

    def _state(self) -> Literal["empty", "joining", "member"]:
        # Any file of a node counts, so that the others do not found a cluster beside a damaged one.
        if self._options.directory.exists():
            return "member"
        return "joining" if self._is_joining else "empty"

    async def _answer(self, line: bytes, _host: str) -> bytes:
        joined, refusal = b"", ""
        try:
            if (question := msgspec.json.decode(line, type=Question)).csr:
                joined = (await self._admitting.admit(question)).SerializeToString()
                self._log.info("peer_admitted", peer=question.peer)
        except (msgspec.DecodeError, WatchwordError) as error:
            refusal = str(error)
        peers = tuple(map(str, self._layout.peers))
        return msgspec.json.encode(Answer(str(self._layout.own), peers, self._state(), joined, refusal))

    @contextlib.asynccontextmanager
    async def _answering_probes(self) -> AsyncIterator[None]:
        """Stand in for the node at its metrics port, so that the platform does not kill a container that waits."""

        def page(status: HTTPStatus) -> Page:
            body = json.dumps({"status": "waiting", "reason": self._waiting_for})
            return Page(status, f"{body}\n".encode(), "application/json")

        probes = HttpResponder(
            {"/healthz": lambda: page(HTTPStatus.OK), "/readyz": lambda: page(HTTPStatus.SERVICE_UNAVAILABLE)}
        )
        await probes.start(listen(self._port(2), "the port for health checks"))
        try:
            yield
        finally:
            await probes.close()

    # Getting a node

    async def _get_node(self) -> None:
        """Return when there is a node: this container has joined or founded a cluster, or an operator restored one."""
        while True:
            reason = await self._try_to_get_node()
            if self._layout.config.exists():
                return
            if reason != self._waiting_for:
                self._log.warning("waiting_for_cluster", reason=reason)
            self._waiting_for = reason
            await asyncio.sleep(RETRY_S)

    async def _try_to_get_node(self) -> str:
        """Returns why there is no node yet."""
        layout = self._layout
        if self._options.directory.exists():
            return f"{self._options.directory} has no {bootstrap.CONFIGURATION_FILE}; replace this container's volume"
        others = [each for each in layout.peers if each != layout.own]
        replies = await asyncio.gather(*(ask(each, self._asking, Question()) for each in others))
        answers = {peer: reply for peer, reply in zip(others, replies, strict=True) if isinstance(reply, Answer)}
        has_backups = layout.own == layout.peers[0] and await asyncio.to_thread(files.may_have_backups, layout)
        step = next_step(layout.peers, layout.own, answers, may_have_backups=has_backups)
        if step is Step.JOIN:
            return await self._join([peer for peer, answer in answers.items() if answer.state == "member"])
        if step is Step.FOUND and not self._options.directory.exists():
            cluster = joining.create_first_node(self._options, layout.kek, with_profile=False)
            self._log.info("cluster_created", cluster=cluster.identity.cluster_id)
        return "; ".join([step.value, *(reply for reply in replies if isinstance(reply, str))])

    async def _join(self, members: list[Address]) -> str:
        making = self._options.directory.with_name(".node.joining")
        joining.begin_joining(making)
        question = Question(str(self._layout.own), request_of(making / bootstrap.KEY_FILE), VERSION)
        reasons = []
        self._is_joining = True
        try:
            for member in members:
                reply = await ask(member, self._asking, question, ADMISSION_S)
                if isinstance(reply, Answer) and reply.joined:
                    joined = JoinResponse.FromString(reply.joined)
                    joining.write_joined(making, joined, self._options, self._kek, self._layout.kek)
                    self._log.info("cluster_joined", cluster=joined.cluster_id, member=joined.member_id)
                    break
                reasons.append(reply if isinstance(reply, str) else reply.refusal)
        finally:
            self._is_joining = False
        return "; ".join(dict.fromkeys(reasons))

    # Running it

    async def _run_children(self) -> int:
        """Returns the node's exit code. The agent stops first, so that its services can finish their requests."""
        if (root_key := self._options.directory / joining.ROOT_KEY_FILE).exists():
            self._log.warning("root_key_on_volume", file=str(root_key))
        serve = ("serve", "--config", str(self._layout.config), "--repair")
        async with _child(*serve) as node, asyncio.TaskGroup() as group:
            tasks = group.create_task(self._keep_agent()), group.create_task(self._write_profile())
            code = await node.wait()
            for task in tasks:
                task.cancel()
        return code if code >= 0 else EXIT_UNEXPECTED

    async def _keep_agent(self) -> None:
        while True:
            async with _child("agent", "--dir", str(self._layout.agent), "--node", str(self._layout.config)) as agent:
                self._log.error("agent_ended", exit_code=await agent.wait())
            await asyncio.sleep(AGENT_RETRY_S)

    async def _write_profile(self) -> None:
        """The profile names all peers, also those that have not joined yet."""
        layout, reported = self._layout, ""
        while True:
            try:
                await write_operator_profile(layout.config, layout.operator, [str(each) for each in layout.peers])
            except (WatchwordError, NodeError, DatastoreError) as error:
                if reason_of(error) != reported:
                    self._log.warning("no_operator_profile", reason=str(error))
                reported = reason_of(error)
                await asyncio.sleep(RETRY_S)
            else:
                return


@contextlib.asynccontextmanager
async def _child(*arguments: str) -> AsyncIterator[asyncio.subprocess.Process]:
    """Run a `watchword` command within the block. At its end, the process gets SIGTERM and is waited for."""
    path = os.pathsep.join(filter(None, (_SOURCE, os.environ.get("PYTHONPATH"))))
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-P", "-m", "tools.main", *arguments),
        stdin=asyncio.subprocess.DEVNULL,
        env={**os.environ, "PYTHONPATH": path},
        start_new_session=True,  # Ctrl-C reaches only this process, which keeps the order
    )
    try:
        yield process
    finally:
        with contextlib.suppress(ProcessLookupError):
            process.terminate()
        await process.wait()

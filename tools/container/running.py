"""The life of a container: it gets a node if its volume has none, then runs that node and the agent as children."""

import asyncio
import contextlib
import json
import resource
import shutil
import sys
from collections.abc import AsyncIterator
from http import HTTPStatus
from pathlib import Path
from typing import Final, Literal

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.machine.client_files import request_of
from agent.machine.container import PEERS_PORT_OFFSET, Layout
from agent.machine.host import AGENT, NODE, ContainerHost
from cluster.node import bootstrap
from cluster.node.certificates.listening import listen
from cluster.node.directory import READY, RECOVERING, DirectoryLock
from cluster.node.errors import EXIT_REMOVED, EXIT_STOPPED, EXIT_UNEXPECTED
from cluster.node.line_server import LineServer
from cluster.node.logs import make_logger, take_standard_logs
from cluster.node.metrics.responder import HttpResponder, Page
from cluster.node.signals import handling_signals
from cluster.state.core.commands import VERSION
from cluster.state.core.names import Address
from datastore.keys import KeyEncryptionKey, load_kek
from tools.container import layout as files
from tools.container.admitting import Admitting
from tools.container.duties import NEW_SITE, RETRY_S, Duties, run_unit
from tools.container.peers import Answer, Question, Step, ask, next_step, peer_context
from tools.nodes import joining
from watchword.errors import WatchwordError
from watchword.v1.members_pb2 import JoinResponse

ADMISSION_S: Final = 120.0


async def run(layout: Layout, secret_file: Path, kek_file: Path, next_kek_file: Path | None, *, may_found: bool) -> int:
    """Run until SIGTERM, or until the node ends. Returns the exit code."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a core dump would expose the keys
    secret = files.read_secret(secret_file, "WATCHWORD_SECRET_FILE")
    next_kek = files.read_secret(next_kek_file, "WATCHWORD_NEXT_KEK_FILE") if next_kek_file else None
    files.prepare(layout, files.read_secret(kek_file, "WATCHWORD_KEK_FILE"), next_kek)
    lock = DirectoryLock.take(layout.home)
    log = make_logger(sys.stderr, "info")
    take_standard_logs(log)
    working = asyncio.ensure_future(
        Container(layout, secret, load_kek(f"file:{layout.kek}"), log, may_found=may_found).run()
    )
    with handling_signals(lambda: working.cancelling() or working.cancel(), log):
        await asyncio.wait({working})
    lock.release()
    return EXIT_STOPPED if working.cancelled() else working.result()


class Container:
    """Answers its peers from the first moment to the last, whether or not its node runs. A rehearsal has none."""

    def __init__(
        self, layout: Layout, secret: bytes, kek: KeyEncryptionKey, log: FilteringBoundLogger, *, may_found: bool
    ) -> None:
        self._layout, self._host, self._may_found = layout, ContainerHost.of(layout), may_found
        self._options = files.node_options(layout, layout.own)
        self._kek = kek
        self._log = log
        self._asking = peer_context(secret, kek, is_server=False)
        self._server = LineServer(peer_context(secret, kek, is_server=True), self._answer)
        self._admitting = Admitting(layout, kek.id)
        self._is_joining = False
        self._waiting_for = "starting"

    async def run(self) -> int:
        async with contextlib.AsyncExitStack() as stack:
            if len(self._layout.peers) > 1 and not self._host.is_trial:
                port = listen(self._port(PEERS_PORT_OFFSET), "the port for other containers")
                await stack.enter_async_context(self._server.serving(port))
            self._end_stops()
            stack.callback(asyncio.ensure_future(self._keep_ending_stops()).cancel)
            while True:
                if self._why_held() or not self._layout.config.exists():
                    async with self._answering_probes():
                        await self._get_node()
                if (code := await self._run_node()) == EXIT_REMOVED and self._is_being_changed():
                    self._layout.removed.touch()  # the container's end would also end `watchword leave`
                elif code is not None:
                    return code if code >= 0 else EXIT_UNEXPECTED

    def _is_being_changed(self) -> bool:
        with self._host.trying_lock() as is_free:
            return not is_free or self._layout.stopped(NODE).exists()

    async def _keep_ending_stops(self) -> None:
        while True:
            await asyncio.sleep(RETRY_S)
            self._end_stops()

    def _end_stops(self) -> None:
        """What a command has stopped starts again after it. After a break-in, services wait for the restore's end."""
        with self._host.trying_lock() as is_free:
            if is_free:
                for unit in (NODE, AGENT):
                    self._layout.stopped(unit).unlink(missing_ok=True)
                if "break-in" in self._host.unfinished:
                    self._layout.stopped(AGENT).touch()

    def _port(self, offset: int) -> Address:
        return Address(self._options.node.listen or self._layout.own.host, self._layout.own.port + offset)

    def _state(self) -> Literal["empty", "joining", "member"]:
        # Any file of a node counts, so that the others do not found a cluster beside a damaged one.
        if self._options.directory.exists():
            return "member"
        return "joining" if self._is_joining or self._layout.left.exists() else "empty"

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

    def _why_held(self) -> str:
        """Why the container may neither start a node nor get one by itself, or ""."""
        if self._layout.stopped(NODE).exists():
            return "a command has stopped the node"
        if (self._host.node / RECOVERING / READY).exists():
            return "`watchword failover` or `watchword rejoin` was interrupted; repeat it in this container"
        if self._layout.config.exists():
            advice = "to join again, run `watchword leave --force` here, and restart the container"
            return f"this node was removed from its cluster; {advice}" if self._layout.removed.exists() else ""
        if self._layout.left.exists():
            return "this container has left its cluster; restore the cluster here, or restart the container to join"
        return "a rehearsal was interrupted; repeat it, or run `watchword leave`" * self._host.is_trial

    async def _get_node(self) -> None:
        """Return when a node may start: this container has joined or founded a cluster, or an operator restored one."""
        while True:
            if not (reason := self._why_held()) and not self._layout.config.exists():
                with self._host.trying_lock() as is_free:
                    reason = await self._try_to_get_node() if is_free else "a command is changing this container"
            if self._layout.config.exists() and not self._why_held():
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
        step = next_step(layout.peers, layout.own, answers, may_have_backups=has_backups, may_found=self._may_found)
        if step is Step.JOIN:
            return await self._join([peer for peer, answer in answers.items() if answer.state == "member"])
        if step is Step.FOUND and not self._options.directory.exists():
            self._host.finish()
            (layout.agent / NEW_SITE).touch()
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
                    self._host.finish()  # a restore may have been interrupted before it had a node
                    joining.write_joined(making, joined, self._options, self._kek, self._layout.kek)
                    self._log.info("cluster_joined", cluster=joined.cluster_id, member=joined.member_id)
                    break
                reasons.append(reply if isinstance(reply, str) else reply.refusal)
        finally:
            self._is_joining = False
        return "; ".join(dict.fromkeys(reasons))

    # Running it

    async def _run_node(self) -> int | None:
        """Returns as `run_unit`. The agent stops first, so that its services can finish their requests."""
        layout, host = self._layout, self._host
        files.follow_environment(layout)
        self._admitting = Admitting(layout, self._kek.id)  # its invitation may be of a former incarnation
        if host.outdated_mark.exists():
            shutil.rmtree(layout.operator)
        if (root_key := self._options.directory / joining.ROOT_KEY_FILE).exists():
            self._log.warning("root_key_on_volume", file=str(root_key))
        self._waiting_for = "this is a rehearsal, which answers only on loopback" if host.is_trial else "starting"
        async with self._answering_probes() if host.is_trial else contextlib.nullcontext():
            serve = ("serve", "--config", str(layout.config), "--repair")
            return await run_unit(layout, NODE, *serve, beside=Duties(host, self._log).run)

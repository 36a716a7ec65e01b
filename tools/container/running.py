"""The life of a container: it gets a node if its volume has none, then runs that node and the agent as children."""

import asyncio
import contextlib
import json
import math
import os
import resource
import shutil
import ssl
import sys
import time
from collections.abc import AsyncIterator
from functools import partial
from http import HTTPStatus
from typing import Final, Literal

import msgspec
from structlog.typing import FilteringBoundLogger

from agent.machine.client_files import request_of
from agent.machine.container import PEERS_PORT_OFFSET, Layout
from agent.machine.host import AGENT, NODE, ContainerHost
from cluster.node import bootstrap
from cluster.node.certificates.listening_sockets import listen
from cluster.node.container import CONTROL_VARIABLE, LAST_ERROR, SERVICES_STARTING, how_to_end_rehearsal
from cluster.node.directory import READY, RECOVERING, DirectoryLock
from cluster.node.errors import EXIT_REMOVED, EXIT_STOPPED, EXIT_UNEXPECTED
from cluster.node.line_server import LineServer
from cluster.node.logs import make_logger, redirect_standard_logs
from cluster.node.metrics.responder import HttpResponder, Page
from cluster.node.signals import handling_signals
from cluster.state.core.commands import VERSION
from cluster.state.core.names import Address
from datastore.keys import new_kek
from tools.container import layout as files
from tools.container.admitting import Admitting
from tools.container.duties import NEW_SITE, RETRY_S, Duties, run_unit
from tools.container.mounted_secret import SECRET_ERRORS, Secret, SecretFiles, copy_keys
from tools.container.peers import Answer, Question, Step, ask, next_step, peer_context
from tools.container.refusals import describe_refusal, describe_unusable_secret, needs_repair, read_last_error
from tools.container.secret_watch import SecretWatch
from tools.nodes import joining
from watchword.errors import WatchwordError
from watchword.paths import exists
from watchword.v1.members_pb2 import JoinResponse

ADMISSION_S: Final = 120.0
REFUSED_RETRY_S: Final = 60.0


async def run(layout: Layout, secret_files: SecretFiles, *, may_found: bool, waits_for_repair: bool = False) -> int:
    """Run until SIGTERM, or until the node ends. Returns the exit code."""
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))  # a core dump would expose the keys
    try:
        secret = secret_files.read()
    except SECRET_ERRORS:
        if not waits_for_repair:
            raise
        secret = None
    files.prepare(layout, partial(copy_keys, layout, secret))
    lock = DirectoryLock.take(layout.home)
    os.environ[CONTROL_VARIABLE] = str(layout.control)
    log = make_logger(sys.stderr, "info")
    redirect_standard_logs(log)
    container = Container(layout, secret_files, secret, log, may_found=may_found, waits_for_repair=waits_for_repair)
    working = asyncio.ensure_future(container.run())
    with handling_signals(lambda: working.cancelling() or working.cancel(), log):
        await asyncio.wait({working})
    lock.release()
    return EXIT_STOPPED if working.cancelled() else working.result()


class Container:
    """Answers its peers from the first moment to the last, whether or not its node runs. A rehearsal has none.

    With `waits_for_repair`, it stays up if its secret is unusable (`secret` is then None), or if its node refuses its
    files or was removed, so that commands can run in it. It then follows the mounted secret while it has no usable
    node. A node that runs, or that a command has stopped, keeps its keys whatever happens to the secret.
    """

    def __init__(
        self,
        layout: Layout,
        secret_files: SecretFiles,
        secret: Secret | None,
        log: FilteringBoundLogger,
        *,
        may_found: bool,
        waits_for_repair: bool,
    ) -> None:
        self._layout = layout
        self._host = ContainerHost.of(layout)
        self._options = files.node_options(layout, layout.own)
        self._log = log
        self._may_found = may_found
        self._waits_for_repair = waits_for_repair
        self._secret_files = secret_files
        self._secret = secret
        self._why_unusable = "the secret can't be used"
        self._asking = _peer_context_of(secret, is_server=False)
        self._server = LineServer(_peer_context_of(secret, is_server=True), self._answer)
        self._admitting = Admitting(layout, "")  # it admits no peer before the node has run
        self._is_joining = False
        self._waiting_for = "starting"
        self._retry_at_s = math.inf  # when a node that has refused its files is started again

    async def run(self) -> int:
        async with contextlib.AsyncExitStack() as stack:
            if len(self._layout.peers) > 1 and not self._host.is_trial:
                port = listen(self._port(PEERS_PORT_OFFSET), "the port for other containers")
                await stack.enter_async_context(self._server.accept_connections(port))
            self._end_stops()
            stack.callback(asyncio.ensure_future(self._keep_ending_stops()).cancel)
            while True:
                if self._find_reason_to_wait() or not exists(self._layout.config):
                    async with self._answering_probes():
                        await self._get_node()
                code = await self._run_node()
                if code is not None and not self._hold_after(code):
                    return code if code >= 0 else EXIT_UNEXPECTED

    def _hold_after(self, exit_code: int) -> bool:
        """Mark the node as removed or refused if the container must stay up after it. Returns whether it must."""
        if exit_code == EXIT_REMOVED and (self._waits_for_repair or self._is_being_changed()):
            self._layout.removed.touch()  # the container's end would also end `watchword leave`
            return True
        error = read_last_error(self._layout)
        if self._waits_for_repair and needs_repair(exit_code, error):
            self._layout.refused.write_text(describe_refusal(self._layout, error, is_rehearsal=self._host.is_trial))
            self._retry_at_s = time.monotonic() + REFUSED_RETRY_S if error.may_pass else math.inf
            return True
        return False

    @property
    def _usable_secret(self) -> Secret:
        assert self._secret is not None, "a container without a usable secret is held"
        return self._secret

    def _is_being_changed(self) -> bool:
        with self._host.trying_lock() as is_free:
            return not is_free or exists(self._layout.stopped_mark(NODE))

    async def _keep_ending_stops(self) -> None:
        while True:
            await asyncio.sleep(RETRY_S)
            self._end_stops()

    def _end_stops(self) -> None:
        """What a command has stopped starts again after it. After a break-in, services wait for the restore's end."""
        with self._host.trying_lock() as is_free:
            if is_free:
                for unit in (NODE, AGENT):
                    self._layout.stopped_mark(unit).unlink(missing_ok=True)
                if "break-in" in self._host.unfinished:
                    self._layout.stopped_mark(AGENT).touch()

    def _port(self, offset: int) -> Address:
        return Address(self._options.node.listen or self._layout.own.host, self._layout.own.port + offset)

    def _state(self) -> Literal["empty", "joining", "member"]:
        # Any file of a node counts, so that the others do not found a cluster beside a damaged one.
        if exists(self._options.directory):
            return "member"
        return "joining" if self._is_joining or exists(self._layout.left) else "empty"

    async def _answer(self, line: bytes, _host: str) -> bytes:
        joined = b""
        refusal = ""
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

    def _find_reason_to_wait(self) -> str:
        """Why the container may neither start a node nor get one by itself, or ""."""
        if exists(self._layout.stopped_mark(NODE)):
            return "a command has stopped the node"
        if exists(self._host.node / RECOVERING / READY):
            return "`watchword failover` or `watchword rejoin` was interrupted; repeat it in this container"
        if repair := self._find_needed_repair():
            return repair
        if exists(self._layout.config):
            advice = "to join again, run `watchword leave --force` here, and restart the container"
            return f"this node was removed from its cluster; {advice}" if exists(self._layout.removed) else ""
        if exists(self._layout.left):
            return "this container has left its cluster; restore the cluster here, or restart the container to join"
        return f"a rehearsal was interrupted; repeat it, or {how_to_end_rehearsal()}" if self._host.is_trial else ""

    def _find_needed_repair(self) -> str:
        """Return what is wrong with the secret, or why the node has refused its files, or ""."""
        if self._secret is None:
            return self._why_unusable
        with contextlib.suppress(FileNotFoundError):
            return self._layout.refused.read_text()
        return ""

    def _look_for_repair(self) -> None:
        """Follow the secret while there is no usable node, and lift a refusal that may no longer apply."""
        layout = self._layout
        with self._host.trying_lock() as is_free:
            if not is_free:
                return  # a command keeps the keys with which it has begun
            if self._find_needed_repair() or not exists(layout.config):
                self._follow_secret()
            if not exists(layout.config) or time.monotonic() >= self._retry_at_s:
                layout.refused.unlink(missing_ok=True)

    def _follow_secret(self) -> None:
        """Read the mounted secret, and use it from now on if it has changed."""
        try:
            secret = self._secret_files.read()
        except SECRET_ERRORS as error:
            secret = None
            demands_next_kek = self._secret_files.next_kek is not None
            self._why_unusable = describe_unusable_secret(error.problem, demands_next_kek=demands_next_kek)
        if secret == self._secret:
            return
        copy_keys(self._layout, secret)
        self._secret = secret
        self._asking = _peer_context_of(secret, is_server=False)
        self._server.context = _peer_context_of(secret, is_server=True)
        self._layout.refused.unlink(missing_ok=True)
        if secret is not None:
            self._log.info("secret_changed", kek_id=secret.kek.key.id)

    async def _get_node(self) -> None:
        """Return when a node may start: this container has joined or founded a cluster, or an operator restored one."""
        while True:
            if self._waits_for_repair:
                self._look_for_repair()
            if not (reason := self._find_reason_to_wait()) and not exists(self._layout.config):
                with self._host.trying_lock() as is_free:
                    reason = await self._try_to_get_node() if is_free else "a command is changing this container"
            if exists(self._layout.config) and not self._find_reason_to_wait():
                return
            if reason != self._waiting_for:
                if reason == self._find_needed_repair():
                    self._log.warning("waiting_for_repair", reason=reason)
                else:
                    self._log.warning("waiting_for_cluster", reason=reason)
            self._waiting_for = reason
            await asyncio.sleep(RETRY_S)

    async def _try_to_get_node(self) -> str:
        """Returns why there is no node yet."""
        layout = self._layout
        if exists(self._options.directory):
            return f"{self._options.directory} has no {bootstrap.CONFIGURATION_FILE}; replace this container's volume"
        others = [each for each in layout.peers if each != layout.own]
        replies = await asyncio.gather(*(ask(each, self._asking, Question()) for each in others))
        answers = {peer: reply for peer, reply in zip(others, replies, strict=True) if isinstance(reply, Answer)}
        has_backups = layout.own == layout.peers[0] and await asyncio.to_thread(files.may_have_backups, layout)
        step = next_step(layout.peers, layout.own, answers, may_have_backups=has_backups, may_found=self._may_found)
        if step is Step.JOIN:
            return await self._join([peer for peer, answer in answers.items() if answer.state == "member"])
        if step is Step.FOUND and not exists(self._options.directory):
            self._host.finish()
            (layout.agent / NEW_SITE).touch()
            cluster = joining.create_first_node(self._options, joining.KekFile(layout.kek.absolute()))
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
                    kek_file = joining.KekFile(self._layout.kek.absolute())
                    joining.write_joined(making, joined, self._options, self._usable_secret.kek.key, kek_file)
                    self._log.info("cluster_joined", cluster=joined.cluster_id, member=joined.member_id)
                    break
                reasons.append(reply if isinstance(reply, str) else reply.refusal)
        finally:
            self._is_joining = False
        return "; ".join(dict.fromkeys(reasons))

    # Running it

    async def _run_node(self) -> int | None:
        """Returns as `run_unit`. The agent stops first, so that its services can finish their requests."""
        layout = self._layout
        host = self._host
        secret = self._usable_secret
        files.follow_environment(layout)
        (layout.control / LAST_ERROR).unlink(missing_ok=True)
        (layout.control / SERVICES_STARTING).touch()
        self._admitting = Admitting(layout, secret.kek.key.id)  # its invitation may be of a former incarnation
        if exists(host.outdated_mark):
            shutil.rmtree(layout.operator)
        if exists(root_key := self._options.directory / joining.ROOT_KEY_FILE):
            self._log.warning("root_key_on_volume", file=str(root_key))
        self._waiting_for = "this is a rehearsal, which answers only on loopback" if host.is_trial else "starting"
        async with self._answering_probes() if host.is_trial else contextlib.nullcontext():
            serve = ("serve", "--config", str(layout.config), "--repair")
            return await run_unit(layout, NODE, *serve, beside=partial(self._run_beside_node, secret))

    async def _run_beside_node(self, secret: Secret) -> None:
        async with asyncio.TaskGroup() as group:
            group.create_task(Duties(self._host, self._log).run())
            group.create_task(SecretWatch(self._layout, self._secret_files, secret, self._log).run())


def _peer_context_of(secret: Secret | None, *, is_server: bool) -> ssl.SSLContext:
    """Return the context for a secret. Without one, it has a random key, so it trusts no peer and no peer trusts it."""
    if secret is None:
        return peer_context(os.urandom(32), new_kek(os.urandom), is_server=is_server)
    return peer_context(secret.join_secret, secret.kek.key, is_server=is_server)

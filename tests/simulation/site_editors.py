"""Operators who change the site file, its secrets and its machines at the same time, and agents that report.

One more operator keeps changing the access rules, while users sign in.
"""

import json
from collections.abc import Callable, Sequence
from hashlib import sha256

import msgspec

from cluster.state.core.commands import Command
from cluster.state.core.names import MACHINE, client_prefix
from cluster.state.core.results import Code
from cluster.state.rules.commands import ReplaceRules
from cluster.state.rules.records import Action, Rule
from cluster.state.rules.revisions import latest
from cluster.state.sessions.records import Proof
from cluster.state.site.commands import ActivateSite, AddMachine, PutPart, RemoveMachine, ReportMachine, SetSecret
from cluster.state.site.records import SECRETS, MachineReport, Parts
from cluster.state.site.revisions import head_of
from tests.simulation.clients import Call, Client
from tests.simulation.cluster import Cluster
from tests.simulation.faults import EDITORS
from tests.simulation.world import World

THINK_S = (0.01, 0.3)
PART_BYTES = 24
NAMES = ("one", "two")  # of secrets, and of machines


class Editor:
    """Reads the version to replace from any node, which may be behind, then uploads and activates."""

    def __init__(self, name: str, clients: Callable[[str], Client], cluster: Cluster, world: World) -> None:
        self._client, self._clients, self._cluster, self._world = clients(name), clients, cluster, world
        self._random = world.random(f"{name}/site")
        self._agents: list[Client] = []  # also those of removed machines, which must be refused
        self._stopped = False
        self._next()

    def stop(self) -> None:
        """Sends no further requests."""
        self._stopped = True

    def _next(self, _call: Call | None = None) -> None:
        self._world.after(self._random.uniform(*THINK_S), self._act)

    def _act(self) -> None:
        if self._stopped:
            return
        process, name = self._random.choice(self._cluster.machines).process, self._random.choice(NAMES)
        if process is None:
            self._next()
            return
        state, chance = process.current_state, self._random.random()
        parts = [self._random.randbytes(PART_BYTES) for _ in range(self._random.randint(1, 2))]
        if chance < 0.45:
            needs = self._needs()
            self._send(parts + needs, ActivateSite(head_of(state).revision, _digests(parts), _digests(needs)))
        elif chance < 0.65:
            secret = state.read(SECRETS, name.encode())
            self._send(parts, SetSecret(name, _digests(parts), secret.version if secret else 0))
        elif chance < 0.7:
            self._client.ask(RemoveMachine(name), self._next)
        elif chance < 0.8 or not self._agents:
            self._client.ask(AddMachine(name), lambda call: self._added(name, call))
        else:
            report = MachineReport(head_of(state).changed_ms, head_of(state).revision)
            self._random.choice(self._agents[-3:]).ask(ReportMachine(report), self._next)

    def _needs(self) -> list[bytes]:
        """The needs of a site without secrets, in one part that no other upload has."""
        spaces = "".join(self._random.choices(" \t\n\r", k=PART_BYTES))
        return [(json.dumps({"roles": {"radius": ["frontend"]}, "secrets": {}, "uses": {}}) + spaces).encode()]

    def _send(self, parts: Sequence[bytes], command: Command) -> None:
        """Uploads the parts, and then sends the command, even if an upload got no answer."""
        if self._stopped:
            return
        if parts:
            self._client.ask(PutPart(parts[0]), lambda _call: self._send(parts[1:], command))
        else:
            self._client.ask(command, self._next)

    def _added(self, name: str, call: Call) -> None:
        if call.answer is not None and call.answer[0] == Code.OK:
            prefix = client_prefix(self._cluster.founding.identity.cluster_id)
            self._agents.append(self._clients(f"{prefix}{MACHINE}{name}/{call.answer[2]}"))
        self._next()


class RuleEditor(Editor):
    """Replaces the rules with random ones for the users of the workload."""

    def _act(self) -> None:
        process, random = self._random.choice(self._cluster.machines).process, self._random
        if self._stopped or process is None:
            return None if self._stopped else self._next()
        rules = [
            Rule(
                f"rule {random.getrandbits(64)}",
                users=tuple(f"user-{each}" for each in random.sample(range(6), random.randint(1, 2))),
                action=random.choice((Action.DENY, Action.REQUIRE, Action.SKIP)),
                methods=tuple(random.sample((Proof.CODE, Proof.RECOVERY_CODE, Proof.BYPASS), random.randint(0, 2))),
                report_only=random.random() < 0.2,
            )
            for _ in range(random.randint(1, 3))
        ]
        parts = [msgspec.msgpack.encode(rules)]
        return self._send(parts, ReplaceRules(latest(process.current_state).revision, (), _digests(parts)))


def _digests(parts: Sequence[bytes]) -> Parts:
    return tuple(sha256(part).digest() for part in parts)


def begin_site(clients: Callable[[str], Client], cluster: Cluster, world: World) -> list[Editor]:
    editors = [Editor(f"editor-{number}", clients, cluster, world) for number in range(EDITORS)]
    return [*editors, RuleEditor(f"editor-{EDITORS}", clients, cluster, world)]

"""Applies changes of the configuration file while the node runs, and reports those that need a restart.

A file with an error changes nothing: the node keeps its options, and its log and `watchword status` name the error.
"""

from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import msgspec
from structlog.typing import FilteringBoundLogger

from cluster.node.configuration.file_changes import FileChanges, stamp_of
from cluster.node.configuration.options import SITE_BACKUPS, LoadedConfiguration, NodeConfiguration, load_configuration
from cluster.node.errors import NodeError
from cluster.node.key_ring import load_keks
from cluster.node.offload import Offload, run_in
from cluster.node.problems import Problems
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from datastore.keys import KeyEncryptionKey

# The options, or whole tables, whose changes a running node applies. All others apply after a restart.
FOLLOWED = frozenset({"log.level", "snapshots", "limits", "events", "backups", "scrub", "kek", "next_kek", "location"})
# The names of the problems that are reported here.
WRONG_FILE = "configuration_refused"
RESTART_NEEDED = "configuration_needs_restart"
WRONG_KEY = "key_refused"

Apply = Callable[[NodeConfiguration], None]
Listener = Callable[[LoadedConfiguration], Awaitable[None]]


def changed_options(before: NodeConfiguration, after: NodeConfiguration) -> tuple[str, ...]:
    """The dotted names of the options that differ, in the order of their definitions."""
    changed = []
    for field in msgspec.structs.fields(NodeConfiguration):
        old = getattr(before, field.name)
        new = getattr(after, field.name)
        if isinstance(old, msgspec.Struct) and isinstance(new, msgspec.Struct):
            names = (inner.name for inner in msgspec.structs.fields(type(old)))
            changed += [f"{field.name}.{name}" for name in names if getattr(old, name) != getattr(new, name)]
        elif old != new:
            changed.append(field.name)
    return tuple(changed)


def is_reloadable(option: str) -> bool:
    return option in FOLLOWED or option.partition(".")[0] in FOLLOWED


def merge_reloadable_options(running: NodeConfiguration, wanted: NodeConfiguration) -> NodeConfiguration:
    """Return the running configuration with each reloadable option taken from `wanted`."""
    result = running
    for option in filter(is_reloadable, changed_options(running, wanted)):
        table, _, name = option.partition(".")
        value = getattr(wanted, table)
        if name:
            value = msgspec.structs.replace(getattr(result, table), **{name: getattr(value, name)})
        result = msgspec.structs.replace(result, **{table: value})
    return result


class ConfigurationWatch:
    """Checks the configuration file and the key files that it names.

    `apply(options)` changes the options of the running node. `kek_id()` is the id of the key-encryption key in use.
    `hold(keys)` receives all key-encryption keys of the configuration when they may have changed. Each of `listeners`
    receives every valid configuration after a change of the file or of a key file.
    """

    def __init__(
        self,
        configuration: LoadedConfiguration,
        *,
        kek_id: Callable[[], str],
        hold: Callable[[Sequence[KeyEncryptionKey]], None],
        apply: Apply,
        worker: Offload,
        problems: Problems,
        log: FilteringBoundLogger,
    ) -> None:
        self.listeners: list[Listener] = []
        self._path = configuration.path
        self._running = configuration.options
        self._last_valid = configuration
        self._kek_id = kek_id
        self._hold = hold
        self._apply = apply
        self._worker = worker
        self._problems = problems
        self._log = log
        self._changes = FileChanges()
        self._first = True

    @property
    def paths(self) -> tuple[Path, ...]:
        return self._path, self._path.with_name(SITE_BACKUPS), *key_files(self._last_valid)

    @property
    def at_rest(self) -> bool:
        return self._changes.at_rest

    async def check(self) -> None:
        paths = self.paths
        stamp = await run_in(self._worker, lambda: stamp_of(paths))
        if not self._changes.has_finished_changing(stamp):
            return
        try:
            configuration = await run_in(self._worker, lambda: load_configuration(self._path))
        except NodeError as error:
            self._log.error("configuration_refused", reason=str(error), way_out="correct the file; nothing was changed")
            self._problems.set(WRONG_FILE, str(error))
            return
        self._problems.clear(WRONG_FILE)
        self._last_valid = configuration
        self._follow(configuration.options)
        if self._first:  # the node has just started with these files
            self._first = False
            return
        await self._check_keys(configuration)
        for listener in self.listeners:
            await listener(configuration)

    def _follow(self, wanted: NodeConfiguration) -> None:
        options = merge_reloadable_options(self._running, wanted)
        applied = changed_options(self._running, options)
        if applied:
            self._apply(options)
            self._running = options
            self._log.info("configuration_applied", options=list(applied))
        waiting = changed_options(options, wanted)
        if not waiting:
            self._problems.clear(RESTART_NEEDED)
            return
        names = ", ".join(waiting)
        self._log.warning("configuration_needs_restart", options=list(waiting), way_out="restart this node")
        self._problems.set(RESTART_NEEDED, f"changed but not yet in use: {names}; restart this node")

    async def _check_keys(self, configuration: LoadedConfiguration) -> None:
        """Report key problems that would prevent the next start. The node continues with the key in use."""
        try:
            keks = await run_in(self._worker, lambda: load_keks(configuration, RealFiles()))
        except DatastoreError as error:
            self._refuse_key(str(error))
            return
        if self._kek_id() not in {kek.id for kek in keks}:
            self._refuse_key(f"{configuration.kek} does not contain the key in use, {self._kek_id()}; restore that key")
            return
        self._problems.clear(WRONG_KEY)
        self._hold(keks)

    def _refuse_key(self, reason: str) -> None:
        self._log.error("key_refused", reason=reason, way_out="correct it, or this node can't start again")
        self._problems.set(WRONG_KEY, f"{reason}; correct it, or this node can't start again")


def key_files(configuration: LoadedConfiguration) -> tuple[Path, ...]:
    """The key files that the configuration names."""
    sources = (configuration.kek, configuration.next_kek or "")
    return tuple(Path(source.removeprefix("file:")) for source in sources if source.startswith("file:"))

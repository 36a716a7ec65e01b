"""Removes the state's checks of the command version, one at a time, as if each had been forgotten.

`logs/before-N.xz` has, for each check of version N, a log at version N - 1 that ends differently without the check.
The program of that earlier version has computed how the log must end. After adding a check of the open version, run:

    python -m tests.state.version_checks N

It searches the released logs. If none notices the check, add a scenario to `version_scenarios.py`.
"""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path
from typing import Final, NamedTuple

import pytest
from msgspec.structs import replace

from cluster.state.clients.records import ROLES
from cluster.state.core import features
from cluster.state.core.codec import Newer, split_head, unpack, unpack_group
from cluster.state.core.commands import VERSION
from cluster.state.core.store import IDENTITY
from cluster.state.members.versions import ROLES_SINCE
from cluster.state.settings.declarations import DECLARATIONS
from cluster.state.settings.records import SETTINGS
from cluster.state.site import machines, revisions
from cluster.state.site.declarations import services_at
from tests.released.releases import COMMAND_VERSIONS
from tests.state import released_logs, version_scenarios
from tests.state.released_logs import Log

STATE: Final = Path(features.__file__).parents[1]
VERSIONS: Final = range(8, VERSION + 1)
RELEASES: Final = {version: release for release, version in COMMAND_VERSIONS.items()}
SERVICES: Final = "services_at"  # in the place of a feature: services have their versions in their declarations
# Checks that no log of the earlier version can notice, and why.
WITHOUT_EFFECT: Final = {
    ("PAGE_ACCESS", "core/codec.py"): "it is the version of an envelope, and none of an earlier version has the field",
    ("SESSION_IN_ENVELOPE", "core/codec.py"): "the same",
    ("NEW_SITE_OPTIONS", "site/upgrades.py"): "handlers ask it only for commands of version 8, or after another check",
    ("GROUP_IDENTITIES", "restored_state.py"): "a restore is no command of a log",
    ("USED_CODES", "codes_used_later.py"): "the same",
    ("HELD_DISABLING", "disconnects/departures.py"): "earlier versions hold no disconnect of a disabled user",
    ("HELD_DISABLING", "disconnects/triggers.py"): "the same",
    ("ENDED_BY_STAFF", "restored_state.py"): "a restore is no command of a log",
    ("ENDED_BY_STAFF", "members/versions.py"): "it finds the rise to its version, which no earlier log has",
}


class Check(NamedTuple):
    """A line that compares the cluster's version with a feature's. `file` is relative to STATE."""

    feature: str
    file: str
    line: int


@cache
def checks_of(version: int) -> list[Check]:
    names = {name for name, since in vars(features).items() if since == version}
    if services_at(version) != services_at(version - 1):
        names.add(SERVICES)
    found = (
        Check(name, str(path.relative_to(STATE)), number)
        for path in sorted(STATE.rglob("*.py"))
        if path != Path(features.__file__)
        for number, line in enumerate(path.read_text(encoding="utf-8").splitlines(), 1)
        if "features." in line or SERVICES in line
        for name in map("".join, re.findall(rf"(?:>=|<) features\.(\w+)|({SERVICES})\(context", line))
    )
    return [each for each in found if each.feature in names and each[:2] not in WITHOUT_EFFECT]


@contextmanager
def without(*checks: Check) -> Iterator[None]:
    """Make the features apply to every version, but only in the lines of these checks."""
    lines = {(str(STATE / each.file), each.line) for each in checks}

    def seen(version: int) -> int:
        asking = sys._getframe(2)
        return VERSION if (asking.f_code.co_filename, asking.f_lineno) in lines else version

    class Since(int):
        """Python lets a subclass on the right side of a comparison decide it."""

        def __le__(self, version: int) -> bool:
            return int(self) <= seen(version)

        def __gt__(self, version: int) -> bool:
            return int(self) > seen(version)

    with pytest.MonkeyPatch.context() as patch:
        for name in {each.feature for each in checks} - {SERVICES}:
            patch.setattr(features, name, Since(getattr(features, name)))
        for module in (machines, revisions):
            patch.setattr(module, SERVICES, lambda version: services_at(seen(version)))
        yield


def notices(log: Log, *checks: Check) -> bool:
    with without(*checks):
        return log.replay()[:2] != (log.digest, log.records_hash)


def _held_back(log: Log, version: int) -> Iterator[Log]:
    """The log in a cluster at this version, without later roles and settings; nothing if it has later commands."""
    try:
        for payload in (each for name, arguments in log.steps if name == "apply" for each in arguments[3]):
            for command in (split_head(unpack_group(payload), version) or (0, ()))[1]:
                unpack(command, version)
    except Newer:
        return
    records = []
    for table, key, packed in log.records:
        if table == IDENTITY.name:
            records.append((table, key, IDENTITY.encode(replace(IDENTITY.decode(packed), command_version=version))))
        elif table == SETTINGS.name:
            defaults = {name: each.default for name, each in DECLARATIONS.items() if each.since > version}
            records.append((table, key, SETTINGS.encode(replace(SETTINGS.decode(packed), **defaults))))
        elif table != ROLES.name or all(ROLES_SINCE.get(each, 0) <= version for each in ROLES.decode(packed).roles):
            records.append((table, key, packed))
    yield log._replace(records=records)


def _as_released(logs: list[Log], version: int) -> list[Log]:
    held = [each for log in logs for each in _held_back(log, version)]
    return released_logs.by_archived_program(RELEASES[version], held)


def _candidates(version: int) -> Iterator[Log]:
    yield from released_logs.read(RELEASES[version - 1])
    yield from _as_released(version_scenarios.logs(version - 1), version - 1)
    if version in RELEASES:
        # Some have settings or roles that the services refuse at the earlier version, and that its program can't read.
        later = _as_released(released_logs.read(RELEASES[version]), version - 1)
        yield from (log for log in later if log.digest and not notices(log))


def record(version: int) -> list[Check]:
    """Write the logs, each under the name of its feature. Returns the checks that no log notices."""
    left, kept = list(checks_of(version)), []
    for log in _candidates(version):
        if not left:
            break
        if notices(log, *left):
            assert not notices(log), f"{log.name}: this program differs from the release"
            for check in [each for each in left if notices(log, each)]:
                left.remove(check)
                kept.append(log._replace(name=f"{check.feature} {log.name}"))
    released_logs.write(f"before-{version}", kept)
    return left


if __name__ == "__main__":
    sys.exit("\n".join(f"no log notices {each}" for each in record(int(sys.argv[1]))) or 0)

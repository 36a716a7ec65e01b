"""Decides whether the site file may have options that an earlier release doesn't know.

An agent reads the whole file, whichever services it runs, and refuses it if one option is unknown. It then holds back
the other machines too. So new options wait for all nodes and all agents. `services.site.new_options` finds them.
"""

from collections.abc import Mapping
from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.site.records import MACHINE_REPORTS

FIRST_WITH_AGENTS: Final = "0.3"
# The earlier releases, oldest first. Each has the first command version that its nodes don't know.
EARLIER_RELEASES: Final = {
    FIRST_WITH_AGENTS: features.NEW_SITE_OPTIONS,
    "0.4": features.SITE_OPTIONS_AFTER_0_4,
    "0.5": features.SITE_OPTIONS_AFTER_0_5,
    "0.6": features.SITE_OPTIONS_AFTER_0_6,
    "0.7": features.SITE_OPTIONS_AFTER_0_7,
    "0.8": features.SITE_OPTIONS_AFTER_0_8,
    "0.9": features.SITE_OPTIONS_AFTER_0_9,
    "0.10": features.SITE_OPTIONS_AFTER_0_10,
    "0.11": features.SITE_OPTIONS_AFTER_0_11,
}
BEFORE_0_5: Final = frozenset({FIRST_WITH_AGENTS, "0.4"})
BEFORE_0_6: Final = BEFORE_0_5 | {"0.5"}


def list_outdated_machines(releases: Mapping[str, str], earlier: str) -> list[str]:
    """The machines that last reported this earlier release. One that has never reported runs no service yet."""
    return sorted(name for name, release in releases.items() if release.startswith(f"{earlier}."))


def oldest_among(releases: Mapping[str, str], command_version: int) -> str | None:
    """The oldest earlier release that a node or one of these machines may still run. None after a complete upgrade."""
    in_use = (
        each
        for each, after in EARLIER_RELEASES.items()
        if command_version < after or list_outdated_machines(releases, each)
    )
    return next(in_use, None)


def oldest_in_use(reads: Reads) -> str | None:
    """Each release adds a possible answer, so a command must ask for a certain release, with the functions below."""
    reports = ((key.decode(), reads.read(MACHINE_REPORTS, key)) for key in reads.keys(MACHINE_REPORTS))
    return oldest_among({name: each.release for name, each in reports if each}, command_version_of(reads))


def takes_options_of_0_4(reads: Reads) -> bool:
    """Whether all nodes and agents run release 0.4.0 or a later one. Released commands decide by this."""
    return oldest_in_use(reads) != FIRST_WITH_AGENTS


def takes_options_of_0_5(reads: Reads) -> bool:
    """Whether all nodes and agents run release 0.5.0 or a later one. Released commands decide by this."""
    return oldest_in_use(reads) not in BEFORE_0_5


def takes_options_of_0_6(reads: Reads) -> bool:
    """Likewise for release 0.6.0."""
    return oldest_in_use(reads) not in BEFORE_0_6

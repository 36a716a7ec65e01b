"""Decides whether the site file may have options that the previous release doesn't know.

An agent reads the whole file, whichever services it runs, and refuses it if one option is unknown. It then holds back
the other machines too. So new options wait for all nodes and all agents. `services.site.new_options` finds them.
"""

from collections.abc import Mapping
from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.site.records import MACHINE_REPORTS

PREVIOUS_RELEASE: Final = "0.3."  # the first one with agents


def outdated(releases: Mapping[str, str]) -> list[str]:
    """The machines that last reported the previous release. One that has never reported runs no service yet."""
    return sorted(name for name, release in releases.items() if release.startswith(PREVIOUS_RELEASE))


def takes_new_options(reads: Reads) -> bool:
    reports = ((key.decode(), reads.read(MACHINE_REPORTS, key)) for key in reads.keys(MACHINE_REPORTS))
    return command_version_of(reads) >= features.NEW_SITE_OPTIONS and not outdated(
        {name: each.release for name, each in reports if each}
    )

"""Keeps the site file's names in the certificate of a running node."""

import asyncio
from collections.abc import Callable
from typing import Final, NoReturn

from cluster.node.certificates.renewal import NodeCertificate
from cluster.node.consensus.consensus import Consensus
from cluster.services.site.node_names import file_with_names, site_names_in
from cluster.state.clients import authority
from cluster.state.site import revisions

CHECK_S: Final = 0.5


async def follow_site_names(
    consensus: Consensus, certificate: NodeCertificate, is_current: Callable[[], bool]
) -> NoReturn:
    """Give the certificate the site file's names whenever they differ.

    `is_current()`: the node's state has caught up. An older state would take a new name away again.
    """
    revision = 0
    names: tuple[str, ...] = ()
    while True:
        await asyncio.sleep(CHECK_S)
        if not is_current():
            continue
        if (latest := revisions.head_of(consensus.state).revision) != revision:
            revision = latest
            names = await asyncio.to_thread(site_names_in, file_with_names(consensus.state))
        await certificate.follow_names(names, is_replacing=authority.replacement(consensus.state).is_under_way)

"""Takes a running node through the replacement of the certificate authority."""

import asyncio
from collections.abc import Callable, Sequence
from typing import Final, NoReturn

from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.renewal import NodeCertificate
from cluster.node.certificates.replacement import (
    HeldCertificates,
    make_holder_report,
    plan_certificate_files,
    request_fingerprint,
)
from cluster.node.consensus.consensus import Consensus
from cluster.services.clients.replacement import authority_message, report_command
from cluster.state.break_in import new_keys
from cluster.state.break_in.commands import ReportNoRecipients
from cluster.state.clients import authority

CHECK_S: Final = 0.5


async def follow_authority(
    consensus: Consensus,
    certificate: NodeCertificate,
    is_settled: Callable[[], bool],
    recipients: Callable[[], Sequence[str]],
    log: FilteringBoundLogger,
) -> NoReturn:
    """Install the node's new certificates, and report its progress, whenever the authority is being replaced.

    `is_settled()`: the node's state is current, and it has closed the connections of roots that it has dropped.
    `recipients()` returns those for which the node seals its next file.
    """
    logged = ""
    while True:
        await asyncio.sleep(CHECK_S)
        if not authority.replacement(consensus.state).is_under_way or not is_settled():
            continue
        status = authority_message(consensus.state, authority.NODE + consensus.opened.member_id)
        held = HeldCertificates(certificate.tls.root_pem, (certificate.tls.chain_pem,))
        now_ms = consensus.clock.wall_ms()
        wanted = plan_certificate_files(status, held, now_ms)
        if wanted != held:
            await certificate.install(wanted.roots, wanted.chains[0])
        elif request := make_holder_report(status, held, now_ms):
            if request.certificates:
                fingerprint = request_fingerprint(request.certificates)
                if fingerprint != logged:
                    logged = fingerprint
                    log.warning("authority_request", fingerprint=fingerprint)
            consensus.own_proposals.submit(report_command(request), "holder", lambda _outcome: None)
        elif new_keys.forbids_recipients(consensus.state) and not recipients() and not status.own.has_no_recipients:
            command = ReportNoRecipients(status.root_certificate)
            consensus.own_proposals.submit(command, "recipients", lambda _outcome: None)

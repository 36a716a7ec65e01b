"""Takes an agent and its programs through the replacement of the certificate authority."""

import time
from collections.abc import Iterable
from datetime import UTC, datetime

from structlog.typing import FilteringBoundLogger

from agent.directory import Kept
from agent.machine.client_files import CA
from agent.machine.profiles import read_held_certificates, write_held
from agent.plans import Plan
from cluster.node.certificates.replacement import (
    HeldCertificates,
    make_holder_report,
    plan_certificate_files,
    request_fingerprint,
)
from watchword.client import Client
from watchword.credentials import load_credentials
from watchword.profile import Profile
from watchword.v1.authority_pb2 import GetAuthorityResponse


class AuthorityFollower:
    """Its methods raise WatchwordError."""

    def __init__(self, profile: Profile, log: FilteringBoundLogger) -> None:
        self._profile = profile
        self._log = log
        self._stamp = b""
        self._status = GetAuthorityResponse()
        self._own = HeldCertificates(b"", ())
        self._reported: tuple[bytes, HeldCertificates] | None = None

    async def install(self, client: Client, kept: Kept, stamp: bytes) -> bool:
        """Put the files that are due into the profile and into `kept`. Returns whether programs need new files."""
        if stamp == self._stamp:
            return False
        status = await client.get_authority()
        own = read_held_certificates(self._profile)
        names = sorted(kept.certificates)
        held = HeldCertificates(own.roots, (*own.chains, *(kept.certificates[name][1] for name in names)))
        wanted = plan_certificate_files(status, held, _now_ms())
        if wanted != held:
            write_held(self._profile, wanted)
            for name, chain in zip(names, wanted.chains[1:], strict=True):
                kept.certificates[name] = kept.certificates[name][0], chain
            client.use_credentials(load_credentials(self._profile, datetime.now(UTC)))
        self._stamp = stamp
        self._status = status
        self._own = HeldCertificates(wanted.roots, wanted.chains[:1])
        return wanted != held

    async def report(self, client: Client, running: Iterable[Plan]) -> None:
        """Tell the cluster what the agent and the running programs use."""
        if not self._status.step:
            return
        files = [each.files for each in running if CA in each.files and "client.pem" in each.files]
        roots = b"".join({self._own.roots, *(each[CA] for each in files)})
        in_use = HeldCertificates(roots, (*self._own.chains, *sorted({each["client.pem"] for each in files})))
        if self._reported != (self._stamp, in_use) and (request := make_holder_report(self._status, in_use, _now_ms())):
            if request.certificates:
                self._log.warning("authority_request", fingerprint=request_fingerprint(request.certificates))
            await client.report_holder(request)
        self._reported = self._stamp, in_use


def _now_ms() -> int:
    return time.time_ns() // 1_000_000

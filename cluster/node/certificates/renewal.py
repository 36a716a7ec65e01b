"""Maintains this node's certificate and private key while it runs.

- The certificate is renewed long before it expires.
- It has the names that the site file lists for all nodes.
- The private key is encrypted with the current key-encryption key.
- Changed files are reloaded. If they are rejected, the log and `watchword status` give the reason, and the current
  certificate stays in use.
"""

import asyncio
import ssl
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Protocol

from structlog.typing import FilteringBoundLogger

from cluster.node.certificates.checks import describe_if_not_yet_valid, is_under, leads_to
from cluster.node.certificates.key_file import sealed_key
from cluster.node.certificates.tls_files import TlsFiles, check_tls_files, load_tls_files, peer_contexts
from cluster.node.certificates.x509 import (
    DAY_MS,
    Credential,
    days_left,
    hosts_of,
    renew_node,
    site_names_of,
    to_datetime,
    validity,
    with_site_names,
)
from cluster.node.configuration.file_changes import FileChanges, stamp_of
from cluster.node.configuration.options import LoadedConfiguration
from cluster.node.errors import CertificateError
from cluster.node.offload import Offload, run_in
from cluster.node.problems import Problems
from cluster.state.clients.records import IssuingKey
from datastore.keys import KeyRing
from datastore.private_files import replace_file
from watchword.reloading import warn_before_expiry

# The names of the problems that are reported here.
REFUSED = "certificate_refused"
ENDS_SOON = "certificate_ends_soon"
NOT_YET_VALID = "certificate_not_yet_valid"
NOT_INSTALLED = "certificate_not_installed"
NAMES_DIFFER = "certificate_names_differ"
KEY_BEHIND = "node_key_behind"
DAYS_LOW = 30
RETRY_MS = 3_600_000
READ_AGAIN_MS = 60_000
# A certificate is renewed after this fraction of its lifetime.
RENEWED_AFTER = (2, 3)
_REPLACING = "because the certificate authority is being replaced: finish that with `watchword authority replace`"

Contexts = tuple[ssl.SSLContext, ssl.SSLContext]


class Clock(Protocol):
    def wall_ms(self) -> int: ...


class NodeCertificate:
    """Reloads and renews the node's certificate. Call `check` regularly.

    `use(tls, contexts)` puts a checked certificate into use and may raise RuntimeError. `issuing()` returns the issuing
    key in the replicated state, and `keys()` the current key-encryption keys. `confirmed_ms()` is the latest
    time that a majority has confirmed: a wrong clock must not replace a good certificate by one from the future.
    """

    def __init__(
        self,
        configuration: LoadedConfiguration,
        tls: TlsFiles,
        *,
        cluster_id: str,
        member_id: str,
        clock: Clock,
        confirmed_ms: Callable[[], int],
        issuing: Callable[[], IssuingKey],
        keys: Callable[[], KeyRing],
        use: Callable[[TlsFiles, Contexts], Awaitable[None]],
        worker: Offload,
        problems: Problems,
        log: FilteringBoundLogger,
    ) -> None:
        self.tls = tls
        self._configuration = configuration
        self._cluster_id = cluster_id
        self._member_id = member_id
        self._clock = clock
        self._confirmed_ms = confirmed_ms
        self._issuing = issuing
        self._keys = keys
        self._use = use
        self._worker = worker
        self._problems = problems
        self._log = log
        self.paths = configuration.tls_files
        self._changes = FileChanges()
        self._turn = asyncio.Lock()
        self._refused = ""  # why the files' contents are not in use
        # The earliest times of the next attempts:
        self._read_at_ms = 0
        self._seal_at_ms = 0
        self._renew_at_ms = 0
        self._warn_before_expiry()

    @property
    def at_rest(self) -> bool:
        return self._changes.at_rest

    def read_soon(self) -> None:
        """Make the next checks read the files again."""
        self._changes = FileChanges()

    async def check(self) -> None:
        """Read changed files, renew the certificate and encrypt the private key, if any of these is due."""
        async with self._turn:
            await self._check()

    async def install(self, root_pem: bytes, chain_pem: bytes) -> None:
        """Write and use the files of a step in the replacement of the authority. A failure is reported as a problem."""
        configuration = self._configuration
        async with self._turn:
            if self._refused:
                return
            changes = []
            if root_pem != self.tls.root_pem:
                changes.append((configuration.ca_file, root_pem))
            if chain_pem != self.tls.chain_pem:
                changes.append((configuration.certificate_file, chain_pem))
            for path, contents in changes:
                try:
                    await run_in(self._worker, partial(replace_file, path, contents))
                except OSError as error:
                    way_out = "make its directory writable for the node, which has to follow the new authority"
                    self._problems.set(NOT_INSTALLED, f"{path}: can't be written ({error.strerror}); {way_out}")
                    return
            if changes:
                self._problems.clear(NOT_INSTALLED)
                await self._read_again()

    async def follow_names(self, names: Sequence[str], *, is_replacing: bool) -> None:
        """Give the certificate the site file's names, and take former ones out. A failure is reported as a problem.

        `is_replacing`: the authority is being replaced, so the operator confirms each new certificate.
        """
        async with self._turn:
            difference = _describe_name_difference(self.tls.chain_pem, names)
            if not difference:
                self._problems.clear(NAMES_DIFFER)
            elif self.at_rest:
                obstacle = _REPLACING if is_replacing else await self._change_names(names)
                self._problems.set(NAMES_DIFFER, obstacle and f"the node's certificate {difference}, {obstacle}")

    async def _change_names(self, names: Sequence[str]) -> str | None:
        """Sign the certificate again, with these names. Returns why that is not possible."""
        key = self._issuing()
        path = self._configuration.certificate_file
        now_ms = self._clock.wall_ms()
        if self._refused:
            return "because its files were refused: fix that first"
        if not is_under(self.tls.chain_pem, key.root_certificate) or await run_in(self._worker, path.is_symlink):
            return f"and another CA or program manages {path}: install one with the names in nodes.certificate_names"
        chain_pem = with_site_names(Credential(key.certificate, key.private_key), self.tls.chain_pem, names)
        if not leads_to(chain_pem, self.tls.root_pem, now_ms):
            return "and a new one would not be valid: check the clock, and when the certificate expires"
        try:
            await run_in(self._worker, lambda: replace_file(path, chain_pem))
        except OSError as error:
            return f"and {path} can't be written ({error.strerror}): make its directory writable for the node"
        self._log.info("certificate_names_changed", names=" ".join(names))
        await self._read_again()
        return None

    async def _check(self) -> None:
        stamp = await run_in(self._worker, lambda: stamp_of(self.paths))
        changed = self._changes.has_finished_changing(stamp)
        now_ms = self._clock.wall_ms()
        # Refused files are read again: the cause may have been a wrong clock or a lack of file descriptors.
        if changed or (self._refused and now_ms >= self._read_at_ms):
            self._read_at_ms = now_ms + READ_AGAIN_MS
            await self._read_again()
        # Never overwrite files that an operator is replacing, or that were refused.
        may_write = self.at_rest and not self._refused
        confirmed_ms = self._confirmed_ms()
        if may_write and confirmed_ms >= self._renew_at_ms and is_due(self.tls.chain_pem, confirmed_ms):
            self._renew_at_ms = confirmed_ms + RETRY_MS
            await self._renew(confirmed_ms)
        keys = self._keys()
        # During an exchange of key-encryption keys both open the file, and either may still be withdrawn.
        is_behind = self.tls.kek_id != keys.kek.id and not keys.other_keks
        if may_write and is_behind and now_ms >= self._seal_at_ms:
            self._seal_at_ms = now_ms + RETRY_MS
            await self._seal_private_key()
        self._report_expiry(now_ms)
        self._problems.set(
            NOT_YET_VALID,
            describe_if_not_yet_valid(self.tls.chain_pem, now_ms, str(self._configuration.certificate_file)),
        )

    def opens_with(self, kek_id: str) -> bool:
        """Whether that key-encryption key alone is enough to read the private key."""
        return self.tls.kek_id in ("", kek_id)

    async def _seal_private_key(self) -> None:
        """Encrypt the private key with the current key-encryption key."""
        tls = self.tls
        kek = self._keys().kek
        path = self._configuration.key_file

        def seal() -> bool:
            """Write the encrypted key. Returns False for a symbolic link: then another program manages the key."""
            if path.is_symlink():
                return False
            replace_file(path, sealed_key(tls.key_pem, kek))
            return True

        try:
            sealed = await run_in(self._worker, seal)
        except OSError as error:
            reason = error.strerror
            way_out = "make the file writable for the node: until then, a copy of this disk can impersonate the node"
            self._log.warning("node_key_not_sealed", file=str(path), reason=reason, way_out=way_out)
            if self.tls.kek_id:
                self._problems.set(
                    KEY_BEHIND,
                    f"{path} still needs the previous key-encryption key, because the node can't write it: make it"
                    " writable for the node",
                )
            return
        if not sealed:
            return
        self.tls = replace(tls, kek_id=kek.id)
        self._seal_at_ms = 0
        self._problems.clear(KEY_BEHIND)
        self._log.info("node_key_sealed", file=str(path), kek=kek.id)

    def _warn_before_expiry(self) -> None:
        advice = "the node renews it by itself; if it does not, see certificate_not_renewed in this log"
        warn_before_expiry(self, "certificate_file", to_datetime(validity(self.tls.chain_pem).until_ms), advice)

    def _report_expiry(self, now_ms: int) -> None:
        days = days_left(self.tls.chain_pem, now_ms)
        if days >= DAYS_LOW:
            self._problems.clear(ENDS_SOON)
            return
        file = self._configuration.certificate_file
        if days >= 0:
            text = f"{file}: expires in {days} days; this node's log says why it was not renewed"
        else:
            text = f"{file}: has expired, so new connections fail; install a valid certificate"
        self._problems.set(ENDS_SOON, text)

    async def _read_again(self) -> None:
        """Put the files into use, if they have changed and are valid."""
        now_ms = self._clock.wall_ms()
        try:
            tls, contexts = await run_in(self._worker, lambda: self._read(now_ms))
            if contexts is not None:
                await self._use(tls, contexts)
        except CertificateError as error:
            self._refuse(str(error), "correct the files; the node continues with the previous certificate")
            return
        except RuntimeError:
            self._refuse("gRPC can't listen a second time", "restart the node")
            return
        self._refused = ""
        self._problems.clear(REFUSED)
        self.tls = tls
        self._seal_at_ms = 0
        if contexts is None:
            return
        self._renew_at_ms = 0
        self._warn_before_expiry()
        self._log.info("certificate_in_use", certificate_days_left=days_left(self.tls.chain_pem, now_ms))

    def _refuse(self, reason: str, way_out: str) -> None:
        if self._refused == reason:
            return
        self._refused = reason
        self._log.error("certificate_refused", reason=reason, way_out=way_out)
        self._problems.set(REFUSED, f"{reason}: {way_out}")

    def _read(self, now_ms: int) -> tuple[TlsFiles, Contexts | None]:
        """The checked files, and TLS contexts if they differ from those in use. Raises CertificateError."""
        configuration = self._configuration
        keks = self._keys().keks
        tls = load_tls_files(*self.paths, keks)
        if tls == self.tls:
            return tls, None
        check_tls_files(tls, self._cluster_id, self._member_id, now_ms, configuration.certificate_file)
        if not leads_to(tls.chain_pem, tls.root_pem, now_ms):
            raise CertificateError(
                f"{configuration.certificate_file}: does not chain to a root CA in {configuration.ca_file};"
                " add the issuing root CA to that file"
            )
        return tls, peer_contexts(*self.paths, keks)

    async def _renew(self, now_ms: int) -> None:
        """Sign a new certificate for this node, and write it over the old one."""
        key = self._issuing()
        renewed = renew_node(
            Credential(key.certificate, key.private_key), Credential(self.tls.chain_pem, self.tls.key_pem), now_ms
        )
        if not leads_to(renewed.chain_pem, self.tls.root_pem, now_ms):
            self._log.warning(
                "certificate_not_renewed", reason="the root CA in use did not issue the cluster's issuing CA"
            )
            return
        if validity(renewed.chain_pem).until_ms < validity(self.tls.chain_pem).until_ms + DAY_MS:
            self._log.warning("certificate_not_renewed", reason="the cluster's issuing CA expires at the same time")
            return
        try:
            path = self._configuration.certificate_file
            await run_in(self._worker, lambda: replace_file(path, renewed.chain_pem))
        except OSError as error:
            reason = error.strerror
            self._log.error("certificate_not_renewed", reason=reason, way_out="make the certificate file writable")
            return
        self._log.info("certificate_renewed")
        await self._read_again()


def _describe_name_difference(chain_pem: bytes, names: Sequence[str]) -> str:
    """How a certificate differs from the site file's names, or an empty string. Another CA may issue a wildcard."""
    of_site = site_names_of(chain_pem)
    present = {each.lower() for each in (*hosts_of(chain_pem), *of_site)}
    for name in names:
        wildcard = f"*.{name.partition('.')[2]}"
        if name not in present and wildcard not in present:
            return f"lacks the name {name}"
    for name in of_site:
        if name not in names:
            return f"still has the name {name}"
    return ""


def is_due(chain_pem: bytes, now_ms: int) -> bool:
    """Whether it is time to renew the certificate."""
    from_ms, until_ms = validity(chain_pem)
    numerator, denominator = RENEWED_AFTER
    return now_ms >= from_ms + (until_ms - from_ms) * numerator // denominator

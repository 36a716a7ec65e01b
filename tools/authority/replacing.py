"""`watchword authority replace`. `cluster.state.clients.authority` explains the steps.

This command is the only holder of the new issuing key until no node trusts the old root. It believes nothing that a
thief with the old key could write into the cluster: it signs a request only when the operator has confirmed its
fingerprint, and it asks each node itself, by the new root, before it hands the key over.
"""

import asyncio
import os
import time
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Final

import msgspec

from agent.machine.profiles import read_held_certificates
from cluster.node.certificates import x509
from cluster.node.certificates.checks import UNREADABLE, roots_in
from cluster.node.certificates.replacement import DONE, RETIRE, SWITCH, TRUST, leaf_of, request_fingerprint
from cluster.state.clients.certificates import serial_of
from cluster.state.clients.records import IssuingKey
from datastore.private_files import replace_file
from tools.authority import after_break_in
from tools.authority.following import follow
from tools.authority.view import describe_holder, kind_of, show, state_of
from tools.cluster.break_in_view import KEPT_KEYS
from tools.output import ExitCode
from tools.prompt import ask_to_confirm, is_interactive
from tools.session import Session
from tools.times import now_ms
from watchword.credentials import load_credentials
from watchword.errors import FailedPrecondition, InvalidArgument, Unavailable
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.v1.authority_pb2 import AuthorityStep, CertificateHolder, GetAuthorityResponse

KEY_FILE: Final = "next-authority.key"
LOOK_S: Final = 0.5
_WHERE: Final = {
    "node": "the event authority_request in that node's log",
    "machine": "the latest event authority_request in that agent's log",
    "client": "what `watchword authority follow` prints for that client",
}
_REPLACED: Final = (
    "The certificate authority is replaced. Next:",
    "  1. For each client, and as root on each other machine with a node: watchword authority follow",
)
_AFTERWARD: Final = (
    "  2. Renew the recovery kit, since the old one restores no new backup: watchword kit create --from KIT",
    "  3. Replace the other secrets, as docs/break-in.md lists them.",
)


@dataclass(frozen=True, slots=True)
class Asked:
    fingerprints: Sequence[str]
    yes: bool
    key_file: Path | None
    start_over: bool
    wait_s: int


class _Waiting(Exception):
    """The replacement can't go on now. The message says what it waits for."""


async def replace_authority(session: Session, asked: Asked) -> ExitCode:
    key_file = asked.key_file or session.profile().key_file.with_name(KEY_FILE)
    async with session.client() as client:
        before = await client.get_authority(with_holders=True)
        for line in KEPT_KEYS:
            session.output.note(line)
        is_again = before.step == DONE and not exists(key_file)
        is_wanted = not is_again or ask_to_confirm("The last replacement is complete. Begin another one?", asked.yes)
        if is_wanted and before.after_break_in:
            is_wanted = await after_break_in.announce(session.output, yes=asked.yes)
        if not is_wanted:
            session.output.note("Nothing was changed.")
            return ExitCode.REJECTED
        key = _key_for(before, key_file, start_over=asked.start_over)
        run = _Run(session, client, key, asked)
        run.is_recovery = before.after_break_in
        if before.step == DONE and key.root_certificate == before.root_certificate:  # the last run was interrupted
            run.is_recovery = (await client.get_break_in()).keys_ms > 0
        try:
            code = await run.replace(key_file.unlink)
        except _Waiting as waiting:
            code = ExitCode.NO_ANSWER
            lines = [str(waiting)]
        else:
            afterward = after_break_in.NEXT_STEPS if run.is_recovery else _AFTERWARD
            lines = [*_REPLACED, *afterward] if code is ExitCode.OK else ["No client was cut off."]
        show(session.output, run.status)
    if exists(key_file):
        lines.append(f"Run this command again to continue. Keep {key_file} until then: it is the new authority's key.")
    for line in lines:
        session.output.note(line)
    return code


def _key_for(status: GetAuthorityResponse, file: Path, *, start_over: bool) -> IssuingKey:
    """The key of the replacement that this file belongs to, or a new one.

    The root's own key is dropped at once, since the next replacement makes a new root, too.
    """
    try:
        key = msgspec.msgpack.decode(file.read_bytes(), type=IssuingKey) if exists(file) else None
        if key is not None and key.root_certificate == status.root_certificate:
            return key
        if TRUST <= status.step < DONE and not start_over:
            raise FailedPrecondition(
                f"a replacement is under way, and {file} is not its key",
                reason="AUTHORITY_CHANGED",
                advice="name the key with --key-file; if it is lost, or no operator began this, add --start-over",
            )
        label = os.urandom(4).hex()  # the new names differ from the old ones
        root = x509.make_root(label, now_ms())
        issuing = x509.make_issuing(root, label, now_ms())
        key = IssuingKey(issuing.key_pem, issuing.chain_pem, root.chain_pem)
        replace_file(file, msgspec.msgpack.encode(key))
    except OSError as error:
        raise InvalidArgument(f"{file} can't be used ({error.strerror})", advice="name another --key-file") from error
    except msgspec.DecodeError as error:
        raise InvalidArgument(f"{file} is not an authority's key", advice="name another --key-file") from error
    return key


def sign_certificates(key: IssuingKey, holder: CertificateHolder) -> list[bytes] | None:
    """New certificates for a request. None if it has one that is unreadable or of another identity."""
    issuing = x509.Credential(key.certificate, key.private_key)
    now = now_ms()
    chains = []
    try:
        for certificate in holder.certificates:
            identity = x509.identity_of(certificate)
            public_key = x509.parse_certificate(certificate).public_key()
            if identity is None:
                return None
            path = f"{identity.kind}/{identity.name}"
            if path != holder.holder and not (identity.kind == "machine" and path.startswith(f"{holder.holder}/")):
                return None
            if identity.kind == "node":
                hosts = x509.hosts_of(certificate)
                site_names = x509.site_names_of(certificate)
                chains.append(x509.sign_node(issuing, public_key, identity.uri, hosts, now, site_names))
                continue
            serial = int.from_bytes(serial_of(path, str(now), certificate))
            until = now + x509.CLIENT_DAYS * x509.DAY_MS
            chains.append(
                x509.sign_client(
                    issuing, public_key, identity=identity.uri, serial=serial, issued_ms=now, until_ms=until
                )
            )
    except UNREADABLE:
        return None
    return chains


class _Run:
    def __init__(self, session: Session, client: InternalClient, key: IssuingKey, asked: Asked) -> None:
        self._output = session.output
        self._profile = session.profile()
        self._client = client
        self._key = key
        self._asked = asked
        self._root = key.root_certificate
        self._confirmed = {each.strip().lower() for each in asked.fingerprints}
        self._declined: set[str] = set()
        self.status = GetAuthorityResponse()
        self.is_recovery = False  # it is set before the first step, so a thief who ends the record causes a refusal

    async def replace(self, forget_key: Callable[[], None]) -> ExitCode:
        """Raises _Waiting, or WatchwordError."""
        await self._step(TRUST)
        if self.status.step == TRUST:
            await self._repeat_until_done(self._certify)
            if not self._may_cut_off():
                return ExitCode.REJECTED
            await self._step(SWITCH)
        if self.status.step == SWITCH:
            await self._repeat_until_done(lambda: self._holders_before_step(SWITCH, "node"))
            await self._step(RETIRE)
        if self.status.step == RETIRE:
            await self._repeat_until_done(self._hand_over)
        await follow(self._client, self._profile)
        if self.is_recovery:
            await after_break_in.resume_site(self._client, self._output)
        with suppress(_Waiting):  # the table shows them
            await self._repeat_until_done(lambda: self._holders_before_step(RETIRE, "machine"))
        forget_key()
        return ExitCode.OK

    async def _step(self, step: AuthorityStep.ValueType) -> None:
        await self._client.step_authority(step, self._root)
        await self._look()

    async def _look(self) -> None:
        self.status = await self._client.get_authority(with_holders=True)
        if self.status.root_certificate != self._root:
            advice = "find out who did with `watchword events`, before you run this command with --start-over"
            raise FailedPrecondition("another replacement was begun", reason="AUTHORITY_CHANGED", advice=advice)

    def _holders_of_kind(self, *kinds: str) -> list[CertificateHolder]:
        return [each for each in self.status.holders if kind_of(each) in kinds]

    async def _repeat_until_done(self, attempt: Callable[[], Awaitable[list[CertificateHolder]]]) -> None:
        """Repeat the attempt until it returns no holder that it waits for."""
        until = time.monotonic() + self._asked.wait_s
        told = ""
        while True:
            names = "the cluster"
            with suppress(Unavailable):
                await self._look()
                if not (waiting := await attempt()):
                    return
                names = ", ".join(map(describe_holder, waiting))
            if time.monotonic() >= until:
                raise _Waiting(f"Still waiting for {names}. Start what is offline, and remove what is lost or stolen.")
            if names != told and not self._output.as_json:
                self._output.note(f"waiting for {(told := names)}")
            await asyncio.sleep(LOOK_S)

    async def _holders_before_step(self, step: int, kind: str) -> list[CertificateHolder]:
        return [each for each in self._holders_of_kind(kind) if each.step < step]

    async def _certify(self) -> list[CertificateHolder]:
        """Sign the confirmed requests. Nodes, machines and this profile must follow, and are never cut off."""
        if silent := await self._holders_before_step(TRUST, "node"):
            return silent
        self._confirmed.add(request_fingerprint([leaf_of(read_held_certificates(self._profile).chains[0])]))
        own = (await follow(self._client, self._profile)).own.holder
        await self._look()
        for holder in self.status.holders:
            if (
                state_of(holder) == "unconfirmed"
                and (chains := sign_certificates(self._key, holder))
                and self._confirms(holder)
            ):
                await self._client.certify_holder(self._root, holder.holder, chains)
                holder.chains.extend(chains)
        needed = [each for each in self.status.holders if kind_of(each) != "client" or each.holder == own]
        waiting = [each for each in needed if each.step < SWITCH and not (kind_of(each) == "node" and each.chains)]
        if waiting and all(state_of(each) == "unconfirmed" for each in waiting):
            raise _Waiting(
                "Compare each fingerprint with the event authority_request in the log of its node or agent, and pass it"
                " with --confirm. A fingerprint that differs is a forged request."
            )
        return waiting

    def _confirms(self, holder: CertificateHolder) -> bool:
        fingerprint = request_fingerprint(holder.certificates)
        kind = kind_of(holder)
        if fingerprint in self._confirmed:
            return True
        if fingerprint in self._declined or not is_interactive():
            return False
        self._output.note(f"The {kind} {holder.name} asks for a new certificate, with the fingerprint {fingerprint}.")
        is_same = ask_to_confirm(f"Is it the same as {_WHERE[kind]}?", yes=False)
        (self._confirmed if is_same else self._declined).add(fingerprint)
        return is_same

    def _may_cut_off(self) -> bool:
        if not (behind := [each for each in self._holders_of_kind("client") if each.step < SWITCH]):
            return True
        self._output.note("These clients have no new certificate yet. If you go on, they are cut off and revoked:")
        for holder in behind:
            self._output.note(f"  {describe_holder(holder)}")
        self._output.note(
            "To keep a client, run `watchword authority follow` with its profile first. The clients root@… and"
            " recovery-kit-… are made anew afterward."
        )
        return (self._asked.yes or is_interactive()) and ask_to_confirm("Cut them off?", self._asked.yes)

    async def _hand_over(self) -> list[CertificateHolder]:
        """Give the key to the cluster once each node has said itself that it trusts only the new root."""
        credentials = replace(load_credentials(self._profile, datetime.now(UTC)), ca=self._root)
        nodes = self._holders_of_kind("node")
        retired = set()
        for node in nodes:
            async with InternalClient(self._profile.at(node.address), credentials=credentials, timeout_s=3) as client:
                with suppress(Unavailable):
                    said = await client.get_authority(with_holders=True)
                    if said.node == node.holder and roots_in(said.node_roots) == roots_in(self._root):
                        retired.add(node.holder)
        async with InternalClient(self._profile, credentials=credentials) as client:
            # A node may have been added while the others were asked.
            self.status = await client.get_authority(with_holders=True)
            if waiting := [
                each for each in self._holders_of_kind("node") if each.holder not in retired or each.step < RETIRE
            ]:
                return waiting
            if self.status.after_break_in and (
                waiting := [holder for holder in self._holders_of_kind("node") if not holder.has_no_recipients]
            ):
                return waiting
            cleaned = await after_break_in.clean_revisions(client) if self.is_recovery else None
            await client.step_authority(DONE, self._root, self._key.certificate, self._key.private_key, cleaned=cleaned)
        return []

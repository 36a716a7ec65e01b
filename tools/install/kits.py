"""Creates, verifies and opens recovery kits."""

import os
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec
from cryptography import x509

from agent.machine import sealing
from agent.machine.client_files import stage_client_files
from agent.machine.host import Host
from cluster.node.certificates.x509 import identity_of
from datastore.errors import DatastoreError
from datastore.keys import key_text, parse_kek
from datastore.private_files import replace_file
from datastore.recipients import new_recovery_key, parse_recovery_key, recipient_text, recovery_text
from frontends.site import reading, texts
from frontends.site.credentials import all_clients
from tools.install import kit_file, kit_offsite
from tools.install.kit_file import KEK, RECOVERY_KEY, ROOT_KEY, Kit
from tools.nodes.joining import root_key_name
from tools.output import Output
from tools.prompt import is_interactive, read_secret
from tools.site import changes
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.internal_client import InternalClient
from watchword.paths import exists
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.site_pb2 import RecoveryKit

CLIENT_PREFIX: Final = "recovery-kit-"


@dataclass(frozen=True, slots=True)
class Made:
    file: Path
    passphrase: str
    recipient: str
    has_root_key: bool

    def lines(self) -> list[str]:
        return [
            "Store the recovery kit and its passphrase away from these machines. Without them, no backup can be read.",
            f"  File:        {self.file}",
            f"  Passphrase:  {self.passphrase}",
            "Then check your stored copy, which removes the kit from this machine:",
            "  watchword kit verify COPY",
        ]


def read(path: Path, output: Output) -> Kit:
    """Open a kit. At a terminal, a wrong passphrase is asked for again. Raises InvalidArgument."""
    try:
        with path.open("rb") as file:
            body = kit_file.body_of(str(path), file.read(kit_file.BYTES_MAX + 1))
    except OSError as error:
        raise InvalidArgument(f"{path} can't be read ({error.strerror})", advice="check the path") from error
    while True:
        try:
            return kit_file.open_kit(str(path), body, read_secret("passphrase"))
        except InvalidArgument as error:
            if not is_interactive():
                raise
            output.note(str(error))


def cluster_of(kit: Kit) -> str:
    """The ID of the kit's cluster, which its operator's certificate names."""
    identity = identity_of(kit.files[f"{kit.client}.pem"])
    return identity.cluster_id if identity else ""


async def create(
    client: InternalClient, host: Host, former: Kit | None, reader: kit_offsite.OffsiteReadAccount | None = None
) -> Made:
    """Write a new kit, and let backups open with its recovery key. `former` has the keys that no machine has."""
    kek_id = (await client.get_keys()).kek_id
    files = {KEK: _present_key(host)}
    if parse_kek(KEK, files[KEK]).id != kek_id:
        advice = "finish the rotation as docs/keys-and-certificates.md says"
        raise FailedPrecondition("this machine's key is not the cluster's present key", advice=advice)
    replaced = (await client.get_authority()).replaced_roots
    present = (await client.list_machines()).kit.recipient
    # A kit from before the present authority may be stolen, unless its recovery key is still in use.
    roots = (
        (host.node / kit_file.CA).read_bytes(),
        *(replaced if former and _recipient_in(former.files) == present else ()),
    )
    if former is not None and former.files[kit_file.CA] not in roots:
        problem = "the former kit belongs to another cluster, or is from before a break-in"
        raise InvalidArgument(problem, advice="name this cluster's present kit, or leave out --from")
    files[RECOVERY_KEY] = former.files[RECOVERY_KEY] if former else recovery_text(new_recovery_key(os.urandom)).encode()
    # The key of a root that `watchword authority replace` has made is never stored.
    if not replaced and former is not None and ROOT_KEY in former.files:
        files[ROOT_KEY] = former.files[ROOT_KEY]
    elif not replaced and (root_key := await _find_root_key(client, host)) is not None:
        files[ROOT_KEY] = root_key.read_bytes()
    if reader is not None:
        files[kit_offsite.FILE] = msgspec.json.encode(reader)
    name = f"{CLIENT_PREFIX}{time.strftime('%Y%m%d', time.gmtime())}-{os.urandom(2).hex()}"
    files |= await _new_operator(client, host, name)
    passphrase = kit_file.new_passphrase(os.urandom)
    replace_file(host.kit, kit_file.seal_kit(Kit(name, files), passphrase, os.urandom))
    recipient = _recipient_in(files)
    until = x509.load_pem_x509_certificates(files[f"{name}.pem"])[0].not_valid_after_utc
    await _use_for_backups(client, recipient, present)
    known = RecoveryKit(client=name, kek_id=kek_id, recipient=recipient, until_ms=int(until.timestamp() * 1000))
    known.offsite_url = reader.access.options.url if reader else ""
    await client.record_kit(known)
    return Made(host.kit, passphrase, recipient, ROOT_KEY in files)


async def _find_root_key(client: InternalClient, host: Host) -> Path | None:
    """The root CA's key, if it is still where `setup` or `init` has written it."""
    cluster_id = (await client.get_status()).cluster_id
    places = (host.node / ROOT_KEY, host.etc / root_key_name(cluster_id))
    return next((place for place in places if exists(place)), None)


def _recipient_in(files: dict[str, bytes]) -> str:
    return recipient_text(parse_recovery_key(RECOVERY_KEY, files[RECOVERY_KEY]).recipient)


def _present_key(host: Host) -> bytes:
    """The node's key as text that needs no other passphrase."""
    from cluster.node.configuration.options import load_configuration
    from cluster.node.errors import NodeError
    from datastore.keys import load_kek

    try:
        source = load_configuration(host.config).kek
        return key_text(parse_kek(KEK, sealing.stored(host)) if source == sealing.SOURCE else load_kek(source)).encode()
    except (NodeError, DatastoreError, OSError) as error:
        advice = "run this on a machine with a node"
        raise FailedPrecondition(f"the key-encryption key can't be read ({error})", advice=advice) from error


async def _new_operator(client: InternalClient, host: Host, name: str) -> dict[str, bytes]:
    """The files of a new operator's profile, for all nodes."""
    status = await client.get_status()
    with (
        tempfile.TemporaryDirectory(dir=host.memory) as folder,
        stage_client_files(Path(folder, "profile"), name) as made,
    ):
        answer = await client.add_client(name, [ROLE_OPERATOR], made.request)
        endpoints = [each.address for each in (status.node, *status.peers) if each.address]
        made.finish(answer.certificate_chain, answer.root_certificate, endpoints)
        return {each.name: each.read_bytes() for each in made.directory.iterdir()}


async def _use_for_backups(client: InternalClient, recipient: str, former: str) -> None:
    present = await client.get_site()
    tables = reading.parse_site_file(present.file)
    if "backups" in tables and recipient not in (others := tables["backups"].get("recipients", [])):
        tables["backups"]["recipients"] = [*(each for each in others if each != former), recipient]
        await changes.activate(client, texts.with_tables(present.file.decode(), tables), present.revision)


async def verify(client: InternalClient, host: Host, path: Path, output: Output) -> list[Path]:
    """Check a stored copy, and retire earlier kits' certificates. Returns the files removed from this machine."""
    if exists(host.kit) and exists(path) and path.samefile(host.kit):  # noqa: ASYNC240 - nothing else runs
        raise InvalidArgument("this is the kit on this machine", advice="store it elsewhere, and name that copy")
    kit = read(path, output)
    known = (await client.list_machines()).kit
    if kit.client != known.client:
        raise FailedPrecondition(
            "this is not the cluster's latest recovery kit",
            reason="KIT_OUTDATED",
            advice="name the latest one, or renew this one with `watchword kit create --from FILE`",
        )
    known.verified = True
    await client.record_kit(known)
    for other in await all_clients(client):
        if other.name.startswith(CLIENT_PREFIX) and other.name != kit.client and not other.revoked_ms:
            await client.revoke_client(other.name)
    removed = [host.kit] if exists(host.kit) else []
    root_key = await _find_root_key(client, host)
    if root_key is not None and root_key.read_bytes() == kit.files.get(ROOT_KEY):
        removed.append(root_key)
    for file in removed:
        file.unlink()
    return removed


def unpack(kit: Kit, directory: Path) -> None:
    """Raises InvalidArgument."""
    try:
        directory.mkdir(mode=0o700)
        for name, contents in kit.files.items():
            replace_file(directory / Path(name).name, contents)
    except OSError as error:
        raise InvalidArgument(f"{directory} can't be made ({error.strerror})", advice="name a new directory") from error

"""The part of a recovery kit that reads the off-site copies. Its account is stored nowhere else."""

import asyncio
import os
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import msgspec

from agent.directory import load_kept
from agent.machine.host import Host
from agent.offsite.access import Access, StoreFailed
from agent.offsite.store import Store, secret_in
from frontends.site import reading, services
from frontends.site.offsite import SERVICE, OffsiteOptions
from tools.install.kit_file import Kit
from tools.prompt import read_secret
from tools.site.files import read_file
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.internal_client import InternalClient
from watchword.v1.site_pb2 import Delivery

FILE: Final = "offsite.json"
ADD: Final = "watchword kit create --from KIT --offsite-account NAME"


class OffsiteReadAccount(msgspec.Struct, frozen=True):
    cluster_id: str
    access: Access
    can_write: bool = False
    has_backup: bool = False  # the account could download one of the cluster's backups when the kit was created


@dataclass(frozen=True, slots=True)
class Given:
    """The command's options. Without a file, the secret is asked for."""

    account: str = ""
    secret_file: Path | None = None


def reader_in(kit: Kit | None) -> OffsiteReadAccount | None:
    return msgspec.json.decode(kit.files[FILE], type=OffsiteReadAccount) if kit and FILE in kit.files else None


@contextmanager
def store_of(reader: OffsiteReadAccount, host: Host) -> Iterator[Store]:
    """The storage, for root's commands. rclone runs as the node's user."""
    with Store(reader.access, host.memory.parent, host.owner() if os.geteuid() == 0 else None) as store:
        yield store


async def new_reader(client: InternalClient, host: Host, former: Kit | None, given: Given) -> OffsiteReadAccount | None:
    """The tested reader for a new kit, with the given account or the former kit's. Raises WatchwordError."""
    table = services.validate_site_file((await client.get_site()).file).get("backups", {}).get(SERVICE)
    if table is None:
        if given.account:
            raise FailedPrecondition("the site has no off-site copies", advice="add or confirm [backups.offsite] first")
        return None
    options = msgspec.convert(reading.plain(table), OffsiteOptions)
    before = reader_in(former)
    if given.account:
        data = read_file(given.secret_file) if given.secret_file else read_secret("off-site secret").encode()
        account = given.account
        secret = secret_in(data, options)
    elif before is not None and before.access.options.url == options.url:
        account = before.access.options.account
        secret = before.access.secret
    else:
        return None
    try:
        options = msgspec.convert(msgspec.to_builtins(options) | {"account": account}, OffsiteOptions)
    except msgspec.ValidationError:
        raise InvalidArgument("--offsite-account is not valid", advice="give an access key ID or a user name") from None
    ca = _read_delivered_secret(host, table["ca_file"].name) if options.ca_file else b""
    reader = OffsiteReadAccount((await client.get_status()).cluster_id, Access(options, secret, ca))
    return await asyncio.to_thread(_test_reader, reader, host)


def _read_delivered_secret(host: Host, name: str) -> bytes:
    """The value of a secret that this machine's agent has. No call gives it to a command."""
    kept = load_kept(host.agent)
    for secret in Delivery.FromString(kept.delivery if kept else b"").secrets:
        if secret.name == name:
            return secret.value
    raise FailedPrecondition(f"this machine lacks the file {name}", advice="run this where the service offsite runs")


def _test_reader(reader: OffsiteReadAccount, host: Host) -> OffsiteReadAccount:
    """Raises FailedPrecondition unless the account can list the storage, and download from it."""
    with store_of(reader, host) as store:
        try:
            reader = msgspec.structs.replace(reader, has_backup=store.try_reading(reader.cluster_id))
        except StoreFailed as error:
            what = f"the kit's account can't read {reader.access.options.url}: {error.explained()}"
            raise FailedPrecondition(what, advice=f"fix this, or name another account: {ADD}") from error
        try:
            store.try_writing()
        except StoreFailed:
            return reader
        return msgspec.structs.replace(reader, can_write=True)

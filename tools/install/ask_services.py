"""The questions about the web name, the gateway and backups. Each answer is tested at once."""

import asyncio
import contextlib
import os
import re
import socket
from pathlib import Path
from typing import Any, Final

import httpx

from agent import backups, directory
from agent.machine.host import Host
from cluster.node.backup.mounts import read_mounts
from cluster.state.members.records import MEMBERS_MAX
from cluster.state.site.records import FLOATING_ADDRESSES_MAX
from connectors.configuration import client_context
from connectors.outgoing import HttpClientSettings, http_client, problem_of
from datastore.backups.files import BackupFiles
from datastore.folder_owner import call_as_folder_owner, is_folder
from frontends.addresses import parse_network
from frontends.errors import ConfigurationError
from frontends.site.keepalived import parse_addresses
from tools.backup.listing import list_backups
from tools.install import nodes
from tools.install.certificates import chain_in, check_for_browsers, is_untrusted, pem_in
from tools.install.dialog import Dialog
from tools.install.draft import Draft
from tools.site import changes
from watchword.errors import AlreadyExists, InvalidArgument, Unavailable

LETS_ENCRYPT: Final = "https://acme-v02.api.letsencrypt.org/directory"
LOCAL_BACKUPS: Final = "var/backups/watchword"
GATEWAY: Final = "vpn"
FLOATING: Final = "An unused IP address can float: if its machine fails, another one takes it."
TIMEOUT_S: Final = 10.0
_HOST_NAME: Final = re.compile(r"(?=.{1,253}\Z)([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z][a-z0-9-]{0,62}")


async def ask_web(dialog: Dialog, draft: Draft, host: Host) -> None:
    table = dict(draft.tables.get("web", {}))

    async def ask_name() -> str:
        present = table.get("address", "").removeprefix("https://")
        answer = dialog.text("web.name", present, required=True).lower().removeprefix("https://").rstrip("/")
        name = answer.partition(":")[0]
        if not _HOST_NAME.fullmatch(name):
            advice = "passkeys need a DNS name, such as mfa.example.org"
            raise InvalidArgument(f"{name} is not a fully qualified host name", advice=advice)
        table["address"] = f"https://{answer}"
        draft.check(web={"address": table["address"]}, portal={})
        if not await _resolves(name):
            dialog.say(f"{name} is not in DNS yet. Point it to a floating IP address or a load balancer.")
        return name

    async def ask_organization() -> None:
        present = draft.tables.get("organization", {})
        if name := dialog.text("web.organization", present.get("name", "")):
            draft.check(organization=present | {"name": name})
            draft.tables["organization"] = present | {"name": name}
        else:
            present.pop("name", None)

    async def ask_proxies() -> None:
        table.pop("proxies", None)
        present = " ".join(draft.tables.get("web", {}).get("proxies", ()))
        if proxies := _networks(dialog.text("web.load_balancer", present)):
            table["proxies"] = proxies

    name = await dialog.ask_until_valid(ask_name)
    await dialog.ask_until_valid(ask_organization)
    if not host.is_member:
        draft.host = await dialog.ask_until_valid(lambda: _ask_host(dialog, draft, host))
    certificate = await dialog.ask_until_valid(lambda: _ask_certificate(dialog, draft, name))
    await dialog.ask_until_valid(ask_proxies)
    if not host.is_member:
        draft.machines = await dialog.ask_until_valid(lambda: _ask_machines(dialog, draft))
    present = table.pop("floating_addresses", [])
    if present or dialog.has("web.floating_address") or (draft.machines > 1 and "proxies" not in table):
        dialog.say(FLOATING)
        table |= await dialog.ask_until_valid(lambda: _ask_floating(dialog, host, name, present))
    others = {option: value for option, value in table.items() if option not in {"certificate_file", "key", "acme"}}
    draft.tables |= {"web": others | certificate} | {each: draft.tables.get(each, {}) for each in ("portal", "console")}


async def _ask_host(dialog: Dialog, draft: Draft, host: Host) -> str:
    name = dialog.text("web.host", draft.host or host.address(), required=True).lower()
    if not await _resolves(name):
        raise InvalidArgument(f"{name} is not in DNS", advice="enter this machine's name or IP address")
    nodes.plan_node(host, host.name(), name)
    return name


async def _ask_machines(dialog: Dialog, draft: Draft) -> int:
    answer = dialog.text("web.machines", str(draft.machines), required=True)
    if not answer.isdecimal() or not 1 <= int(answer) <= MEMBERS_MAX:
        raise InvalidArgument(f"a cluster has 1 to {MEMBERS_MAX} machines", advice="enter a number, such as 1 or 3")
    return int(answer)


async def _ask_floating(dialog: Dialog, host: Host, name: str, present: list[str]) -> dict[str, Any]:
    """The option of `[web]`, if there is an answer. Addresses for other subnets are checked by their machines."""
    words = dialog.text("web.floating_address", " ".join(present)).replace(",", " ").split()
    if not words:
        dialog.say("Without one, browsers may wait minutes for a machine that has failed.")
        return {}
    try:
        addresses = parse_addresses(words)
    except ConfigurationError as error:
        raise InvalidArgument(error.problem.removeprefix("web.floating_addresses: "), advice=error.advice) from error
    if len(addresses) > FLOATING_ADDRESSES_MAX:
        raise InvalidArgument(f"there can be at most {FLOATING_ADDRESSES_MAX}", advice="enter one for each subnet")
    listed = [*map(str, addresses)]
    advice = "enter an unused address in the machines' subnet"
    if not (near := [each for each in addresses if host.is_in_subnet(each)]) and listed != present:
        raise InvalidArgument(f"{listed[0]} is in none of this machine's subnets", advice=advice)
    for address in near:
        if str(address) not in present and (why := await asyncio.to_thread(host.why_taken, address)):
            raise InvalidArgument(why, advice=advice)
    if await _resolves(name) != {*listed}:
        dialog.say(f"In DNS, let {name} point only to {' and '.join(listed)}.")
    return {"floating_addresses": listed}


async def _resolves(name: str) -> set[str]:
    """The name's IP addresses."""
    try:
        async with asyncio.timeout(TIMEOUT_S):
            found = await asyncio.get_running_loop().getaddrinfo(name, None, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return set()
    return {str(each[4][0]) for each in found}


def _networks(answer: str) -> list[str]:
    words = answer.replace(",", " ").split()
    try:
        for word in words:
            parse_network(word, "address")
    except ConfigurationError as error:
        raise InvalidArgument(error.problem.removeprefix("address: "), advice=error.advice) from error
    return words


async def _ask_certificate(dialog: Dialog, draft: Draft, name: str) -> dict[str, Any]:
    """The options of `[web]` that say where its certificate comes from."""
    answer = dialog.text("web.certificate", "" if "web" in draft.tables else "temporary", required=True)
    if answer.lower() == "temporary":
        dialog.say("Browsers warn about a temporary certificate. Replace it later with `watchword setup web`.")
        return {}
    if answer.lower() == "acme":
        return {"acme": await _ask_acme(dialog, draft, name)}
    chain = chain_in(answer)
    key = pem_in(dialog.text("web.key", answer if b"PRIVATE KEY" in pem_in(answer) else "", required=True))
    check_for_browsers(chain, key, name)
    return {"certificate_file": draft.secret("web-certificate", chain), "key": draft.secret("web-key", key)}


async def _ask_acme(dialog: Dialog, draft: Draft, name: str) -> dict[str, Any]:
    table = {"directory": dialog.text("web.acme_directory", LETS_ENCRYPT, required=True)}
    draft.check(web={"address": f"https://{name}", "acme": table}, portal={})
    found = b"" if dialog.has("web.acme_ca_file") else await _acme_directory(table["directory"], None)
    if dialog.has("web.acme_ca_file") or (isinstance(found, Exception) and is_untrusted(found)):
        chain = chain_in(dialog.text("web.acme_ca_file", required=True))
        table["ca_file"] = draft.secret("acme-ca", chain)
        found = await _acme_directory(table["directory"], chain)
    if isinstance(found, Exception):
        why = "it is no ACME directory" if isinstance(found, ValueError) else problem_of(found)
        raise Unavailable(f"{table['directory']} can't be used: {why}", advice="check the URL and the firewall")
    if dialog.has("web.acme_eab_key_id") or re.search(rb'"externalAccountRequired"\s*:\s*true', found):
        table["eab_key_id"] = dialog.text("web.acme_eab_key_id", required=True)
        table["eab_key"] = draft.secret("acme-eab", dialog.secret("web.acme_eab_key").encode())
    if email := dialog.text("web.acme_email"):
        table["email"] = email
    draft.check(web={"address": f"https://{name}", "acme": table}, portal={})
    dialog.say(f"The certificate authority must reach port 80 of {name}.")
    return table


async def _acme_directory(url: str, authority: bytes | None) -> bytes | Exception:
    """The CA's directory document, or why there is none."""
    access = HttpClientSettings(tls=client_context(authority.decode() if authority else None), timeout_s=TIMEOUT_S)
    try:
        async with http_client(access) as client:
            document = (await client.get(url)).content
            return document if b'"newOrder"' in document else ValueError(url)
    except (OSError, httpx.HTTPError, httpx.InvalidURL) as error:
        return error


async def ask_gateway(dialog: Dialog, draft: Draft, _host: Host) -> None:
    async def ask() -> None:
        if not (addresses := _networks(dialog.ask_first_question("gateway.address"))):
            return
        table = {
            "kind": "radius",
            "addresses": addresses,
            "secret": draft.secret(GATEWAY, changes.new_value(GATEWAY)),
            "method_in_password": True,
            "password": "ldap" if "directory" in draft.tables else "passcode",
        }
        applications = draft.tables.get("applications", {}) | {GATEWAY: table}
        draft.check(applications=applications)
        draft.tables["applications"] = applications

    await dialog.ask_until_valid(ask)


async def ask_backups(dialog: Dialog, draft: Draft, host: Host) -> None:
    async def ask() -> None:
        present = draft.tables.get("backups", {})
        answer = dialog.text(
            "backups.folder", present.get("directory", str(host.root / LOCAL_BACKUPS)), required=dialog.is_asking
        )
        if answer.lower() in {"", "none"}:
            return
        await prepare_folder(host, answer)
        found = await asyncio.to_thread(list_backups, BackupFiles(), Path(answer))
        if found and not host.is_member:
            advice = "choose an empty folder, or bring that cluster back with `watchword restore --kit`"
            raise AlreadyExists(f"{answer} has backups of another cluster", advice=advice)
        draft.tables["backups"] = present | {"directory": answer}

    await dialog.ask_until_valid(ask)


async def prepare_folder(host: Host, given: str) -> None:
    """Make the folder for backups, give it to the node's user if it is root's, and try it. Raises InvalidArgument."""

    def make() -> Path:
        folder = backups.allowed_folder(given, directory.load_options(host.agent).backup_folders)
        if point := read_mounts(folder, host.root).find_missing_mount(folder):
            raise InvalidArgument(f"{point} is in /etc/fstab, but is not mounted", advice=f"run: mount {point}")
        if not is_folder(folder):
            call_as_folder_owner(folder, lambda it: os.mkdir(it, 0o750))
        # A folder with files keeps its owner, since others may need them. A new file system has only lost+found.
        if call_as_folder_owner(folder, os.stat).st_uid == 0 and {each.name for each in folder.iterdir()} <= {
            "lost+found"
        }:
            with contextlib.suppress(PermissionError):  # a share may decide this itself
                os.chown(folder, *host.owner())
                folder.chmod(0o750)  # the service for off-site copies reads it as a member of the group
        return folder

    try:
        folder = await asyncio.wait_for(asyncio.to_thread(make), TIMEOUT_S)
        problem = await backups.write_to(folder, host.owner() if host.owner()[0] != os.geteuid() else None)
    except TimeoutError:
        problem = "it is not responding"
    except OSError as error:
        problem = f"it can't be used ({error.strerror})"
    if problem:
        raise InvalidArgument(f"{given}: {problem}", advice="name an empty folder that the user watchword may write to")

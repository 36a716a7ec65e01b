"""The questions about the directory and the administrator's account. Each answer is tested against the directory."""

import asyncio
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import dns.asyncresolver
import dns.exception

from agent.machine.host import Host
from connectors.directory import preview
from connectors.directory.configuration import Configuration, load_configuration
from connectors.directory.reading import id_filter
from connectors.directory.users import Trouble
from connectors.errors import DirectoryRefused
from connectors.ldap import Code, LdapError, Scope, connect_to_directory
from connectors.ldap_entries import LdapEntry, domain_of, escape_for_filter
from connectors.outgoing import ServerFailed, problem_of
from datastore.private_files import replace_file
from frontends.site.reading import PREFIX
from frontends.site.services import is_global_catalog
from tools.install.ask_mail import ask_welcome
from tools.install.certificates import chain_in, is_untrusted
from tools.install.dialog import Dialog
from tools.install.draft import Draft
from watchword.errors import InvalidArgument, NotFound, Unavailable

SERVERS_MAX: Final = 4  # of those in DNS; a large domain has many at other locations
TIMEOUT_S: Final = 8.0
ACTIVE_DIRECTORY: Final = "1.2.840.113556.1.4.800"  # among a server's capabilities
ROOT_ATTRIBUTES: Final = ("supportedCapabilities", "defaultNamingContext", "namingContexts")
CA: Final = "directory-ca"
ADMINISTRATORS: Final = "Administrator"  # the item that keeps the administrator's account, whatever its groups
PROTECTED_USERS: Final = "Protected Users"


async def ask_directory(dialog: Dialog, draft: Draft, host: Host) -> None:
    async def ask() -> None:
        if not (answer := dialog.ask_first_question("directory.domain")):
            return
        servers = answer.replace(",", " ").split() if "://" in answer else await servers_of(answer)
        table = await _reach_servers(dialog, draft, host, servers)
        await dialog.ask_until_valid(lambda: _ask_account(dialog, draft, host, table))
        await dialog.ask_until_valid(lambda: _ask_group(dialog, draft, host, table))
        if table["kind"] == "active-directory" and not is_global_catalog(table):
            await dialog.ask_until_valid(lambda: _ask_changes(dialog, table))
        draft.check(directory=table)
        draft.tables["directory"] = table
        if "mail" in draft.done and "mail" in draft.tables:  # the topic is changed at the summary
            await ask_welcome(dialog, draft)

    await dialog.ask_until_valid(ask)


async def servers_of(domain: str) -> list[str]:
    """The URLs of a domain's servers, from its SRV records. Raises NotFound."""
    try:
        records = await dns.asyncresolver.resolve(f"_ldap._tcp.{domain}.", "SRV", lifetime=TIMEOUT_S)
    except dns.exception.DNSException, ValueError:
        advice = "check the name and this machine's DNS server, or enter URLs like ldaps://dc1.corp.example"
        raise NotFound(f"DNS has no LDAP servers for the domain {domain}", advice=advice) from None
    ordered = sorted(records, key=lambda each: (each.priority, -each.weight, str(each.target)))
    # These use StartTLS, which a domain controller with a certificate offers, too.
    return [f"ldap://{str(each.target).rstrip('.')}{f':{each.port}' * (each.port != 389)}" for each in ordered[:16]]


async def _reach_servers(dialog: Dialog, draft: Draft, host: Host, servers: list[str]) -> dict[str, Any]:
    """The beginning of the table, for the servers that answer. The CA is asked for if the system's don't suffice."""
    table: dict[str, Any] = {}
    found = await _roots(servers, None) if not dialog.has("directory.ca_file") else {}
    if not found or (not _select_answers(found) and any(map(is_untrusted, _errors(found)))):
        if found:
            dialog.say("This machine does not trust the directory's certificate.")
        table["ca_file"] = draft.secret(CA, chain_in(dialog.text("directory.ca_file", required=True)))
        found = await _roots(servers, _ca_file(draft, host, table))
    problems = [f"{server}: {problem_of(each)}" for server, each in found.items() if isinstance(each, Exception)]
    if not (answered := _select_answers(found)):
        advice = "check the firewall, and that it has a certificate with this name"
        raise Unavailable(f"no server of the directory can be used ({problems[0]})", advice=advice)
    for problem in problems:
        dialog.say(f"Left out: {problem}")
    root = next(iter(answered.values()))
    is_active = ACTIVE_DIRECTORY in root.texts().get("supportedcapabilities", ())
    table |= {"kind": "active-directory" if is_active else "ldap", "servers": list(answered)[:SERVERS_MAX]}
    if not (base := root.text("defaultNamingContext") or root.text("namingContexts")):
        raise InvalidArgument("the directory does not name its base", advice="add it later with `watchword site edit`")
    dialog.say(f"Found {'Active Directory' if is_active else 'LDAP'}, {base}, at {', '.join(table['servers'])}.")
    return table | {"base": base}


def _select_answers(found: dict[str, LdapEntry | Exception]) -> dict[str, LdapEntry]:
    return {server: each for server, each in found.items() if isinstance(each, LdapEntry)}


def _errors(found: dict[str, LdapEntry | Exception]) -> list[Exception]:
    return [each for each in found.values() if isinstance(each, Exception)]


async def _roots(servers: list[str], ca_file: Path | None) -> dict[str, LdapEntry | Exception]:
    """What each server says about itself without a bind, or why it says nothing."""

    async def root(server: str) -> LdapEntry | Exception:
        try:
            async with connect_to_directory(server, ca_file=ca_file, allow_plain=False, timeout_s=TIMEOUT_S) as session:
                entries = await session.search("", Scope.BASE, "(objectClass=*)", ROOT_ATTRIBUTES)
        except (ServerFailed, OSError) as error:
            return error
        return entries[0] if entries else LdapEntry("", {})

    return dict(zip(servers, await asyncio.gather(*map(root, servers)), strict=True))


def _ca_file(draft: Draft, host: Host, table: dict[str, Any]) -> Path | None:
    if "ca_file" not in table:
        return None
    replace_file(host.memory / CA, draft.secrets[CA])
    return host.memory / CA


async def _ask_account(dialog: Dialog, draft: Draft, host: Host, table: dict[str, Any]) -> None:
    name = dialog.text("directory.account", required=True)
    server = table["servers"][0]
    if table["kind"] == "active-directory" and not set(name) & set("@\\="):
        name = f"{name}@{domain_of(table['base'])}"
    password = dialog.secret("directory.password")
    try:
        ca_file = _ca_file(draft, host, table)
        async with connect_to_directory(server, ca_file=ca_file, allow_plain=False, timeout_s=TIMEOUT_S) as session:
            await session.bind(name, password)
    except (ServerFailed, OSError) as error:
        if isinstance(error, LdapError) and (error.code == Code.INVALID_CREDENTIALS or error.policy is not None):
            advice = "check the name and the password, and that the account is neither locked nor expired"
            raise InvalidArgument(f"the directory refuses {name} with this password", advice=advice) from None
        raise Unavailable(f"{server}: {problem_of(error)}", advice="check the account's name") from None
    table |= {"bind_name": name, "password": draft.secret("directory", password.encode())}


async def _ask_group(dialog: Dialog, draft: Draft, host: Host, table: dict[str, Any]) -> None:
    group = dialog.text("directory.group", required=True)
    item = {"name": group[:64], "groups": [group]}
    with draft.options_file(host, "directory", table | {"items": [item]}) as file:
        configuration = load_configuration(file)
        if "=" not in group and not await preview.has_group(configuration, group):
            like = [name for name, _ in await preview.groups(configuration, group[:3])][:3]
            advice = f"similar ones are {'; '.join(like)}" if like else "check its name"
            raise NotFound(f"the directory has no group {group}", advice=advice)
        found = await _preview_users(configuration)
    names = ", ".join(each.user_id for each in found.sample)
    dialog.say(f"{group} has {found.people} user{'s' * (found.people != 1)}{f', such as {names}' * bool(names)}.")
    table["items"] = [item]


async def _ask_changes(dialog: Dialog, table: dict[str, Any]) -> None:
    if dialog.flag("directory.change_passwords"):
        table["change_passwords"] = True


async def _preview_users(configuration: Configuration) -> preview.ItemPreview:
    """The users of the only item. Raises InvalidArgument if none could be added because their state is hidden."""
    checked = await preview.check(configuration)
    (found,) = checked.items
    if 0 < found.people == sum(each.trouble is Trouble.HIDDEN_STATE for each in checked.problems):
        advice = 'give it the right "Read all properties" on user objects'
        raise InvalidArgument("the account can't read whether users are disabled", advice=advice)
    return found


async def ask_administrator(dialog: Dialog, draft: Draft, host: Host) -> None:
    async def ask() -> None:
        name = dialog.ask_first_question("administrator.user")
        table = draft.tables.get("directory")
        # The password of a directory that is in the site already can't be read here.
        if name and table and table.get("password", "").removeprefix(PREFIX) in draft.secrets:
            name = await _find_user(draft, host, table, name)
            dialog.say(f"Found {name}.")
            if table["kind"] == "active-directory" and await _is_protected(draft, host, table):
                dialog.say(
                    f"warning: {name} is in the group {PROTECTED_USERS}, so Active Directory refuses its password over "
                    "LDAP, in the portal and at gateways. Use an account outside this group."
                )
        draft.administrator = name

    await dialog.ask_until_valid(ask)


async def _is_protected(draft: Draft, host: Host, table: dict[str, Any]) -> bool:
    """Whether the administrator, whose item is the last one, is a member of Protected Users."""
    item = table["items"][-1] | {"groups": [PROTECTED_USERS]}
    with draft.options_file(host, "directory", table | {"items": [item]}) as file, suppress(DirectoryRefused):
        return bool((await preview.check(load_configuration(file))).items[0].people)
    return False  # older domains have no such group


async def _find_user(draft: Draft, host: Host, table: dict[str, Any], name: str) -> str:
    """The user's name in the cluster. The table gains an item for this account, whatever its later name."""
    value = escape_for_filter(name.rpartition("\\")[2])
    wanted = f"(|(userPrincipalName={value})(sAMAccountName={value}))" if table["kind"] != "ldap" else f"(uid={value})"
    item = {"name": ADMINISTRATORS, "filter": wanted}
    with draft.options_file(host, "directory", table | {"items": [item]}) as file:
        found = await _preview_users(load_configuration(file))
    if found.people != 1 or not found.sample[0].active:
        raise NotFound(
            f"the directory has no single, enabled user {name}", advice="enter the name that you sign in with"
        )
    table["items"] = [table["items"][0], item | {"filter": id_filter(table["kind"], found.sample[0].id)}]
    return found.sample[0].user_id

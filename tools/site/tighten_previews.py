"""Finds the users, applications, clients and machines that would notice each change of `watchword tighten`."""

from collections.abc import Awaitable, Callable, Iterable, Mapping, Sequence
from typing import Final, NamedTuple

from cluster.services.rules.applications import checks_password
from cluster.state.site.declarations import DISCONNECTING, first_factor_of
from frontends.oidc.options import is_phishing_resistant
from frontends.site.credentials import all_clients
from frontends.site.reading import Tables, parse_site_file
from frontends.site.services import directories_in
from tools.output import Output
from tools.site.machines import on_console_name
from tools.site.rules import with_unknown_addresses
from watchword.client import Client
from watchword.errors import FailedPrecondition
from watchword.v1 import identities_pb2 as identities
from watchword.v1.administration_pb2 import ROLE_CONSOLE, ROLE_EXEMPTIONS, ROLE_FRONTEND, ROLE_PORTAL, ROLE_SESSIONS
from watchword.v1.groups_pb2 import GroupSummary, ListGroupsRequest


class Affected(NamedTuple):
    """One consequence of a change, with the users or machines that it concerns. It may prevent the change."""

    text: str
    names: Sequence[str] = ()
    prevents: bool = False


def _affected_if_any(text: str, names: Iterable[str], *, prevents: bool = False) -> list[Affected]:
    found = list(names)
    return [Affected(text, found, prevents)] if found else []


async def _site(client: Client) -> Tables:
    return parse_site_file((await client.get_site()).file)


async def _clients(client: Client, *roles: int, without: int | None = None) -> list[str]:
    """The clients with one of these roles. The services that an agent runs are not among them."""
    valid = (each for each in await all_clients(client) if not each.revoked_ms)
    return [each.name for each in valid if set(roles) & set(each.roles) and without not in each.roles]


async def _not_checked(client: Client, *roles: int) -> list[Affected]:
    text = "These clients have their own configuration files, which this command can't check:"
    return _affected_if_any(text, await _clients(client, *roles))


async def _users_with_one_proof(client: Client, _output: Output) -> list[Affected]:
    text = (
        "These users have no PIN, passkey or email address to use as a second proof. Unless the portal asks for their"
        " directory password, set a PIN with `watchword pin set USER`:"
    )
    try:
        return _affected_if_any(text, await client.select_users(identities.USER_SELECTION_WITHOUT_SECOND_PROOF))
    except FailedPrecondition as error:
        if error.reason != "CLUSTER_VERSION":
            raise
        return [Affected("The users can't be listed until all nodes have been upgraded.")]


async def _applications_with_acr(client: Client, _output: Output) -> list[Affected]:
    site = await _site(client)
    oidc = site.get("oidc", {})
    offered = filter(is_phishing_resistant, oidc.get("acr_values", ()))
    values = [each for each in offered if each not in oidc.get("acr_methods", {})]
    names = [
        name
        for name, each in site.get("applications", {}).items()
        if values and each["kind"] == "oidc" and first_factor_of(each) != "directory"  # that needs a passkey already
    ]
    text = f"These applications no longer get {', '.join(values)} for a code, a call or an approval:"
    return _affected_if_any(text, names) + await _not_checked(client, ROLE_FRONTEND)


async def _clients_without_exemptions(client: Client, _output: Output) -> list[Affected]:
    text = "These clients lack the role exemptions. If one uses exempt_networks, replace its certificate first:"
    return _affected_if_any(text, await _clients(client, ROLE_FRONTEND, without=ROLE_EXEMPTIONS))


async def _clients_without_sessions(client: Client, _output: Output) -> list[Affected]:
    text = "These clients lack the role sessions. If one serves pages with single_sign_on, replace its certificate:"
    return _affected_if_any(text, await _clients(client, ROLE_FRONTEND, without=ROLE_SESSIONS))


def _pages_without_password(site: Tables) -> list[str]:
    return [name for name in ("portal", "console") if name in site] + [
        name
        for name, each in site.get("applications", {}).items()
        if each["kind"] in {"oidc", "saml", "plugin"}
        and not each.get("password_checked")
        and (each["kind"], each.get("first_factor")) != ("plugin", "directory")
    ]


async def _applications_without_password(client: Client, _output: Output) -> list[Affected]:
    names = _pages_without_password(await _site(client))
    text = "These applications can take a code before a password has been checked:"
    return _affected_if_any(text, names) + await _not_checked(client, ROLE_FRONTEND, ROLE_PORTAL, ROLE_CONSOLE)


async def _applications_open_to_strangers(client: Client, _output: Output) -> list[Affected]:
    site = await _site(client)
    others = (name for name, each in site.get("applications", {}).items() if not checks_password(each))
    names = dict.fromkeys((*_pages_without_password(site), *others))
    text = "At these applications, a stranger can cause a long lock of the sign-ins that begin without a password:"
    return _affected_if_any(text, names) + await _not_checked(client, ROLE_FRONTEND, ROLE_PORTAL, ROLE_CONSOLE)


async def _applications_with_disconnects(client: Client, _output: Output) -> list[Affected]:
    applications = (await _site(client)).get("applications", {})
    names = [name for name, each in applications.items() if any(map(each.get, DISCONNECTING.values()))]
    return _affected_if_any("These applications take disconnects:", names)


async def _directories_apart(client: Client, _output: Output) -> list[Affected]:
    directories = directories_in(await _site(client))
    checking = {name for name, each in directories.items() if each.get("check_passwords", True)}
    names = [name for name, each in directories.items() if checking and name not in checking and each.get("items")]
    text = (
        "These directories synchronize users, but don't check their passwords. Their users are refused unless the"
        " directory that does has the very same accounts:"
    )
    return _affected_if_any(text, names) + await _not_checked(client, ROLE_FRONTEND, ROLE_PORTAL, ROLE_CONSOLE)


async def _only_later_commands(_client: Client, _output: Output) -> list[Affected]:
    return [Affected("Existing users and applications don't change.")]


async def _applications_with_networks(client: Client, output: Output) -> list[Affected]:
    return [Affected(each.text) for each in await with_unknown_addresses(client, output)]


async def _machines(client: Client, _output: Output) -> list[Affected]:
    text = "First add console_url to the table [web], or change the services of these machines:"
    return _affected_if_any(text, on_console_name(await client.list_machines()), prevents=True)


async def _users_without_password(client: Client, _output: Output) -> list[Affected]:
    texts = {
        identities.USER_SELECTION_UNMATCHED_PASSWORDLESS: (
            "These users are neither synchronized nor local, and lose their sign-ins by passkey or PIN where Watchword"
            " asks for the password. Mark those without a directory account with `watchword user local USER`:"
        ),
        identities.USER_SELECTION_UNLINKED_PASSKEY: (
            "These users must enter their password once with each passkey. For a user who has no password, run"
            " `watchword token link TOKEN`:"
        ),
        identities.USER_SELECTION_SYNCHRONIZED_WITH_PIN: (
            "With ask_password, the portal asks these users for their password even after the PIN:"
        ),
    }
    return [
        each
        for selection, text in texts.items()
        for each in _affected_if_any(text, await client.select_users(selection))
    ]


async def _changing_groups(client: Client) -> list[Affected]:
    texts = {
        "gone": "The directory no longer has these groups, so they stop granting anything. Correct their names first:",
        "source": "These texts in the rules have matched nobody, and begin to name a group with its source:",
        "other_domains": (
            "The members of these groups from other domains begin to count. If one is a group that can't be read, all"
            " users of its domain are possible members, and `watchword status` says so:"
        ),
    }
    request = ListGroupsRequest(page_size=1_000)
    found = list[GroupSummary]()
    while True:
        page = await client.list_groups(request)
        found += [each for each in page.groups if each.after_tighten]
        request.page_token = page.next_page_token
        if not request.page_token:
            break
    affected = [
        each
        for change, text in texts.items()
        for each in _affected_if_any(
            text, (f"{e.source}:{e.name}".lstrip(":") for e in found if e.after_tighten == change)
        )
    ]
    if any(each.after_tighten == "other_domains" for each in found):
        users = await client.select_users(identities.USER_SELECTION_IN_FOREIGN_GROUP)
        affected += _affected_if_any("These users become members of another domain's groups:", users)
    return affected


async def _users_and_groups(client: Client, output: Output) -> list[Affected]:
    return await _users_without_password(client, output) + await _changing_groups(client)


async def _operators_without_passkey(client: Client, _output: Output) -> list[Affected]:
    text = "These operators have no passkey. Until they add one in the portal, they need the command line for that:"
    return _affected_if_any(text, await client.select_users(identities.USER_SELECTION_OPERATOR_WITHOUT_PASSKEY))


async def _users_with_disabled_account(client: Client, _output: Output) -> list[Affected]:
    text = "These users can sign in, although the last synchronization found the account with their name disabled:"
    return _affected_if_any(text, await client.select_users(identities.USER_SELECTION_WITH_DISABLED_ACCOUNT))


PREVIEWS: Final[Mapping[str, Callable[[Client, Output], Awaitable[list[Affected]]]]] = {
    "self_code_alone": _users_with_one_proof,
    "acr_any_method": _applications_with_acr,
    "frontends_exempt": _clients_without_exemptions,
    "failure_budget_hour": _applications_without_password,
    "import_guesses": _only_later_commands,
    "lenient_unknown_address": _applications_with_networks,
    "pages_without_console": _machines,
    "passwords_by_name": _directories_apart,
    "subject_by_name": _only_later_commands,
    "lenient_directory": _users_and_groups,
    "access_without_passkey": _operators_without_passkey,
    "follow_disabled_accounts": _users_with_disabled_account,
    "frontends_open_sessions": _clients_without_sessions,
    "disconnects_max": _applications_with_disconnects,
    "long_locks": _applications_open_to_strangers,
}

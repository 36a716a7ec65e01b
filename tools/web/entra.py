"""`watchword web entra`: the values to configure in Microsoft Entra ID, and the registration of users there."""

from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from tools.connectors import InsteadOfSiteOption
from tools.output import ExitCode, Output
from tools.prompt import read_secret
from tools.session import (
    CommandGroup,
    Common,
    JsonOption,
    ProfileOption,
    Session,
    VerboseOption,
    begin_group,
    command,
    paragraphs,
)
from tools.site.local import options_file
from tools.web import entra_bindings
from watchword.errors import InvalidArgument, NotFound

if TYPE_CHECKING:
    from connectors.outgoing import HttpClientSettings
    from frontends.entra.graph import Account, Method
    from frontends.entra.options import EntraOptions
    from frontends.web_server.options import WebOptions
    from watchword.client import Client

HELP = """Show and check the settings for Microsoft Entra ID.

`watchword web entra` also fetches Watchword's public URLs and Microsoft's keys. docs/entra.md has
all steps.

Exit codes: 1 if a check fails; 2 if the configuration is wrong.

For example: watchword web entra

With --json: {"values", "checks": [{"what", "is_fine", "advice"}]}
"""
COLUMNS = ("USER", "ACCOUNT", "STATE")
NO_ACCOUNT = "no account"
NOT_REGISTERED = "not registered"
REGISTERED = "registered"
REFUSED = "refused"
UNKNOWN = "unknown"

entra = typer.Typer(name="entra", help=paragraphs(HELP), add_completion=False, rich_markup_mode=None, cls=CommandGroup)


@entra.callback(invoke_without_command=True)
def show(
    context: typer.Context,
    config: InsteadOfSiteOption = None,
    profile: ProfileOption = None,
    as_json: JsonOption = False,
    verbose: VerboseOption = False,
) -> None:
    if context.invoked_subcommand is not None:
        begin_group(context, profile, as_json, verbose)
        return
    import asyncio

    before = context.obj if isinstance(context.obj, Common) else Common()
    raise typer.Exit(int(asyncio.run(print_values(Session(before.then(profile, as_json, verbose)), config))))


async def print_values(session: Session, config: Path | None) -> ExitCode:
    from frontends.entra.checks import check_all
    from frontends.entra.service import AUTHORIZE, DISCOVERY

    web, options, access = await load_entra_options(session, config)
    base = web.base.removesuffix(":443")
    values = {
        "Name": f"{web.organisation or 'Watchword'} (shown to users; can't be changed later)",
        "Client ID": options.client_id,
        "Discovery Endpoint": f"{base}{DISCOVERY}",
        "App ID": options.application_id or options.client_id,
        "Redirect URI of the app registration": f"{base}{AUTHORIZE}",
        "Its permissions of Microsoft Graph": "openid, profile (delegated), with admin consent",
        "Its optional claim for ID tokens": "upn",
    }
    checks = await check_all(options, base, access)
    session.output.answer(
        {
            "values": values,
            "checks": [{"what": each.what, "is_fine": each.is_fine, "advice": each.advice} for each in checks],
        },
        "Enter at Microsoft (docs/entra.md says where):",
        *(f"  {name}: {value}" for name, value in values.items()),
        "Checks:",
        *(f"  {'ok' if each.is_fine else 'NO'}  {each.what}" for each in checks),
        *(f"To do: {each.advice}" for each in checks if not each.is_fine),
    )
    return ExitCode.OK if all(each.is_fine for each in checks) else ExitCode.REJECTED


async def load_entra_options(
    session: Session, config: Path | None
) -> tuple[WebOptions, EntraOptions, HttpClientSettings]:
    """Load the options, the `[entra]` table, and the HTTP settings for reaching Microsoft.

    No secret of `config` is read, so a copy of the file is enough. Raises InvalidArgument.
    """
    from connectors.configuration import load_options
    from connectors.outgoing import http_access
    from frontends.errors import ConfigurationError
    from frontends.web_server.configuration import MANUAL
    from frontends.web_server.options import WebOptions

    try:
        async with options_file(session, config, "entra") as file:
            options = load_options(file, WebOptions, MANUAL)
            if options.entra is None:
                raise InvalidArgument(f"{file} has no table [entra]", advice="see docs/examples/entra.toml")
            return options, options.entra, http_access(options.entra, file.absolute().parent, "entra.")
    except ConfigurationError as error:
        raise InvalidArgument(error.problem, advice=error.advice) from error


@command(entra, "people", has_table=True)
async def people(
    session: Session,
    application: Annotated[
        str,
        typer.Option(
            help="The ID of an Entra ID application that is allowed to register users.",
            metavar="ID",
            show_default=False,
        ),
    ],
    config: InsteadOfSiteOption = None,
    register: Annotated[bool, typer.Option("--register", help="Register users who are not yet registered.")] = False,
    bind: Annotated[bool, typer.Option("--bind", help="Add the accounts that were found to `people_file`.")] = False,
) -> ExitCode:
    """List and register users in Microsoft Entra ID.

    Users then need not register the method themselves. The application's client secret is read from standard input.
    docs/entra.md lists the permissions that the application needs. The profile needs the role operator, helpdesk or
    auditor.

    Exit codes: 1 if a user could not be registered, or Microsoft did not say whether one is.

    With --json: {"people": [{"user", "account", "state"}]}; "state" is registered, not registered, no account, refused
    or unknown (Microsoft answered with an error); "account" may be null
    """
    from frontends.entra.graph import BUSY, accounts_of, connect_to_graph
    from frontends.entra.service import DISCOVERY

    web, options, access = await load_entra_options(session, config)
    if bind and config and not options.people_file:
        raise InvalidArgument("the table [entra] has no people_file", advice='add people_file = "people.csv"')
    secret = read_secret("client secret")
    async with session.client() as client:
        users = await enabled_users(client)
    base = web.base.removesuffix(":443")
    async with connect_to_graph(options, application, secret, access) as graph:
        method = await graph.method(f"{base}{DISCOVERY}")
        if method is None:
            raise NotFound(
                f"no external method at Microsoft has the address {base}{DISCOVERY}",
                advice="enter it there first; `watchword web entra` prints all values",
            )
        found = accounts_of(users, await graph.accounts())
        accounts = [each for each in found.values() if each is not None]
        known = await graph.check_registrations(accounts, method)
        states = dict.fromkeys((each.id for each in accounts), UNKNOWN)
        states |= {account: REGISTERED if has else NOT_REGISTERED for account, has in known.items()}
        if register:
            missing = [each for each in accounts if states[each.id] == NOT_REGISTERED]
            for account, status in (await graph.register(missing, method)).items():
                states[account] = (
                    REGISTERED if status < 300 else UNKNOWN if status in BUSY or status >= 500 else REFUSED
                )
    if bind and config:
        entra_bindings.write_file(config.absolute().parent / options.people_file, options.tenant_id, found)
    elif bind:
        await entra_bindings.store_in_site(session, options.tenant_id, found)
    print_users(session.output, found, states, method)
    return ExitCode.REJECTED if {REFUSED, UNKNOWN}.intersection(states.values()) else ExitCode.OK


async def enabled_users(client: Client) -> list[str]:
    from watchword.v1.administration_pb2 import USER_STATE_ENABLED

    users: list[str] = []
    page = ""
    while True:
        answer = await client.list_users(page_size=1_000, page_token=page, state=USER_STATE_ENABLED)
        users += [each.user_id for each in answer.users]
        page = answer.next_page_token
        if not page:
            return users


def print_users(output: Output, found: Mapping[str, Account | None], states: Mapping[str, str], method: Method) -> None:
    """Print the users, unregistered ones first."""
    rows = [
        (user, account.upn if account else "", states[account.id] if account else NO_ACCOUNT)
        for user, account in found.items()
    ]
    rows.sort(key=lambda row: (row[2] == REGISTERED, row[2], row[0]))
    if output.as_json:
        output.answer({"people": [{"user": user, "account": upn or None, "state": state} for user, upn, state in rows]})
        return
    output.table(COLUMNS, rows, empty="the cluster has no users")
    if not method.is_enabled:
        output.note(f"the method {method.name} is not enabled at Microsoft yet")

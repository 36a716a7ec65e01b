"""Issues the first credential of an application of the kind `program`, and tells what a change does to credentials."""

from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import Any, Final

from agent.machine.client_files import PROFILE, stage_client_files
from frontends.site.credentials import all_clients, valid_credentials
from frontends.site.reading import parse_site_file
from tools.cluster.api_keys import LIFETIME_MS, storing_advice
from tools.cluster.clients import issue, renewal_lines
from tools.output import ExitCode, Output
from tools.session import Session
from tools.times import moment, now_ms
from watchword.client import Client
from watchword.errors import InvalidArgument, WatchwordError
from watchword.v1.administration_pb2 import ROLE_PROGRAM

Tables = dict[str, Any]
Adding = Callable[[], Awaitable[str]]  # adds the application, and returns the new site file
_LABELS: Final = {"certificate": "Certificate", "api_key": "API key"}


async def add(
    session: Session, client: Client, name: str, adding: Adding, out: Path | None, *, api_key: bool
) -> ExitCode:
    """Add a program with its first credential. No machine runs anything for it, so there is nothing to wait for."""
    own = await _free_name(client, name)
    output = session.output
    document = {"name": name, "kind": "program", "secret": None, "credential": own}
    if api_key:
        text = await adding()
        with _advise_if_issuing_fails(name, f"watchword api-key add NAME --application {name}"):
            key, added = await client.add_api_key(own, [ROLE_PROGRAM], lifetime_ms=LIFETIME_MS, application=name)
        output.answer(document | {"secret": key}, key)
        output.note(f"The application {name} is added, with the API key {own}.")
        output.note(storing_advice(added))
        if "api" not in parse_site_file(text.encode()):
            output.note("warning: the site has no table [api], so no machine serves the HTTP API: see docs/api.md")
        return ExitCode.OK
    with stage_client_files(
        directory := Path(own) if out is None else out, own
    ) as files:  # a wrong one changes nothing
        await adding()
        with _advise_if_issuing_fails(name, _command_to_issue(name)):
            await issue(session, client, files, [ROLE_PROGRAM], application=name)
    profile = directory / PROFILE
    said = f"added the application {name}, with the certificate {own} and the profile {profile}"
    output.answer(document | {"profile": str(profile)}, said, *renewal_lines(profile))
    return ExitCode.OK


def given_options(lists: dict[str, Any], *, password_checked: bool, own_users: bool, api_key: bool) -> dict[str, Any]:
    """The lists and flags that were given for a new application. Raises InvalidArgument unless they fit `own_users`."""
    if own_users and not password_checked:
        raise InvalidArgument("--own-users needs --password-checked", advice="add it if the program checks passwords")
    if own_users and api_key:
        raise InvalidArgument("--own-users works only with a certificate", advice="remove --api-key")
    if own_users and lists["permitted_groups"]:
        raise InvalidArgument("a program's own users have no groups", advice="remove --permitted-group")
    options = lists | {"password_checked": password_checked, "own_users": own_users}
    return {option: value for option, value in options.items() if value}


async def _free_name(client: Client, application: str) -> str:
    """The application's own name, unless a credential has it, such as the `frontend` certificate that it replaces."""
    taken = {each.name for each in await valid_credentials(client, now_ms())}
    taken |= {each.name for each in await all_clients(client) if not each.revoked_ms}  # expired ones too
    names = (application if number == 1 else f"{application[:58]}-{number}" for number in count(1))
    return next(each for each in names if each not in taken)


@contextmanager
def _advise_if_issuing_fails(name: str, issuing: str) -> Iterator[None]:
    try:
        yield
    except WatchwordError as error:
        error.advice = f"{name} was added; to issue a credential, run: {issuing}"
        raise


async def shown_credentials(client: Client, name: str) -> tuple[list[dict[str, Any]], list[str]]:
    """A program's valid credentials, for --json and as lines."""
    own = [each for each in await valid_credentials(client, now_ms()) if each.application == name]
    lines = [f"  {_LABELS[each.kind]} {each.name}, until {moment(each.until_ms)}" for each in own]
    documents = [{"kind": each.kind, "name": each.name, "until_ms": each.until_ms} for each in own]
    return documents, [
        "Valid credentials:",
        *(lines or ["  None"]),
        "",
        "To issue another:",
        f"  {_command_to_issue(name)}",
    ]


def warn_of_credentials(before: Tables, after: Tables, output: Output) -> None:
    """A revert or a site file can bring a program back, but never its credentials."""
    old = _names_in(before)
    new = _names_in(after)
    for name in sorted(old - new):
        output.note(f"warning: removing {name} revokes its certificates and API keys, and no revert brings them back")
    for name in sorted(old & new):
        if before["applications"][name].get("own_users", False) != after["applications"][name].get("own_users", False):
            output.note(f"warning: changing own_users revokes the credentials of {name}: {_command_to_issue(name)}")
    for name in sorted(new - old):
        output.note(
            f"warning: {name} needs a new credential, since any earlier ones stay revoked: {_command_to_issue(name)}"
        )


def _names_in(tables: Tables) -> set[str]:
    return {name for name, each in tables.get("applications", {}).items() if each.get("kind") == "program"}


def _command_to_issue(name: str) -> str:
    return f"watchword client add NAME --application {name}"

"""`watchword api-key …`: keys for scripts that call the HTTP API."""

from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Any

import typer

from tools.output import ExitCode
from tools.scopes import ApplicationOption, GroupsOption, roles_of, scope_of, warn_of_groups, with_scope
from tools.session import Session, command, group
from tools.times import moment, now_ms, seconds_option
from watchword import errors

if TYPE_CHECKING:
    from watchword.v1.api_keys_pb2 import ApiKey

NameArgument = Annotated[str, typer.Argument(metavar="NAME", help="The key's name.", show_default=False)]
COLUMNS = ("NAME", "ROLES", "STATE", "EXPIRES", "NETWORKS", "CREATED", "BY")
CORE = ("NAME", "ROLES", "STATE", "EXPIRES")
DAYS = 365  # the default lifetime
LIFETIME_MS = DAYS * 24 * 3600 * 1000
LIFETIME_S_MAX = 825 * 24 * 3600

keys = group("api-key", "Manage keys for scripts that call the HTTP API.")


class RoleName(StrEnum):
    OPERATOR = "operator"
    HELPDESK = "helpdesk"
    AUDITOR = "auditor"
    FRONTEND = "frontend"


def register(app: typer.Typer) -> None:
    app.add_typer(keys)


@command(keys, "add")
async def add(
    session: Session,
    name: NameArgument,
    role: Annotated[
        list[RoleName] | None,
        typer.Option("--role", help="A role to grant to the key. May be repeated.", show_default=False),
    ] = None,
    expires: Annotated[
        float,
        typer.Option(
            help="How long the key works, up to 825d.",
            metavar="DURATION",
            parser=seconds_option("--expires", 1, LIFETIME_S_MAX),
        ),
    ] = f"{DAYS}d",  # type: ignore[assignment]  # typer passes the default through the parser
    network: Annotated[
        list[str] | None,
        typer.Option(
            "--network",
            help="Accept the key only from this IP address or network. May be repeated.",
            metavar="NETWORK",
            show_default=False,
        ),
    ] = None,
    groups: GroupsOption = None,
    application: ApplicationOption = None,
) -> ExitCode:
    """Create a key, and print it once.

    Roles: operator manages users and their tokens; helpdesk unlocks users, grants bypasses and manages existing tokens;
    auditor reads users and reports; frontend signs users in, to any application. No key changes staff accounts or the
    cluster's configuration.

    With --json: "key", and the fields of `api-key list`

    For example: watchword api-key add onboarding --role operator --network 192.0.2.0/24
    """
    roles = roles_of(role, application)
    lifetime_ms = int(expires * 1000)
    scope = scope_of(groups)
    async with session.client() as client:
        await warn_of_groups(client, scope, session.output.note)
        try:
            key, added = await client.add_api_key(
                name, roles, lifetime_ms=lifetime_ms, networks=network or (), scope=scope, application=application or ""
            )
        except errors.Unavailable as error:
            error.advice = "if `watchword api-key list` shows the key, revoke it; then add it again"
            raise
    session.output.answer({"key": key, **_document(added)}, key)
    session.output.note(storing_advice(added))
    return ExitCode.OK


def storing_advice(key: ApiKey) -> str:
    return f"Store this key now: it can't be shown again. It expires at {moment(key.expires_ms)}."


@command(keys, "list", has_table=True)
async def list_(session: Session) -> ExitCode:
    """List all keys, including expired and revoked ones.

    With --json: {"keys": [{"name", "client", "roles", "state", "networks", "created_ms", "created_by", "expires_ms",
    "revoked_ms", "revoked_by", "scope", "application"}]}; "client" is the key's name in the audit trail
    """
    async with session.client() as client:
        found = [_document(each) for each in await client.list_api_keys()]
    if session.output.as_json:
        session.output.answer({"keys": found})
    else:
        session.output.table(COLUMNS, [_row(each) for each in found], CORE, empty="no API keys")
    return ExitCode.OK


@command(keys, "revoke")
async def revoke(session: Session, name: NameArgument) -> ExitCode:
    """Permanently revoke a key, effective now.

    You can add a new key with the same name afterward.

    With --json: {"name", "state"}
    """
    async with session.client() as client:
        await client.revoke_api_key(name)
    session.output.answer({"name": name, "state": "revoked"}, f"revoked {name}")
    return ExitCode.OK


def _document(key: ApiKey) -> dict[str, Any]:
    from watchword.v1.administration_pb2 import Role
    from watchword.verification import name_of

    return {
        "name": key.name,
        "client": key.client,
        "roles": [name_of(Role, role, "ROLE_").lower() for role in key.roles],
        "state": "revoked" if key.revoked_ms else "expired" if key.expires_ms <= now_ms() else "active",
        "scope": list(key.scope),
        "application": key.application or None,
        "networks": list(key.networks),
        "created_ms": key.created_ms,
        "created_by": key.created_by,
        "expires_ms": key.expires_ms,
        "revoked_ms": key.revoked_ms or None,
        "revoked_by": key.revoked_by or None,
    }


def _row(key: dict[str, Any]) -> tuple[str, ...]:
    return (
        key["name"],
        with_scope(" ".join(key["roles"]), key["scope"] or [*filter(None, [key["application"]])]),
        key["state"],
        moment(key["expires_ms"]),
        " ".join(key["networks"]) or "any",
        moment(key["created_ms"]),
        key["created_by"].removeprefix("client/"),
    )

"""`watchword token restore`."""

from collections.abc import Sequence
from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.output import ExitCode, Output
from tools.prompt import ask_to_confirm
from tools.session import Session, command
from tools.times import moment, moment_ms
from tools.users.several_users import TOKEN_IDS, ListResult, change_each, entries_in
from tools.users.token_view import token_document
from tools.users.tokens import tokens

if TYPE_CHECKING:
    from watchword.client import Client
    from watchword.v1.administration_pb2 import DeletedToken

COLUMNS: Final = ("USER", "DEVICE", "LAST USED", "DELETED", "BY", "TOKEN", "ADDED", "KEPT UNTIL")
CORE: Final = COLUMNS[:5]
NOT_KEPT: Final = "not_kept"
SKIPPED: Final = {
    NOT_KEPT: "no deleted token with this ID is kept",
    "break_in": "a break-in is open",
    "user_deleted": "the user was deleted; run `watchword user restore` first",
    "serial_taken": "another token has its serial number",
    "id_taken": "a present passkey has its ID; find out who has added that one",
    "passkey_domain": "the passkey belongs to a former passkey_domain",
    "too_many_tokens": "the user has tokens_per_user_max tokens",
    "staff": "the user is a staff member; restore it by its ID",
    "enrolled_again": "the user has enrolled again; if needed, restore it by its ID",
}


def register(_app: typer.Typer) -> None:
    """Do nothing: importing this module adds its command to `token`."""


@command(tokens, "restore", has_table=True)
async def restore(
    session: Session,
    token_ids: Annotated[
        list[str] | None,
        typer.Argument(
            metavar="[TOKEN_ID]…", help="Deleted tokens; - reads IDs from standard input.", show_default=False
        ),
    ] = None,
    since: Annotated[
        str, typer.Option(metavar="TIME", help="Tokens deleted since then: 2026-11-24T08:00Z, or 1d for a day ago.")
    ] = "",
    caller: Annotated[
        str,
        typer.Option("--client", metavar="NAME", help="With --since: who deleted them. For an API key, key/NAME."),
    ] = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show the preview.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation.")] = False,
) -> ExitCode:
    """Restore deleted tokens, after a preview.

    It needs an operator's certificate, and the setting keep_deleted_tokens. The users get an email. Nothing returns
    that was deleted with --final, in the console or by its user, or whose user has reported a loss.

    --since skips staff, and users who have enrolled again. With --dry-run, leave out --client to see all deletions.

    Exit codes: 1 if you did not confirm, or if a token was skipped.

    With --json: {"planned", "skipped", "tokens": [{"token_id", "user_id", "restored"}], "failed"}. The first two list
    tokens as `watchword token list` does, with "deleted_ms", "until_ms" and "by"; a skipped one also has "why"

    For example: watchword token restore --since 1d --client key/hr
    """
    output = session.output
    if bool(token_ids) == bool(since):
        return output.wrong_use("give either TOKEN_ID or --since", "--since 1d --dry-run lists the deleted tokens")
    if token_ids and caller:
        return output.wrong_use("--client needs --since", "leave it out")
    if since and not caller and not dry_run:
        return output.wrong_use("--since needs --client NAME", "add --dry-run to see who has deleted tokens")
    chosen_ids = entries_in(token_ids, TOKEN_IDS) if token_ids else []
    since_ms = moment_ms("since", since)

    async with session.client() as client:
        if chosen_ids:
            found = await _find_by_ids(client, chosen_ids)
        else:
            found = await _find_by_caller(client, output, since_ms, caller)
        if not found:
            await _note_if_none_are_kept(client, output)
    planned = [deleted for deleted in found if not deleted.obstacle]
    skipped = _describe_skipped_tokens(found, chosen_ids)
    if not output.as_json:
        _print_preview(output, planned, skipped)
    document = {"planned": [_document(deleted) for deleted in planned], "skipped": skipped, "tokens": [], "failed": []}
    if dry_run or (planned and not ask_to_confirm(f"Restore {_format_token_count(len(planned))}?", yes)):
        output.answer(document, "nothing was restored")
        return ExitCode.OK if dry_run else ExitCode.REJECTED

    outcome = await _restore_all(session, planned, chosen_by_id=bool(chosen_ids))
    document |= {"tokens": outcome.done, "failed": outcome.failed}
    output.answer(document, f"restored {_format_token_count(len(outcome.done))}")
    return outcome.code or (ExitCode.REJECTED if skipped else ExitCode.OK)


async def _find_by_ids(client: Client, token_ids: Sequence[str]) -> list[DeletedToken]:
    from watchword.token_calls import TOKENS_MAX

    found: list[DeletedToken] = []
    for start in range(0, len(token_ids), TOKENS_MAX):
        found += await client.list_deleted_tokens(token_ids[start : start + TOKENS_MAX])
    return found


async def _find_by_caller(client: Client, output: Output, since_ms: int, caller: str) -> list[DeletedToken]:
    """`caller` is written as for `events search --client`. If it is empty, all deletions count."""
    all_deleted = await client.list_deleted_tokens(since_ms=since_ms)
    if not caller:
        return all_deleted
    identity = caller if "/" in caller else f"client/{caller}"
    found = [deleted for deleted in all_deleted if f"{deleted.by}/".startswith(f"{identity}/")]
    if all_deleted and not found:
        others = ", ".join(sorted({_caller_of(deleted) for deleted in all_deleted}))
        output.note(f"the tokens of this period were not deleted by {caller}, but by: {others}")
    return found


async def _note_if_none_are_kept(client: Client, output: Output) -> None:
    settings = await client.get_settings()
    if not settings.keep_deleted_tokens or not settings.deleted_users_days:
        output.note("Deleted tokens are not kept. To keep them from now on, run:")
    if not settings.keep_deleted_tokens:
        output.note("    watchword settings set keep_deleted_tokens on")
    if not settings.deleted_users_days:
        output.note("    watchword settings set deleted_users_days 30")


def _describe_skipped_tokens(found: Sequence[DeletedToken], chosen_ids: Sequence[str]) -> list[dict[str, Any]]:
    skipped = [_document(deleted) | {"why": deleted.obstacle} for deleted in found if deleted.obstacle]
    found_ids = {deleted.token.token_id for deleted in found}
    skipped += [{"token_id": token_id, "why": NOT_KEPT} for token_id in chosen_ids if token_id not in found_ids]
    return skipped


def _document(deleted: DeletedToken) -> dict[str, Any]:
    deletion = {"deleted_ms": deleted.deleted_ms, "until_ms": deleted.until_ms, "by": deleted.by}
    return token_document(deleted.token) | deletion


def _print_preview(output: Output, planned: Sequence[DeletedToken], skipped: Sequence[dict[str, Any]]) -> None:
    output.table(COLUMNS, [_row(deleted) for deleted in planned], CORE, empty="no tokens to restore")
    for document in skipped:
        owner = f" of {document['user_id']}" if document.get("user_id") else ""
        why = SKIPPED.get(document["why"], document["why"])
        output.answer({}, f"skipping {document['token_id']}{owner}: {why}")


def _row(deleted: DeletedToken) -> tuple[str, ...]:
    token = deleted.token
    document = token_document(token)
    device = ["app" if document["app"] else document["type"], token.serial, token.name]
    if document["state"] == "disabled":
        device.append("(disabled)")
    last_used_day = moment(token.last_used_ms).partition(" ")[0]  # this leaves room for names in 80 columns
    return (
        token.user_id or "(unassigned)",
        " ".join(filter(None, device)),
        last_used_day or "never",
        moment(deleted.deleted_ms),
        _caller_of(deleted),
        token.token_id,
        moment(token.created_ms),
        moment(deleted.until_ms),
    )


def _caller_of(deleted: DeletedToken) -> str:
    """Who has deleted the token, as it is written for --client."""
    kind, _, rest = deleted.by.partition("/")
    name = rest.partition("/")[0]
    return name if kind == "client" else f"{kind}/{name}"


def _format_token_count(count: int) -> str:
    return "1 token" if count == 1 else f"{count:,} tokens"


async def _restore_all(session: Session, planned: Sequence[DeletedToken], *, chosen_by_id: bool) -> ListResult:
    """Restore the first token of every user, then the second ones, and so on.

    Those of one user return in the order of their deletion. Otherwise a later one could look like a new enrollment.
    """
    by_id = {deleted.token.token_id: deleted for deleted in planned}

    def owner_of(token_id: str) -> str:
        return by_id[token_id].token.user_id or token_id

    def names_of(token_id: str) -> dict[str, Any]:
        return {"token_id": token_id, "user_id": by_id[token_id].token.user_id or None}

    async def restore_one(client: Client, token_id: str) -> dict[str, Any]:
        await client.restore_token(by_id[token_id], chosen_by_id=chosen_by_id)
        return names_of(token_id) | {"restored": True}

    by_owner: dict[str, list[str]] = {}
    for token_id in by_id:
        by_owner.setdefault(owner_of(token_id), []).append(token_id)
    places = {token_id: place for own_ids in by_owner.values() for place, token_id in enumerate(own_ids)}
    ordered = sorted(by_id, key=lambda token_id: places[token_id])
    result = await change_each(session, ordered, restore_one, None, TOKEN_IDS, owner_of=owner_of)
    result.failed = [names_of(document["token_id"]) | document for document in result.failed]
    return result

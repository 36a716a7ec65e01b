"""`watchword break-in …`: what is left to do after a break-in or a stolen disk, and the commands that do it."""

from collections import Counter
from enum import StrEnum
from typing import TYPE_CHECKING, Annotated, Final

import typer

from tools.cluster import break_in_view as view
from tools.output import ExitCode
from tools.progress import Progress
from tools.prompt import ask_to_confirm
from tools.session import Session, command, group
from tools.times import moment, moment_ms, now_ms
from watchword.break_in import NOUNS, REVIEWS, listed, summary_of
from watchword.errors import FailedPrecondition, InvalidArgument

if TYPE_CHECKING:
    from collections.abc import Collection

    from watchword.internal_client import InternalClient
    from watchword.v1.break_in_pb2 import ExposedOwner, GetBreakInResponse

BATCH: Final = 50
UNCHANGED: Final = "Nothing was changed."

break_in = group("break-in", "Finish the recovery from a break-in or a stolen disk.")

YesOption = Annotated[bool, typer.Option("--yes", help="Do not ask for a confirmation.")]
UsersOption = Annotated[
    list[str] | None,
    typer.Option("--user", metavar="USER", help="Only this user. May be repeated.", show_default=False),
]


class Also(StrEnum):
    STAFF = "staff"
    HARDWARE = "hardware"
    PINS = "pins"
    UNREACHABLE = "unreachable"


def register(app: typer.Typer) -> None:
    app.add_typer(break_in)


@command(break_in, "status", has_table=True)
async def status(
    session: Session,
    kind: Annotated[
        str, typer.Argument(metavar="[LIST]", help=f"One of: {', '.join(NOUNS)}.", show_default=False)
    ] = "",
) -> ExitCode:
    """Show what is left to do, and the next command.

    With LIST, it shows each item of that list. Requires the operator or auditor role.

    With --json: {"recorded_ms", "began_ms", "keys_ms", "next", "items": [{"list", "user_id", "name", "detail",
    "added_ms"}]}; "recorded_ms" is null without a break-in, and "next" if nothing is left
    """
    if kind:
        _check_list(kind, NOUNS)
    async with session.client() as client:
        found = await client.get_break_in()
    items = [each for each in found.items if kind in ("", each.kind)]
    if kind and not session.output.as_json:
        view.print_items(session.output, items)
    else:
        session.output.answer(view.build_break_in_document(found, items), *view.report_lines(found))
    return ExitCode.OK


@command(break_in, "record")
async def record(
    session: Session,
    began: Annotated[str, typer.Option(metavar="TIME", help="When it began, if you know: 2026-11-01, or 3d.")] = "",
    yes: YesOption = False,
) -> ExitCode:
    """Record a stolen disk, before you replace the keys.

    All secrets then count as exposed until they are replaced, and any earlier recovery starts over. `watchword restore
    --after-break-in` makes this record itself.

    With --json: {"recorded"}
    """
    began_ms = _past(began, now_ms())
    session.output.note(
        "Sign-ins continue. But users can't change their methods with a code until it is replaced, and no link or PIN"
        " is sent to an email address until it is reviewed. Until their review, staff and API keys can change nothing"
        " except to disable and block. Any earlier recovery starts over."
    )
    if not ask_to_confirm("Record a break-in?", yes):
        session.output.answer({"recorded": False}, UNCHANGED)
        return ExitCode.REJECTED
    async with session.client() as client:
        await client.change_break_in("record", began_ms=began_ms)
        session.output.answer({"recorded": True}, *view.report_lines(await client.get_break_in()))
    return ExitCode.OK


@command(break_in, "began")
async def began_(
    session: Session,
    time: Annotated[
        str, typer.Argument(metavar="TIME", help="Such as 2026-11-01, 3d, or unknown.", show_default=False)
    ],
) -> ExitCode:
    """Set the time when the break-in began.

    Passkeys and Watchword apps that were added earlier need no review.

    With --json: {"began_ms"}
    """
    async with session.client() as client:
        began_ms = _past(time, (await _open(client)).recorded_ms)
        await client.change_break_in("began", began_ms=began_ms)
    line = f"The break-in began at {moment(began_ms) or 'an unknown time'}."
    session.output.answer({"began_ms": began_ms or None}, line, view.FORGED)
    return ExitCode.OK


@command(break_in, "confirm", has_table=True)
async def confirm(
    session: Session,
    kind: Annotated[str, typer.Argument(metavar="LIST", help=f"One of: {', '.join(REVIEWS)}.", show_default=False)],
    users: UsersOption = None,
    yes: YesOption = False,
) -> ExitCode:
    """Show a list, and confirm that the intruder added nothing.

    Correct or remove the intruder's entries first. Only what the command has shown is confirmed.

    With --json: {"list", "confirmed": [the items, as in `watchword break-in status`]}
    """
    _check_list(kind, REVIEWS)
    output = session.output
    async with session.client() as client:
        found = await _open(client)
        names = await _names(client, users)
        version = found.versions.get(kind, "")
        if names and version:
            return output.wrong_use(f"the list {kind} is confirmed as a whole", "leave out --user")
        items = [each for each in found.items if each.kind == kind and (not names or each.user_id in names)]
        if not items:
            output.answer({"list": kind, "confirmed": []}, "Nothing there awaits a review.")
            return ExitCode.OK
        if not output.as_json:
            view.print_items(output, items)
            output.answer({}, "", view.BEFORE_CONFIRMING[kind])
        what = listed({kind: len(items)})
        if not ask_to_confirm(f"Confirm {what}?", yes):
            output.answer({"list": kind, "confirmed": []}, UNCHANGED)
            return ExitCode.REJECTED
        if version:
            await client.change_break_in("confirm", kind=kind, version=version)
        else:
            for start in range(0, len(items), BATCH):
                await client.change_break_in("confirm", kind=kind, items=items[start : start + BATCH])
        following = view.next_lines(await client.get_break_in())
    output.answer({"list": kind, "confirmed": [*map(view.item_document, items)]}, f"Confirmed {what}.", *following)
    return ExitCode.OK


@command(break_in, "replace")
async def replace(
    session: Session,
    of_group: Annotated[
        str | None, typer.Option("--group", metavar="GROUP", help="Only the members of this group.", show_default=False)
    ] = None,
    users: UsersOption = None,
    also: Annotated[
        list[Also] | None,
        typer.Option(metavar="WHAT", help="Include staff, hardware, pins or unreachable. May be repeated."),
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show the plan.")] = False,
    yes: YesOption = False,
) -> ExitCode:
    """Replace the exposed secrets of everybody, or of a group.

    It retires exposed authenticator apps and recovery codes. A user who then lacks a method for an application gets a
    setup link, and keeps the app until that email is sent. Staff, hardware tokens, PINs and users whom no link can
    reach are left alone unless --also names them. The command shows its plan first, and you can safely repeat it.

    With --json: {"replaced", "users": [{"user_id", "deleted", "outcome", "covered", "kept", "applications",
    "loses_mailbox"}]}; docs/break-in.md lists the outcomes

    For example: watchword break-in replace --group Sales --also pins
    """
    output = session.output
    words = [each.value for each in also or ()]
    if of_group is not None and not of_group.strip():
        return output.wrong_use("--group is empty", "name a group, or leave it out for everybody")
    async with session.client() as client:
        plan = await _plan(client, words, of_group or "", await _names(client, users))
        due = [each.owner for each in plan if each.outcome in view.CHANGES]
        if not output.as_json:
            output.answer({}, *view.plan_lines(plan))
        if dry_run or not due or not ask_to_confirm("Replace these secrets?", yes):
            output.answer(view.plan_document(plan, replaced=False), UNCHANGED)
            return ExitCode.REJECTED if due and not dry_run else ExitCode.OK
        done = {each.owner: each for each in plan}
        with Progress("replacing") as progress:
            for start in range(0, len(due), BATCH):
                progress.part(start, len(due))
                answer = await client.replace_exposed(words, owners=due[start : start + BATCH])
                done |= {each.owner: each for each in answer.owners if each.outcome != "nothing"}
    output.answer(view.plan_document([*done.values()], replaced=True), *view.result_lines([done[each] for each in due]))
    return ExitCode.OK


@command(break_in, "accept")
async def accept(session: Session, yes: YesOption = False) -> ExitCode:
    """Accept the risk of what is left, and end the recovery.

    The problem ends, exposed codes count as proof again, and links are sent to addresses that nobody has reviewed.
    Links and sessions that the intruder may have are deleted.

    With --json: {"accepted", "left": {LIST: number}}
    """
    async with session.client() as client:
        left = Counter(each.kind for each in (await _open(client)).items)
        if left:
            session.output.note(f"Still to do: {summary_of(left)}.")
            session.output.note("If you accept this, Watchword trusts all of it again, and no longer lists it.")
        if is_accepted := ask_to_confirm("End the recovery?", yes):
            await client.change_break_in("accept")
    line = "The recovery has ended." if is_accepted else UNCHANGED
    session.output.answer({"accepted": is_accepted, "left": left}, line)
    return ExitCode.OK if is_accepted else ExitCode.REJECTED


def _check_list(kind: str, lists: Collection[str]) -> None:
    if kind not in lists:
        raise InvalidArgument("this command has no such list", advice=f"choose one of {', '.join(lists)}")


def _past(text: str, recorded_ms: int) -> int:
    at_ms = 0 if text == "unknown" else moment_ms("began", text)
    if at_ms > recorded_ms:
        advice = f"give a time before {moment(recorded_ms)}"
        raise InvalidArgument("a break-in can't begin after it is recorded", advice=advice)
    return at_ms


async def _open(client: InternalClient) -> GetBreakInResponse:
    if not (found := await client.get_break_in()).recorded_ms:
        advice = "after a stolen disk, run `watchword break-in record`"
        raise FailedPrecondition("no break-in is on record", reason="NO_BREAK_IN", advice=advice)
    return found


async def _names(client: InternalClient, users: list[str] | None) -> set[str]:
    """The stored names of these users. Raises NotFound, so that a typing error is not taken for finished work."""
    return {(await client.get_user(each)).user.user_id for each in users or ()}


async def _plan(client: InternalClient, also: list[str], of_group: str, names: set[str]) -> list[ExposedOwner]:
    plan: list[ExposedOwner] = []
    after = b""
    with Progress("planning") as progress:
        while True:
            page = await client.replace_exposed(also, group=of_group, after=after)
            plan += (each for each in page.owners if not names or (each.user_id in names and not each.deleted))
            progress.count(len(plan))
            if not (after := page.next_after):
                return plan

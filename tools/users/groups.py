"""`watchword group`: lists groups, and changes the members of local ones."""

from typing import TYPE_CHECKING, Annotated, Any, Final

import typer

from tools.output import ExitCode
from tools.session import Session, command, group
from tools.users.several_users import change_each
from watchword.errors import InvalidArgument, NotFound

if TYPE_CHECKING:
    from watchword.client import Client
    from watchword.v1.groups_pb2 import GroupSummary

COLUMNS: Final = ("GROUP", "SOURCE", "MEMBERS", "ENROLLED", "RULES", "STATE")
MEMBER_COLUMNS: Final = ("USER", "NAME", "ENROLLED")
PAGE_SIZE: Final = 1_000

GroupArgument = Annotated[str, typer.Argument(metavar="GROUP", show_default=False)]
UsersArgument = Annotated[list[str], typer.Argument(metavar="USER...", show_default=False)]

groups = group("group", "List groups, and change their members.")


def register(app: typer.Typer) -> None:
    app.add_typer(groups)


@command(groups, "list", has_table=True)
async def list_(
    session: Session,
    unused: Annotated[bool, typer.Option("--all", help="Also list the directory groups that nothing names.")] = False,
) -> ExitCode:
    """List groups with their enrollment progress.

    A directory's group is listed if a rule, an application or a limit for helpdesks names it.

    With --json: {"groups": [{"name", "source", "members", "enrolled", "rule_count", "problem", "state", "new_name"}]};
    the numbers of members are null if they are unknown
    """
    from watchword.v1.groups_pb2 import ListGroupsRequest

    request = ListGroupsRequest(page_size=PAGE_SIZE, with_unused=unused)
    found: list[GroupSummary] = []
    async with session.client() as client:
        while True:
            page = await client.list_groups(request)
            found += page.groups
            request.page_token = page.next_page_token
            if not request.page_token:
                break
    session.output.answer({"groups": [_document(each) for each in found]})
    if not session.output.as_json:
        _table(session, found)
    return ExitCode.OK


@command(groups, "show", has_table=True)
async def show(
    session: Session,
    name: GroupArgument,
    source: Annotated[
        str, typer.Option(metavar="NAME", help="`local` or a directory, if several have a group of this name.")
    ] = "",
) -> ExitCode:
    """Show a group's rules and members.

    With --json: as one group of `group list`, with "rules" and "users": [{"user_id", "display_name", "enrolled"}]
    """
    from watchword.v1.console_pb2 import PERSON_STATE_NO_FACTOR, FindPeopleRequest
    from watchword.v1.groups_pb2 import ListGroupsRequest

    users: list[dict[str, Any]] = []
    async with session.client() as client:
        found = list((await client.list_groups(ListGroupsRequest(name=name, source=source, with_unused=True))).groups)
        if not found and not source and ":" in name:
            source, _, name = name.partition(":")
            wanted = ListGroupsRequest(name=name, source=source, with_unused=True)
            found = list((await client.list_groups(wanted)).groups)
        found = [each for each in found if _state(each) != "unused"] or found
        if not found or not name:
            raise NotFound("there is no such group", advice="see `watchword group list`")
        if len(found) > 1:
            choices = " or ".join(f"--source {each.source}" for each in found)
            raise InvalidArgument("several groups have this name", advice=f"add {choices}")
        request = FindPeopleRequest(group=name, group_source=found[0].source, page_size=PAGE_SIZE)
        while True:
            page = await client.find_people(request)
            for person in page.people:
                enrolled = PERSON_STATE_NO_FACTOR not in person.states
                users.append({"user_id": person.user_id, "display_name": person.display_name, "enrolled": enrolled})
            request.page_token = page.next_page_token
            if not request.page_token:
                break
    session.output.answer({**_document(found[0]), "rules": list(found[0].rules), "users": users})
    if not session.output.as_json:
        _table(session, found)
        session.output.answer({}, *(f"rule: {each}" for each in found[0].rules), "")
        rows = [(each["user_id"], each["display_name"], "yes" if each["enrolled"] else "no") for each in users]
        session.output.table(MEMBER_COLUMNS, rows, MEMBER_COLUMNS, empty="no known members")
    return ExitCode.OK


@command(groups, "add")
async def add(session: Session, name: GroupArgument, user: UsersArgument) -> ExitCode:
    """Add users to a local group, which is created if it is new.

    The users keep their other groups. The command changes up to 16 users at once, stops after an error, and is safe to
    repeat.

    With --json: {"group", "users"}

    For example: watchword group add VPN alice bob
    """
    return await _set(session, name, user, member=True)


@command(groups, "remove")
async def remove(session: Session, name: GroupArgument, user: UsersArgument) -> ExitCode:
    """Remove users from a local group.

    The command changes up to 16 users at once. It stops after an error, such as a user who is not in the group.

    With --json: {"group", "users"}
    """
    return await _set(session, name, user, member=False)


@command(groups, "rebind")
async def rebind(
    session: Session, name: Annotated[str, typer.Argument(metavar="SOURCE:NAME", show_default=False)]
) -> ExitCode:
    """Bind a directory group to the group that has its name now.

    Watchword follows a group by its permanent ID. Use this after the group was deleted and created again: the members
    of the new group then get all that the name grants. The connector does it within seconds, if exactly one group has
    the name.

    With --json: {"group"}

    For example: watchword group rebind directory:VPN
    """
    async with session.client() as client:
        await client.rebind_group(name)
    session.output.answer(
        {"group": name}, f"The connector looks {name} up again. `watchword group list` shows the result."
    )
    return ExitCode.OK


async def _set(session: Session, name: str, users: list[str], *, member: bool) -> ExitCode:
    async def set_membership(client: Client, user: str) -> dict[str, Any]:
        await client.set_membership(user, name, member=member)
        return {"user_id": user}

    def line_of(document: dict[str, Any]) -> str:
        return f"{document['user_id']} is {'in' if member else 'no longer in'} the local group {name}"

    result = await change_each(session, [*dict.fromkeys(users)], set_membership, line_of, stops_at_error=True)
    if not result.errors:
        session.output.answer({"group": name, "users": users})
    elif session.output.as_json:  # scripts expect the document of one error
        error = result.errors[0]
        if result.unknown:
            error.message += f" (the outcome is unknown for: {', '.join(result.unknown)})"
        raise error
    return result.code


def _document(found: GroupSummary) -> dict[str, Any]:
    is_known = found.HasField("members")
    return {
        "name": found.name,
        "source": found.source,
        "members": found.members if is_known else None,
        "enrolled": found.members - found.unenrolled if is_known else None,
        "rule_count": found.rule_count,
        "problem": found.problem or None,
        "state": _state(found),
        "new_name": found.new_name or None,
    }


def _state(found: GroupSummary) -> str | None:
    from watchword.v1.groups_pb2 import GroupState

    return GroupState.Name(found.state).removeprefix("GROUP_STATE_").lower() if found.state else None


def _table(session: Session, found: list[GroupSummary]) -> None:
    keys = ("name", "source", "members", "enrolled", "rule_count", "state")
    rows = [["unknown" if each[key] is None else str(each[key]) for key in keys] for each in map(_document, found)]
    session.output.table(COLUMNS, rows, COLUMNS, empty="no groups: create one with `watchword group add GROUP USER`")
    for listed_group in found:
        if listed_group.new_name:
            session.output.note(f"{listed_group.source}:{listed_group.name} is now named {listed_group.new_name}")
        if listed_group.problem:
            session.output.note(f"{listed_group.source} can't read {listed_group.name}: {listed_group.problem}")

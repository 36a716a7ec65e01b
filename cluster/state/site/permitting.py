"""Lets the console change the permitted groups of any application, also of one whose table it can't otherwise edit.

The node has found the option's place in the file, and the cluster writes that one line.
"""

from typing import Final

import msgspec
from msgspec.structs import replace

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.owned import owners
from cluster.state.rules import permitted
from cluster.state.site import applications, contents, permitted_option, revisions, upgrades, writing
from cluster.state.site.commands import PermitGroups

_place: Final = msgspec.msgpack.Decoder(tuple[int, int])


@handles(PermitGroups)
def permit_groups(transaction: Transaction, command: PermitGroups, context: Context) -> Result:
    """Returns the new revision. FAILED_PRECONDITION: `site_changed`, `machine_outdated`, `application_fixed`."""
    file = writing.present_file(transaction, command.replaces)
    name = command.name
    if not upgrades.takes_options_of_0_5(transaction):
        raise Refused(Code.FAILED_PRECONDITION, "machine_outdated")
    if not permitted.is_of_site(transaction, name):
        raise Refused(Code.FAILED_PRECONDITION, "application_fixed")
    if command.groups and owners.is_owner(transaction, name):
        raise Refused(Code.FAILED_PRECONDITION, "owner_has_no_groups")
    written = {
        key: each for key, each in (permitted.written_groups(transaction) | {name: command.groups}).items() if each
    }
    if not permitted_option.are_valid(command.groups) or not permitted_option.fit(written):
        raise Refused(Code.INVALID_ARGUMENT, "groups")
    try:
        start, end = _place.decode(context.generated)
    except msgspec.DecodeError:
        raise Refused(Code.INVALID_ARGUMENT, "generated") from None
    if not 0 < start <= end <= len(file):
        raise Refused(Code.INVALID_ARGUMENT, "generated")
    line = writing.permitted_line(file[:start], command.groups)
    file, index = writing.splice_file(file, applications.index_of(transaction), start, end, line)
    if own := index.editable.get(name):
        own = replace(own, end=own.end + len(line) - (end - start))
        index = replace(index, editable=index.editable | {name: own})
    events = permitted.store(transaction, written, context)
    revision = revisions.add_revision(transaction, contents.store(transaction, file), index, context)
    contents.tidy(transaction, (), context)
    events.append(context.change_event("site_changed", str(revision)))
    return Result(Code.OK, value=command.ANSWER.encode(revision), events=tuple(events))

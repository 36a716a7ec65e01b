"""Gives the users of a replaced cluster the names that they have in the new one, so that both compare. It is pure.

Otherwise a user whom only one side has renamed would look deleted, and repeated rules would name somebody else.
"""

from cluster.state.apply import State
from cluster.state.core.store import Transaction
from cluster.state.rules import memberships, named_users
from cluster.state.users import resolver
from cluster.state.users.accounts import rename_user
from cluster.state.users.identities import permanent_id
from cluster.state.users.records import PERMANENT_IDS, USERS, existing_user


def aligned(old: State, new: State, parted_ms: int) -> tuple[State, dict[str, str]]:
    """The old side with the new side's names, and the name that each renamed user has had there."""
    there, here = ({permanent_id(e, key.decode()): key.decode() for key in e.keys(USERS)} for e in (old, new))
    draft, renamed = old.draft(), dict[str, str]()
    for own, name in there.items():
        if own not in here and existing_user(draft, name).created_ms <= parted_ms:
            named_users.follow_deletion(draft, name)
    waiting = {name: here[own] for own, name in there.items() if here.get(own, name) != name}
    # One rename may free the name for another. A name that stays taken is compared as it is.
    while free := [former for former, name in waiting.items() if draft.packed(USERS, name.encode()) is None]:
        for former in free:
            _rename(draft, former, name := waiting.pop(former))
            renamed[name] = former
    return old.supposing(draft), renamed


def _rename(draft: Transaction, former: str, name: str) -> None:
    draft.write(PERMANENT_IDS, former.encode(), permanent_id(draft, former))
    rename_user(draft, former, name, existing_user(draft, former))
    named_users.follow_rename(draft, former, name)
    memberships.follow_rename(draft, former, name)
    resolver.keep_former_name(draft, former, name)

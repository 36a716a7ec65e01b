"""Reads and ends a user's own access to the portal: the sessions, the emailed link and the activation codes."""

from msgspec.structs import replace

from cluster.state.app.records import ACTIVATIONS
from cluster.state.browsers.records import BROWSERS, WEB_SESSIONS
from cluster.state.core.context import Reads, command_version_of
from cluster.state.core.store import Transaction
from cluster.state.sessions.records import LINKS, OWN_ACCESS, SESSIONS, OwnAccess


def access_of(reads: Reads, user_id: str) -> OwnAccess:
    return reads.read(OWN_ACCESS, user_id.encode()) or OwnAccess()


def write_access(transaction: Transaction, user_id: str, own: OwnAccess) -> None:
    if own == OwnAccess():
        transaction.delete(OWN_ACCESS, user_id.encode())
    else:
        transaction.write(OWN_ACCESS, user_id.encode(), own)


def drop_sessions(transaction: Transaction, user_id: str) -> None:
    """End the user's sessions, link, activation codes and remembered browsers, when the user is deleted or renamed."""
    if transaction.read_packed(BROWSERS, user_id.encode()) is not None:
        transaction.delete(BROWSERS, user_id.encode())
    if (browsers := transaction.read(WEB_SESSIONS, user_id.encode())) is not None:
        if (left := browsers.with_only((), command_version_of(transaction))).spent:  # a renamed user can still sign out
            transaction.write(WEB_SESSIONS, user_id.encode(), left)
        else:
            transaction.delete(WEB_SESSIONS, user_id.encode())
    own = transaction.read(OWN_ACCESS, user_id.encode())
    if own is not None:
        for session_key in own.sessions:
            transaction.delete(SESSIONS, session_key)
        transaction.delete(LINKS, own.link)
        for activation_key in own.activations:
            transaction.delete(ACTIVATIONS, activation_key)
        transaction.delete(OWN_ACCESS, user_id.encode())


def end_link(transaction: Transaction, user_id: str, *, only_for_pin: bool = False, only_shown: bool = False) -> None:
    """Invalidate the user's link, if there is one."""
    own = access_of(transaction, user_id)
    link = transaction.read(LINKS, own.link)
    if link is not None and (link.for_pin or not only_for_pin) and (link.shown or not only_shown):
        transaction.delete(LINKS, own.link)
        write_access(transaction, user_id, replace(own, link=b""))

"""Decides how far a device is trusted. A credential is never stronger than the proof with which it was added.

Every device is one proof. A passkey also verifies its user, and so counts as two, unless a single proof was enough to
add it. The console accepts only devices that neither a single proof nor a helpdesk could have added.
"""

from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Context
from cluster.state.sessions.records import Proof, Session
from cluster.state.staff.records import StaffRole
from cluster.state.tokens.records import AddedBy, Token

_TRUSTED: Final = frozenset({AddedBy.OPERATOR, AddedBy.LINK, AddedBy.TWO_PROOFS})


def origin_of_device(context: Context, session: Session | None = None) -> AddedBy:
    """Return the origin to record for a new device: its user in this session, or otherwise the command's client."""
    if context.command_version < features.DEVICE_TRUST:
        return AddedBy.UNKNOWN
    if session is None:
        return AddedBy.OPERATOR if context.is_operator_certificate else AddedBy.HELPDESK
    if session.self_enrolled and (session.confirmed or session.proof is Proof.LINK):
        return AddedBy.SELF_ENROLLED
    if session.proof is Proof.LINK:
        return AddedBy.LINK
    if not session.confirmed:
        return AddedBy.ONE_PROOF
    return AddedBy.UNKNOWN if session.by_earlier_passkey else AddedBy.TWO_PROOFS


def vouches_for_passkeys(session: Session) -> bool:
    """Whether a rule for passkeys alone trusts the session: a link from staff or an accepted passkey opened it."""
    if session.proof is Proof.LINK:
        return not session.self_enrolled
    return session.proof is Proof.PASSKEY and not session.by_unvouched_passkey


def is_trusted(token: Token) -> bool:
    """Whether the device was added with two proofs or a link, or an operator's certificate vouches for it."""
    return token.approved or token.added_by in _TRUSTED


def counts_as_two(passkey: Token) -> bool:
    """Whether a passkey is enough for changes in the portal. Passkeys from earlier releases remain so."""
    return is_trusted(passkey) or passkey.added_by in {AddedBy.UNKNOWN, AddedBy.SELF_ENROLLED}


def opens_console(token: Token, staff: StaffRole) -> bool:
    """Whether the console accepts the device. Only old journals and archives have staff who are not `strict`."""
    return is_trusted(token) or (token.added_by is AddedBy.UNKNOWN and not staff.strict)

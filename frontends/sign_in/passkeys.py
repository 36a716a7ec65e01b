"""Decides what a passkey earns if it is given before anything else."""

from typing import NamedTuple

from frontends.password.results import RightPassword
from frontends.sign_in.browser import BrowserSignIn
from watchword import errors
from watchword.methods import PASSKEY


class Identified(NamedTuple):
    """The user of a valid passkey.

    - `proved_ms`, `token_id`: the cluster's time and ID of the passkey, only if it counts as the second factor.
    - `is_enough`: no password follows.
    - `refused`: why the sign-in can't go on, or empty.
    """

    user: str
    directory_id: str
    proved_ms: int
    token_id: str
    is_enough: bool
    refused: str


async def identify(sign_in: BrowserSignIn, passkey: str, *, passwordless: bool) -> Identified | None:
    """Return None if the passkey is not valid. Raises WatchwordError."""
    try:
        found = await sign_in.shared.cluster.identify_by_passkey(
            sign_in.described, passkey, request_id=sign_in.turn.id_for("verify")
        )
    except errors.InvalidArgument:
        return None
    if not found.user_id:
        return None
    user = found.user_id
    account = found.directory_id
    refused = ""
    counts = found.accepted and PASSKEY in sign_in.question.methods  # nodes check this from version 9 on
    is_enough = counts and found.sufficient and (passwordless or not account)
    if not is_enough and not account:
        refused = "user_unmatched" if found.unmatched else "passkey_not_sufficient"
        if found.accepted:  # otherwise the cluster has recorded its own refusal
            sign_in.refuse(refused, RightPassword(user))
    proved_ms, token_id = (found.proved_ms, found.token_id) if counts else (0, "")
    return Identified(user, account, proved_ms, token_id, is_enough, refused)

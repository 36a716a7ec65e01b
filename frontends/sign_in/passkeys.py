"""Decides what a passkey earns if it is given before anything else."""

from typing import NamedTuple

from frontends.password.results import RightPassword
from frontends.sign_in.browser import BrowserSignIn
from frontends.sign_in.passwords import PagePasswords
from watchword import errors
from watchword.methods import PASSKEY


class Identified(NamedTuple):
    """The user of a valid passkey.

    - `proved_ms`: the cluster's time of the passkey if it counts as the second factor, or else 0.
    - `is_enough`: no password follows.
    - `refused`: why the sign-in can't go on, or empty.
    """

    user: str
    directory_id: str
    proved_ms: int
    is_enough: bool
    refused: str


async def identify(
    sign_in: BrowserSignIn, passwords: PagePasswords, passkey: str, now_s: float, *, passwordless: bool
) -> Identified | None:
    """Return None if the passkey is not valid. Raises NoDecision and WatchwordError."""
    try:
        found = await sign_in.shared.cluster.identify_by_passkey(
            sign_in.described, passkey, request_id=sign_in.turn.id_for("verify")
        )
    except errors.InvalidArgument:
        return None
    if not found.user_id:
        return None
    user, account, refused = found.user_id, found.directory_id, ""
    counts = found.accepted and PASSKEY in sign_in.question.methods
    is_enough = counts and found.sufficient and (passwordless or not account)
    if is_enough and account and not await passwords.directories.is_enabled(user, account, now_s):
        refused = "account_disabled"
    elif not is_enough and not account:
        refused = "passkey_not_sufficient"
    if refused:
        sign_in.refuse(refused, RightPassword(user))
    return Identified(user, account, found.proved_ms if counts else 0, is_enough and not refused, refused)

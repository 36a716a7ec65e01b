"""Changes an expired password, for the sign-in page, the portal and RADIUS. frontends/DESIGN.md has the proofs."""

import asyncio
from dataclasses import dataclass
from functools import partial
from typing import Final
from uuid import uuid4

from frontends.password.results import PASSWORD_MAX, RightPassword
from frontends.sign_in.accounts import PasswordCheck
from frontends.sign_in.finishing import ENDED
from frontends.sign_in.sign_in import SignIn
from frontends.sign_in.tries import giving_back_if_unanswered
from watchword import errors
from watchword.first_factor_calls import ChangeProof
from watchword.password_change import CHANGE_ID_BYTES, PasswordChange

NEW_PASSWORD_MAX: Final = 256  # as in Active Directory
_PAUSES_S: Final = (0.1, 0.2, 0.4, 0.8, *[1.5] * 14)  # while another server has the same form
_REFUSALS: Final = {PasswordChange.NOT_ALLOWED: ENDED, PasswordChange.NO_TRIES_LEFT: "no_tries_left"}
_running: Final[set[asyncio.Task[PasswordChange]]] = set()  # the event loop keeps only weak references to tasks


@dataclass(frozen=True, slots=True, repr=False)
class NewPassword:
    """What a user has entered. `form_id` has hexadecimal digits, and is the same if the form or packet is repeated."""

    old: str
    new: str
    form_id: str


async def proof_after(sign_in: SignIn, directory_id: str, method: str, proved_ms: int = 0) -> ChangeProof | None:
    """The proof for a change after this second factor, or None if it doesn't stand."""
    cluster = sign_in.shared.cluster
    if method and (
        checked_ms := await sign_in.await_before_deadline(cluster.recheck_sign_in(sign_in.described, method, proved_ms))
    ):
        return ChangeProof(directory_id, method, checked_ms)
    sign_in.refuse(ENDED)
    return None


async def change(sign_in: SignIn, directory: PasswordCheck, proof: ChangeProof, entered: NewPassword) -> PasswordChange:
    """Only ACCEPTED lets the sign-in continue. After a WatchwordError, nothing was sent to the directory.

    A change outlasts the request's deadline, so that its outcome is recorded, and a repeated request finds it.
    """
    if not 0 < len(entered.old) <= PASSWORD_MAX or "\0" in entered.old:
        return PasswordChange.WRONG_PASSWORD
    if not 0 < len(entered.new) <= NEW_PASSWORD_MAX or min(entered.new) < " ":
        return PasswordChange.AGAINST_POLICY
    _running.add(task := asyncio.create_task(_change(sign_in, directory, proof, entered)))
    task.add_done_callback(_running.discard)
    return await sign_in.await_before_deadline(asyncio.shield(task))


async def _change(
    sign_in: SignIn, directory: PasswordCheck, proof: ChangeProof, entered: NewPassword
) -> PasswordChange:
    cluster = sign_in.shared.cluster
    change_id = bytes.fromhex(entered.form_id)[:CHANGE_ID_BYTES]
    for pause_s in _PAUSES_S:
        request_id = uuid4().hex
        finish = partial(cluster.finish_password_change, sign_in.user, request_id)
        with giving_back_if_unanswered(partial(finish, PasswordChange.NOT_SENT)):
            state = await cluster.begin_password_change(sign_in.described, proof, change_id, request_id=request_id)
        if state is not PasswordChange.PENDING:
            break
        await asyncio.sleep(pause_s)
    else:
        return PasswordChange.UNKNOWN
    because = _REFUSALS.get(state, "")
    if state is PasswordChange.SEND:
        state, because = await directory.change_password(sign_in.user, proof.directory_id, entered.old, entered.new)
        try:
            with giving_back_if_unanswered(partial(finish, state)):
                await finish(state)
        except errors.WatchwordError as error:
            if log := sign_in.shared.log:
                log.warning("no_decision", why=error.reason)
            state = PasswordChange.CHANGED if state is PasswordChange.ACCEPTED else state
    if because:
        sign_in.refuse(because, RightPassword(directory_id=proof.directory_id))
    return state

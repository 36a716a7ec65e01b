"""Determines the kind of proof with which a user was accepted, from the token id in a result."""

from typing import Final

from cluster.state.app.records import APP_DEVICES
from cluster.state.core.context import Reads
from cluster.state.core.results import (
    ACCEPTANCES,
    BYPASS,
    LINK,
    PHONE_CALL,
    RECOVERY_CODE,
    REMEMBERED_BROWSER,
    TEXT_MESSAGE,
)
from cluster.state.sessions.records import Proof
from cluster.state.sign_in.records import Attempt
from cluster.state.tokens.records import TOKENS, TokenType

_PROOFS: Final = {
    RECOVERY_CODE: Proof.RECOVERY_CODE,
    BYPASS: Proof.BYPASS,
    TEXT_MESSAGE: Proof.TEXT_MESSAGE,
    PHONE_CALL: Proof.PHONE_CALL,
    LINK: Proof.LINK,
    REMEMBERED_BROWSER: Proof.NONE,
}


def proof_of(reads: Reads, token_id: str) -> Proof:
    """Return the kind of proof for a token id. A token that has since been deleted counts as one with codes."""
    if token_id in _PROOFS or not token_id:
        return _PROOFS.get(token_id, Proof.NONE)
    token = reads.read(TOKENS, token_id.encode())
    if token is None or token.type.has_codes:
        return Proof.CODE
    if reads.read(APP_DEVICES, token_id.encode()) is not None:
        return Proof.APP
    return Proof.PASSKEY if token.type is TokenType.PASSKEY else Proof.CODE


def method_used(reads: Reads, attempt: Attempt) -> Proof:
    """The device's or phone's method with which an attempt succeeded.

    It is NONE after a rejection, an exemption, a recovery code or a bypass, and if the device has been deleted.
    """
    is_known = attempt.token_id in (PHONE_CALL, TEXT_MESSAGE) or reads.read_packed(TOKENS, attempt.token_id.encode())
    return proof_of(reads, attempt.token_id) if is_known and attempt.reason in ACCEPTANCES else Proof.NONE

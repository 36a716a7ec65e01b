"""The responses that plug-ins understand: JSON with a `result`, and with a `detail` unless it is an error.

Fields without a value are omitted, because some plug-ins fail on `null`.
"""

import base64
import json
import time
from collections.abc import Sequence
from typing import Any, Final, Literal, NamedTuple

from starlette.responses import JSONResponse

from frontends.sign_in.logons import NoOfflineKey, OfflineLogonKey

_UNKNOWN_USER: Final = 904  # the only error after which the credential provider returns to its first step
_NO_LONGER_OFFLINE: Final = 905  # the only answer to a refill after which it deletes its copy of a key


class PasskeyOffer(NamedTuple):
    """`options` are the WebAuthn request options, as JSON. `is_preferred`: the plug-in starts with the passkey."""

    prompt: str
    options: str
    is_preferred: bool


def make_acceptance(
    message: str, token_id: str, offline: OfflineLogonKey | None = None, name: str = ""
) -> JSONResponse:
    """The credential provider stores an `offline` key under `name`, and later logs that name on."""
    detail = {"message": message, "serial": token_id, "type": "totp"}
    items = [] if offline is None else [_offline_item(offline) | {"username": name, "serial": token_id}]
    return _answer({"status": True, "value": True, "authentication": "ACCEPT"}, detail, offline=items)


def make_refill_answer(found: OfflineLogonKey | NoOfflineKey) -> JSONResponse:
    """Answer a refill. Only a refill token renews the PC's copy."""
    if isinstance(found, OfflineLogonKey):
        return _answer({"status": True, "value": True}, offline=[_offline_item(found)])
    code = _NO_LONGER_OFFLINE if found.is_lasting else 403
    message = "this key can no longer be used offline" if found.is_lasting else "this key was not renewed"
    return _answer({"status": False, "error": {"code": code, "message": message}}, status=400)


def _offline_item(key: OfflineLogonKey) -> dict[str, Any]:
    """The provider compares the credential's ID as text, without padding, and takes a key of even length for hex."""
    credential_id = base64.urlsafe_b64encode(key.credential_id).rstrip(b"=").decode()
    stored = {"pubKey": key.public_key.hex(), "credentialId": credential_id, "rpId": key.domain}
    return {"refilltoken": key.refill_token.hex(), "response": stored}


def make_rejection(message: str) -> JSONResponse:
    return _answer({"status": True, "value": False, "authentication": "REJECT"}, {"message": message})


def make_challenge(
    prompt: str, transaction_id: str, *, rings: bool = False, passkey: PasskeyOffer | None = None
) -> JSONResponse:
    """Ask for further input. The plug-in sends it as `pass`, with the transaction id.

    With `rings`, the user may confirm on the phone instead. The plug-in polls, and then sends an empty `pass`.
    """
    ways = [("poll", "push")] * rings + [("interactive", "totp")]
    questions: list[dict[str, Any]] = [
        {"client_mode": mode, "message": prompt, "serial": "", "transaction_id": transaction_id, "type": kind}
        for mode, kind in ways
    ]
    preferred = ways[0][0]
    # Without a list of passkeys, the credential provider would sign another challenge, for a user of its own choice.
    if passkey is not None and (options := json.loads(passkey.options)).get("allowCredentials"):
        own = {"client_mode": "webauthn", "type": "webauthn", "message": passkey.prompt}
        questions.append(questions[0] | own | {"attributes": {"webAuthnSignRequest": options}})
        preferred = "webauthn" if passkey.is_preferred else preferred
    detail = {
        "message": prompt,
        "messages": [prompt],
        "multi_challenge": questions,
        "preferred_client_mode": preferred,
        "transaction_id": transaction_id,
    }
    return _answer({"status": True, "value": False, "authentication": "CHALLENGE"}, detail)


def make_poll_answer(status: Literal["accept", "declined", "pending"]) -> JSONResponse:
    """Report whether the user has confirmed on the phone, so that the plug-in can finish the transaction."""
    return _answer({"status": True, "value": status == "accept"}, {"challenge_status": status})


def service_token(token: str) -> JSONResponse:
    return _answer({"status": True, "value": {"token": token, "role": "admin"}})


def make_error_answer(status: int, message: str) -> JSONResponse:
    """An error, which plug-ins show or write into their log."""
    return _answer({"status": False, "error": {"code": status, "message": message}}, status=status)


def start_over(message: str) -> JSONResponse:
    """End a Windows logon. After a rejection, the credential provider would only ask for another code."""
    return _answer({"status": False, "error": {"code": _UNKNOWN_USER, "message": message}}, status=400)


def unreadable_unless_accepted(answer: JSONResponse) -> JSONResponse:
    """Remove the `result` of a refusal, so that the credential provider takes it for an error.

    If a security key returns several assertions, version 3.8 logs the user on after any answer that it can read.
    """
    content = json.loads(bytes(answer.body))
    if content.pop("result").get("authentication") == "ACCEPT":
        return answer
    return JSONResponse(content, max(answer.status_code, 400))


def _answer(
    result: dict[str, Any], detail: dict[str, Any] | None = None, status: int = 200, offline: Sequence[object] = ()
) -> JSONResponse:
    content = {"id": 1, "jsonrpc": "2.0", "time": int(time.time()), "version": "Watchword", "result": result}
    content |= {"auth_items": {"offline": offline}} if offline else {}
    return JSONResponse(content if detail is None else content | {"detail": detail}, status)

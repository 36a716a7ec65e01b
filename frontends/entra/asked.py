"""Validates Microsoft's authorization requests (OpenID Connect implicit flow with form posts), without any I/O.

https://learn.microsoft.com/entra/identity/authentication/concept-authentication-external-method-provider has the
contract. Parameters that it does not list are ignored.
"""

import base64
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

import msgspec
from joserfc import jwt
from joserfc.errors import JoseError
from joserfc.jwk import RSAKey

from frontends.entra.clouds import Cloud
from frontends.entra.options import EntraOptions
from frontends.web.languages import said
from watchword import methods

CLOCKS_DIFFER_S = 60
BACKDATED_S = 300  # Entra ID sets `iat` five minutes before the real time
# a hint is already expired when issued, so only its age is checked
HINT_AGE_S_MAX = BACKDATED_S + 300 + CLOCKS_DIFFER_S
STATE_MAX = 16_384
NONCE_MAX = 1_024
NAME_MAX = 256
# The `acr` values that every second factor satisfies, since each proves possession.
SATISFIED: Final = frozenset(
    {"possession", "possessionorinherence", "knowledgeorpossession", "knowledgeorpossessionorinherence"}
)
# Microsoft accepts exactly one value of `amr`, from a list of its own. That has only "otp" for one-time passcodes.
AMR: Final = methods.AMR | dict.fromkeys(methods.FALLBACKS, methods.AMR[methods.CODE])
TENANT_ID: Final = r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
ASK_HELPDESK: Final = said("Contact your helpdesk.")
BEGIN_AGAIN: Final = said("Go back to the application and sign in again.")


class NotAsked(Exception):
    """A request that is rejected without a response to Microsoft. `reason` is logged, and `sentences` are shown."""

    def __init__(self, reason: str, *sentences: str) -> None:
        self.reason = reason
        self.sentences = sentences
        super().__init__(reason)


class EntraRequest(msgspec.Struct, frozen=True, array_like=True):
    """The request values that the response to Microsoft must echo. `subject` is set once the hint is verified.

    `all_ways` is unused, and only keeps the positions in which the previous release seals its pages. `unbound` is the
    account to bind to the user after a successful sign-in, or empty if it is already bound.
    """

    nonce: str
    acr: str
    state: str | None
    subject: str = ""
    all_ways: bool = True
    unbound: str = ""


@dataclass(frozen=True, slots=True)
class EntraUser:
    """The account that a hint identifies. `upn` may be empty; `shown` is for display only, and can be reassigned.

    `other_issuer` means that another tenant issued the hint, which can happen for a guest.
    """

    subject: str
    tenant_id: str
    object_id: str
    upn: str
    shown: str
    other_issuer: bool = False

    @property
    def account(self) -> str:
        """The account's permanent name, as the cluster stores it."""
        return f"entra:{self.tenant_id}/{self.object_id}"


def validate_request(
    form: Mapping[str, str], options: EntraOptions, cloud: Cloud
) -> tuple[EntraRequest, frozenset[str]]:
    """Validate the request, except for the hint, and return it with the allowed methods. Raises NotAsked."""
    if form.get("client_id") != options.client_id:
        raise NotAsked("other_client", said("This request is for a different application."), ASK_HELPDESK)
    if form.get("redirect_uri") != cloud.redirect_uri:
        raise NotAsked(
            "other_redirect_uri",
            said("This request didn’t come from your organization’s Microsoft cloud."),
            ASK_HELPDESK,
        )
    if form.get("response_type", "").lower() != "id_token" or form.get("response_mode", "form_post") != "form_post":
        raise NotAsked(
            "other_response_type", said("Microsoft sent a request that this server doesn’t support."), ASK_HELPDESK
        )
    if "openid" not in form.get("scope", "").split():
        raise NotAsked("other_scope", said("Microsoft sent a request that this server doesn’t support."), ASK_HELPDESK)
    nonce = form.get("nonce", "")
    state = form.get("state")
    if not 0 < len(nonce) <= NONCE_MAX or len(state or "") > STATE_MAX:
        raise NotAsked("no_nonce" if not nonce else "too_long", said("The request is incomplete."), BEGIN_AGAIN)
    acr, wanted = _parse_requested_claims(form.get("claims", ""))
    return EntraRequest(nonce=nonce, acr=acr, state=state), wanted & methods.methods_of(options.methods)


def other_factor() -> NotAsked:
    return NotAsked(
        "other_factor", said("Microsoft requires a verification method that isn’t available here."), ASK_HELPDESK
    )


def other_tenant() -> NotAsked:
    return NotAsked("other_tenant", said("Your account belongs to a different organization."), ASK_HELPDESK)


def _parse_requested_claims(claims: str) -> tuple[str, frozenset[str]]:
    """Return the first requested `acr` that possession satisfies, and the accepted methods. Raises NotAsked."""
    try:
        wanted = msgspec.json.decode(claims or "{}", type=_Claims).id_token
    except msgspec.DecodeError as error:
        raise NotAsked("no_claims", said("The request is incomplete."), BEGIN_AGAIN) from error
    acr = next((each for each in wanted.acr.values if each in SATISFIED), None)
    if acr is None:
        raise other_factor()
    return acr, frozenset(method for method, amr in AMR.items() if amr in wanted.amr.values or not wanted.amr.values)


class _Values(msgspec.Struct, frozen=True):
    values: tuple[str, ...] = ()


class _IdToken(msgspec.Struct, frozen=True):
    acr: _Values = _Values()
    amr: _Values = _Values()


class _Claims(msgspec.Struct, frozen=True):
    id_token: _IdToken = _IdToken()


class _Header(msgspec.Struct, frozen=True):
    kid: str = ""


def key_id(hint: str) -> str:
    """The id of the key that signed a hint; empty if there is none."""
    head = hint.partition(".")[0]
    try:
        return msgspec.json.decode(base64.urlsafe_b64decode(head + "=" * (-len(head) % 4)), type=_Header).kid
    except ValueError:  # also what msgspec raises
        return ""


def claims_of(hint: str, key: RSAKey | None) -> dict[str, Any]:
    """The claims of a hint that was signed with Microsoft's key. Raises NotAsked."""
    try:
        if key is not None:
            return dict(jwt.decode(hint, key, algorithms=["RS256"]).claims)
    except JoseError, ValueError:
        pass
    raise NotAsked("hint_not_signed", said("The request from Microsoft couldn’t be verified."), BEGIN_AGAIN)


def user_of(claims: Mapping[str, Any], options: EntraOptions, cloud: Cloud, now_s: float) -> EntraUser:
    """Validate a hint's audience, issuer and age, and return the account that it identifies. Raises NotAsked."""
    text = {name: value for name, value in claims.items() if isinstance(value, str) and len(value) <= NAME_MAX}
    if text.get("aud", "") not in {options.client_id, options.application_id or options.client_id}:
        raise NotAsked("hint_for_another", said("This request is for a different application."), ASK_HELPDESK)
    any_tenant = TENANT_ID.join(map(re.escape, cloud.issuer.split(options.tenant_id.lower())))
    if not re.fullmatch(any_tenant, text.get("iss", "")):
        raise other_tenant()
    issued_s = claims.get("iat")
    if not isinstance(issued_s, int) or not -CLOCKS_DIFFER_S <= now_s - issued_s <= HINT_AGE_S_MAX:
        raise NotAsked("hint_too_old", said("This request has expired."), BEGIN_AGAIN)
    if not (text.get("sub") and text.get("oid") and text.get("tid")):
        raise NotAsked(
            "hint_incomplete", said("The request from Microsoft doesn’t identify your account."), ASK_HELPDESK
        )
    return EntraUser(
        subject=text["sub"],
        tenant_id=text["tid"].lower(),
        object_id=text["oid"].lower(),
        upn=text.get("upn", ""),
        shown=text.get("preferred_username") or text.get("upn", ""),
        other_issuer=text["iss"] != cloud.issuer,
    )

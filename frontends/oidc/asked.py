"""Validates an application's authorization request (OpenID Connect Core 1.0, section 3.1.2.1)."""

import base64
import json
import re
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from msgspec import Struct

from frontends.oidc import user_claims
from frontends.oidc.clients import OidcClient
from frontends.web.languages import said
from frontends.web_applications import STATE_CHARACTERS_MAX, has_own_scheme

NONCE_LENGTH_MAX = 512
LOGIN_HINT_LENGTH_MAX = 256
NO_SESSIONS = "user interaction is always required, since this application has no single sign-on"
RESPONSE_MODES = ("query", "form_post")
# RFC 7636, section 4.2: the base64url of a SHA-256 digest.
_CHALLENGE = re.compile(r"[A-Za-z0-9_-]{43}")


class OidcRequest(Struct, frozen=True, array_like=True):
    """A validated authorization request. `user` is the `login_hint`, or empty if there is none.

    `password_checked` means that the application has verified this user's password. `acrs` holds the acceptable `acr`
    values in order of preference, and `acr` is the first. If `essential`, the user must satisfy one of them. `subject`
    is the only `sub` that the application accepts, or empty for any. `permanent_id` is the user's permanent ID, if the
    application receives it. `max_age_s` limits the age of an earlier sign-in. `challenge` is empty without PKCE.
    `claims` names the claims about the user that the application gets, and `scope` the requested scopes that it gets.
    """

    client: str
    redirect_uri: str
    state: str
    nonce: str
    challenge: str
    acr: str
    user: str
    password_checked: bool = False
    acrs: tuple[str, ...] = ()
    essential: bool = False
    subject: str = ""
    permanent_id: str = ""
    max_age_s: int | None = None
    form_post: bool = False
    claims: tuple[str, ...] = ()
    scope: str = ""
    is_passive: bool = False  # `prompt=none`


class Unanswerable(Exception):
    """The client or redirect URI is unknown, so no redirect is allowed. `sentence` is shown to the user."""

    def __init__(self, reason: str, sentence: str, sent: str = "") -> None:
        self.reason = reason
        self.sentence = sentence
        self.sent = sent
        super().__init__(reason)


class OidcRefusal(Exception):
    """An error that is returned to the application. `error` is the OpenID Connect code, and `text` its description."""

    def __init__(
        self, error: str, text: str, client: str, redirect_uri: str, state: str, form_post: bool, sent: str
    ) -> None:
        self.error = error
        self.text = text
        self.client = client
        self.redirect_uri = redirect_uri
        self.state = state
        self.form_post = form_post
        self.sent = sent
        super().__init__(error)


class _ReturnAddress(NamedTuple):
    """The registered client and redirect URI to which the answer goes, even if it is a refusal."""

    client: OidcClient
    redirect_uri: str
    state: str
    is_posted: bool

    def refuse_if(self, is_wrong: bool, error: str, text: str, sent: str | None = None) -> None:
        if is_wrong:
            client_id = self.client.options.id
            raise OidcRefusal(error, text, client_id, self.redirect_uri, self.state, self.is_posted, sent or "")


def check(fields: Mapping[str, str], clients: Mapping[str, OidcClient], acr_values: Sequence[str]) -> OidcRequest:
    """Validate a request, ignoring unknown parameters. Raises Unanswerable or OidcRefusal."""
    address = _find_return_address(fields, clients)
    client = address.client
    redirect_uri = address.redirect_uri
    refuse_if = address.refuse_if
    _check_flow(fields, address)
    prompts = set(fields.get("prompt", "").split())
    refuse_if("none" in prompts and not client.options.single_sign_on, "login_required", NO_SESSIONS)
    refuse_if(prompts > {"none"}, "invalid_request", "prompt=none can't be combined with other values")
    challenge = fields.get("code_challenge", "")
    method = fields.get("code_challenge_method")
    if method or challenge or client.needs_pkce(redirect_uri):
        refuse_if(method != "S256", "invalid_request", "PKCE with S256 is required", method)
        refuse_if(not _CHALLENGE.fullmatch(challenge), "invalid_request", "code_challenge must be a base64url digest")
    nonce = fields.get("nonce", "")
    refuse_if(len(nonce) > NONCE_LENGTH_MAX, "invalid_request", f"nonce must be at most {NONCE_LENGTH_MAX} characters")
    user = fields.get("login_hint", "")
    refuse_if(
        len(user) > LOGIN_HINT_LENGTH_MAX,
        "invalid_request",
        f"login_hint must be at most {LOGIN_HINT_LENGTH_MAX} characters",
    )
    wanted, essential = _wanted_acr(fields)
    offered = [each for each in wanted if each in acr_values]
    refuse_if(
        essential and not offered, "unmet_authentication_requirements", "this acr is not offered", " ".join(wanted)
    )
    acrs = tuple(dict.fromkeys(offered if essential else [*offered, *acr_values]))
    subjects = _wanted_subjects(fields)
    refuse_if("" in subjects, "invalid_request", "id_token_hint or the claim sub names no user")
    refuse_if(len(subjects) > 1, "login_required", "id_token_hint and the claim sub name different users")
    subject = subjects.pop() if subjects else ""
    claims = _wanted_claims(fields, client)
    scopes = fields.get("scope", "").split()
    return OidcRequest(
        client.options.id,
        redirect_uri,
        address.state,
        nonce,
        challenge,
        acrs[0],
        user,
        False,
        acrs,
        essential,
        subject,
        max_age_s=_max_age(fields),
        form_post=address.is_posted,
        claims=claims,
        scope=" ".join(each for each in user_claims.scopes_of(claims) if each in scopes),
        is_passive="none" in prompts,
    )


def _find_return_address(fields: Mapping[str, str], clients: Mapping[str, OidcClient]) -> _ReturnAddress:
    """Return where the answer may be sent. Raises Unanswerable."""
    client = clients.get(fields.get("client_id", ""))
    redirect_uri = fields.get("redirect_uri", "")
    state = fields.get("state", "")
    if client is None:
        raise Unanswerable("unknown_client", said("The application that sent you here isn’t registered."))
    if not client.may_redirect_to(redirect_uri):
        raise Unanswerable("redirect_uri", said("The application’s redirect URI isn’t registered."), redirect_uri)
    if len(state) > STATE_CHARACTERS_MAX:
        raise Unanswerable(
            "state_too_long", said("The application’s request is too large."), f"{len(state)} characters"
        )
    is_posted = fields.get("response_mode") == "form_post" and "form_post" in _response_modes_for(redirect_uri)
    return _ReturnAddress(client, redirect_uri, state, is_posted)


def _response_modes_for(redirect_uri: str) -> tuple[str, ...]:
    return ("query",) if has_own_scheme(redirect_uri) else RESPONSE_MODES


def _check_flow(fields: Mapping[str, str], address: _ReturnAddress) -> None:
    """Raise OidcRefusal unless the request asks for OpenID Connect's code flow, in a way that is supported."""
    refuse_if = address.refuse_if
    for name, what in (("request", "request objects are"), ("request_uri", "this request_uri is")):
        refuse_if(name in fields, f"{name}_not_supported", f"{what} not supported; send the parameters directly")
    response_type = fields.get("response_type")
    refuse_if(response_type is None, "invalid_request", "response_type is missing")
    refuse_if(response_type != "code", "unsupported_response_type", "use the code flow", response_type)
    mode = fields.get("response_mode") or "query"
    modes = _response_modes_for(address.redirect_uri)
    refuse_if(mode not in modes, "invalid_request", f"response_mode must be {' or '.join(modes)}", mode)
    scope = fields.get("scope", "")
    refuse_if("openid" not in scope.split(), "invalid_scope", "scope must include openid", scope)


def _wanted_claims(fields: Mapping[str, str], client: OidcClient) -> tuple[str, ...]:
    """Groups follow the configuration alone, since they have no standard scope, and a browser could remove one."""
    wanted = {name for scope in fields.get("scope", "").split() for name in user_claims.BY_SCOPE.get(scope, ())}
    wanted |= {*_requested_claims(fields, "id_token"), *_requested_claims(fields, "userinfo")}
    names = wanted.intersection(user_claims.NAMES) - {"groups"} if client.options.first_factor else set()
    return tuple(sorted(names | {"groups"} if client.options.groups else names))


def _max_age(fields: Mapping[str, str]) -> int | None:
    """The limit that `max_age` sets. `prompt=login` asks for a new sign-in, and so does a limit that can't be read."""
    limit = fields.get("max_age", "")
    if "login" in fields.get("prompt", "").split() or not re.fullmatch("[0-9]{0,9}", limit):
        return 0
    return int(limit) if limit else None


def _requested_claims(fields: Mapping[str, str], place: str) -> dict[str, Any]:
    """The claims that the `claims` parameter requests for `id_token` or `userinfo` (section 5.5)."""
    try:
        found = json.loads(fields.get("claims") or "{}")[place]
    except ValueError, KeyError, TypeError, RecursionError:
        return {}
    return found if isinstance(found, dict) else {}


def _claim(fields: Mapping[str, str], name: str) -> dict[str, Any]:
    """What the request asks of a claim of the ID token; empty if nothing."""
    claim = _requested_claims(fields, "id_token").get(name)
    return claim if isinstance(claim, dict) else {}


def _wanted_acr(fields: Mapping[str, str]) -> tuple[list[str], bool]:
    """The values of `acr` in the order of preference, and whether one of them is essential (section 5.5.1.1)."""
    claim = _claim(fields, "acr")
    wanted = fields.get("acr_values", "").split()
    values = claim.get("values") or [claim.get("value")]
    wanted = [each for each in (values if isinstance(values, list) else [values]) if isinstance(each, str)] or wanted
    return wanted, bool(wanted) and claim.get("essential") is True


def _wanted_subjects(fields: Mapping[str, str]) -> set[str]:
    """The values of `sub` that the request insists on (section 3.1.2.2), with "" for one that can't be read.

    The signature of `id_token_hint` is not checked. The hint proves nothing here: it only narrows who may sign in.
    """
    claim = _claim(fields, "sub")
    found = [claim["value"]] if "value" in claim else []
    if hint := fields.get("id_token_hint"):
        try:
            found.append(json.loads(base64.urlsafe_b64decode(hint.split(".")[1] + "=="))["sub"])
        except ValueError, LookupError, TypeError, RecursionError:
            found.append("")
    return {
        each if isinstance(each, str) and len(each) <= LOGIN_HINT_LENGTH_MAX and each.isprintable() else ""
        for each in found
    }

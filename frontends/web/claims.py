"""What OpenID Connect and SAML tell an application about a user who has signed in."""

from msgspec import Struct
from starlette.responses import Response

from frontends.sign_in import finishing
from frontends.sign_in.questions import SignInQuestion, SignInResult
from frontends.web.languages import said
from frontends.web.returning import log_refusal
from frontends.web.site import WebSite, expired_page
from frontends.web_applications import group_name
from watchword.methods import AMR, APP, BYPASS, PASSKEY
from watchword.v1.browsers_pb2 import FinishSignInResponse


class Claims(Struct, frozen=True):
    """Names and `email` are empty if there is none to tell. `groups` are spelled as listed, without their sources."""

    user: str
    permanent_id: str
    name: str
    email: str
    groups: tuple[str, ...]
    given_name: str = ""
    family_name: str = ""
    generation: int = 0  # as in FinishSignInResponse; applications are not told it
    session_index: str = ""  # this and the next field are set if the sign-in has used or opened a session
    signed_in_s: int = 0


class Unmet(Struct, frozen=True):
    """The user is who they say, but the sign-in is not what the application needs."""

    lacks_email: bool


def no_longer_valid(site: WebSite, question: SignInQuestion) -> Response:
    site.log.warning("sign_in_refused", why="no_longer_valid", application=question.key)
    return expired_page(site)


def outcome_of(site: WebSite, question: SignInQuestion, finished: FinishSignInResponse) -> Claims | Unmet | Response:
    """The claims of an accepted sign-in, or else what the protocol must refuse, or the page that says why it ended."""
    found = finished.claims
    if finished.accepted:
        site.sign_ins.admission.note_accepted(question.user, question.shown)
        groups = tuple(map(group_name, found.groups))
        return Claims(
            question.user,
            found.permanent_id,
            found.name,
            found.email,
            groups,
            found.given_name,
            found.family_name,
            finished.generation,
            finished.session_index,
            finished.signed_in_ms // 1000,
        )
    if finished.cause in {finishing.UNSUITABLE, finishing.NO_EMAIL}:
        return Unmet(lacks_email=finished.cause == finishing.NO_EMAIL)
    if finished.cause == finishing.GROUPS_UNKNOWN:
        cause = f"not read from the directory: {'; '.join(found.unknown_groups)}"
        log_refusal(site.log, question.key, "groups_unknown", cause)
        advice = said("We can’t check your groups right now. Try again in a few minutes, or contact your helpdesk.")
        return site.pages.problem(503, said("We couldn’t sign you in"), advice)
    return no_longer_valid(site, question)


def amr_of(answered: SignInResult) -> list[str]:
    """The proofs that Watchword itself has checked, as values of `amr` (RFC 8176).

    Some applications take `pop` for phishing-resistant, which an approval in the app is not. A bypass replaces the
    second factor, so it doesn't earn `mfa`. A passkey does so alone, because it verifies its user. The cookie of a
    remembered browser or a session is no passkey, even if one has set it.
    """
    method = answered.method
    known = ["pwd"] * answered.has_password + ["pin"] * answered.pin_checked
    if not method:
        return known
    if method == PASSKEY and answered.remembered_s:
        return [*known, "mfa"]
    is_multiple = method == PASSKEY or (bool(known) and method != BYPASS)
    return [*known, "app" if method == APP else AMR[method], *["mfa"] * is_multiple]

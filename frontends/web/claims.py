"""What OpenID Connect and SAML tell an application about a user who has signed in."""

from collections.abc import Sequence

from msgspec import Struct
from starlette.responses import Response

from cluster.state.core.names import GROUP, SOURCED_GROUP, SOURCED_GROUPS_BYTES_MAX
from frontends.errors import ConfigurationError
from frontends.sign_in import finishing
from frontends.sign_in.questions import Answered, Question
from frontends.web.languages import said
from frontends.web.second_factor import expired
from frontends.web.site import Site
from watchword.methods import AMR, APP, BYPASS, PASSKEY
from watchword.names import normalised_name
from watchword.v1.browsers_pb2 import FinishSignInResponse


class Claims(Struct, frozen=True):
    """`name` and `email` are empty if there is none to tell. `groups` are spelled as listed, without their sources."""

    user: str
    permanent_id: str
    name: str
    email: str
    groups: tuple[str, ...]


class Unmet(Struct, frozen=True):
    """The user is who they say, but the sign-in is not what the application needs."""

    lacks_email: bool


def check_groups(groups: Sequence[str], where: str) -> None:
    """Check an application's option `groups`. Raises ConfigurationError."""
    if len(";".join(groups).encode()) > SOURCED_GROUPS_BYTES_MAX:
        raise ConfigurationError(f"{where}: groups has more than {SOURCED_GROUPS_BYTES_MAX:,} bytes; list fewer groups")
    seen = set()
    for group in groups:
        if not GROUP.fullmatch(group):
            raise ConfigurationError(
                f"{where}: {group!r} is not the name of a group; write directory:NAME or local:NAME"
            )
        if (name := normalised_name(_name_of(group))) in seen:
            raise ConfigurationError(
                f"{where}: two groups are named {_name_of(group)!r}, so one could pose as the other; list only one"
            )
        seen.add(name)


def _name_of(group: str) -> str:
    return (group.partition(":")[2] if SOURCED_GROUP.fullmatch(group) else group).strip(" ")


def no_longer_valid(site: Site, question: Question) -> Response:
    site.log.warning("sign_in_refused", why="no_longer_valid", application=question.key)
    return expired(site)


def outcome_of(site: Site, question: Question, finished: FinishSignInResponse) -> Claims | Unmet | Response:
    """The claims of an accepted sign-in, or else what the protocol must refuse, or the page that says why it ended."""
    found = finished.claims
    if finished.accepted:
        site.sign_ins.admission.note_accepted(question.user, question.shown)
        return Claims(question.user, found.permanent_id, found.name, found.email, tuple(map(_name_of, found.groups)))
    if finished.cause in {finishing.UNSUITABLE, finishing.NO_EMAIL}:
        return Unmet(lacks_email=finished.cause == finishing.NO_EMAIL)
    if finished.cause == finishing.GROUPS_UNKNOWN:
        cause = f"not read from the directory: {'; '.join(found.unknown_groups)}"
        site.log.warning("sign_in_refused", why="groups_unknown", application=question.key, cause=cause)
        advice = said("We can’t check your groups right now. Try again in a few minutes, or contact your helpdesk.")
        return site.pages.problem(503, said("We couldn’t sign you in"), advice)
    return no_longer_valid(site, question)


def amr_of(answered: Answered) -> list[str]:
    """The proofs that Watchword itself has checked, as values of `amr` (RFC 8176).

    Some applications take `pop` for phishing-resistant, which an approval in the app is not. A bypass replaces the
    second factor, so it doesn't earn `mfa`. A passkey does so alone, because it verifies its user. The cookie of a
    remembered browser is no passkey, even if one has set it.
    """
    method = answered.method
    known = ["pwd"] * answered.password_checked + ["pin"] * answered.pin_checked
    if not method:
        return known
    if method == PASSKEY and answered.remembered_s:
        return [*known, "mfa"]
    is_multiple = method == PASSKEY or (bool(known) and method != BYPASS)
    return [*known, "app" if method == APP else AMR[method], *["mfa"] * is_multiple]

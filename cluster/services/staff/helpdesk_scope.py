"""Shows a helpdesk with a scope, in the console, only the sign-ins of the users whom it manages.

The gate passes every answer of a console session to `limit`. The helpdesk still finds all users, and sees their methods
and whether they are locked. Certificates and API keys with a scope read as before, since programs rely on that.
"""

from collections.abc import Callable, Generator, MutableSequence
from functools import cache, partial
from typing import Any, Final

from cluster.state.apply import State
from cluster.state.core.names import STAFF_USER, client_prefix
from cluster.state.staff import scopes
from cluster.state.staff.records import STAFF
from cluster.state.users.records import USERS
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import console_pb2 as console
from watchword.v1.rules_pb2 import ListForwardedResponse

type IsOwn = Callable[[str], bool]

# The sign-in problems that describe the account itself, and not an attempt to sign in.
_OF_ACCOUNTS: Final = frozenset(
    {console.HINDRANCE_KIND_CLUSTER, console.HINDRANCE_KIND_UNKNOWN, console.HINDRANCE_KIND_DELETED}
    | {console.HINDRANCE_KIND_DISABLED, console.HINDRANCE_KIND_LEFT_DIRECTORY, console.HINDRANCE_KIND_BLOCKED}
    | {console.HINDRANCE_KIND_LOCKED, console.HINDRANCE_KIND_NO_FACTOR, console.HINDRANCE_KIND_NO_PIN}
)


def make_own_user_test(state: State, identity: str) -> IsOwn | None:
    """Return what tells a limited helpdesk's own users from others, for one call; None for any other caller."""
    prefix = client_prefix(state.identity.cluster_id) + STAFF_USER
    staff = state.read(STAFF, identity.removeprefix(prefix).encode()) if identity.startswith(prefix) else None
    return cache(partial(_is_own, state, staff.scope)) if staff and staff.scope else None


def _is_own(state: State, scope: tuple[str, ...], user_id: str) -> bool:
    now_ms = state.position.stamp_ms
    return state.read_packed(USERS, user_id.encode()) is not None and scopes.manages(state, scope, user_id, now_ms)


def limit(response: object, is_own: IsOwn) -> Generator[None]:
    """Remove other users' sign-ins from a response.

    Paged lists of sign-ins and fraud reports ask `make_own_user_test` themselves.
    """
    match response:
        case console.FindPeopleResponse():
            for user in response.people:
                if not is_own(user.user_id):
                    user.signed_in_ms = 0
                    user.sign_ins_hidden = True
                yield
        case console.ExplainPersonResponse() if not is_own(response.user.user_id):
            _limit_explanation(response)
        case administration.GetUserResponse() if not is_own(response.user.user_id):
            response.ClearField("attempts")
            _limit_tokens(response.tokens, is_own)
        case administration.ListTokensResponse():
            _limit_tokens(response.tokens, is_own)
        case console.GetOverviewResponse():  # the figures count all users together
            response.ClearField("hours")
            response.ClearField("period")
            response.sign_ins_hidden = True
        case ListForwardedResponse():  # most of these names are no users, and so in no scope
            response.Clear()


def _limit_explanation(response: console.ExplainPersonResponse) -> None:
    kept = [each for each in response.hindrances if each.kind in _OF_ACCOUNTS]
    for field in ("hindrances", "attempts", "browsers", "web_sessions", "disconnects", "lacks_password_time"):
        response.ClearField(field)
    for problem in kept:
        problem.ClearField("client")
    response.hindrances.extend(kept)
    for phone in response.phones:
        phone.CopyFrom(console.PersonPhone(number=phone.number, backup=phone.backup, country=phone.country))
    _limit_tokens(response.tokens, lambda _: False)
    response.sign_ins_hidden = True


def _limit_tokens(tokens: MutableSequence[Any], is_own: IsOwn) -> None:
    for token in tokens:
        if not is_own(token.user_id):
            token.last_used_ms = 0
            if token.HasField("app"):
                token.app.seen_ms = 0

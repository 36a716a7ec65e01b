"""What a front end tells the cluster about a sign-in, and what the access rules then require of the user."""

from dataclasses import dataclass, field
from typing import Final

from watchword.methods import ALL
from watchword.results import WithoutTruthValue

ALL_METHODS: Final = ALL


@dataclass(frozen=True, slots=True, init=False)
class AccessContext:
    """What access rules match. Pass the same value as `access` to every call of one sign-in.

    - `key`: the name by which rules know the application.
    - `user_address`: the user's own IP address, if it can be trusted. Never that of a proxy or an application server.
      Leave it out, or pass None, if it is unknown.
    - `password_checked`: the user's password was correct. Only then does a rule exempt the user.
    - `page_methods`: only for a sign-in that ends with `finish_sign_in`, the methods that the application accepts.

    Without it, rules match the arguments `application` and `address`, and exempt no one. With a program's own
    credential, only `user_address` counts, since the cluster knows the rest.
    """

    key: str = ""
    user_address: str = ""
    password_checked: bool = False
    page_methods: tuple[str, ...] = ()

    def __init__(
        self,
        key: str = "",
        user_address: str | None = "",
        password_checked: bool = False,
        page_methods: tuple[str, ...] = (),
    ) -> None:
        object.__setattr__(self, "key", key)
        object.__setattr__(self, "user_address", user_address or "")
        object.__setattr__(self, "password_checked", password_checked)
        object.__setattr__(self, "page_methods", page_methods)


@dataclass(frozen=True, slots=True)
class Requirement(WithoutTruthValue):
    """What a user must do to sign in, as `Client.assess` returns it. The default is to give any second factor.

    - `kind`: "SECOND_FACTOR" (ask for one of `methods`); "ACCEPT" (grant access); "DENY"; "LOCKED"; "NO_FACTOR" (the
      user must ask the helpdesk); "EMAIL_LINK" or "ENROLL" (the user has never had a factor, and may get one in this
      way); "FORWARD" (relay the sign-in to the other RADIUS server). A kind that this client does not know is "DENY".
    - `methods`: those that the user has and the rule allows, named as in `Verification.method`.
    - `last_method`: the one of `methods` that the user has used last, if that is known.
    - `remember_ms`: for how long a browser may be remembered; 0 if not at all.
    - `locked_until_ms`: when the lockout ends. With "SECOND_FACTOR", the user can still use a passkey until then.
    - `rule`, `revision`: the rule that matched, after a checked password. Empty if there is none.
    - `token_id`, `group`, `further_groups`: after "ACCEPT", as in `Verification`.
    - `user_id`: the name to use for the rest of the sign-in, if `directory_id` belongs to a user with another name.
    - `ambiguous`: with `only_by_rule`, the name must not be admitted as unknown or unenrolled.
    - `disputed`: `directory_id` is not the account of the user with this name, so don't call `exempt`.
    - `never_enrolled`: with "NO_FACTOR", "EMAIL_LINK" and "ENROLL", the user has never had a factor.
    - `disabled`, `blocked`: after a checked password, why every second factor will be rejected.
    - `others`: after a checked password, the methods besides codes that work now, as in `Challenge`; None if unknown.
    """

    kind: str = "SECOND_FACTOR"
    methods: frozenset[str] = ALL_METHODS
    remember_ms: int = 0
    locked_until_ms: int = 0
    rule: str = ""
    revision: int = 0
    token_id: str = ""
    group: str = ""
    further_groups: str = ""
    last_method: str = ""
    user_id: str = ""
    ambiguous: bool = False
    disputed: bool = False
    disabled: bool = False
    blocked: bool = False
    others: tuple[str, ...] | None = field(default=None, compare=False)
    never_enrolled: bool = False

    @property
    def accepted(self) -> bool:
        """Grant access without a second factor only if this is true."""
        return self.kind == "ACCEPT"

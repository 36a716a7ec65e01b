"""The claims about a user, and the scopes that request them (OpenID Connect Core 1.0, section 5.4). It is pure."""

from collections.abc import Collection
from typing import Final

from frontends.web.claims import Claims

UserClaims = dict[str, str | bool | tuple[str, ...]]

NAME_PARTS: Final = ("given_name", "family_name")
BY_SCOPE: Final = {
    "email": ("email", "email_verified"),
    "profile": ("name", *NAME_PARTS, "preferred_username"),
    "groups": ("groups",),
}
NAMES: Final = tuple(name for names in BY_SCOPE.values() for name in names)


def select_claims(claims: Claims, wanted: Collection[str]) -> UserClaims:
    """The wanted claims that have a value. An empty list of groups is a value: the user is in none of them."""
    known: UserClaims = {"name": claims.name, "preferred_username": claims.user, "groups": claims.groups}
    known |= {"given_name": claims.given_name, "family_name": claims.family_name}
    if claims.email:
        known |= {"email": claims.email, "email_verified": True}
    return {name: value for name, value in known.items() if name in wanted and value != ""}


def scopes_of(names: Collection[str]) -> list[str]:
    """The scopes that a token with these claims has."""
    return ["openid", *(scope for scope, own in BY_SCOPE.items() if any(each in names for each in own))]

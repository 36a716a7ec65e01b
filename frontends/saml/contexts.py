"""Decides which authentication context class a sign-in has earned. It is pure.

Each class needs one proof, which is named by its value in `amr`.
"""

from collections.abc import Collection, Sequence
from typing import Final, NamedTuple

from frontends.saml.names import SAML
from frontends.sign_in.questions import SignInResult
from frontends.web.claims import amr_of
from watchword.methods import ALL, AMR, BYPASS, PASSKEY

NOTHING = ""
PASSWORD = "pwd"  # noqa: S105 - the name of a method
MULTIPLE = "mfa"
RESISTANT = AMR[PASSKEY]
_BY_STRENGTH: Final = (NOTHING, PASSWORD, MULTIPLE, RESISTANT)
CLASSES: Final = {  # the strongest first
    "http://schemas.openid.net/pape/policies/2007/06/phishing-resistant": RESISTANT,
    "http://schemas.microsoft.com/claims/multipleauthn": MULTIPLE,
    "https://refeds.org/profile/mfa": MULTIPLE,
    f"{SAML}:ac:classes:PasswordProtectedTransport": PASSWORD,
    f"{SAML}:ac:classes:Password": PASSWORD,
    f"{SAML}:ac:classes:unspecified": NOTHING,
}


class Demands(NamedTuple):
    """How the sign-in is narrowed, so that users are not offered what would fail at the end."""

    methods: frozenset[str]
    password: bool
    second_factor: bool
    fresh: bool


def acceptable(requested: Sequence[str] | None, comparison: str) -> tuple[str, ...]:
    """The classes that would satisfy a request, the preferred one first. An unknown class is never satisfied."""
    if requested is None:
        return tuple(CLASSES)
    known = [each for each in requested if each in CLASSES]
    if not known or (comparison == "better" and len(known) < len(requested)):
        return ()
    weakest = min(map(_strength, known))
    strongest = max(map(_strength, known))
    found = {
        "exact": known,
        "minimum": known + [each for each in CLASSES if _strength(each) > weakest],
        "better": [each for each in CLASSES if _strength(each) > strongest],
        "maximum": known + [each for each in CLASSES if _strength(each) < strongest],
    }
    return tuple(dict.fromkeys(found[comparison]))


def _strength(name: str) -> int:
    return _BY_STRENGTH.index(CLASSES[name])


def demands_of(classes: Collection[str]) -> Demands:
    proofs = {CLASSES[each] for each in classes}
    needs_factor = proofs <= {MULTIPLE, RESISTANT}
    needs_passkey = proofs == {RESISTANT}
    methods = frozenset({PASSKEY}) if needs_passkey else ALL - {BYPASS} if needs_factor else ALL
    return Demands(methods if proofs else frozenset(), proofs == {PASSWORD}, needs_factor, needs_passkey)


def proofs_of(answered: SignInResult) -> list[str]:
    """The values of the attribute `amr`."""
    proofs = amr_of(answered)
    return [*proofs, "multipleauthn"] if MULTIPLE in proofs else proofs  # Microsoft's name, which Salesforce reads


def find_satisfied_context_class(classes: Sequence[str], proofs: Collection[str]) -> str | None:
    """The first of these authentication context classes that the proofs satisfy, or None."""
    return next((each for each in classes if CLASSES[each] in {NOTHING, *proofs}), None)


def signed_in_s(answered: SignInResult, classes: Sequence[str], context_class: str) -> int:
    """The `AuthnInstant`. It is that of a remembered second factor only if the request has asked for two factors."""
    is_requested = tuple(classes) != tuple(CLASSES) and CLASSES[context_class] in {MULTIPLE, RESISTANT}
    return answered.at_s if answered.password_checked and not is_requested else answered.signed_in_s

"""Decides which methods satisfy each `acr` value."""

from collections.abc import Mapping
from typing import Final

from frontends.oidc.options import IN_HARDWARE, OidcOptions, is_phishing_resistant
from watchword.methods import ALL, PASSKEY, methods_of

_NONE: Final[frozenset[str]] = frozenset()


def default_methods(acr: str) -> frozenset[str]:
    """Return the methods for a value that `acr_methods` doesn't list."""
    if not is_phishing_resistant(acr):
        return ALL
    return _NONE if acr.lower() == IN_HARDWARE else frozenset({PASSKEY})  # nothing proves where a passkey is stored


def methods_by_acr(options: OidcOptions, *, strict: bool) -> Mapping[str, frozenset[str]]:
    """Return the methods that satisfy each offered value.

    If `strict`, only a passkey is phishing-resistant, whatever `acr_methods` says.
    """
    listed = {acr: methods_of(names) for acr, names in options.acr_methods.items()}
    found = {acr: default_methods(acr) for acr in options.acr_values if acr not in listed} | listed
    if not strict:
        return found
    return {acr: methods & {PASSKEY} if is_phishing_resistant(acr) else methods for acr, methods in found.items()}

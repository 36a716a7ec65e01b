"""Decides which methods satisfy each `acr` value."""

from collections.abc import Mapping
from typing import Final

from frontends.oidc.options import IN_HARDWARE, OidcOptions, is_phishing_resistant
from frontends.sign_in.browser import WebSignIns
from watchword.methods import ALL, FALLBACKS, PASSKEY, methods_of

_NONE: Final[frozenset[str]] = frozenset()


def default_methods(acr: str, *, any_method: bool) -> frozenset[str]:
    """Return the methods for a value that `acr_methods` doesn't list. `any_method` is the acr_any_method setting."""
    if not is_phishing_resistant(acr):
        return ALL
    if any_method:
        return ALL - FALLBACKS
    return _NONE if acr.lower() == IN_HARDWARE else frozenset({PASSKEY})  # nothing proves where a passkey is stored


class AcrValues:
    def __init__(self, options: OidcOptions, sign_ins: WebSignIns) -> None:
        self._sign_ins = sign_ins
        self._listed = {acr: methods_of(names) for acr, names in options.acr_methods.items()}
        self._others = [acr for acr in options.acr_values if acr not in self._listed]

    async def methods(self, *, strict: bool) -> Mapping[str, frozenset[str]]:
        """Return the methods that satisfy each offered value. Raises WatchwordError.

        If `strict`, only a passkey is phishing-resistant, whatever was configured for earlier applications.
        """
        if strict:
            found = {acr: default_methods(acr, any_method=False) for acr in self._others} | self._listed
            return {acr: each & {PASSKEY} if is_phishing_resistant(acr) else each for acr, each in found.items()}
        any_method = any(map(is_phishing_resistant, self._others)) and await self._sign_ins.acr_any_method()
        return {acr: default_methods(acr, any_method=any_method) for acr in self._others} | self._listed

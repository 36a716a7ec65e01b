"""Chooses the method with which a sign-in begins if the front end names none."""

from typing import Final, NamedTuple

from cluster.state.challenges.records import PROOF_OF
from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.core.records import AccessContext
from cluster.state.core.store import SINGLE
from cluster.state.rules import devices, enforcement, requirements
from cluster.state.rules.records import Rule
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.attempts import refused_methods
from cluster.state.site.records import PLUGIN_ORIGINS
from cluster.state.users.records import NOBODY, USER_DETAILS, Method

# Methods that disturb nobody and cost nothing come first.
_ORDER: Final = (Method.OATH_TOKEN, Method.PASSKEY, Method.APP, Method.PHONE_CALL, Method.TEXT_MESSAGE)


class Screen(NamedTuple):
    """What a front end can do, as in BeginRequest."""

    shows_number: bool
    passkeys: bool = False


def first_method(
    reads: Reads, key: bytes, rule: Rule | None, place: AccessContext, screen: Screen, now_ms: int
) -> Method:
    """The user's default method, or another one if that can't be used. UNSPECIFIED stands for a code.

    Without a checked password, it doesn't matter whether the user has the method, so that a stranger learns nothing
    and rings no further phone. If no method can be used, the default stays, so that its refusal names the cause.
    """
    details = reads.read(USER_DETAILS, key) or NOBODY
    looks = place.password and command_version_of(reads) >= features.OWN_METHOD_FIRST
    if looks and screen.passkeys and _is_windows_logon(reads, place.key):
        screen = screen._replace(passkeys=details.method is Method.PASSKEY and _has_security_key(reads, key, rule))
    preferred = (working_factors.method_to_ask_first if screen.passkeys else working_factors.preferred_method)(
        reads, key, details
    )
    method = _allowed_instead(reads, key, preferred, rule, now_ms, passkeys=screen.passkeys)
    if not looks:
        return method
    usable = requirements.usable_methods(reads, rule, key, now_ms) - _find_impossible_methods(reads, screen)
    usable -= refused_methods(reads, key, now_ms)
    if PROOF_OF[method or Method.OATH_TOKEN] in usable:
        return method
    working = working_factors.selectable_methods(reads, key, now_ms)
    return next((each for each in _ORDER if each in working and PROOF_OF[each] in usable), method)


def _allowed_instead(
    reads: Reads, key: bytes, preferred: Method, rule: Rule | None, now_ms: int, *, passkeys: bool
) -> Method:
    """The preferred method, or if the access rule does not allow it, another that the user has and the rule allows."""
    if rule is None:
        return preferred
    allowed = set(filter(rule.allows, Proof)) - devices.refused_methods(reads, rule, key)
    if PROOF_OF[preferred or Method.OATH_TOKEN] in allowed:
        return preferred
    others = (working_factors.selectable_methods if passkeys else working_factors.working_methods)(reads, key, now_ms)
    return next((each for each in others if PROOF_OF[each] in allowed), preferred)


def _find_impossible_methods(reads: Reads, screen: Screen) -> set[Proof]:
    settings = reads.read(SETTINGS, SINGLE)
    lacks_number = not screen.shows_number and (settings is None or settings.app_number)
    methods = set() if screen.passkeys else {Proof.PASSKEY}
    return methods | {Proof.APP} if lacks_number else methods


def _is_windows_logon(reads: Reads, application: str) -> bool:
    origins = reads.read(PLUGIN_ORIGINS, application.encode())
    return origins is not None and bool(origins.computers)


def _has_security_key(reads: Reads, key: bytes, rule: Rule | None) -> bool:
    """The logon screen waits for an attached key, which a passkey that can be synchronized never is."""
    own = working_factors.active_passkeys(reads, key)
    return any(not (each.synced or each.syncable) and enforcement.counts_for(rule, each) for each in own)

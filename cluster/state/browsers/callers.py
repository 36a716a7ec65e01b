"""Decides which accepted factors are a caller's own, and which sessions of single sign-on it may have.

A front end's word about a password counts only at that front end. A session carries it to other applications, so the
role `frontend` is not enough for one.
"""

from collections.abc import Collection
from enum import Enum, auto
from typing import Final

from cluster.state.browsers.commands import RecheckSignIn
from cluster.state.core import features
from cluster.state.core.context import Context, Reads
from cluster.state.core.names import services_of
from cluster.state.core.records import Role
from cluster.state.core.store import SINGLE
from cluster.state.rules import enforcement
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in.records import PAGE_FACTORS, Attempt
from cluster.state.site.declarations import KINDS
from cluster.state.site.records import WEB_KINDS

_PAGES: Final = frozenset(KINDS[each].service for each in WEB_KINDS)


class SessionRight(Enum):
    """A session counts only for callers with the same right as the one that has opened it."""

    NONE = auto()
    UNTRUSTED = auto()  # any front end outside the site file, while the setting frontends_open_sessions is on
    TRUSTED = auto()
    UNCHECKED = auto()  # every front end had it in release 0.6.0; its sessions count for both of the above


def session_right(reads: Reads, client_short: str, roles: Collection[Role], service: str) -> SessionRight:
    """A client's right at an application of this service, which is empty for one outside the site file.

    The state doesn't parse that file, so the receiving node checks that the application has `single_sign_on`.
    """
    if own := services_of(client_short):
        return SessionRight.TRUSTED if service in _PAGES and service in own else SessionRight.NONE
    if Role.SESSIONS in roles and service in {"", *_PAGES}:
        return SessionRight.TRUSTED
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return SessionRight.UNTRUSTED if settings.frontends_open_sessions and not service else SessionRight.NONE


def right_at(reads: Reads, application: str, context: Context) -> SessionRight:
    if context.command_version < features.OWN_FACTORS:
        return SessionRight.UNCHECKED
    return session_right(reads, context.client_short, context.roles, context.service_of(application))


def is_own(attempt: Attempt, command: RecheckSignIn, context: Context) -> bool:
    """Whether the caller has made this attempt. On another machine, its service may share a process with others."""
    if attempt.application != command.application:
        return False
    if attempt.client == context.client_short or context.command_version < features.OWN_FACTORS:
        return True
    service = context.service_of(enforcement.place_of(command, context.access).key)
    return service in services_of(attempt.client) and service in services_of(context.client_short)


def counts_for_session(reads: Reads, user_id: str, attempt: Attempt, application: str, context: Context) -> bool:
    """Whether a factor of the caller's own was accepted for this very application, if the site file has that."""
    if not context.service_of(application) or context.command_version < features.OWN_FACTORS:
        return True
    return (attempt.at_ms, attempt.token_id, application) in (reads.read(PAGE_FACTORS, user_id.encode()) or ())

"""Refuses sign-ins that name no application, or an unknown one, once any application is restricted.

Restrictions are found by the application's name. So without this refusal, a front end that omits or mistypes the name
would admit the users whom the permitted groups or the rules keep out.
"""

from collections.abc import Iterable
from typing import Final

from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules import permitted
from cluster.state.rules.records import OWN_APPLICATIONS, Action, Exclusion

_NAME: Final = "unknown_application"


class UnknownApplication(Exclusion, frozen=True):
    """Excludes every user. Its `note` is the application's name as the rules see it, which may be empty."""


def exclusion_of(reads: Reads, index: RuleIndex, application: str, now_ms: int) -> UnknownApplication | None:
    """The refusal of all sign-ins to this application; None if it is known, or if nothing is restricted."""
    if not is_site_restricted(reads, index, now_ms) or is_known(reads, index, application):
        return None
    if not is_enforced(reads):
        return None
    return UnknownApplication(_NAME, action=Action.DENY, note=application)


def is_enforced(reads: Reads) -> bool:
    """Whether the data is of a release that refuses unknown applications."""
    return command_version_of(reads) >= features.KNOWN_APPLICATIONS


def is_known(reads: Reads, index: RuleIndex, application: str) -> bool:
    """Whether the site file or a rule has this name. A rule that only reports, or has ended, counts too."""
    if application in OWN_APPLICATIONS or application in index.applications.named:
        return True
    return application in permitted.permissions_by_application(reads) or permitted.is_of_site(reads, application)


def is_site_restricted(reads: Reads, index: RuleIndex, now_ms: int) -> bool:
    """`has_restriction` for the permitted groups that are in effect."""
    permissions = permitted.permissions_by_application(reads)
    return has_restriction(index, (name for name, permission in permissions.items() if permission.active), now_ms)


def has_restriction(index: RuleIndex, with_permitted_groups: Iterable[str], now_ms: int) -> bool:
    """Whether an application has permitted groups, or is named by a rule that is enforced.

    The portal and the console don't count, because no front end can be mistaken for them.
    """
    if any(name not in OWN_APPLICATIONS for name in with_permitted_groups):
        return True
    enforced = index.rules_unexpired_at(now_ms) & ~index.reporting
    return any(rules & enforced for name, rules in index.applications.named.items() if name not in OWN_APPLICATIONS)

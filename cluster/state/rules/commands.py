"""The commands of access rules, with the roles that may propose them."""

from cluster.state.clients.commands import UnderLease
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Role
from cluster.state.rules.records import Bindings, BoundGroup, GroupReport
from cluster.state.site.commands import ActivateSite, PutPart
from cluster.state.site.records import Parts


class PutRulesPart(PutPart, frozen=True):
    """Stores a part of a rule list, for ReplaceRules."""

    KIND = 330
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.NONE)


class ReplaceRules(Command, frozen=True):
    """Makes these rules the next revision after `replaces`. The fields are as in RuleList.

    `at_once`: the rules take effect even if their directory groups are not synchronized yet.
    """

    KIND = 331
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.NONE)
    ANSWER = answers.NUMBER  # the revision
    COST = 200
    replaces: int
    file: Parts
    rules: Parts
    at_once: bool = False


class RepeatAccess(Command, frozen=True):
    """Changes the rules, the site file and the bindings of group names together. `generated` is as in ActivateSite.

    Stored by 0.11.0: its `rejoin` has proposed this, and nothing does now.
    """

    KIND = 1101
    SINCE = 10
    ACCESS = allow(Role.OPERATOR)
    ANSWER = answers.NUMBER  # the revision of the rules
    COST = 400
    rules: ReplaceRules | None
    site: ActivateSite | None
    bindings: Bindings


class Assess(Command, frozen=True):
    """Asks what a user must do to sign in, and records the answer unless it is to give a second factor.

    challenges.proto describes the fields, in AssessRequest.
    """

    KIND = 332
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, Role.PROGRAM, key=True, effect=Effect.OWN_USE)  # keys: see features.ASSESSING_KEYS
    ANSWER = answers.optional(answers.pair(answers.NUMBER, answers.TEXT))  # a recorded Outcome, and its `token_id`
    COST = 3
    user_id: str
    application: str = ""
    address: str = ""
    other_names: tuple[str, ...] = ()
    needs_factor: bool = False
    can_forward: bool = False
    in_directory: bool = False
    forward_unknown: bool = False
    without_passkeys: bool = False
    only_by_rule: bool = False


class AssessAccount(Assess, frozen=True):
    """As Assess, for an account that the front end has looked up in the directory."""

    KIND = 500
    SINCE = 8
    ACCESS = Assess.ACCESS
    directory_id: str = ""


class PutMemberships(UnderLease, frozen=True):
    """Replaces the groups that some accounts have in this connector's directory: pairs of a name and its groups."""

    KIND = 333
    SINCE = 7
    ACCESS = allow(Role.CONNECTOR)
    COST = 100
    accounts: tuple[tuple[str, tuple[str, ...]], ...]


class ReportGroups(UnderLease, frozen=True):
    """Reports the groups whose members a connector has stored. Rules that were waiting for them take effect."""

    KIND = 334
    SINCE = 7
    ACCESS = allow(Role.CONNECTOR)
    COST = 100
    groups: tuple[GroupReport, ...]


class BindGroups(UnderLease, frozen=True):
    """Replaces the bindings of some groups of this connector's directory."""

    KIND = 955
    SINCE = 9
    ACCESS = allow(Role.CONNECTOR)
    COST = 100
    groups: tuple[BoundGroup, ...]


class RebindGroup(Command, frozen=True):
    """Asks a directory's connector to look a bound group up by its name again."""

    KIND = 956
    SINCE = 9
    ACCESS = allow(Role.OPERATOR, effect=Effect.NONE)
    COST = 20
    lease: str
    name: str


class ReadGroups(Command, frozen=True):
    """Asks the connectors to follow some groups for a while, for a review: pairs of a lease and a name."""

    KIND = 1130
    SINCE = 10
    ACCESS = ReplaceRules.ACCESS
    COST = 20
    groups: tuple[tuple[str, str], ...]


class PutGroupNames(UnderLease, frozen=True):
    """Replaces some parts of the list of all groups in this connector's directory: pairs of a number and its names."""

    KIND = 957
    SINCE = 9
    ACCESS = allow(Role.CONNECTOR)
    COST = 20
    parts: tuple[tuple[int, str], ...]
    is_complete: bool

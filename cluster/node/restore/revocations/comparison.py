"""Compares a later state with the restored one, and finds the revocations that it shows. It remembers nothing.

One comparison is made at two scales: of what a command has touched, and of every changed record.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Any, Final, NamedTuple

from cluster.node.restore.revocations import (
    of_access,
    of_credentials,
    of_deleted_users,
    of_new_users,
    of_one_time_codes,
    of_site_file,
    of_token_secrets,
    of_tokens,
    of_users,
)
from cluster.node.restore.revocations.matching import UserMatcher
from cluster.node.restore.revocations.model import Kind, Repeat, Revocation, Target
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core import features
from cluster.state.core.commands import Command
from cluster.state.core.context import Context, Reads, command_version_of
from cluster.state.core.names import client_name, client_prefix
from cluster.state.core.records import Role
from cluster.state.core.results import ChangeEvent, Event
from cluster.state.core.store import Table, Transaction
from cluster.state.rules.records import MEMBERSHIPS, RULE_LISTS
from cluster.state.sign_in.records import PINS
from cluster.state.site.records import MACHINES, PERMISSIONS, REVISIONS, SECRETS
from cluster.state.tokens.records import TOKENS
from cluster.state.users import ended_by_staff
from cluster.state.users.records import DELETED_USERS, FORMER_ACCOUNTS, FORMER_USERS, USERS

Shown = dict[Target, Revocation]

_SITE_TABLES: Final = (ROLES, API_KEYS, MACHINES, SECRETS, RULE_LISTS, PERMISSIONS, REVISIONS)
_FORMER_TABLES: Final[tuple[Table[Any], ...]] = (DELETED_USERS, FORMER_USERS, FORMER_ACCOUNTS)
_OTHER_TABLES: Final[tuple[Table[Any], ...]] = (*_SITE_TABLES, *_FORMER_TABLES, *of_token_secrets.TABLES)
_USER_TABLE_NAMES: Final = frozenset(table.name for table in of_users.TABLES)
_WATCHED_TABLE_NAMES: Final = _USER_TABLE_NAMES | {table.name for table in _OTHER_TABLES}
TOKEN_KINDS: Final = frozenset({Kind.TOKEN_DELETED, Kind.TOKEN_DISABLED, Kind.TOKEN_UNASSIGNED})
_ECHOED_KINDS: Final = frozenset({Kind.USER_DISABLED, Kind.GROUP_LEFT, Kind.VALUE_ENDED})
_ACCESS_KINDS: Final = frozenset({Kind.RULES_CHANGED, Kind.GROUPS_CHANGED})
# The events by which a caller makes a revocation of these kinds, even if another caller has made it already.
_CONFIRMED_BY: Final[Mapping[str, tuple[Kind, ...]]] = {
    "user_disabled": (Kind.USER_DISABLED,),
    "user_left": (Kind.USER_DISABLED,),
    "user_blocked": (Kind.USER_BLOCKED,),
    "user_deleted": (Kind.USER_DELETED,),
    "owned_user_erased": (Kind.USER_DELETED,),
    "phone_lost": (Kind.PHONE_LOST, Kind.PHONE_CHANGED, Kind.TOKEN_DELETED),
    "token_added": (Kind.USER_ENROLLED,),
    "token_confirmed": (Kind.USER_ENROLLED,),
    "token_assigned": (Kind.USER_ENROLLED, Kind.TOKEN_UNASSIGNED),
    "token_unassigned": (Kind.TOKEN_UNASSIGNED,),
    "token_disabled": (Kind.TOKEN_DISABLED,),
    "token_deleted": (Kind.TOKEN_DELETED,),
    "token_erased": (Kind.TOKEN_DELETED,),
    "client_revoked": (Kind.CLIENT_REVOKED,),
    "api_key_revoked": (Kind.API_KEY_REVOKED,),
}
# Likewise, those by which a caller lifts one.
_LIFTED_BY: Final[Mapping[str, Kind]] = {
    "user_restored": Kind.USER_DELETED,
    "user_enabled": Kind.USER_DISABLED,
    "user_unblocked": Kind.USER_BLOCKED,
    "token_enabled": Kind.TOKEN_DISABLED,
    "token_restored": Kind.TOKEN_DELETED,
}
_ERASURES: Final = frozenset({"user_forgotten", "owned_user_erased"})
_WATCHED_EVENTS: Final = frozenset({*_CONFIRMED_BY, *_LIFTED_BY, *_ERASURES, "user_added"})


@dataclass(slots=True)
class _Scope:
    """What is compared: users by their names in either state, tokens by either ID, and the keys of other tables by
    table name. `secrets` has the keys of the tables of token secrets.
    """

    users: set[str] = field(default_factory=set)
    former_names: set[str] = field(default_factory=set)
    token_ids: set[str] = field(default_factory=set)
    secrets: set[bytes] = field(default_factory=set)
    later_token_ids: set[str] = field(default_factory=set)  # of the tokens that may have these secrets
    keys: defaultdict[str, set[bytes]] = field(default_factory=lambda: defaultdict(set))


class CommandEffect(NamedTuple):
    """What the records that a command has touched show `before` and `after` it, and what its events add to that.

    Its caller has `confirmed` these kinds for these subjects, and `lifted` these targets, even if nothing has changed.
    No later state shows what was `erased`.
    """

    before: Shown
    after: Shown
    confirmed: set[tuple[Kind, str]]
    lifted: set[Target]
    erased: list[Revocation]


class Comparison:
    """Compares later states with one restored state."""

    def __init__(self, restored: State, now_ms: int, edit_site_file: of_site_file.SiteEditor) -> None:
        self._edit_site_file = edit_site_file
        self._secrets = of_token_secrets.SecretComparison(restored)
        self._matcher = UserMatcher(restored)
        self._restored = restored
        self._now_ms = now_ms

    def of_command(
        self, transaction: Transaction, command: Command, all_events: Iterable[Event]
    ) -> CommandEffect | None:
        """Compare what a command has touched, before and after it. None if that can't concern a revocation."""
        events = [event for event in all_events if event.kind in _WATCHED_EVENTS]
        if not events and not any(table in _WATCHED_TABLE_NAMES for table, _ in transaction.writes):
            return None
        earlier = transaction.without_changes()
        transaction = _with_endings(transaction, command)
        scope = _Scope()
        for table, key in transaction.writes:
            if table in _USER_TABLE_NAMES:
                scope.users.add(key.decode())
            elif table in _WATCHED_TABLE_NAMES:
                scope.keys[table].add(key)
            elif table == TOKENS.name:
                self._add_token(scope, (earlier, transaction), key.decode())
        self._add_former_users_and_secrets(scope, (earlier, transaction))
        scope.users.update(event.user_id for event in events if event.user_id)
        own_names = self._find_restored_names((earlier, transaction), scope.users)
        scope.users.update(own_names.values())

        confirmed: set[tuple[Kind, str]] = set()
        lifted: set[Target] = set()
        erased: list[Revocation] = []
        for event in events:
            name = own_names.get(event.user_id, event.user_id)
            subjects = [name, *self._widen_scope(scope, transaction, event, name)]
            confirmed.update((kind, subject) for kind in _CONFIRMED_BY.get(event.kind, ()) for subject in subjects)
            if event.kind in _LIFTED_BY:
                lifted.add(Target(_LIFTED_BY[event.kind], event.token_id or name))
            if event.kind in _ERASURES:
                erased += of_users.list_forgotten(self._matcher, earlier, transaction, event.user_id)
        before = self._compare(earlier, scope)
        after = self._compare(transaction, scope)
        after |= _find_echoes_of_deletions(
            before, after, [each.user_id for each in events if each.kind == "user_added"]
        )
        if cause := _describe_cause(transaction, events):
            after = {target: replace(revocation, **cause) for target, revocation in after.items()}
            erased = [replace(revocation, **cause) for revocation in erased]
        return CommandEffect(before, after, confirmed, lifted, erased)

    def _add_token(self, scope: _Scope, states: Iterable[Reads], token_id: str) -> list[str]:
        """Add the secret of a later token, and return its subject."""
        scope.later_token_ids.add(token_id)
        tokens = (later.read(TOKENS, token_id.encode()) for later in states)
        keys = {key for token in tokens if token for key in of_token_secrets.list_keys(token)}
        scope.secrets.update(keys)
        return [of_token_secrets.subject_of(key) for key in keys]

    def _add_former_users_and_secrets(self, scope: _Scope, states: Collection[Reads]) -> None:
        """Add what the scope's keys of these tables stand for."""
        scope.former_names.update(key.decode() for key in scope.keys[FORMER_USERS.name])
        for reads in states:
            deleted = (reads.read(DELETED_USERS, key) for key in scope.keys[DELETED_USERS.name])
            accounts = (reads.read(FORMER_ACCOUNTS, key) for key in scope.keys[FORMER_ACCOUNTS.name])
            scope.former_names.update(record.user_id for record in (*deleted, *accounts) if record)
        for secret_table in of_token_secrets.TABLES:
            scope.secrets.update(scope.keys[secret_table.name])

    def _find_restored_names(self, states: Iterable[Reads], names: Collection[str]) -> dict[str, str]:
        """The restored names of the users who have these names in any of the later states."""
        matches = ((name, self._matcher.match(later, name)) for later in states for name in names)
        return {name: match.name for name, match in matches if match is not None}

    def _widen_scope(self, scope: _Scope, transaction: Transaction, event: Event, name: str) -> list[str]:
        """Add the tokens and credentials that an event concerns, and return their names. `name` is its user's."""
        subject = event.subject if isinstance(event, ChangeEvent) else ""
        if event.kind == "client_revoked":
            identity = client_prefix(self._restored.identity.cluster_id) + subject
            scope.keys[ROLES.name].add(identity.encode())
            return [client_name(identity)]
        if event.kind == "api_key_revoked":
            key_name = subject.split("/")[1]
            scope.keys[API_KEYS.name].add(key_name.encode())
            return [key_name]
        token_ids = [event.token_id] if event.token_id else []
        if event.kind == "phone_lost":
            token_ids += of_tokens.list_token_ids(self._restored, name)
        elif event.kind == "token_deleted":
            token_ids += of_tokens.list_revoked_copies(self._restored, transaction, name, event.token_id)
        secrets = []
        if event.token_id:
            states = (transaction.without_changes(), transaction)
            secrets = self._add_token(scope, states, event.token_id)
            tokens = filter(None, (later.read(TOKENS, event.token_id.encode()) for later in states))
            token_ids += filter(None, (of_tokens.find_successor(self._restored, token) for token in tokens))
        scope.token_ids.update(token_ids)
        return [*token_ids, *secrets]

    def _compare(self, later: Reads, scope: _Scope) -> Shown:
        restored = self._restored
        found = [*of_users.compare_users(self._matcher, later, scope.users, self._now_ms)]
        names = scope.users | scope.former_names
        for name in names:
            found += of_new_users.compare_new_user(self._matcher, later, name, self._now_ms)
        token_ids = set(scope.token_ids)
        for key in of_deleted_users.find_kept(restored, later, names):
            found += of_deleted_users.compare_kept_user(restored, later, key, self._now_ms)
            token_ids.update(of_deleted_users.list_kept_token_ids(restored, later, key))
        for token_id in token_ids:
            found += of_tokens.compare_token(self._matcher, later, token_id)
        found += self._secrets.compare(later, scope.secrets, scope.later_token_ids)
        for key in scope.keys[ROLES.name]:
            found += of_credentials.compare_client(restored, later, key)
        for key in scope.keys[API_KEYS.name]:
            found += of_credentials.compare_api_key(restored, later, key, self._now_ms)
        for key in scope.keys[MACHINES.name]:
            found += of_credentials.compare_machine(restored, later, key)
        if scope.keys[SECRETS.name] or scope.keys[REVISIONS.name]:
            found += of_site_file.compare_site_file(restored, later, self._edit_site_file)
            moved = of_site_file.find_moved_secrets(restored, later)
            for key in scope.keys[SECRETS.name] | moved.keys():
                found += of_credentials.compare_secret(restored, later, key, moved.get(key, key))
        if scope.keys[RULE_LISTS.name]:
            found += of_access.compare_rules(self._matcher, later)
        if scope.keys[PERMISSIONS.name]:
            found += of_access.compare_permitted_groups(restored, later)
        return {revocation.target: revocation for revocation in found}

    def of_whole_state(self, later: State, known: Iterable[Target]) -> Shown:
        """Compare every changed record, and the subjects of the `known` revocations."""
        restored = self._restored
        scope = _Scope()
        for table in of_users.TABLES:
            scope.users.update(key.decode() for key in restored.list_changed_keys(later, table))
        for other_table in _OTHER_TABLES:
            scope.keys[other_table.name] = restored.list_changed_keys(later, other_table)
        self._add_former_users_and_secrets(scope, (restored, later))
        for key in restored.list_changed_keys(later, TOKENS):
            own = restored.read(TOKENS, key)
            other = later.read(TOKENS, key)
            scope.later_token_ids.add(key.decode())
            # Most have only been used.
            if own and not (other and (own.status, own.user_id) == (other.status, other.user_id)):
                scope.token_ids.add(key.decode())
                scope.users.update([own.user_id] if own.user_id else [])
        scope.token_ids.update(target.subject for target in known if target.kind in TOKEN_KINDS)
        shown = self._compare(later, scope)

        missing = [
            target.subject for target, each in shown.items() if target.kind is Kind.USER_DELETED and each.has_subject
        ]
        found = [*of_users.compare_deleted_users(restored, later, missing, self._now_ms)]
        found += of_users.compare_former_users(restored, later, scope.keys[FORMER_USERS.name])
        found += of_one_time_codes.compare_codes(restored, later)
        if later_names := self._pair_accounts(later, without=missing):
            groups = of_access.find_followed_groups(restored, later).shared
            for revocation in of_access.compare_memberships(restored, later, later_names, groups):
                found.append(replace(revocation, is_routine=not self._matcher.has_user(revocation.user)))
        return shown | {revocation.target: revocation for revocation in found}

    def _pair_accounts(self, later: State, without: Collection[str] = ()) -> dict[str, str]:
        """The later name of each account whose directory groups may differ, by its restored name."""
        names = [key.decode() for key in self._restored.list_changed_keys(later, MEMBERSHIPS)]
        pairs = {name: name for name in names}
        for later_name in [*names, *(key.decode() for key in self._restored.list_changed_keys(later, USERS) if names)]:
            match = self._matcher.match(later, later_name)
            if match is not None and match.is_same:
                pairs[match.name] = later_name
        for name in without:
            pairs.pop(name, None)
        return pairs

    def is_newer_here(self, revocation: Revocation, parted_ms: int) -> bool:
        """Whether the later history lacks something only because the restored one has made it after they parted."""
        key = revocation.subject.encode()
        if revocation.kind in {Kind.USER_DELETED, Kind.USER_FORGOTTEN}:
            user = self._restored.read(USERS, key)
            former = self._restored.read(FORMER_USERS, key)
            return (user.created_ms if user else former.deleted_ms if former else 0) > parted_ms
        if revocation.kind in TOKEN_KINDS and (token := of_tokens.read_token(self._restored, revocation.subject)):
            return token.created_ms > parted_ms
        if revocation.kind is Kind.MACHINE_REMOVED and (machine := self._restored.read(MACHINES, key)):
            return machine.enrolled_ms > parted_ms
        if revocation.kind is Kind.PIN_CHANGED and revocation.version is None:
            return (pin := self._restored.read(PINS, key)) is not None and pin.changed_ms > parted_ms
        return False

    def complete(self, found: list[Revocation], last: State) -> list[Revocation]:
        """Add what only the last state can tell about these revocations."""
        carried = of_site_file.list_carried_secrets(self._restored, last)
        found = [each for each in found if each.kind is not Kind.SECRET_CHANGED or each.subject not in carried]
        return [of_credentials.check_uses(self._restored, last, each) for each in self._with_new_groups(found, last)]

    def _with_new_groups(self, found: list[Revocation], last: State) -> Iterator[Revocation]:
        """Let the later rules and permitted groups bring the members of their groups along."""
        new_groups = None
        for revocation in found:
            if revocation.kind not in _ACCESS_KINDS:
                yield revocation
                continue
            if new_groups is None:
                groups = of_access.find_followed_groups(self._restored, last).new
                new_groups = of_access.read_new_groups(self._restored, last, self._pair_accounts(last), groups)
            yield replace(revocation, repeat=partial(_repeat_in_order, new_groups.write, revocation.repeat))


def _with_endings(transaction: Transaction, command: Command) -> Transaction:
    """A copy of a handler's transaction with the records that `ended_by_staff` will add to it."""
    if command_version_of(transaction) < features.ENDED_BY_STAFF:
        return transaction
    complete = transaction.without_changes()
    complete.writes.update(transaction.writes)
    ended_by_staff.follow(complete, command)
    return complete


def _find_echoes_of_deletions(before: Shown, after: Shown, new_names: Collection[str]) -> Shown:
    """An import adds a deleted user as disabled, and without the former groups. Only the deletion counts for that."""
    deleted = {target.subject for target in before if target.kind is Kind.USER_DELETED}
    added = (each for target, each in after.items() if target.kind in _ECHOED_KINDS and target not in before)
    return {
        each.target: replace(each, repeat=_do_nothing, restrict=None, is_routine=True)
        for each in added
        if each.subject in deleted and each.subject in new_names
    }


def _do_nothing(_transaction: Transaction, _context: Context) -> None:
    pass


def _describe_cause(later: Reads, events: list[Event]) -> dict[str, Any]:
    """The fields of a revocation that only its command can tell."""
    cause = {}
    if any(event.kind == "phone_lost" for event in events):
        cause["is_loss"] = True
    client = later.read(ROLES, events[0].client.encode()) if events else None
    if client is not None and Role.OWNER in client.roles:
        cause["is_by_program"] = True
    return cause


def _repeat_in_order(first: Repeat, second: Repeat, transaction: Transaction, context: Context) -> None:
    first(transaction, context)
    second(transaction, context)


def has_gone_with_subject(revocation: Revocation, shown: Shown) -> bool:
    """Whether a state can't show a revocation any longer, because its user or token was deleted."""
    if revocation.kind is Kind.USER_DELETED:
        return False
    if revocation.kind in TOKEN_KINDS:
        return revocation.kind is not Kind.TOKEN_DELETED and Target(Kind.TOKEN_DELETED, revocation.subject) in shown
    return Target(Kind.USER_DELETED, revocation.user) in shown

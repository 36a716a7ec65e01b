"""Finds what was revoked in the replaced cluster after the two sides parted, and is valid in the new one. It is pure.

It compares the two states, so it needs no audit trail. What the new cluster has created since is left out. What it has
allowed again since, such as a user who was enabled there, is listed, and so the administrator decides.
These are the changes that can be explained, and mostly repeated. `differences` adds all others.
"""

from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import site_file
from cluster.state.api_keys.records import API_KEYS
from cluster.state.apply import State
from cluster.state.clients.records import ROLES
from cluster.state.core.names import client_name
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role as StaffRole
from cluster.state.core.store import SINGLE
from cluster.state.members.foreign_entries import FOREIGN_ENTRIES, foreign_entry
from cluster.state.members.origins import key_of, origins_of
from cluster.state.members.records import FAILOVER
from cluster.state.site.records import HEAD, MACHINES, REVISIONS, SECRETS, Revision
from cluster.state.site.revisions import head_of
from cluster.state.staff.records import STAFF
from cluster.state.staff.scopes import protected_groups
from cluster.state.tokens import restorable_tokens
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users.records import BLOCKS, DELETED_USERS, NOBODY, RESTORABLE_TOKENS, USER_DETAILS, USERS
from tools.restore import access
from watchword.internal_client import InternalClient
from watchword.v1.administration_pb2 import Role
from watchword.v1.settings_pb2 import Settings

RepeatingCall = Callable[[InternalClient], Awaitable[Any]]
BLOCK_S_MIN: Final = 60


@dataclass(frozen=True, slots=True)
class Revocation:
    """A change on the old side that the new cluster lacks.

    `repeat` makes the same change, and is None if an administrator must merge it. `file` is a file's name with the old
    side's contents. `gains` says that somebody gets more access by the change; for a `AccessRepetition`, only the
    review can tell.
    """

    kind: str
    subject: str
    text: str
    repeat: RepeatingCall | access.AccessRepetition | None = None
    file: tuple[str, bytes] | None = None
    gains: bool = False
    # Only for the other differences: whom one concerns, and whether it is a user or a device that was added.
    user: str = ""
    is_addition: bool = False
    places: tuple[str, ...] = ()  # its differing fields, as TABLE.FIELD


@dataclass(frozen=True, slots=True)
class _Sides:
    """The replaced cluster and the new one, which had the same history up to `parted_ms`."""

    old: State
    new: State
    parted_ms: int
    now_ms: int


def last_shared_ms(old: State, new: State) -> int:
    """Return the last moment that both sides have in common.

    If the old side was reverted to snapshots and the new one went on with the folder, they parted at the snapshots.
    """
    recovered_ms = _find_last_recovered_ms(old, new)
    foreign = foreign_entry(old)
    if foreign is None or new.read(FOREIGN_ENTRIES, key_of(old.identity.incarnation_counter)) is not None:
        return recovered_ms
    return min(recovered_ms, foreign.parted_ms)


def _find_last_recovered_ms(old: State, new: State) -> int:
    """Return the last moment that both sides have in common, as far as their failovers or the restore say."""
    new_failover = new.read(FAILOVER, SINGLE)
    old_failover = old.read(FAILOVER, SINGLE)
    if new_failover is None:
        restored = origins_of(new).get(new.identity.incarnation_counter)
        return restored.last_ms if restored else old.position.stamp_ms
    if old_failover is not None and old_failover.from_incarnation == new_failover.from_incarnation:
        return min(new_failover.last_ms, old_failover.last_ms)  # both sides have failed over from one cluster
    return new_failover.last_ms


def find_revocations(old: State, new: State, now_ms: int, parted: int | None = None) -> list[Revocation]:
    sides = _Sides(old, new, parted or last_shared_ms(old, new), now_ms)
    finders = (
        _compare_users,
        _compare_tokens,
        _compare_restorable_tokens,
        _compare_staff,
        _compare_protected_groups,
        _compare_clients,
        _compare_machines,
        _compare_secrets,
        _compare_access,
    )
    return [revocation for find in finders for revocation in find(sides)]


def _compare_users(sides: _Sides) -> Iterator[Revocation]:
    old = sides.old
    new = sides.new
    for key in new.keys(USERS):
        user = new.read(USERS, key)
        old_user = old.read(USERS, key)
        name = key.decode()
        if user is None or not user.enabled or (old_user is None and user.created_ms > sides.parted_ms):
            continue
        disable = partial(InternalClient.disable_user, user_id=name)
        if old_user is None:
            yield Revocation("user_deleted", name, f"the user {name} was deleted or renamed (to be disabled)", disable)
            continue
        if not old_user.enabled:
            yield Revocation("user_disabled", name, f"the user {name} was disabled", disable)
        old_block = old.read(BLOCKS, key)
        new_block = new.read(BLOCKS, key)
        blocked_until_ms = new_block.until_ms if new_block else 0
        if old_block and old_block.until_ms > max(sides.now_ms, blocked_until_ms):
            left_s = -(-(old_block.until_ms - sides.now_ms) // 1000)  # rounded up
            seconds = max(BLOCK_S_MIN, left_s)
            repeat = partial(InternalClient.block_user, user_id=name, reason=old_block.reason, seconds=seconds)
            yield Revocation("user_blocked", name, f"the user {name} was blocked", repeat)
        if old.read_packed(USER_DETAILS, key) != new.read_packed(USER_DETAILS, key):
            yield from _compare_phones(sides, key, user.token_ids)
            yield from _compare_groups(sides, key)


def _compare_groups(sides: _Sides, key: bytes) -> Iterator[Revocation]:
    """Compare a user's groups. Memberships have no date, so an operator must decide which side has changed one."""
    old_groups = set((sides.old.read(USER_DETAILS, key) or NOBODY).added_groups)
    new_groups = set((sides.new.read(USER_DETAILS, key) or NOBODY).added_groups)
    name = key.decode()
    if only_there := "; ".join(sorted(old_groups - new_groups)):  # a group can also deny or protect its members
        yield Revocation("group_joined", name, f"{name} is in {only_there} only on the old side")
    if only_here := "; ".join(sorted(new_groups - old_groups)):
        yield Revocation("group_left", name, f"{name} is in {only_here}, but not on the old side")


def _compare_phones(sides: _Sides, key: bytes, token_ids: tuple[str, ...]) -> Iterator[Revocation]:
    old_details = sides.old.read(USER_DETAILS, key) or NOBODY
    new_details = sides.new.read(USER_DETAILS, key) or NOBODY
    name = key.decode()
    end_ms = sides.old.position.stamp_ms
    numbers = {"phone": new_details.phone, "backup_phone": new_details.backup_phone}
    usable = {field: number for field, number in numbers.items() if number and not new_details.is_barred(number)}
    if lost := {field for field, number in usable.items() if old_details.is_barred(number)}:
        repeat = partial(InternalClient.report_lost, user_id=name, keep=(*token_ids, *sorted(numbers.keys() - lost)))
        yield Revocation("phone_lost", name, f"a phone of {name} was reported lost", repeat)
    elif set(usable.values()) - set(old_details.phones):
        yield Revocation("phone_changed", name, f"{name} has a phone number that is missing on the old side")
    elif set(new_details.phones_at(end_ms)) - {*new_details.phones, *old_details.phones_at(end_ms)}:
        yield Revocation("phone_changed", name, f"a former phone number of {name} is in use, but not on the old side")


def _compare_tokens(sides: _Sides) -> Iterator[Revocation]:
    """Compare the assigned devices.

    A device that the old side keeps with a deleted user is at most disabled, since it could be restored there.
    """
    deleted = (sides.old.read(DELETED_USERS, key) for key in sides.old.keys(DELETED_USERS))
    restorable = {device.token_id for user in deleted if user for device in user.devices}
    for key in sides.new.keys(TOKENS):
        token = sides.new.read(TOKENS, key)
        old_token = sides.old.read(TOKENS, key)
        token_id = key.decode()
        if token is None or not token.user_id or token.status is TokenStatus.DISABLED:
            continue
        what = f"the device {token_id} of {token.user_id}"
        old_side_has_user = sides.old.read_packed(USERS, token.user_id.encode()) is not None  # else the user is listed
        if old_token is None and token_id in restorable:
            if old_side_has_user:
                text = f"{what} was deleted with its user (to be disabled)"
                yield Revocation(
                    "token_deleted", token_id, text, partial(InternalClient.disable_token, token_id=token_id)
                )
        elif old_token is None and token.created_ms <= sides.parted_ms:
            erase = partial(InternalClient.delete_token, token_id=token_id, final=True)
            yield Revocation("token_deleted", token_id, f"{what} was removed", erase)
        elif old_token is not None and old_token.status is TokenStatus.DISABLED:
            repeat = partial(InternalClient.disable_token, token_id=token_id)
            yield Revocation("token_disabled", token_id, f"{what} was disabled", repeat)
        elif old_token is not None and token.serial and old_token.user_id != token.user_id and old_side_has_user:
            unassign = partial(InternalClient.unassign_token, serial=token.serial)
            yield Revocation("token_unassigned", token_id, f"{what} is not that user's on the old side", unassign)


def _compare_restorable_tokens(sides: _Sides) -> Iterator[Revocation]:
    """Find the deleted devices that the new side could restore, but that may have been lost on the old side."""
    for key in sides.new.keys(RESTORABLE_TOKENS):
        kept = sides.new.read(RESTORABLE_TOKENS, key)
        if kept is None or kept.token.created_ms > sides.parted_ms:
            continue
        old_token = sides.old.read(TOKENS, kept.token_id.encode())
        if old_token is None and (kept_there := restorable_tokens.find(sides.old, kept.token_id)):
            old_token = kept_there.token
        is_disabled_there = old_token is not None and old_token.status is TokenStatus.DISABLED
        if old_token is None or (is_disabled_there and kept.token.status is TokenStatus.ACTIVE):
            text = f"the deleted device {kept.token_id} was removed or disabled (to be erased)"
            erase = partial(InternalClient.delete_token, token_id=kept.token_id, final=True)
            yield Revocation("token_deleted", kept.token_id, text, erase)


def _compare_staff(sides: _Sides) -> Iterator[Revocation]:
    """Compare the roles in the console, with their scopes."""
    for key in sides.new.keys(STAFF):
        staff = sides.new.read(STAFF, key)
        old_staff = sides.old.read(STAFF, key)
        name = key.decode()
        if staff is None or staff.since_ms > sides.parted_ms:
            continue
        role = Role.Value(f"ROLE_{old_staff.role.name if old_staff else 'UNSPECIFIED'}")
        repeat = partial(
            InternalClient.set_user_role, user_id=name, role=role, scope=old_staff.scope if old_staff else ()
        )
        if old_staff is None or old_staff.role != staff.role:
            what = f"changed to {old_staff.role}" if old_staff else "removed"
            text = f"the role {staff.role} of {name} was {what}"
            gains = old_staff is not None and staff.role is not StaffRole.OPERATOR
            yield Revocation("role_removed", name, text, repeat, gains=gains)
        elif old_staff.scope and not (staff.scope and set(staff.scope) <= set(old_staff.scope)):
            text = f"the helpdesk {name} was limited to {'; '.join(old_staff.scope)}"
            gains = bool(staff.scope) and not set(old_staff.scope) <= set(staff.scope)
            yield Revocation("scope_limited", name, text, repeat, gains=gains)


def _compare_protected_groups(sides: _Sides) -> Iterator[Revocation]:
    new_groups = protected_groups(sides.new)
    old_groups = protected_groups(sides.old)
    if missing := "; ".join(str(each) for each in old_groups if each not in new_groups):
        both = Settings(protected_groups="; ".join(filter(None, (sides.new.settings.protected_groups, missing))))
        text = f"these groups are protected only on the old side: {missing}"
        yield Revocation("groups_protected", "protected_groups", text, lambda client: client.set_settings(both))


def _compare_clients(sides: _Sides) -> Iterator[Revocation]:
    """Compare the certificates and API keys. Their roles and scopes change only by revoking them."""
    old = sides.old
    new = sides.new
    for key in new.keys(ROLES):
        client = new.read(ROLES, key)
        old_client = old.read(ROLES, key)
        name = client_name(key.decode())
        if (
            client
            and old_client
            and old_client.revoked_ms
            and not client.revoked_ms
            and old_client.created_ms == client.created_ms
        ):
            repeat = partial(InternalClient.revoke_client, name=name)
            yield Revocation("client_revoked", name, f"the certificate {name} was revoked", repeat)
    for key in new.keys(API_KEYS):
        api_key = new.read(API_KEYS, key)
        old_key = old.read(API_KEYS, key)
        name = key.decode()
        is_shared = api_key is not None and api_key.is_valid(sides.now_ms) and api_key.created_ms <= sides.parted_ms
        if api_key and old_key and is_shared and (old_key.revoked_ms or old_key.digest != api_key.digest):
            repeat = partial(InternalClient.revoke_api_key, name=name)
            yield Revocation("api_key_revoked", name, f"the API key {name} was revoked", repeat)


def _compare_machines(sides: _Sides) -> Iterator[Revocation]:
    """Compare the machines and the services that they may run.

    A machine may have taken over a service since the failover, and repeating must never stop that service.
    """
    is_changed_here = head_of(sides.new).changed_ms > sides.parted_ms
    is_changed_there = head_of(sides.old).changed_ms > sides.parted_ms
    for key in sides.new.keys(MACHINES):
        machine = sides.new.read(MACHINES, key)
        old_machine = sides.old.read(MACHINES, key)
        name = key.decode()
        if machine is None:
            continue
        # Enrolling a machine again ends its earlier certificates, as removing it does.
        if machine.enrolled_ms <= sides.parted_ms and (
            old_machine is None or old_machine.enrolled_ms > machine.enrolled_ms
        ):
            text = f"the machine {name} was {'enrolled again (to be removed)' if old_machine else 'removed'}"
            yield Revocation("machine_removed", name, text, partial(InternalClient.remove_machine, name=name))
        elif old_machine and (withdrawn := [each for each in machine.services if each not in old_machine.services]):
            if is_changed_here and not is_changed_there:
                continue
            kept = [each for each in machine.services if each in old_machine.services]
            text = f"the machine {name} may not run {', '.join(withdrawn)} on the old side"
            repeat = None if is_changed_here else partial(InternalClient.set_machine, name=name, services=kept)
            yield Revocation("services_withdrawn", name, text, repeat)


def _compare_secrets(sides: _Sides) -> Iterator[Revocation]:
    for key in sides.new.keys(SECRETS):
        secret = sides.new.read(SECRETS, key)
        old_secret = sides.old.read(SECRETS, key)
        name = key.decode()
        if secret is None or old_secret is None or old_secret.parts == secret.parts:
            continue
        if secret.set_ms <= sides.parted_ms:
            value = content_of(sides.old, old_secret.parts)
            repeat = partial(InternalClient.set_secret, name=name, value=value, replaces=secret.version)
            yield Revocation("secret_changed", name, f"the secret {name} was changed", repeat)
        elif old_secret.set_ms > sides.parted_ms:
            yield Revocation("secret_changed", name, f"the secret {name} was changed on both sides")


def _compare_access(sides: _Sides) -> Iterator[Revocation]:
    """Compare the rules, the permitted groups and their bindings, and then the rest of the site file."""
    old = sides.old
    new = sides.new
    is_changed_there = access.last_access_change_ms(old) > sides.parted_ms
    is_changed_here = access.last_access_change_ms(new) > sides.parted_ms
    old_access = access.find_old_access(old, new, sides.now_ms)
    site = site_file(new)
    if old_access and (is_changed_there or not is_changed_here):
        repeat = None if is_changed_here else access.plan_repetition(old_access, new)
        if repeat and repeat.site:
            site = repeat.site
        text = old_access.text
        if is_changed_here:
            text += ", but the new cluster has changed its own rules or groups too"
        if old_access.rules is None:
            yield Revocation("groups_changed", "permitted_groups", text, repeat)
        else:
            yield Revocation("rules_changed", "rules", text, repeat, ("rules.toml", old_access.rules))
    new_revision = _latest_site_revision(new)
    old_revision = _latest_site_revision(old)
    if not (new_revision and old_revision):
        return
    is_changed_only_here = old_revision.at_ms <= sides.parted_ms < new_revision.at_ms
    # The old side may have removed an application.
    if not is_changed_only_here and _site_files_differ(site, site_file(old)):
        yield Revocation("site_changed", "site", "the site file was changed", None, ("site.toml", site_file(old)))


def _site_files_differ(one: bytes, other: bytes) -> bool:
    """Whether two site files differ in more than their layout."""
    return one != other and tables_in(one) != tables_in(other)


def _latest_site_revision(state: State) -> Revision | None:
    head = state.read(HEAD, SINGLE)
    return state.read(REVISIONS, head.revision.to_bytes(8, "big")) if head else None

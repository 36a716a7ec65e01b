"""The part of a token import that concerns users: adding them, and giving them their PINs and phone numbers.

It never replaces a PIN or a phone number that a user already has in the cluster.
"""

import asyncio
import secrets
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter
from shlex import quote
from typing import Final, Protocol

from connectors.imports.batching import CHANGED_MAX, call_for_each, with_retries
from connectors.imports.errors import Problem
from connectors.imports.plan import Plan, Report
from connectors.imports.revival import Revival, command_to_revive
from connectors.imports.tokens.model import FoundPhone, FoundToken
from connectors.pace import Pace, Status
from factors import pin as pins
from watchword.errors import NotFound, WatchwordError
from watchword.names import normalised_name
from watchword.people_calls import CHANGES_MAX, PlannedChange
from watchword.v1.administration_pb2 import GetUserResponse, User
from watchword.v1.codes_pb2 import PinHash
from watchword.v1.people_pb2 import METHOD_TEXT_MESSAGE, PersonChange
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

NO_SUCH_USER: Final = "its user does not exist; add the user or use --create-users"
ADDED_DISABLED: Final = "this user was deleted or renamed, and is added as disabled"
PHONE_ENDED: Final = "not imported, because this phone number was taken from the user here"
PIN_ENDED: Final = "its PIN is not imported, because the user's PIN was removed here"
OTHER_PHONE: Final = "not imported, since these users have another phone number here"
PINS_UNUSED: Final = (
    "this cluster does not ask for PINs, so users will sign in with the code alone; "
    "to keep the PINs in use, run `watchword settings set oath_pin required`"
)
PINS_UNSEEN: Final = (
    "PINs here have 4 to 16 digits, and a hash does not show whether a PIN is empty or has letters; "
    "send such users a link to choose a new one with `watchword user enroll`"
)
SEVERAL_PINS: Final = "a user has one PIN here, so these users keep the PIN of the token that they used last"
TEXTS_NOT_ALLOWED: Final = (
    "these users get their phone number, but keep their default method; "
    "allow text messages with `watchword user set USER --allow text`"
)


class OwnerCalls(Status, Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def get_user(self, user_id: str) -> GetUserResponse: ...

    async def put_people(
        self, changes: Sequence[PersonChange], *, request_id: str, is_import: bool, revive: bool
    ) -> Sequence[WatchwordError | None]: ...

    async def plan_people(
        self, changes: Sequence[PersonChange], *, is_import: bool, revive: bool
    ) -> Sequence[PlannedChange]: ...

    async def import_pin(self, user_id: str, hashed: PinHash, *, request_id: str) -> None: ...


@dataclass(slots=True)
class _Owner:
    """What a file has for one user."""

    name: str
    tokens: list[FoundToken] = field(default_factory=list)
    phones: list[FoundPhone] = field(default_factory=list)

    @property
    def with_pins(self) -> list[FoundToken | FoundPhone]:
        """The entries that have a PIN. The first is the token that was used last."""
        tokens = sorted(self.tokens, key=attrgetter("used_s"), reverse=True)
        entries: list[FoundToken | FoundPhone] = [*tokens, *self.phones]
        return [each for each in entries if each.pin is not None]


class Owners:
    """Plans and makes the changes to users. `failed` collects the lines that the cluster refuses during the import."""

    def __init__(
        self, phones: Sequence[FoundPhone], plan: Plan, report: Report, *, create: bool, revival: Revival
    ) -> None:
        self.create = create
        self.failed: set[int] = set()
        self.refused: set[int] = set()  # the lines whose users the cluster would refuse
        self.skipped = 0  # entries with a phone number that staff have taken from its user
        self._revival = revival
        self._phones = phones
        self._plan = plan
        self._report = report
        self._changes: list[tuple[int, PersonChange]] = []
        self._pins: list[tuple[int, str, PinHash | str]] = []

    async def check(self, cluster: OwnerCalls, tokens: Sequence[FoundToken], settings: Settings) -> int:
        """Add to the plan what happens to the users of these tokens. Returns the number of wrong phone entries."""
        owners: dict[str, _Owner] = {}
        for token in (token for token in tokens if token.user):
            owners.setdefault(normalised_name(token.user), _Owner(token.user)).tokens.append(token)
        for phone in self._phones:
            owners.setdefault(normalised_name(phone.user), _Owner(phone.user)).phones.append(phone)
        concerned = [each for each in owners.values() if self.create or each.phones or each.with_pins]

        async def look_up(owner: _Owner) -> User:
            return (await with_retries(partial(cluster.get_user, owner.name))).user

        wrong = 0
        found: list[tuple[_Owner, User | None]] = []
        async for owner, user in call_for_each(cluster, concerned, look_up):
            if isinstance(user, User):
                found += [(owner, user)] if owner.phones or owner.with_pins else []
                continue
            if self.create and isinstance(user, NotFound):
                found.append((owner, None))
                continue
            for phone in owner.phones:
                self._report(
                    Problem(phone.line, NO_SUCH_USER if isinstance(user, NotFound) else _describe_refusal(user))
                )
                wrong += 1
        await self._plan_users(cluster, found)
        wrong += sum(phone.line in self.refused for phone in self._phones)
        if any(isinstance(pin, PinHash) for _, _, pin in self._pins):
            self._plan.notes.append(PINS_UNSEEN)
        if self._pins and settings.oath_pin != OATH_PIN_REQUIRED:
            self._plan.warn_of_file(PINS_UNUSED)
        return wrong

    async def _plan_users(self, cluster: OwnerCalls, found: Sequence[tuple[_Owner, User | None]]) -> None:
        """Ask the cluster what it would leave out for each user, and add the rest to the plan."""

        async def ask(changes: Sequence[PersonChange], revive: bool) -> Sequence[PlannedChange]:
            return await with_retries(partial(cluster.plan_people, changes, is_import=True, revive=revive))

        pace = Pace(cluster)
        for first in range(0, len(found), CHANGES_MAX):
            begun_s = time.monotonic()
            batch = found[first : first + CHANGES_MAX]
            changes = [_change_with_phone(owner, user) for owner, user in batch]
            answers = await self._revival.send_changes(changes, ask)
            for (owner, user), change, planned in zip(batch, changes, answers, strict=True):
                if planned.error is not None and (user is None or change.HasField("person")):
                    self._refuse(owner, planned.error, with_tokens=user is None)
                else:
                    self._plan_user(owner, user, change, planned)
                if user is not None or planned.error is None:
                    self._plan_pin(owner, user, planned)
            await pace.pause(begun_s)

    def _refuse(self, owner: _Owner, error: WatchwordError, *, with_tokens: bool) -> None:
        entries: list[FoundToken | FoundPhone] = [*(owner.tokens if with_tokens else ()), *owner.phones]
        for entry in entries:
            self._report(Problem(entry.line, _describe_refusal(error)))
            self.refused.add(entry.line)

    def _plan_user(self, owner: _Owner, user: User | None, change: PersonChange, planned: PlannedChange) -> None:
        stored = user or User()
        line = owner.phones[0].line if owner.phones else owner.tokens[0].line
        if user is None:
            self._plan.counts["users added"] += 1
        if user is None and planned.stays_disabled:
            self._plan.withhold(line, owner.name, ADDED_DISABLED, lambda name: f"watchword user enable {quote(name)}")
        for phone in owner.phones:
            if phone.number not in (stored.person.phone, change.person.phone, stored.person.backup_phone):
                self._plan.warn(phone.line, OTHER_PHONE)
        if "phone" in planned.withheld_fields:
            self._plan.withhold(line, owner.name, PHONE_ENDED, partial(command_to_revive, "token"))
            self.skipped += len(owner.phones)
            change.ClearField("person")
        elif change.person.phone:
            self._plan.counts["phone numbers added"] += 1
            if not (owner.tokens or stored.token_count or stored.person.method):
                change.person.method = METHOD_TEXT_MESSAGE
            elif METHOD_TEXT_MESSAGE not in stored.methods:
                self._plan.warn(line, TEXTS_NOT_ALLOWED)
        if user is None or change.HasField("person"):
            self._changes.append((line, change))

    def _plan_pin(self, owner: _Owner, user: User | None, planned: PlannedChange) -> None:
        found = owner.with_pins
        if not found or found[0].pin is None or (user is not None and user.HasField("pin")):
            return
        line = found[0].line
        if planned.pin_ended:
            self._plan.withhold(line, owner.name, PIN_ENDED, lambda name: f"watchword user enroll {quote(name)}")
            return
        self._pins.append((line, owner.name, found[0].pin))
        self._plan.counts["PINs added"] += 1
        if len(found) > 1:
            self._plan.warn(line, SEVERAL_PINS)

    async def put_users(self, cluster: OwnerCalls, run: str) -> None:
        """Add the users and the phone numbers. `run` makes the request ids unique."""

        async def put(first: int, changes: Sequence[PersonChange], revive: bool) -> Sequence[WatchwordError | None]:
            request_id = f"{run}.{'r' if revive else 'u'}{first}"
            return await with_retries(
                partial(cluster.put_people, changes, request_id=request_id, is_import=True, revive=revive)
            )

        pace = Pace(cluster)
        for first in range(0, len(self._changes), CHANGED_MAX):
            begun_s = time.monotonic()
            batch = self._changes[first : first + CHANGED_MAX]
            errors = await self._revival.send_changes([change for _, change in batch], partial(put, first))
            for (line, _), error in zip(batch, errors, strict=True):
                if error is not None:
                    self._fail(line, error)
            await pace.pause(begun_s)

    async def put_pins(self, cluster: OwnerCalls, run: str) -> None:
        async def put(entry: tuple[int, str, PinHash | str]) -> None:
            line, user, pin = entry
            hashed = await asyncio.to_thread(_hash_pin, pin) if isinstance(pin, str) else pin
            await with_retries(partial(cluster.import_pin, user, hashed, request_id=f"{run}.p{line}"))

        wanted = [entry for entry in self._pins if entry[0] not in self.failed]
        async for (line, _, _), error in call_for_each(cluster, wanted, put):
            if error is not None:
                self._fail(line, error)

    def _fail(self, line: int, error: WatchwordError) -> None:
        self._report(Problem(line, _describe_refusal(error)))
        self.failed.add(line)


def _change_with_phone(owner: _Owner, user: User | None) -> PersonChange:
    """The change that adds the user, and gives the file's first number to a user who has none."""
    change = PersonChange(user_id=owner.name)
    if owner.phones and not (user and user.person.phone):
        change.person.phone = owner.phones[0].number
    return change


def _describe_refusal(error: WatchwordError) -> str:
    return f"the cluster refuses its user, phone number or PIN: {error}"


def _hash_pin(pin: str) -> PinHash:
    salt = secrets.token_bytes(pins.SALT_BYTES)
    return PinHash(salt=salt, hash=pins.hash_pin(pin, salt), **pins.COST._asdict())

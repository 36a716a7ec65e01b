"""The part of a token import that concerns users: adding them, and giving them their PINs and phone numbers.

It never replaces a PIN or a phone number that a user already has in the cluster.
"""

import asyncio
import secrets
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from operator import attrgetter
from typing import Final, Protocol

from connectors.imports.batching import CHANGED_MAX, with_retries
from connectors.imports.errors import Problem
from connectors.imports.plan import Plan, Report
from connectors.imports.tokens.model import FoundPhone, FoundToken
from connectors.pace import Pace, Status
from factors import pin as pins
from watchword.errors import FailedPrecondition, InvalidArgument, NotFound, WatchwordError
from watchword.names import normalised_name
from watchword.people_calls import CHANGES_MAX, PlannedChange
from watchword.v1.administration_pb2 import GetUserResponse, User
from watchword.v1.codes_pb2 import PinHash
from watchword.v1.people_pb2 import METHOD_TEXT_MESSAGE, PersonChange
from watchword.v1.settings_pb2 import OATH_PIN_REQUIRED, Settings

NO_SUCH_USER: Final = "its user does not exist; add the user or use --create-users"
ADDED_DISABLED: Final = "these users were deleted, so they are added as disabled; enable those who may sign in again"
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

    def __init__(self, phones: Sequence[FoundPhone], plan: Plan, report: Report, *, create: bool, revive: bool) -> None:
        self.create = create
        self.failed: set[int] = set()
        self._revive = revive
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
        async for owner, user in _call_for_each(cluster, concerned, look_up):
            if isinstance(user, User) or (self.create and isinstance(user, NotFound)):
                self._plan_user(owner, user if isinstance(user, User) else None)
                continue
            for phone in owner.phones:
                self._report(
                    Problem(phone.line, NO_SUCH_USER if isinstance(user, NotFound) else _describe_refusal(user))
                )
                wrong += 1
        await self._warn_of_deleted_users(cluster)
        if any(isinstance(pin, PinHash) for _, _, pin in self._pins):
            self._plan.notes.append(PINS_UNSEEN)
        if self._pins and settings.oath_pin != OATH_PIN_REQUIRED:
            self._plan.warn_of_file(PINS_UNUSED)
        return wrong

    async def _warn_of_deleted_users(self, cluster: OwnerCalls) -> None:
        pace = Pace(cluster)
        for first in range(0, len(self._changes) if self.create else 0, CHANGES_MAX):
            begun_s = time.monotonic()
            batch = self._changes[first : first + CHANGES_MAX]
            plan = partial(cluster.plan_people, [change for _, change in batch], is_import=True, revive=self._revive)
            for (line, _), planned in zip(batch, await with_retries(plan), strict=True):
                if planned.stays_disabled:
                    self._plan.warn(line, ADDED_DISABLED)
            await pace.pause(begun_s)

    def _plan_user(self, owner: _Owner, user: User | None) -> None:
        change = PersonChange(user_id=owner.name)
        stored = user or User()
        line = owner.phones[0].line if owner.phones else owner.tokens[0].line
        if user is None:
            self._plan.counts["users added"] += 1
        number = stored.person.phone or (owner.phones[0].number if owner.phones else "")
        for phone in owner.phones:
            if phone.number not in (number, stored.person.backup_phone):
                self._plan.warn(phone.line, OTHER_PHONE)
        if owner.phones and not stored.person.phone:
            change.person.phone = number
            self._plan.counts["phone numbers added"] += 1
            if not (owner.tokens or stored.token_count or stored.person.method):
                change.person.method = METHOD_TEXT_MESSAGE
            elif METHOD_TEXT_MESSAGE not in stored.methods:
                self._plan.warn(line, TEXTS_NOT_ALLOWED)
        if user is None or change.HasField("person"):
            self._changes.append((line, change))
        if (found := owner.with_pins) and found[0].pin is not None and not stored.HasField("pin"):
            self._pins.append((found[0].line, owner.name, found[0].pin))
            self._plan.counts["PINs added"] += 1
            if len(found) > 1:
                self._plan.warn(found[0].line, SEVERAL_PINS)

    async def put_users(self, cluster: OwnerCalls, run: str) -> None:
        """Add the users and the phone numbers. `run` makes the request ids unique."""
        pace = Pace(cluster)
        for first in range(0, len(self._changes), CHANGED_MAX):
            begun_s = time.monotonic()
            batch = self._changes[first : first + CHANGED_MAX]
            put = partial(
                cluster.put_people,
                [change for _, change in batch],
                request_id=f"{run}.u{first}",
                is_import=True,
                revive=self._revive,
            )
            for (line, _), error in zip(batch, await with_retries(put), strict=True):
                if error is not None:
                    self._fail(line, error)
            await pace.pause(begun_s)

    async def put_pins(self, cluster: OwnerCalls, run: str) -> None:
        async def put(entry: tuple[int, str, PinHash | str]) -> None:
            line, user, pin = entry
            hashed = await asyncio.to_thread(_hash_pin, pin) if isinstance(pin, str) else pin
            await with_retries(partial(cluster.import_pin, user, hashed, request_id=f"{run}.p{line}"))

        wanted = [entry for entry in self._pins if entry[0] not in self.failed]
        async for (line, _, _), error in _call_for_each(cluster, wanted, put):
            if error is not None:
                self._fail(line, error)

    def _fail(self, line: int, error: WatchwordError) -> None:
        self._report(Problem(line, _describe_refusal(error)))
        self.failed.add(line)


def _describe_refusal(error: WatchwordError) -> str:
    return f"the cluster refuses its user, phone number or PIN: {error}"


def _hash_pin(pin: str) -> PinHash:
    salt = secrets.token_bytes(pins.SALT_BYTES)
    return PinHash(salt=salt, hash=pins.hash_pin(pin, salt), **pins.COST._asdict())


async def _call_for_each[Item, T](
    cluster: Status, items: Sequence[Item], call: Callable[[Item], Awaitable[T]]
) -> AsyncIterator[tuple[Item, T | WatchwordError]]:
    """Make one call for each item, in batches, and yield its result or the error that concerns only this item."""

    async def attempt(item: Item) -> T | WatchwordError:
        try:
            return await call(item)
        except (NotFound, InvalidArgument, FailedPrecondition) as error:
            return error

    pace = Pace(cluster)
    for first in range(0, len(items), CHANGED_MAX):
        begun_s = time.monotonic()
        batch = items[first : first + CHANGED_MAX]
        for pair in zip(batch, await asyncio.gather(*map(attempt, batch)), strict=True):
            yield pair
        await pace.pause(begun_s)

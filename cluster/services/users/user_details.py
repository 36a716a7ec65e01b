"""The People service: users from directories and files, email to them, and the stored state of connectors."""

import asyncio
from collections.abc import Callable, Collection
from contextlib import suppress
from functools import partial
from typing import Any, Final

import msgspec
from google.protobuf.descriptor import FieldDescriptor
from grpc import aio
from msgspec.structs import astuple

from cluster.services import limits
from cluster.services.challenges.phones import country_of, dialled_digits, last_digits
from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.paging import decode_page_token, encode_page_token
from cluster.services.core.refusals import error_of_result, status_of_element
from cluster.services.core.state_gateway import StateGateway
from cluster.services.disconnects import receipts
from cluster.services.errors import CallError, invalid
from cluster.services.roles import READERS
from cluster.services.sign_in import hashing
from cluster.services.sign_in.hashing import HashPool
from cluster.services.views import details_message
from cluster.state.apply import State
from cluster.state.challenges.commands import BeginFacts, TellFormerPhone
from cluster.state.challenges.records import LEASE_OF, RANDOM_BYTES
from cluster.state.clients import reads as client_reads
from cluster.state.clients.commands import ApproveConnector, PutConnector, RequestSync
from cluster.state.clients.records import Connector
from cluster.state.core import expiring
from cluster.state.core.context import Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.disconnects import queue
from cluster.state.disconnects.commands import ApproveRevision, SettleDisconnects
from cluster.state.disconnects.records import OF_SITE
from cluster.state.first_factor.commands import ReportLockoutPolicy
from cluster.state.mail import reads as mail_reads
from cluster.state.mail.commands import FinishMail, Outcome, RetryMail, TakeMail, TakeUrgentMail
from cluster.state.mail.records import INVITED, Mail
from cluster.state.sessions import links
from cluster.state.sessions.records import LINKS
from cluster.state.settings.records import OathPin
from cluster.state.sign_in import working_factors
from cluster.state.users import ended_values, local_groups, revoked_users
from cluster.state.users import reads as user_reads
from cluster.state.users.commands import (
    ImportUser,
    InitialPin,
    MoveUser,
    Presence,
    PutReviewedUser,
    PutUser,
    PutUserOfMany,
    ReviveReviewedUser,
    ReviveUser,
    SetMembership,
)
from cluster.state.users.details import changed_fields, preview_selection
from cluster.state.users.fields import ALLOWED, FIELDS, GROUP_BYTES_MAX, PHONES
from cluster.state.users.records import NOBODY, USER_DETAILS, USERS, Method
from factors import pin as pins
from watchword.v1 import people_pb2 as messages
from watchword.v1 import people_pb2_grpc
from watchword.v1.disconnects_pb2 import SettleDisconnectsRequest, SettleDisconnectsResponse
from watchword.v1.groups_pb2 import SetMembershipRequest, SetMembershipResponse

# ruff: noqa: N802 - methods are named as in the contract

type Context = aio.ServicerContext[Any, Any]

TRIES_MAX: Final = 3
CHECKED_AT_ONCE: Final = 20  # takes one or two milliseconds
_OUTCOMES: Final = frozenset(map(int, Outcome))
_PRESENCES: Final = frozenset(map(int, Presence))
_encode: Final = msgspec.msgpack.Encoder().encode


class PeopleService(people_pb2_grpc.PeopleServicer):
    """Implements People. `random_bytes` generates initial PINs."""

    def __init__(self, gateway: StateGateway, hashes: HashPool, random_bytes: Callable[[int], bytes]) -> None:
        self._gateway = gateway
        self._hashes = hashes
        self._random_bytes = random_bytes

    async def PutPeople(self, request: messages.PutPeopleRequest, context: Context) -> messages.PutPeopleResponse:
        _check_count(request)
        request_id = fields.visible_ascii("request_id", request.request_id, limits.USERS_REQUEST_ID_CHARACTERS_MAX)
        until = asyncio.get_running_loop().time() + budget_s(context.time_remaining)
        lease = lease_of(request)
        kind = self._kind_of(request)
        answers = [
            self._put(change, f"{request_id}.{place}", lease, until, kind)
            for place, change in enumerate(request.changes)
        ]
        return messages.PutPeopleResponse(results=await asyncio.gather(*answers))

    async def CheckPeople(self, request: messages.PutPeopleRequest, context: Context) -> messages.PutPeopleResponse:
        _check_count(request)
        lease = lease_of(request)
        await self._gateway.read_latest_state(context)
        kind = self._kind_of(request)
        results = []
        for place, change in enumerate(request.changes):
            if place and place % CHECKED_AT_ONCE == 0:
                await asyncio.sleep(0)
            results.append(self._check(change, lease, kind))
        return messages.PutPeopleResponse(results=results)

    async def SetMembership(self, request: SetMembershipRequest, context: Context) -> SetMembershipResponse:
        group = fields.shown_text("group", request.group, GROUP_BYTES_MAX).strip()
        if not local_groups.is_name(group):
            raise invalid("group", "must be one name, without a semicolon")
        if not request.HasField("member"):
            raise invalid("member", "must be true or false")
        command = SetMembership(fields.user_id(request.user_id), group, request.member)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return SetMembershipResponse()

    def _kind_of(self, request: messages.PutPeopleRequest) -> type[PutUser]:
        """The command for the request's changes."""
        if request.revive and request.HasField("lease"):
            raise invalid("revive", "is not for connectors")
        if request.holds_disconnects:
            return PutUserOfMany
        if request.revive:
            return ReviveReviewedUser if request.approves_disconnects else ReviveUser
        if request.approves_disconnects:
            return PutReviewedUser
        return ImportUser if request.is_import else PutUser

    def _command(self, change: messages.PersonChange, lease: tuple[str, int], kind: type[PutUser]) -> PutUser:
        command = details_command(change, lease)
        return command if isinstance(command, MoveUser) else kind(*astuple(command))

    def _check(
        self, change: messages.PersonChange, lease: tuple[str, int], kind: type[PutUser]
    ) -> messages.PersonResult:
        try:
            command = self._command(change, lease, kind)
            result, transaction = self._gateway.dry_run_with_writes(command)
        except CallError as error:
            return details_result(error)
        # STALE means that the change would need an initial PIN, which a check does not generate.
        answer = details_result(None if result.code is Code.STALE else details_refusal(result))
        answer.exists = user_reads.has_user(self._gateway.state, command.user_id)
        answer.unchanged = answer.exists and result.code is Code.OK and not result.events
        if answer.exists and result.code in (Code.OK, Code.STALE) and not answer.unchanged:
            answer.changed_fields.extend(changed_fields(self._gateway.state, command))
            answer.old_values.CopyFrom(self._old_values(command.user_id, answer.changed_fields))
        answer.disconnects = transaction is not None and queue.is_added_to(transaction)
        if transaction is not None and result.code is Code.OK:
            answer.phone_stays_delayed = self._stays_delayed(command, transaction)
            answer.stays_disabled = revoked_users.is_left_disabled(self._gateway.state, transaction, command)
        if result.code in (Code.OK, Code.STALE):
            selection = preview_selection(self._gateway.state, command)
            answer.withheld_fields.extend(selection.withheld)
            if groups := {name: selection.values[name] for name in selection.withheld if name in selection.values}:
                answer.remaining_groups.CopyFrom(messages.Person(**groups))
            answer.pin_ended = ended_values.is_pin_ended(self._gateway.state, command.user_id)
        return answer

    def _old_values(self, user_id: str, changed: Collection[str]) -> messages.Person:
        state = self._gateway.state
        user = state.read(USERS, user_id.encode())
        person = details_message(user_reads.get_details(state, user_id))
        person.enabled = user is not None and user.enabled
        values = {field.name: value for field, value in person.ListFields() if field.name in changed}
        return messages.Person(**values)

    def _stays_delayed(self, command: PutUser, after: Reads) -> bool:
        """Whether an operator's command names a phone field whose value is not in effect afterward."""
        details = after.read(USER_DETAILS, command.user_id.encode()) or NOBODY
        if command.lease or not details.delayed_until_ms(self._gateway.state.position.stamp_ms):
            return False
        named = [getattr(details, name) for name, _ in command.values if name in PHONES]
        is_removal_delayed = len(details.phones_before) > len(details.phones)
        return any(number not in details.phones_before if number else is_removal_delayed for number in named)

    async def _tell_former_phone(self, user_id: str, before_ms: int, request_id: str, until: float) -> None:
        """Text the previous number if a directory has just changed it. Unlike the email, this is best effort."""
        details = user_reads.get_details(self._gateway.state, user_id)
        if details.phones_changed_ms <= before_ms or not details.phones_before:
            return
        countries = tuple((number, country_of(number)) for number in details.phones_before)
        facts = _encode(BeginFacts(self._random_bytes(RANDOM_BYTES), countries))
        left_s = until - asyncio.get_running_loop().time()
        with suppress(CallError):
            client = current_caller().identity
            await self._gateway.propose(TellFormerPhone(user_id), f"{request_id}t", client, left_s, facts)

    async def _put(
        self, change: messages.PersonChange, request_id: str, lease: tuple[str, int], until: float, kind: type[PutUser]
    ) -> messages.PersonResult:
        """Apply one change and return its result."""
        try:
            command = self._command(change, lease, kind)
            before_ms = user_reads.get_details(self._gateway.state, command.user_id).phones_changed_ms
            result = Result(Code.STALE)
            for attempt in range(TRIES_MAX):
                # Without a welcome email a PIN is rarely needed, so generate one only after a STALE result.
                generated = await self._initial_pin(command) if command.welcome or attempt else b""
                left_s = until - asyncio.get_running_loop().time()
                result = await self._gateway.propose(command, request_id, current_caller().identity, left_s, generated)
                if result.code is not Code.STALE:
                    break
            if command.lease and result.code is Code.OK:
                await self._tell_former_phone(command.user_id, before_ms, request_id, until)
        except CallError as error:
            return details_result(error)
        answer = details_result(details_refusal(result))
        answer.phone_stays_delayed = result.code is Code.OK and self._stays_delayed(command, self._gateway.state)
        return answer

    async def _initial_pin(self, command: PutUser) -> bytes:
        """Return a packed InitialPin if the command needs one, and empty bytes otherwise."""
        if self._gateway.dry_run(command).code is not Code.STALE:
            return b""
        state = self._gateway.state
        phones = {text for name, text in command.values if name in PHONES}
        for user_id in (command.user_id, command.former_user_id):
            phones.update(user_reads.get_details(state, user_id).phones)
        numbers = [digits for phone in sorted(phones) for digits in dialled_digits(phone)]
        pin = pins.draw(self._random_bytes, state.settings.pin_rules, numbers)
        salt = self._random_bytes(pins.SALT_BYTES)
        return _encode(InitialPin(pin, await self._hashes.run_in_background(lambda: hashing.new_hash(pin, salt))))

    # Mail

    async def TakeMail(self, request: messages.TakeMailRequest, context: Context) -> messages.TakeMailResponse:
        kind = TakeUrgentMail if request.only_urgent else TakeMail
        command = kind(*held_lease(request.lease), fields.check_range("most", request.most, 1, limits.MAILS_TAKEN_MAX))
        drawn = self._random_bytes(links.RANDOM_BYTES)  # for the secrets of links
        await self._gateway.propose_or_raise(command, request.request_id, context, drawn)
        state = self._gateway.state
        taken = mail_reads.list_begun_by(state, request.request_id, command.epoch)
        mails = [_taken_message(state, key, mail) for key, mail in taken]
        return messages.TakeMailResponse(mails=mails, waiting=max(0, mail_reads.count_waiting(state) - len(taken)))

    async def FinishMail(self, request: messages.FinishMailRequest, context: Context) -> messages.FinishMailResponse:
        if request.outcome not in _OUTCOMES:
            raise invalid("outcome", "must be one of the values defined in watchword.v1")
        command = FinishMail(
            *held_lease(request.lease),
            mail_id(request.mail_id),
            Outcome(request.outcome),
            fields.check_range("retry_after_ms", request.retry_after_ms, 0, limits.MAIL_WAIT_MS_MAX),
            fields.shown_text("error", request.error, limits.MAIL_ERROR_CHARACTERS_MAX),
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.FinishMailResponse()

    async def ListMail(self, request: messages.ListMailRequest, context: Context) -> messages.ListMailResponse:
        limit = fields.check_range("page_size", request.page_size or limits.PAGE_SIZE_DEFAULT, 1, limits.PAGE_SIZE_MAX)
        after = mail_id(decode_page_token(request.page_token), "page_token") if request.page_token else b""
        state = await self._gateway.read_latest_state(context)
        found, next_after = mail_reads.list_mails(state, after, limit, failed=request.failed)
        return messages.ListMailResponse(
            mails=[mail_message(key, mail, failed=request.failed) for key, mail in found],
            next_page_token=encode_page_token(next_after.hex()) if next_after else "",
            waiting=mail_reads.count_waiting(state),
            failed=mail_reads.count_failed(state),
        )

    async def RetryMail(self, request: messages.RetryMailRequest, context: Context) -> messages.RetryMailResponse:
        command = RetryMail(mail_id(request.mail_id) if request.mail_id else b"")
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.RetryMailResponse()

    # Connectors

    async def GetConnector(
        self, request: messages.GetConnectorRequest, context: Context
    ) -> messages.GetConnectorResponse:
        name = fields.lease_name(request.name)
        found = client_reads.get_connector(await self._gateway.read_latest_state(context), name)
        if name == OF_SITE:
            found = Connector()
        if found is None:
            return messages.GetConnectorResponse()
        return messages.GetConnectorResponse(
            connector=messages.Connector(
                name=name,
                memory=found.memory if self._may_read_memory(name) else b"",
                updated_ms=found.updated_ms,
                approved=found.approved,
                approved_by=found.approved_by,
                requested_ms=found.requested_ms,
                waiting_disconnects=receipts.list_waiting(self._gateway.state, name),
            )
        )

    def _may_read_memory(self, name: str) -> bool:
        """Return whether the caller may read this connector's stored state.

        The push connector's state has a private key, which its successor needs. The others may have user names, which
        phone connectors must not see.
        """
        readers = {Role.CALLER} if name == LEASE_OF[Method.APP] else READERS | {Role.CONNECTOR}
        return not readers.isdisjoint(self._gateway.state.roles_of(current_caller().identity))

    async def PutConnector(
        self, request: messages.PutConnectorRequest, context: Context
    ) -> messages.PutConnectorResponse:
        if len(request.memory) > limits.CONNECTOR_MEMORY_BYTES_MAX:
            raise invalid("memory", f"must be at most {limits.CONNECTOR_MEMORY_BYTES_MAX:,} bytes")
        command = PutConnector(*held_lease(request.lease), request.memory)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.PutConnectorResponse()

    async def ReportLockoutPolicy(
        self, request: messages.ReportLockoutPolicyRequest, context: Context
    ) -> messages.ReportLockoutPolicyResponse:
        policy = request.policy
        threshold = policy.threshold if request.HasField("policy") else None
        command = ReportLockoutPolicy(*held_lease(request.lease), threshold, policy.window_ms, tuple(policy.exceptions))
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReportLockoutPolicyResponse()

    async def ApproveConnector(
        self, request: messages.ApproveConnectorRequest, context: Context
    ) -> messages.ApproveConnectorResponse:
        if request.site_revision:
            await self._gateway.propose_or_raise(ApproveRevision(request.site_revision), request.request_id, context)
            return messages.ApproveConnectorResponse()
        run = fields.visible_ascii("run", request.run, limits.RUN_CHARACTERS_MAX)
        command = ApproveConnector(fields.lease_name(request.name), run)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ApproveConnectorResponse()

    async def SettleDisconnects(self, request: SettleDisconnectsRequest, context: Context) -> SettleDisconnectsResponse:
        epoch = fields.check_range("epoch", request.epoch, 1, limits.LEASE_EPOCH_MAX)
        command = SettleDisconnects(fields.lease_name(request.lease), epoch, request.allowed)
        result = await self._gateway.propose_or_raise(command, request.request_id, context)
        return SettleDisconnectsResponse(users=command.ANSWER.value_of(result))

    async def RequestSync(self, request: messages.RequestSyncRequest, context: Context) -> messages.RequestSyncResponse:
        await self._gateway.propose_or_raise(RequestSync(fields.lease_name(request.name)), request.request_id, context)
        return messages.RequestSyncResponse()


def _check_count(request: messages.PutPeopleRequest) -> None:
    if len(request.changes) > limits.USERS_MAX:
        raise invalid("changes", f"must be at most {limits.USERS_MAX}")


def details_refusal(result: Result) -> CallError | None:
    """Convert a result to an error like `error_of_result`, and add the requirements for an invalid field."""
    if result.code is Code.INVALID_ARGUMENT and result.field in FIELDS and FIELDS[result.field].requirement:
        return invalid(f"person.{result.field}", FIELDS[result.field].requirement)
    return error_of_result(result)


def details_result(refused: CallError | None) -> messages.PersonResult:
    """The result of one change. An error that concerns all changes is raised instead."""
    return messages.PersonResult(error=status_of_element(refused) if refused else None)


def lease_of(request: messages.PutPeopleRequest) -> tuple[str, int]:
    """Name and epoch of the request's lease; empty and 0 without one. Raises CallError (INVALID_ARGUMENT)."""
    return held_lease(request.lease) if request.HasField("lease") else ("", 0)


def held_lease(lease: messages.HeldLease) -> tuple[str, int]:
    """Validate and return the name and epoch of a lease. Raises CallError (INVALID_ARGUMENT)."""
    return fields.lease_name(lease.name), fields.check_range("lease.epoch", lease.epoch, 1, limits.LEASE_EPOCH_MAX)


def mail_id(text: str, field: str = "mail_id") -> bytes:
    """Decode the id of an email. Raises CallError (INVALID_ARGUMENT)."""
    try:
        key = bytes.fromhex(text)
    except ValueError:
        key = b""
    if len(key) != limits.MAIL_ID_BYTES:
        raise invalid(field, f"must be the {2 * limits.MAIL_ID_BYTES} hexadecimal digits of an email's id")
    return key


def details_command(change: messages.PersonChange, lease: tuple[str, int]) -> PutUser:
    """Validate a change and build its command. Raises CallError (INVALID_ARGUMENT)."""
    if change.presence not in _PRESENCES:
        raise invalid("presence", "must be one of the values defined in watchword.v1")
    source_id = fields.check_max_bytes("source_id", change.source_id, limits.SOURCE_ID_CHARACTERS_MAX)
    former = fields.check_max_bytes("former_source_id", change.former_source_id, limits.SOURCE_ID_CHARACTERS_MAX)
    make: Callable[..., PutUser] = partial(MoveUser, former_source_id=former) if former else PutUser
    return make(
        fields.user_id(change.user_id),
        Presence(change.presence),
        detail_values(change.person),
        *lease,
        source_id,
        change.welcome,
        change.follow_source,
        fields.user_id(change.former_user_id) if change.former_user_id else "",
    )


def detail_values(details: messages.Person) -> tuple[tuple[str, str], ...]:
    """The fields that are set, as (name, text), sorted by name."""
    values = []
    for field, value in details.ListFields():
        if field.type == FieldDescriptor.TYPE_STRING:
            text = fields.shown_text(f"person.{field.name}", value, limits.USER_TEXT_BYTES_MAX)
        elif field.name == ALLOWED:
            text = " ".join(map(str, sorted(set(value.methods))))
        else:
            text = str(int(value))
        values.append((field.name, text))
    return tuple(sorted(values))


def _taken_message(state: State, key: bytes, mail: Mail) -> messages.Mail:
    """Return an email with its secrets, and with what its text says about the user."""
    message = mail_message(key, mail)
    user_key = mail.user_id.encode()
    details = user_reads.get_details(state, mail.user_id)
    message.pin = mail.pin
    message.codes_alone = state.settings.oath_pin != OathPin.REQUIRED
    if mail.link:
        link = state.read(LINKS, expiring.key_of(mail.link))
        message.link_secret = links.text_of(mail.link)
        message.link_expires_ms = link.until_ms if link else 0
    message.display_name = details.display_name
    message.phone_ending = last_digits(details.phone).lstrip("…")
    message.method = messages.Method.ValueType(working_factors.method_to_ask_first(state, user_key, details))
    message.was_enrolled = working_factors.has_enrolled(state, user_key)
    message.reminder = not message.was_enrolled and state.read_packed(INVITED, user_key) is not None
    if mail.device:
        message.device_change, message.device_kind, message.device_name = mail.device
    return message


def mail_message(key: bytes, mail: Mail, *, failed: bool = False) -> messages.Mail:
    return messages.Mail(
        mail_id=key.hex(),
        kind=messages.MailKind.ValueType(mail.kind),
        user_id=mail.user_id,
        to=mail.to,
        language=mail.language,
        changed=mail.changed,
        created_ms=mail.created_ms,
        begun_ms=mail.begun_ms,
        next_ms=mail.next_ms,
        attempts=mail.attempts,
        failed=failed,
        error=mail.error,
    )

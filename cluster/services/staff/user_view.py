"""Builds the helpdesk's view of a user: the sign-in problems, and the actions that the caller may take."""

from collections.abc import Iterator, Sequence
from functools import partial
from typing import Final

from cluster.services.challenges.phones import country_of
from cluster.services.core.state_gateway import DRY_RUN_REQUEST_ID, StateGateway
from cluster.services.disconnects import receipts
from cluster.services.errors import CallError
from cluster.services.owned import remedies as owned_remedies
from cluster.services.users.user_details import mail_message
from cluster.services.views import (
    add_user_status,
    attempt_message,
    browser_messages,
    token_message,
    user_message,
    web_session_messages,
)
from cluster.state.apply import State
from cluster.state.browsers.commands import ForgetBrowser
from cluster.state.browsers.forgetting import sessions_of
from cluster.state.challenges.commands import CountryRule, SetCountries, VerifyCaller
from cluster.state.challenges.jobs import BACKUP_MARK
from cluster.state.clients import reads as client_reads
from cluster.state.core.commands import Command
from cluster.state.core.owned_names import is_owned
from cluster.state.core.results import PHONE_CALL, TEXT_MESSAGE, Code
from cluster.state.mail.commands import RetryMail
from cluster.state.mail.records import MAILS, MAILS_FAILED, USER_MAILS, MailKind
from cluster.state.sessions import links
from cluster.state.sessions.commands import SendEnrollment
from cluster.state.sign_in import problems
from cluster.state.sign_in import reads as sign_in_reads
from cluster.state.sign_in.commands import IssueBypass
from cluster.state.sign_in.one_time_codes import BYPASS_GENERATED_BYTES
from cluster.state.sign_in.problems import Problem, Remedy
from cluster.state.sign_in.reads import AttemptView
from cluster.state.staff import scopes
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.commands import AssignToken, DeleteToken, DisableToken, EnableToken, ReleasePhones, ReportLost
from cluster.state.tokens.reads import TokenView
from cluster.state.tokens.records import TokenStatus
from cluster.state.users import reads as user_reads
from cluster.state.users.commands import (
    BlockUser,
    ConfirmPhones,
    DeleteUser,
    DisableUser,
    EnableUser,
    PutUser,
    RestoreUser,
    UnblockUser,
    UnlockUser,
)
from cluster.state.users.reads import UserView, get_details
from cluster.state.users.records import Method
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import console_pb2 as messages
from watchword.v1 import people_pb2

_METHODS: Final = {PHONE_CALL: Method.PHONE_CALL, TEXT_MESSAGE: Method.TEXT_MESSAGE}


def explain_user(
    gateway: StateGateway, user_id: str, now_ms: int, *, has_quorum: bool
) -> messages.ExplainPersonResponse:
    state = gateway.state
    found = problems.explain(state, user_id, now_ms, country_of, has_quorum=has_quorum)
    shown = owned_remedies.fit_problems(found.problems) if is_owned(user_id) else found.problems
    answer = messages.ExplainPersonResponse(
        hindrances=[_problem(state, each) for each in shown],
        works=map(people_pb2.Method.ValueType, found.works),
    )
    user = user_reads.get_user(state, user_id, now_ms)
    if user is None:
        return answer
    tokens = token_reads.list_tokens(state, user_id) or ()
    tries = sign_in_reads.list_history(state, user_id)
    answer.user.CopyFrom(add_user_status(user_message(user), state, now_ms))
    answer.tokens.extend(map(token_message, tokens))
    answer.attempts.extend(map(attempt_message, tries))
    answer.phones.extend(_phones(state, user_id, tries))
    answer.mails.extend(_mails(state, user_id))
    answer.browsers.extend(browser_messages(state, user_id, now_ms))
    answer.web_sessions.extend(web_session_messages(state, user_id, now_ms))
    answer.disconnects.extend(receipts.list_receipts(state, user_id, now_ms))
    answer.lacks_password_time = sessions_of(state, user_id).lacks_password_time
    has_browsers = bool(answer.browsers or answer.web_sessions)
    answer.may_forget_browsers = has_browsers and gateway.dry_run(ForgetBrowser(user_id, "")).code is Code.OK
    answer.may.extend(map(messages.Remedy.ValueType, _list_allowed_remedies(gateway, user, tokens)))
    for problem in found.problems:
        if (
            problem.kind is problems.Kind.RESTORABLE
            and _may(gateway, RestoreUser(user_id, bytes.fromhex(problem.detail))) is Code.OK
        ):
            answer.may.append(messages.REMEDY_RESTORE_USER)
    if (refusal := gateway.dry_run(UnlockUser(user_id)).field) in scopes.REFUSALS:
        answer.refusal = refusal.upper()
    return answer


def _problem(state: State, found: Problem) -> messages.Hindrance:
    at = found.at
    return messages.Hindrance(
        kind=messages.HindranceKind.ValueType(found.kind),
        total=found.total,
        since_ms=found.since_ms,
        until_ms=found.until_ms,
        count=found.times,
        client=None if at is None else authentication.ClientInfo(application=at.application, address=at.address),
        token_id=found.token_id,
        detail=found.detail,
        phone=found.phone,
        by=client_reads.full_client(state, found.by),
        remedies=map(messages.Remedy.ValueType, found.remedies),
    )


def _phones(state: State, user_id: str, tries: Sequence[AttemptView]) -> Iterator[messages.PersonPhone]:
    """Yield the phones, each with its latest call or text message. Only the note identifies the backup phone."""
    details = get_details(state, user_id)
    for number in details.phones:
        is_backup = number != details.phones[0]
        reached = (each for each in tries if each.token_id in _METHODS and (not is_backup or BACKUP_MARK in each.note))
        latest = next(reached, None)
        phone = messages.PersonPhone(number=number, backup=is_backup, country=country_of(number))
        if latest is not None:
            phone.last_ms = latest.at_ms
            phone.last_method = people_pb2.Method.ValueType(_METHODS[latest.token_id])
            phone.last_reason = authentication.Reason.ValueType(latest.reason)
            phone.last_note = latest.note
        yield phone


def _mails(state: State, user_id: str) -> Iterator[people_pb2.Mail]:
    for mail_id in state.read(USER_MAILS, user_id.encode()) or ():
        waiting = state.read(MAILS, mail_id)
        failed = state.read(MAILS_FAILED, mail_id)
        if (mail := waiting or failed) is not None:
            yield mail_message(mail_id, mail, failed=failed is not None)


def _may(gateway: StateGateway, command: Command, generated: bytes = b"") -> Code:
    try:
        result = gateway.dry_run(command, generated)
    except CallError:  # some nodes don't know the command yet
        return Code.PERMISSION_DENIED
    # The caller may do it after signing in again.
    return Code.OK if result.field in ("session_over", "passkey_needed", "proof_exposed") else result.code


def _list_allowed_remedies(gateway: StateGateway, user: UserView, tokens: Sequence[TokenView]) -> list[Remedy]:
    """Return the actions that would succeed, or that lack only input such as a code. Nothing is changed."""
    may = partial(_may, gateway)
    user_id = user.user_id
    token_id = tokens[0].token_id if tokens else ""
    state = gateway.state
    is_for_pin = links.needed_mail_kind(state, user_id.encode(), state.position.stamp_ms) is MailKind.CHOOSE_PIN
    exact = {
        Remedy.UNLOCK: may(UnlockUser(user_id)),
        Remedy.DISABLE if user.enabled else Remedy.ENABLE: may(
            DisableUser(user_id) if user.enabled else EnableUser(user_id)
        ),
        Remedy.DELETE_USER: may(DeleteUser(user_id)),
        Remedy.UNBLOCK: may(UnblockUser(user_id)),
        Remedy.BLOCK: may(BlockUser(user_id, 0, DRY_RUN_REQUEST_ID)),
        Remedy.BYPASS: may(IssueBypass(user_id, 600, DRY_RUN_REQUEST_ID), bytes(BYPASS_GENERATED_BYTES)),
        Remedy.SEND_PIN_LINK if is_for_pin else Remedy.SEND_LINK: may(SendEnrollment(user_id)),
        Remedy.CHANGE_PERSON: may(PutUser(user_id, values=(("pin_mode", str(int(not user.person.pin_mode))),))),
        Remedy.RELEASE_PHONES: may(ReleasePhones(user_id)),
        Remedy.CONFIRM_PHONES: may(ConfirmPhones(user_id, user.person.phones)),
        Remedy.REPORT_LOST: may(ReportLost(user_id)),
        Remedy.OPEN_COUNTRY: may(SetCountries((CountryRule("DE", calls=True, texts=True, home=False),))),
        Remedy.RETRY_MAIL: may(RetryMail()),
        Remedy.ENABLE_TOKEN: may(EnableToken(token_id)),
        Remedy.DISABLE_TOKEN: may(DisableToken(token_id)),
        Remedy.DELETE_TOKEN: may(DeleteToken(token_id)),
    }
    if state.settings.oath_pin and not is_owned(user_id) and links.lacks_pin(state, user_id.encode()):
        del exact[Remedy.BYPASS]  # a bypass is entered after the PIN, which the user lacks
    found = [remedy for remedy, code in exact.items() if code is Code.OK]
    if Remedy.DELETE_TOKEN in found:  # these need the same permissions
        found.append(Remedy.RESYNC_TOKEN)
        if any(token.status is TokenStatus.PENDING for token in tokens):
            found.append(Remedy.CONFIRM_TOKEN)
    if may(AssignToken("0", user_id)) is not Code.PERMISSION_DENIED:
        found.append(Remedy.ASSIGN_TOKEN)
    if may(VerifyCaller(user_id, Method.APP)) is not Code.PERMISSION_DENIED:
        found.append(Remedy.VERIFY_CALLER)
    return sorted(set(found) - owned_remedies.IMPOSSIBLE if is_owned(user_id) else found)

"""Decides exemptions: sign-ins without a second factor that the configuration or an operator allows after the password.

Three things can exempt a user: the network; a call that the user has just accepted, at the same gateway and from the
same IP address; and a bypass that needs no code. The state decides, so all front ends agree. The first two
are options of a front end, and apply only if no access rule matches. The exemptions of rules are in
`rules.requirements`.
"""

from typing import Final

from cluster.state.challenges.records import USER_CHALLENGES, place_of
from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import BYPASS, Code, Event, Reason, Refused, Result
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.rules import enforcement
from cluster.state.rules.records import Rule
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import SETTINGS
from cluster.state.sign_in import attempts
from cluster.state.sign_in.barring import find_barring_reason
from cluster.state.sign_in.commands import Exempt
from cluster.state.sign_in.real_addresses import is_real_address
from cluster.state.sign_in.records import ADDRESS_BYTES_MAX, APPLICATION_BYTES_MAX, ATTEMPTS, BYPASSES, Attempt

REMEMBERED_MS_MAX: Final = 3600 * 1000
NETWORK: Final = "exempt-network"
REMEMBERED: Final = "remembered-call"
EXEMPTIONS: Final = frozenset({NETWORK, REMEMBERED, BYPASS})


@handles(Exempt)
def exempt(transaction: Transaction, command: Exempt, context: Context) -> Result:
    """Accept the user if an exemption applies. The result's `token_id` names it, and is empty if none applies."""
    if len(command.application.encode()) > APPLICATION_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client.application")
    if len(command.address.encode()) > ADDRESS_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "client.address")
    if not 0 <= command.remembered_ms <= REMEMBERED_MS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "remembered_seconds")
    if command.network and not _may_exempt_networks(transaction, context):
        raise Refused(Code.PERMISSION_DENIED, "network")
    key = command.user_id.encode()
    verdict = enforcement.verdict_for(transaction, command, command.user_id, context)
    reason = find_barring_reason(transaction, key, command.application, context, after_password=context.access.password)
    reason = reason or enforcement.refusal(verdict.rule)
    exemption = _find_exemption(transaction, command, verdict.rule, context) if reason is Reason.NONE else ""
    if not exemption:
        return Result(Code.OK, reason)
    note = ""
    if exemption == BYPASS and (bypass := transaction.read(BYPASSES, key)) is not None:
        note = bypass.reason
        transaction.delete(BYPASSES, key)
    attempt = Attempt(
        context.now_ms, Reason.ACCEPTED, exemption, context.client_short, command.application, command.address, note
    )
    attempts.remember(transaction, key, attempt)
    event = Event(
        "exempted",
        context.client,
        context.request_id,
        command.user_id,
        exemption,
        Reason.ACCEPTED,
        command.application,
        command.address,
    )
    return Result(Code.OK, Reason.ACCEPTED, exemption, events=enforcement.events_of(event, verdict))


def was_exempted(reads: Reads, user_id: str) -> bool:
    """Whether one of the user's last attempts needed no second factor."""
    return any(each.token_id in EXEMPTIONS for each in reads.read(ATTEMPTS, user_id.encode()) or ())


def _may_exempt_networks(reads: Reads, context: Context) -> bool:
    """Whether the client may exempt users by network.

    The cluster cannot verify a claim about the network, so such a client can have any user accepted. The setting can be
    off only from command version 7 on.
    """
    settings = reads.read(SETTINGS, SINGLE)
    assert settings is not None, "every state has settings"
    return bool(settings.frontends_exempt) or Role.EXEMPTIONS in context.roles


def _find_exemption(reads: Reads, command: Exempt, rule: Rule | None, context: Context) -> str:
    """Return the exemption that applies to the user, or an empty string. Changes nothing."""
    if command.network and rule is None:
        return NETWORK
    key = command.user_id.encode()
    if rule is None and _has_remembered_call(reads, key, command, context):
        return REMEMBERED
    if command.bypass and not enforcement.refusal(rule, Proof.BYPASS):
        bypass = reads.read(BYPASSES, key)
        if bypass is not None and bypass.without_code and context.now_ms < bypass.expires_ms:
            return BYPASS
    return ""


def _has_remembered_call(reads: Reads, key: bytes, command: Exempt, context: Context) -> bool:
    """Whether the user has just accepted a call for the same gateway, application and IP address."""
    user_challenges = reads.read(USER_CHALLENGES, key)
    if user_challenges is None or not command.address:
        return False
    if context.command_version >= features.REAL_ADDRESSES and not is_real_address(command.address):
        return False
    is_same_place = user_challenges.accepted_at == place_of(context.client_short, command.application, command.address)
    return is_same_place and context.now_ms < user_challenges.accepted_ms + command.remembered_ms

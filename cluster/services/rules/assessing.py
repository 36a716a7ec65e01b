"""Answers the question "what must this user do here?", for `Challenges.Assess` and `Rules.ExplainRules`."""

from collections.abc import Callable
from typing import Any

from grpc import aio
from msgspec.structs import asdict, replace

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.core.gate import current_caller
from cluster.services.core.refusals import raise_if_refused
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.sign_in.authentication import access_of, client_info
from cluster.state.apply import State, client_prefix
from cluster.state.core.results import Reason
from cluster.state.core.rule_index import NO_VERDICT, Verdict
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.commands import Assess, AssessAccount
from cluster.state.rules.records import OWN_APPLICATIONS, Rule
from cluster.state.rules.requirements import ANY_FACTOR, Outcome, Requirement
from cluster.state.sessions.records import Proof
from cluster.state.sign_in import long_locks
from cluster.state.sign_in.attempts import refused_methods
from cluster.state.sign_in.proofs import method_used
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.users import blocks
from cluster.state.users.reads import get_details
from cluster.state.users.records import USERS, Method
from watchword.names import normalised_name
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import challenges_pb2 as messages
from watchword.v1 import people_pb2


async def assess_sign_in(
    gateway: StateGateway,
    request: messages.AssessRequest,
    context: aio.ServicerContext[Any, Any],
    others: Callable[[str, Method, Rule | None], list[people_pb2.Method.ValueType]],
) -> messages.Requirement:
    """Answer from this node's state if a second factor is needed. Any other outcome is decided in the log."""
    if len(request.other_names) > requirements.OTHER_NAMES_MAX:
        raise invalid("other_names", f"must be at most {requirements.OTHER_NAMES_MAX} names")
    access = access_of(request.client)
    command = Assess(
        fields.user_id(request.user_id),
        *client_info(request.client),
        tuple(
            normalised_name(fields.check_max_bytes("other_names", each, limits.USER_ID_BYTES_MAX))
            for each in request.other_names
        ),
        request.needs_factor,
        request.can_forward,
        request.in_directory,
        request.forward_unknown,
        request.without_passkeys,
        request.only_by_rule,
    )
    directory_id = fields.check_max_bytes("directory_id", request.directory_id, limits.SOURCE_ID_CHARACTERS_MAX)
    if directory_id:
        command = AssessAccount(**asdict(command), directory_id=directory_id)
    result = gateway.dry_run(command, access=access)
    raise_if_refused(result)
    found = command.ANSWER.value_of(result)
    is_recorded = found is not None and (not request.after_failure or found[0] in {Outcome.ACCEPT, Outcome.FORWARD})
    if is_recorded or requirements.corrects_typo(gateway.state, command, access, gateway.state.position.stamp_ms):
        result = await gateway.propose_or_raise(command, request.request_id, context, access=access)
    state = gateway.state
    client = current_caller().identity
    who = requirements.identity_of(state, command)
    named = command.user_id
    command = replace(command, user_id=who.user_id)
    place = enforcement.place_of(command, access)
    now_ms = state.position.stamp_ms
    verdict = enforcement.verdict_at(state, state.access_rules, place, command.user_id, now_ms)
    short = client.removeprefix(client_prefix(state.identity.cluster_id))
    asks = requirements.front_end_of(state, command, place, short)
    required = requirements.requirement_of(state, verdict.rule, command.user_id, asks, now_ms)
    number, token_id = command.ANSWER.value_of(result) or (Outcome.SECOND_FACTOR, "")
    decided = Outcome(number)
    if required.outcome is not decided:  # a later entry has changed something, and the log's decision counts
        required = ANY_FACTOR if decided is Outcome.SECOND_FACTOR else Requirement(decided, token_id=token_id)
    required = with_long_lock(state, required, who.user_id.encode(), now_ms, after_failure=request.after_failure)
    message = requirement_message(state, required, verdict if access.password else NO_VERDICT, command.user_id)
    message.user_id = "" if who.user_id == named else who.user_id
    message.ambiguous = access.password and asks.only_by_rule and requirements.is_in_doubt(state, who, now_ms)
    message.disputed = access.password and who.is_disputed and not state.settings.passwords_by_name
    if decided in requirements.WITHOUT_METHOD:
        message.never_enrolled = requirements.is_unenrolled(state, who.user_id.encode(), now_ms)
    if decided is Outcome.SECOND_FACTOR and access.password and (user := state.read(USERS, who.user_id.encode())):
        message.disabled = not user.enabled
        message.blocked = blocks.is_blocked(state, who.user_id.encode(), now_ms)
        message.others.CopyFrom(people_pb2.Methods(methods=others(who.user_id, Method.OATH_TOKEN, verdict.rule)))
    if decided is Outcome.SECOND_FACTOR and required is not ANY_FACTOR:
        message.last_method = authentication.Proof.ValueType(_last_method(state, command, required.methods))
    return message


def with_long_lock(
    state: State, required: Requirement, key: bytes, now_ms: int, *, after_failure: bool = False
) -> Requirement:
    """Lead a user with a long lock to the methods that work.

    A user without such a method is told only after a refused code, since a remembered browser, a gateway's exemption or
    a recovery code may still admit the user.
    """
    refused = refused_methods(state, key, now_ms)
    if required is ANY_FACTOR or not refused or required.outcome not in {Outcome.SECOND_FACTOR, Outcome.LOCKED}:
        return required
    left = required.methods - refused
    until_ms = long_locks.streak_of(state, key).locked_until_ms
    required = required._replace(locked_until_ms=max(until_ms, required.locked_until_ms))
    if left - {Proof.RECOVERY_CODE, Proof.BYPASS}:
        return required._replace(methods=left)
    if after_failure and any(each.reason == Reason.LOCKED for each in (state.read(ATTEMPTS, key) or [])[-1:]):
        return Requirement(Outcome.LOCKED, locked_until_ms=until_ms)
    return required


def _last_method(state: State, command: Assess, methods: frozenset[Proof]) -> Proof:
    """The portal and the console don't count, because they accept fewer methods."""
    attempts = state.read(ATTEMPTS, command.user_id.encode()) or ()
    ranked = sorted(attempts, key=lambda each: (each.application != command.application, -each.at_ms))
    used = (method_used(state, each) for each in ranked if each.application not in OWN_APPLICATIONS)
    return next((each for each in used if each in methods), Proof.NONE)


def requirement_message(state: State, required: Requirement, verdict: Verdict, user_id: str) -> messages.Requirement:
    message = messages.Requirement(
        kind=messages.RequirementKind.ValueType(required.outcome),
        methods=map(authentication.Proof.ValueType, sorted(required.methods)),
        remember_ms=required.remember_ms,
        locked_until_ms=required.locked_until_ms,
        rule=verdict.rule.name if verdict.rule else "",
        revision=verdict.revision,
        token_id=required.token_id,
    )
    if required.outcome in {Outcome.ACCEPT, Outcome.FORWARD}:
        details = get_details(state, user_id)
        message.group = details.group
        message.further_groups = details.other_groups
    return message

"""Decides which of a user's devices count for a rule. None is stronger than the methods with which it was added."""

from collections.abc import Sequence

from cluster.state.core.context import Reads
from cluster.state.core.results import PHONE_CALL, RECOVERY_CODE, TEXT_MESSAGE
from cluster.state.rules import enforcement
from cluster.state.rules.records import Rule
from cluster.state.sessions.records import Proof, Session
from cluster.state.sign_in.proofs import proof_of
from cluster.state.tokens import device_trust, provenance
from cluster.state.tokens.records import TOKENS, TokenStatus
from cluster.state.users.records import USERS


def counts(reads: Reads, rule: Rule | None, key: bytes, token_id: str) -> bool:
    """Whether the rule accepts how a token, the phones or the recovery codes were added."""
    if rule is None or not rule.methods:
        return True
    if (token := reads.read(TOKENS, token_id.encode())) is not None:
        return enforcement.counts_for(rule, token)
    proofs = provenance.proofs_of(reads, key, token_id)
    written = map(enforcement.as_written, enforcement.list_component_rules(rule))
    return all(each is None or all(map(each.allows, proofs)) for each in written)


def refused_methods(reads: Reads, rule: Rule | None, key: bytes) -> set[Proof]:
    """The methods for which the user has only devices that don't count."""
    if rule is None or not rule.methods or (user := reads.read(USERS, key)) is None:
        return set()
    tokens = ((each, reads.read(TOKENS, each.encode())) for each in user.token_ids)
    active = [each for each, token in tokens if token is not None and token.status is TokenStatus.ACTIVE]
    counting = set[Proof]()
    others = set[Proof]()
    for token_id in (*active, PHONE_CALL, TEXT_MESSAGE, RECOVERY_CODE):
        (counting if counts(reads, rule, key, token_id) else others).add(proof_of(reads, token_id))
    return others - counting


def needs_approval(reads: Reads, rules: Sequence[Rule], key: bytes, token_id: str) -> bool:
    """Whether one of the rules allows the device's method, and yet refuses the device."""
    method = proof_of(reads, token_id)
    return any(rule.allows(method) and not counts(reads, rule, key, token_id) for rule in rules)


def would_need_approval(reads: Reads, rules: Sequence[Rule], session: Session) -> set[Proof]:
    """The methods for which a device that this session adds would need approval."""
    proofs = provenance.proofs_of_session(reads, session)
    found = {each for rule in rules if not all(map(rule.allows, proofs)) for each in rule.methods if rule.allows(each)}
    if not device_trust.vouches_for_passkeys(session) and any(rule.is_passkeys_only for rule in rules):
        found.add(Proof.PASSKEY)
    return found - {Proof.BYPASS}

"""Records the methods with which users have added their own devices, phone numbers and recovery codes.

Each gets the method that opened the session, and the methods with which the session's own device was added. Otherwise a
phished code could add one passkey, and that passkey a second one that looks strong. Nothing is recorded for what came
from staff, a directory, a setup link or an earlier command version. `rules.devices` uses these records.
"""

from cluster.state.core import features
from cluster.state.core.context import Reads, command_version_of
from cluster.state.core.results import PHONE_CALL, RECOVERY_CODE, TEXT_MESSAGE
from cluster.state.core.store import Transaction
from cluster.state.sessions.records import Proof, Proofs, Session
from cluster.state.tokens.records import ADDED_WITH, TOKENS
from cluster.state.users.records import NOBODY, USER_DETAILS


def proofs_of_session(reads: Reads, session: Session) -> Proofs:
    """What to record for anything that this session adds."""
    if command_version_of(reads) < features.DEVICE_PROVENANCE:
        return ()
    return tuple(sorted({session.proof, *session.added_with} - {Proof.LINK}))


def proofs_of(reads: Reads, key: bytes, token_id: str) -> Proofs:
    """The methods behind the token id of a sign-in, unless an operator has approved the device.

    A user's numbers count as one device, because a call moves on to the backup phone.
    """
    if token_id in (PHONE_CALL, TEXT_MESSAGE):
        of_numbers: set[Proof] = set()
        for name, proofs in read_proofs(reads, key).items():
            if name != RECOVERY_CODE:
                of_numbers.update(proofs)
        return tuple(sorted(of_numbers))
    if token_id == RECOVERY_CODE:
        return read_proofs(reads, key).get(RECOVERY_CODE, ())
    token = reads.read(TOKENS, token_id.encode())
    return () if token is None or token.approved else token.added_with


def read_proofs(reads: Reads, key: bytes) -> dict[str, Proofs]:
    """The records of what is no token: each of the user's present phone numbers, and RECOVERY_CODE."""
    if not (records := reads.read(ADDED_WITH, key)):
        return {}
    details = reads.read(USER_DETAILS, key) or NOBODY
    present = {RECOVERY_CODE, *details.phones, *details.phones_before}
    return {name: proofs for name, proofs in records if name in present}


def record_proofs(transaction: Transaction, key: bytes, name: str, proofs: Proofs) -> None:
    """Replace the record of a phone number or of RECOVERY_CODE. Without proofs, it is removed."""
    proofs_by_name = read_proofs(transaction, key)
    if proofs:
        proofs_by_name[name] = proofs
    else:
        proofs_by_name.pop(name, None)
    records = tuple(sorted((name, proofs) for name, proofs in proofs_by_name.items() if proofs))
    if records:
        transaction.write(ADDED_WITH, key, records)
    elif transaction.read_packed(ADDED_WITH, key) is not None:
        transaction.delete(ADDED_WITH, key)

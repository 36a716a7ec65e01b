"""The selections of users that `directory plan`, the console and the previous release list, by their gRPC names."""

from collections.abc import Callable, Mapping
from typing import Final

from cluster.state.core.context import Reads
from cluster.state.core.records import Role
from cluster.state.rules.known_groups import account_of
from cluster.state.sessions import second_proof
from cluster.state.sign_in import working_factors
from cluster.state.sign_in.records import PINS
from cluster.state.staff.records import STAFF
from cluster.state.users import standing, watched_accounts
from cluster.state.users.fields import FOREIGN, POSSIBLY
from cluster.state.users.records import NOBODY, USER_DETAILS
from cluster.state.users.resolver import bound_account


def _is_unmatched(reads: Reads, key: bytes) -> bool:
    return standing.standing_of(reads, key.decode()) is standing.Standing.UNMATCHED


def _is_unmatched_passwordless(reads: Reads, key: bytes) -> bool:
    return _is_unmatched(reads, key) and (
        reads.read_packed(PINS, key) is not None or working_factors.has_passkey(reads, key)
    )


def _has_unlinked_passkey(reads: Reads, key: bytes) -> bool:
    account = bound_account(reads, key.decode())
    return bool(account) and any(each.account != account for each in working_factors.active_passkeys(reads, key))


def _is_synchronized_with_pin(reads: Reads, key: bytes) -> bool:
    return reads.read_packed(PINS, key) is not None and bool(bound_account(reads, key.decode()))


def _is_in_foreign_group(reads: Reads, key: bytes) -> bool:
    stored = (name for _, names in account_of(reads, key).stored for name in names)
    return any(name.removeprefix(POSSIBLY).startswith(FOREIGN) for name in stored)


def _lacks_second_proof(reads: Reads, key: bytes) -> bool:
    return working_factors.has_enrolled(reads, key) and not second_proof.list_available_proofs(reads, key.decode())


def _is_operator_without_passkey(reads: Reads, key: bytes) -> bool:
    staff = reads.read(STAFF, key)
    return staff is not None and staff.role is Role.OPERATOR and not working_factors.has_passkey(reads, key)


def _is_unmanaged_leaver(reads: Reads, key: bytes) -> bool:
    return watched_accounts.is_leaver(reads, key) and not (reads.read(USER_DETAILS, key) or NOBODY).source


SELECTIONS: Final[Mapping[str, Callable[[Reads, bytes], bool]]] = {
    "UNMATCHED": _is_unmatched,
    "UNMATCHED_PASSWORDLESS": _is_unmatched_passwordless,
    "UNLINKED_PASSKEY": _has_unlinked_passkey,
    "SYNCHRONIZED_WITH_PIN": _is_synchronized_with_pin,
    "WITHOUT_SECOND_PROOF": _lacks_second_proof,
    "IN_FOREIGN_GROUP": _is_in_foreign_group,
    "OPERATOR_WITHOUT_PASSKEY": _is_operator_without_passkey,
    "WITH_PASSKEY": working_factors.has_passkey,
    "WITH_DISABLED_ACCOUNT": watched_accounts.is_ignored,
    "UNMATCHED_LEAVER": _is_unmanaged_leaver,
}

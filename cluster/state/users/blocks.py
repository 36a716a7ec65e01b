"""Blocks: all sign-ins of a user are refused, since the user reported fraud or an operator decided it."""

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context, Reads
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Event, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sign_in.records import BYPASS_REASON_BYTES_MAX
from cluster.state.users import protected_users
from cluster.state.users.commands import BlockUser, UnblockUser
from cluster.state.users.records import BLOCK_SECONDS_MAX, BLOCK_SECONDS_MIN, BLOCKS, USERS, Block


def is_blocked(reads: Reads, key: bytes, now_ms: int) -> bool:
    """Whether the user is blocked. `key` is the encoded user id."""
    block = reads.read(BLOCKS, key)
    return block is not None and now_ms < block.until_ms


def put(transaction: Transaction, user_id: str, seconds: int, reason: str, context: Context) -> None:
    """Block a user. With 0 seconds, the block lasts as long as after a report of fraud."""
    duration_ms = seconds * 1000 or context.rules.phones.block_ms
    block = Block(context.now_ms, context.now_ms + duration_ms, context.client_short, reason)
    transaction.write(BLOCKS, user_id.encode(), block)


def block_after_fraud(transaction: Transaction, user_id: str, reason: str, context: Context) -> Event:
    """Block a user who reported fraud."""
    put(transaction, user_id, 0, reason, context)
    return context.change_event("user_blocked", reason, user_id)


@handles(BlockUser)
def block_user(transaction: Transaction, command: BlockUser, context: Context) -> Result:
    if command.seconds and not BLOCK_SECONDS_MIN <= command.seconds <= BLOCK_SECONDS_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "seconds")
    if not 0 < len(command.reason.encode()) <= BYPASS_REASON_BYTES_MAX:
        raise Refused(Code.INVALID_ARGUMENT, "reason")
    if transaction.read_packed(USERS, command.user_id.encode()) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    put(transaction, command.user_id, command.seconds, command.reason, context)
    return Result(Code.OK, events=(context.change_event("user_blocked", command.reason, command.user_id),))


@handles(UnblockUser)
def unblock_user(transaction: Transaction, command: UnblockUser, context: Context) -> Result:
    """End a block. A helpdesk may not unblock itself or an operator."""
    if Role.OPERATOR not in context.roles and protected_users.is_own_or_operator(
        transaction, command.user_id, context.client
    ):
        raise Refused(Code.PERMISSION_DENIED, "user_id")
    if transaction.read_packed(USERS, command.user_id.encode()) is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    transaction.delete(BLOCKS, command.user_id.encode())
    return context.user_result("user_unblocked", command.user_id)

"""The servicers' access to the replicated state. Changes, and reads of the latest state, go through the log."""

from collections.abc import Callable
from typing import Any, Final

from grpc import aio

from cluster.services.core import fields
from cluster.services.core.deadline import budget_s
from cluster.services.core.gate import current_caller
from cluster.services.core.node_interfaces import QueueFull, ReplicatedState, Unavailable
from cluster.services.core.refusals import error_of_result, error_of_unavailable, raise_if_refused, subject_of
from cluster.services.core.sign_in_hold import Hold, no_hold, refuse_held_command
from cluster.services.core.versions import refuse_newer
from cluster.services.errors import CallError, ErrorKind
from cluster.services.members.trials import refuse_in_trial
from cluster.services.roles import is_allowed, not_allowed
from cluster.state.apply import State
from cluster.state.break_in.records import open_break_in
from cluster.state.core import codec
from cluster.state.core.commands import Barrier, Command, Passkey
from cluster.state.core.names import STAFF_USER
from cluster.state.core.records import NO_ACCESS, AccessContext, Role
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.members.versions import needed_version

DRY_RUN_REQUEST_ID: Final = "trial"  # the state does not remember the request ID of a dry run


class StateGateway:
    """Proposes commands and reads the state. Its methods finish within the deadline, and raise only CallError.

    Only the three methods that propose a command change the state. Dry runs and previews apply it to this node's state,
    and never commit its writes. A read of the latest state sends a barrier through the log, which changes nothing.
    """

    def __init__(self, replicated: ReplicatedState, hold: Hold = no_hold) -> None:
        self._replicated = replicated
        self._hold = hold

    @property
    def state(self) -> State:
        """This node's state. It includes the caller's own changes, but may lack the latest changes of others."""
        return self._replicated.state

    async def propose_or_raise(
        self,
        command: Command,
        request_id: str,
        context: aio.ServicerContext[Any, Any],
        generated: bytes = b"",
        access: AccessContext = NO_ACCESS,
    ) -> Result:
        """Have the cluster apply a command on behalf of the caller, and raise a refusal as CallError.

        A retry with the same request id gets the first result.
        """
        client = current_caller().identity
        result = await self.propose(command, request_id, client, budget_s(context.time_remaining), generated, access)
        raise_if_refused(result, subject_of(command))
        return result

    async def propose(
        self,
        command: Command,
        request_id: str,
        client: str,
        timeout_s: float,
        generated: bytes = b"",
        access: AccessContext = NO_ACCESS,
    ) -> Result:
        """Have the cluster apply a command on behalf of `client`. A refusal is returned, and not raised."""
        refuse_held_command(self._hold, command, client, self._roles_of)
        packed = self._pack_command(command, request_id, client, generated, access)
        return await self._propose_packed(packed, timeout_s, client)

    def dry_run(
        self, command: Command, generated: bytes = b"", client: str = "", access: AccessContext = NO_ACCESS
    ) -> Result:
        """Return the result that the command would have now, without changing anything.

        `client` defaults to the caller.
        """
        packed = self._pack_command(command, DRY_RUN_REQUEST_ID, client or current_caller().identity, generated, access)
        return self.state.dry_run(packed)

    def dry_run_with_writes(self, command: Command) -> tuple[Result, Transaction | None]:
        """Return the result of a dry run, and the command's transaction unless it would be refused."""
        return self.state.dry_run_with_writes(
            self._pack_command(command, DRY_RUN_REQUEST_ID, current_caller().identity, b"", NO_ACCESS)
        )

    def result_if_unchanged(self, command: Command) -> Result | None:
        """The result of the caller's command if it would succeed without changing anything in this node's state."""
        result, transaction = self.dry_run_with_writes(command)
        return result if transaction is not None and not transaction.writes else None

    def preview_state(self, state: State, command: Command, generated: bytes = b"") -> State:
        """Return `state` as it would be after the caller's command, and raise a refusal as CallError."""
        result, transaction = state.dry_run_with_writes(
            self._pack_command(command, DRY_RUN_REQUEST_ID, current_caller().identity, generated, NO_ACCESS)
        )
        raise_if_refused(result, subject_of(command))
        assert transaction is not None, "the command was not refused"
        return state.with_transaction(transaction)

    def _roles_of(self, client: str) -> frozenset[Role]:
        return self.state.roles_of(client)

    def _pack_command(
        self, command: Command, request_id: str, client: str, generated: bytes, access: AccessContext
    ) -> bytes:
        """Put a command into its envelope. Raises CallError if the cluster may not apply such a command now."""
        refuse_newer(self.state, needed_version(command))
        refuse_in_trial(self.state, command)
        return codec.pack(
            command,
            request_id=fields.request_id(request_id),
            client=client,
            generated=generated,
            version=needed_version(command),
            access=access,
            session=self._session_for(command, client),
        )

    def _session_for(self, command: Command, client: str) -> bytes:
        """Return the console session to name in the envelope; empty unless apply needs it."""
        if not command.ACCESS.console or not client.split("/", 3)[-1].startswith(STAFF_USER):
            return b""
        if command.ACCESS.passkey is not Passkey.FOR_ACCESS and open_break_in(self.state) is None:
            return b""
        return current_caller().session

    def propose_with_callback(
        self,
        command: Command,
        request_id: str,
        client: str,
        timeout_s: float,
        answer: Callable[[Result | CallError], None],
        access: AccessContext = NO_ACCESS,
    ) -> None:
        """Have the cluster apply a command on behalf of `client`, without a task that waits for it.

        The callback gets the result or the error once, after this method has returned. If this method raises, the
        callback is not called.
        """

        def on_outcome(outcome: Result | Unavailable) -> None:
            if isinstance(outcome, Unavailable):
                answer(error_of_unavailable(outcome))
            else:
                answer(error_of_result(outcome) or outcome)

        refuse_held_command(self._hold, command, client, self._roles_of)
        packed = self._pack_command(command, request_id, client, b"", access)
        try:
            self._replicated.submit(packed, timeout_s, on_outcome, client)
        except QueueFull:
            raise CallError(ErrorKind.QUEUE_FULL, "requests") from None
        except Unavailable as error:
            raise error_of_unavailable(error) from None

    async def read_latest_state(self, context: aio.ServicerContext[Any, Any]) -> State:
        """Return a state that includes every change that any node acknowledged before this call."""
        await self.wait_until_current(context)
        caller = current_caller()
        # Checked again: the state that admitted the call may have been older than a revocation.
        roles = self.state.roles_of(caller.identity)
        if not is_allowed(caller.method, roles):
            raise not_allowed(caller.identity, roles, caller.method)
        caller.authorize()  # a service's identity keeps its roles when one of its machines is removed
        return self.state

    async def wait_until_current(self, context: aio.ServicerContext[Any, Any]) -> None:
        """Wait until this node has applied every change that any node acknowledged before this call."""
        barrier = codec.pack(Barrier())
        result = await self._propose_packed(barrier, budget_s(context.time_remaining), current_caller().identity)
        raise_if_refused(result)

    async def _propose_packed(self, packed: bytes, timeout_s: float, client: str) -> Result:
        try:
            return await self._replicated.propose(packed, timeout_s, client)
        except QueueFull:
            raise CallError(ErrorKind.QUEUE_FULL, "requests") from None
        except Unavailable as error:
            raise error_of_unavailable(error) from None

"""Authenticates calls from staff: the session in a call's metadata gives it the identity and rights of a user.

Only a certificate with the role `console` may forward sessions. With any other, such as the portal's, a session grants
nothing.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Final

from cluster.services.core.node_interfaces import StaffSession
from cluster.services.core.refusals import error_of_result
from cluster.services.core.slices import run_in_slices
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import CallError, ErrorKind
from cluster.services.staff import helpdesk_scope
from cluster.state.core import expiring
from cluster.state.core.names import STAFF_USER, client_prefix
from cluster.state.core.results import Refused
from cluster.state.staff import console as staff_console
from cluster.state.staff.commands import UseSession

NOTE_S: Final = 5.0
NOTED_MAX: Final = 10_000


class ConsoleSessions:
    def __init__(self, gateway: StateGateway, wall_ms: Callable[[], int]) -> None:
        self._gateway = gateway
        self._wall_ms = wall_ms
        self._noted: dict[bytes, int] = {}  # by session, its `used_ms` when an update was last proposed

    def enter(self, secret: bytes) -> StaffSession:
        """Return the session with this secret, and the identity of its user.

        Raises:
            CallError: FAILED_PRECONDITION, the session has ended, or the user has given only a code.
        """
        state = self._gateway.state
        key = expiring.key_of(secret)
        now_ms = max(self._wall_ms(), state.position.stamp_ms)
        try:
            session = staff_console.session_of(state, key, now_ms)
        except Refused as refused:
            raise error_of_result(refused.result) or CallError(ErrorKind.INTERNAL) from None
        if not session.confirmed:
            raise CallError(ErrorKind.PASSWORD_NEEDED)
        identity = f"{client_prefix(state.identity.cluster_id)}{STAFF_USER}{session.user_id}"
        return StaffSession(identity, key, session, staff_console.has_recent_passkey(session, now_ms))

    async def limit(self, identity: str, response: object) -> None:
        if own := helpdesk_scope.make_own_user_test(self._gateway.state, identity):
            await run_in_slices(helpdesk_scope.limit(response, own))

    def note_use(self, entered: StaffSession, client: str) -> None:
        """Record that the session is in use, at most once a minute. `client` is the console's identity.

        If that fails, the next call retries.
        """
        key = entered.key
        session = entered.session
        if not staff_console.is_use_due(session, self._wall_ms()) or self._noted.get(key) == session.used_ms:
            return
        if len(self._noted) >= NOTED_MAX:
            self._noted.clear()
        self._noted[key] = session.used_ms

        def on_outcome(outcome: object) -> None:
            if isinstance(outcome, CallError):
                self._noted.pop(key, None)

        request_id = f"use-{session.used_ms:x}-{key.hex()[:40]}"
        with suppress(CallError):
            self._gateway.propose_with_callback(UseSession(key), request_id, client, NOTE_S, on_outcome)

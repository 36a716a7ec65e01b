"""A blocking client for programs without asyncio. Less common calls are available through `run`.

One event loop in a dedicated thread serves the callers of all threads. It starts with the first call, so a
server may create the client at import, and fork its workers afterward.
"""

import asyncio
import functools
import os
import threading
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import CancelledError
from types import TracebackType
from typing import Any, Concatenate, Self

from watchword import runtime
from watchword.access import AccessContext
from watchword.client import TIMEOUT_S, Client
from watchword.coalesce import IN_FLIGHT_MAX, CoalescingVerifier
from watchword.credentials import Credentials
from watchword.errors import Unavailable, WatchwordError
from watchword.profile import Profile
from watchword.verification import Verification


def _make_blocking[**P, R](
    method: Callable[Concatenate[Client, P], Coroutine[Any, Any, R]],
) -> Callable[Concatenate[BlockingClient, P], R]:
    """Turn a method of `Client` into the blocking method of the same name and signature."""

    @functools.wraps(method)
    def call(self: BlockingClient, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self.run(method(self.client, *args, **kwargs))

    return call


class BlockingClient:
    """A `Client` whose methods return results instead of awaitables. Close it, or use it as a context manager."""

    def __init__(self, profile: Profile, *, timeout_s: float = TIMEOUT_S) -> None:
        self.client = Client(profile, timeout_s=timeout_s)
        self._closing = threading.Lock()  # held while a call is started, and while the client is closed
        self._closed = False
        self._process_id: int | None = None  # of the first process that has called or closed the client
        self._running: tuple[asyncio.AbstractEventLoop, threading.Thread] | None = None

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Close the connections. Calls in progress in other threads fail. It is safe to call this twice."""
        if not self._claim_for_this_process():
            return
        with self._closing:
            if self._closed:
                return
            self._closed = True
        if self._running is None or not self._running[1].is_alive():
            return
        loop, thread = self._running
        asyncio.run_coroutine_threadsafe(self._shut_down(), loop).result()
        loop.call_soon_threadsafe(loop.stop)
        thread.join()
        runtime.note_ending(thread)
        loop.close()

    def _claim_for_this_process(self) -> bool:
        """Return False if the client was used before this process was forked. Call it before taking the lock.

        A child inherits the lock as it was, but not the thread that would release it.
        """
        if self._process_id is None:
            self._process_id = os.getpid()
        return self._process_id == os.getpid()

    def _check_process(self) -> None:
        runtime.check_process()
        if not self._claim_for_this_process():
            raise runtime.forked()

    def _get_loop(self) -> asyncio.AbstractEventLoop:
        """Return the client's event loop. The first call starts its thread."""
        if self._closed:
            raise Unavailable("the client is closed", reason="CLOSED", advice="make a new client")
        if self._running is None:
            loop = asyncio.new_event_loop()
            thread = threading.Thread(target=loop.run_forever, name="watchword-client", daemon=True)
            thread.start()
            self._running = loop, thread
        loop, thread = self._running
        if not thread.is_alive():
            raise runtime.forked()
        return loop

    def run[R](self, coroutine: Coroutine[Any, Any, R]) -> R:
        """Wait for a coroutine that runs in the client's loop."""
        try:
            self._check_process()
            with self._closing:
                started = asyncio.run_coroutine_threadsafe(coroutine, self._get_loop())
        except WatchwordError:
            coroutine.close()
            raise
        try:
            return started.result()
        except CancelledError:
            raise Unavailable("the client was closed", reason="CLOSED") from None

    async def _shut_down(self) -> None:
        """Close the client, and cancel calls that are waiting to retry, because the loop is about to stop."""
        await self.client.close()
        others = asyncio.all_tasks() - {asyncio.current_task()}
        for task in others:
            task.cancel()
        await asyncio.gather(*others, return_exceptions=True)

    def stream(self, *, in_flight_max: int = IN_FLIGHT_MAX) -> BlockingVerifier:
        """A verifier for many threads that sign users in at the same time; see `Client.stream`."""
        return BlockingVerifier(self, self.client.stream(in_flight_max=in_flight_max))

    def use_endpoints(self, endpoints: Sequence[str]) -> None:
        """Use these nodes for all new calls; see `Client.use_endpoints`."""

        async def call_in_loop() -> None:
            self.client.use_endpoints(endpoints)

        self.run(call_in_loop())

    def use_credentials(self, credentials: Credentials) -> None:
        """Use a renewed certificate for all new calls; see `Client.use_credentials`."""

        async def call_in_loop() -> None:
            self.client.use_credentials(credentials)

        self.run(call_in_loop())

    verify = _make_blocking(Client.verify)
    begin_passkey = _make_blocking(Client.begin_passkey)
    add_user = _make_blocking(Client.add_user)
    get_user = _make_blocking(Client.get_user)
    find_full_names = _make_blocking(Client.find_full_names)
    list_users = _make_blocking(Client.list_users)
    enable_user = _make_blocking(Client.enable_user)
    disable_user = _make_blocking(Client.disable_user)
    delete_user = _make_blocking(Client.delete_user)
    unlock_user = _make_blocking(Client.unlock_user)
    report_lost = _make_blocking(Client.report_lost)
    send_enrolment = _make_blocking(Client.send_enrolment)
    add_token = _make_blocking(Client.add_token)
    list_tokens = _make_blocking(Client.list_tokens)
    list_unassigned_tokens = _make_blocking(Client.list_unassigned_tokens)
    find_token = _make_blocking(Client.find_token)
    assign_token = _make_blocking(Client.assign_token)
    unassign_token = _make_blocking(Client.unassign_token)
    confirm_token = _make_blocking(Client.confirm_token)
    resync_token = _make_blocking(Client.resync_token)
    enable_token = _make_blocking(Client.enable_token)
    disable_token = _make_blocking(Client.disable_token)
    delete_token = _make_blocking(Client.delete_token)
    list_deleted_tokens = _make_blocking(Client.list_deleted_tokens)
    restore_token = _make_blocking(Client.restore_token)
    add_client = _make_blocking(Client.add_client)
    list_clients = _make_blocking(Client.list_clients)
    revoke_client = _make_blocking(Client.revoke_client)
    renew_client = _make_blocking(Client.renew_client)
    change_pin = _make_blocking(Client.change_pin)
    set_pin = _make_blocking(Client.set_pin)
    import_pin = _make_blocking(Client.import_pin)
    issue_recovery_codes = _make_blocking(Client.issue_recovery_codes)
    issue_bypass = _make_blocking(Client.issue_bypass)
    revoke_bypass = _make_blocking(Client.revoke_bypass)
    get_settings = _make_blocking(Client.get_settings)
    set_settings = _make_blocking(Client.set_settings)
    acquire_lease = _make_blocking(Client.acquire_lease)
    renew_lease = _make_blocking(Client.renew_lease)
    release_lease = _make_blocking(Client.release_lease)
    list_leases = _make_blocking(Client.list_leases)
    get_status = _make_blocking(Client.get_status)
    get_statuses = _make_blocking(Client.get_statuses)
    has_quorum = _make_blocking(Client.has_quorum)
    report_failed_servers = _make_blocking(Client.report_failed_servers)
    assess = _make_blocking(Client.assess)
    email_setup_link = _make_blocking(Client.email_setup_link)
    begin = _make_blocking(Client.begin)
    get_enrollment = _make_blocking(Client.get_enrollment)
    await_ = _make_blocking(Client.await_)
    cancel = _make_blocking(Client.cancel)
    get_phones = _make_blocking(Client.get_phones)
    set_countries = _make_blocking(Client.set_countries)
    set_group_methods = _make_blocking(Client.set_group_methods)
    set_membership = _make_blocking(Client.set_membership)
    list_groups = _make_blocking(Client.list_groups)
    test_phone = _make_blocking(Client.test_phone)
    verify_caller = _make_blocking(Client.verify_caller)
    begin_caller_check = _make_blocking(Client.begin_caller_check)
    finish_caller_check = _make_blocking(Client.finish_caller_check)
    report_fraud = _make_blocking(Client.report_fraud)
    block_user = _make_blocking(Client.block_user)
    unblock_user = _make_blocking(Client.unblock_user)
    request_sync = _make_blocking(Client.request_sync)


class BlockingVerifier:
    """A `CoalescingVerifier` for threads: each call blocks until its result arrives."""

    def __init__(self, client: BlockingClient, verifier: CoalescingVerifier) -> None:
        self._client = client
        self._verifier = verifier

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        """Accept no further requests, and wait for the answers to those in progress."""
        self._client.run(self._verifier.close())

    def verify(
        self,
        user_id: str,
        passcode: str,
        *,
        token_id: str | None = None,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        without_password: bool = False,
        request_id: str | None = None,
    ) -> Verification:
        """Check a passcode, as `Client.verify` does. Grant access only if `accepted` is true."""
        return self._client.run(
            self._verifier.verify(
                user_id,
                passcode,
                token_id=token_id,
                application=application,
                address=address,
                access=access,
                without_password=without_password,
                request_id=request_id,
            )
        )

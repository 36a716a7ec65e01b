"""Serves one connection of an application, with at most one connection to the directory.

Each bind closes the directory's connection and opens a new one. That one is used for other requests only after the
second factor was accepted. So nothing that the application sends before, during or after a refused bind runs with the
user's rights. Requests are handled in turn, so those that follow a bind wait for its result.
"""

import asyncio
import secrets
import socket
import ssl
from dataclasses import dataclass
from typing import Final

from structlog.typing import FilteringBoundLogger

from connectors.ldap import UNBIND, Code
from connectors.trial import is_trial
from frontends.errors import BindUnanswered, NoDecision
from frontends.ldap_proxy import frames, requests, responses
from frontends.ldap_proxy.configuration import Application
from frontends.ldap_proxy.frames import Malformed, Message, Operation
from frontends.ldap_proxy.password_changes import BoundPassword, rewrite_for_directory
from frontends.ldap_proxy.requests import Action, Bind, Refusal
from frontends.ldap_proxy.responses import BindResult
from frontends.ldap_proxy.streams import ApplicationStream, Stream
from frontends.password.options import BIND_S
from frontends.password.results import RefusedPassword
from frontends.radius.errors import Discarded
from frontends.radius.typed import Typed
from frontends.sign_in import sign_in, steps
from frontends.sign_in.admission import WAIT_S, Arrival, deadline_after
from frontends.sign_in.binds import BindAttempt, BindDirectory, Binds, UnknownUser
from watchword import errors
from watchword.methods import APP, CALL, CODE, FALLBACKS, TEXT

REQUEST_BYTES_MAX: Final = 256 << 10
RESPONSE_BYTES_MAX: Final = 16 << 20  # of one entry
UNAVAILABLE: Final = "the directory or Watchword's cluster is unavailable; try again, with a new code"


class Refused(Exception):
    """A bind fails as it does with a wrong password. The argument is the reason for the log."""


@dataclass(frozen=True, slots=True)
class Context:
    """What the connections of one application share."""

    application: Application
    directory: BindDirectory
    base: str
    binds: Binds
    tls: ssl.SSLContext | None
    idle_s: float
    log: FilteringBoundLogger

    @property
    def signs_in_to(self) -> sign_in.SignInApplication:
        """A text message must be asked for, because its code can only come with the next bind."""
        options = self.application.options
        by_phone = {APP, CALL, TEXT} if options.method_in_password else {APP, CALL}
        methods = FALLBACKS | {CODE} | (by_phone if options.phones else set())
        name = options.application or options.name
        return sign_in.SignInApplication(options.name, name, methods, sign_in.WaitingScreen.NOTHING, needs_factor=False)


async def serve(context: Context, accepted: socket.socket) -> None:
    """Serve until either side ends the connection, or it is idle, or the application sends a malformed frame."""
    try:
        async with asyncio.timeout(context.idle_s) as idle:
            client = await ApplicationStream.accept(accepted, context.tls, REQUEST_BYTES_MAX)
            await Connection(context, client, idle).serve()
    except Malformed as error:
        context.log.warning("ldap_connection_closed", why=str(error))
    except ssl.SSLError as error:
        context.log.warning("ldap_connection_closed", why=f"TLS failed: {error.reason}")
    except OSError:
        return


class Connection:
    def __init__(self, context: Context, client: ApplicationStream, idle: asyncio.Timeout) -> None:
        self._context = context
        self._client = client
        self._idle = idle
        self._log = context.log
        self._upstream: Stream | None = None
        self._relaying: asyncio.Task[None] | None = None
        self._is_bound = False
        self._bound_password: BoundPassword | None = None

    async def serve(self) -> None:
        last = b""
        try:
            while await self._handle(await self._client.read()):
                self._note_activity()
                await asyncio.sleep(0)  # a full buffer must not keep other connections waiting
        except Malformed as error:
            last = responses.notice_of_disconnection(str(error))
            raise
        finally:
            self._close_upstream()
            self._client.close(last)

    def _note_activity(self, extra_s: float = 0.0) -> None:
        if not self._idle.expired():
            self._idle.reschedule(asyncio.get_running_loop().time() + self._context.idle_s + extra_s)

    async def _handle(self, frame: bytes) -> bool:
        """Handle one request. Returns False if the connection is to end."""
        request = frames.message_of(frame)
        is_private = self._client.has_tls or self._context.application.options.allow_plain
        decided = requests.decide(request, is_private=is_private, is_bound=self._is_bound)
        if is_trial():
            decided = requests.restrict_for_rehearsal(request, decided)
        if request.tag == Operation.BIND:
            self._close_upstream()  # even a refused bind makes the connection anonymous (RFC 4511, section 4.2.1)
        try:
            if isinstance(decided, Bind):
                await self._pass_back(await self._bind(request, decided))
            elif isinstance(decided, Refusal):
                await self._refuse(request, decided)
            elif decided is Action.START_TLS:
                await self._start_tls(request)
            elif decided is Action.PASS_ON and (self._upstream or request.tag != Operation.ABANDON):
                if self._bound_password is not None:
                    frame = rewrite_for_directory(request, self._bound_password).encode()
                await (self._upstream or self._use(await self._connect())).write(frame)
        except (NoDecision, errors.WatchwordError) as error:
            self._log.warning("no_decision", why=getattr(error, "reason", str(error)))
            await self._client.write(frames.response_frame(request, Code.UNAVAILABLE, UNAVAILABLE))
        return decided is not Action.CLOSE

    async def _pass_back(self, data: bytes) -> None:
        await self._client.write(responses.filter_frames(data, referrals=self._context.application.options.referrals))

    async def _refuse(self, request: Message, refusal: Refusal) -> None:
        self._log.info("ldap_request_refused", why=refusal.why)
        await self._client.write(frames.response_frame(request, refusal.code, refusal.text))

    async def _start_tls(self, request: Message) -> None:
        if self._context.tls is None or self._client.has_tls:
            text = "TLS is already in use" if self._client.has_tls else "the proxy has no certificate"
            await self._refuse(request, Refusal(Code.OPERATIONS_ERROR, "start_tls", text))
            return
        self._close_upstream()
        response = frames.response_frame(request, Code.SUCCESS, oid=requests.START_TLS)
        self._client = await self._client.start_tls(response, self._context.tls)

    # Binds

    async def _bind(self, request: Message, bind: Bind) -> bytes:
        """Return the response: the directory's own, unless the name, the password or the second factor is wrong."""
        self._note_activity(self._context.application.options.timeout_s)
        options = self._context.application.options
        listed = self._context.application.service_account(bind.name)
        is_own = not bind.name or bool(listed) or self._context.application.is_checked_account(bind.name)
        # An application searches with its own account for known users, too, so that bind must not wait behind others.
        arrival = Arrival(options.name, bind.name, deadline_after(WAIT_S), has_begun=is_own, has_left=self._has_left)
        async with self._context.binds.admission.enter(arrival):
            return await self._bind_admitted(request, bind, listed)

    async def _has_left(self) -> bool:
        return self._client.has_ended

    async def _bind_admitted(self, request: Message, bind: Bind, listed: str) -> bytes:
        try:
            listed = listed or await self._checked_account(bind.name)
            if bind.name and not listed:
                return await self._bind_user(request, bind)
            upstream, result = await self._try_password(request, listed, bind.password)
        except (Refused, UnknownUser) as refused:
            self._log.info("ldap_bind", accepted=False, because=str(refused))
            if isinstance(refused, UnknownUser):
                return await self._as_wrong_password(request)
            return frames.response_frame(request, Code.INVALID_CREDENTIALS)
        because = "service_account" if listed else "anonymous"
        self._log.info("ldap_bind", accepted=not result.code, because=because, why=result.why)
        self._use(upstream, is_bound=bool(listed) and not result.code)
        return result.frame

    async def _checked_account(self, name: str) -> str:
        """The DN of an account in `checked_service_accounts`. It is empty unless that is known to be no user's."""
        if not name or not self._context.application.is_checked_account(name):
            return ""
        return await self._context.binds.service_account(self._context.directory, name)

    async def _as_wrong_password(self, request: Message) -> bytes:
        """Have the directory refuse an invented account, so that an unknown user gets the same text as a known one."""
        name = ",".join(filter(None, (f"cn=watchword-unknown-user-{secrets.token_hex(8)}", self._context.base)))
        upstream, result = await self._try_password(request, name, secrets.token_hex(16).encode())
        upstream.close()
        is_about_request = result.code == Code.UNAVAILABLE_CRITICAL_EXTENSION
        return result.frame if is_about_request else responses.wrong_password(request, result.text)

    async def _bind_user(self, request: Message, bind: Bind) -> bytes:
        """Translate a user's bind. Its connection to the directory is kept only if the sign-in ends in `Accept`."""
        options = self._context.application.options
        loop = asyncio.get_running_loop()
        until = loop.time() + options.timeout_s
        fields = requests.fields_of(bind.password, options.code_digits, with_method=options.method_in_password)
        if not fields.password:
            raise Refused("empty_password")
        try:
            passcode = None if fields.code is None else Typed(fields.code).passcode
        except Discarded:
            raise Refused("unusable_code") from None
        upstream: Stream | None = None
        result: BindResult | None = None

        async def send_password(entry: str) -> str:
            nonlocal upstream, result
            upstream, result = await self._try_password(request, entry, fields.password)
            return result.why

        attempt = BindAttempt(
            self._context.signs_in_to,
            options.remember_s,
            bind.name,
            bind.password,
            passcode,
            fields.method,
            send_password,
            lambda: loop.time() < until and not self._client.has_ended,
        )
        try:
            outcome = await self._context.binds.sign_in(self._context.directory, attempt)
            assert upstream is not None and result is not None, "every outcome follows the password"  # noqa: PT018
            if isinstance(outcome, RefusedPassword):
                self._log.info(
                    "ldap_bind", accepted=False, because="directory_refused", result=result.code, why=result.why
                )
                return result.frame
            if not isinstance(outcome.step, steps.Accept):  # a bind can neither ask nor tell anything
                raise Refused(outcome.because)
            self._log.info("ldap_bind", accepted=True, because=outcome.because)
            self._context.binds.admission.note_accepted(bind.name)
            self._use(upstream, is_bound=True)
            self._bound_password = BoundPassword(bind.password, fields.password)
        finally:
            if upstream is not None and upstream is not self._upstream:
                upstream.close()
        return result.frame

    async def _try_password(self, request: Message, name: str, password: bytes) -> tuple[Stream, BindResult]:
        """Bind on a new connection. The password goes to only one server, since each would count a failure."""
        upstream = await self._connect()
        try:
            async with asyncio.timeout(BIND_S):
                await upstream.write(frames.bind_frame(request, name, password))
                response = await upstream.read()
            return upstream, responses.bind_result(request, response)
        except BaseException as error:
            upstream.close()
            if isinstance(error, OSError | Malformed):
                raise BindUnanswered("the directory did not respond to a bind") from None
            raise

    # The directory's side

    async def _connect(self) -> Stream:
        return Stream(*await self._context.directory.connect(), RESPONSE_BYTES_MAX)

    def _use(self, upstream: Stream, *, is_bound: bool = False) -> Stream:
        self._upstream = upstream
        self._is_bound = is_bound
        self._relaying = asyncio.create_task(self._relay(upstream))
        return upstream

    async def _relay(self, upstream: Stream) -> None:
        """Pass on whole frames, so that the proxy's own responses never land inside one."""
        try:
            while True:
                await self._pass_back(await upstream.read(several=True))
                self._note_activity()
        except Malformed as error:
            self._log.warning("ldap_connection_closed", why=f"from the directory: {error}")
        except OSError:
            pass
        self._client.close()  # the bind is lost with the directory's connection

    def _close_upstream(self) -> None:
        if self._relaying is not None:
            self._relaying.cancel()
        if self._upstream is not None:
            self._upstream.close(UNBIND)
        self._upstream = None
        self._relaying = None
        self._is_bound = False
        self._bound_password = None

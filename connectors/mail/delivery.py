"""Submits messages to the mail server (RFC 5321), and returns the result for each.

Results never quote the server's text, since it could name the user or quote the message.
"""

import asyncio
import email.policy
import re
import socket
import ssl
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field
from email.headerregistry import Address
from email.message import EmailMessage
from enum import Enum
from typing import Final

from aiosmtplib import (
    SMTP,
    SMTPAuthenticationError,
    SMTPConnectTimeoutError,
    SMTPException,
    SMTPResponseException,
    SMTPSenderRefused,
)

from connectors.mail.configuration import Server
from connectors.mail.errors import MailServerUnavailable, NoTls
from connectors.mail.refusals import (
    DAILY_LIMIT,
    NO_PASSWORDS,
    PERMANENT,
    codes_of,
    interpret_refusal,
    is_daily_limit,
    login_advice,
    takes_no_passwords,
)
from connectors.outgoing import CHECK_CIPHERS, is_handshake_refused, open_socket, problem_of

HEADER_CHARACTERS_MAX: Final = 120
AUTHENTICATION_REQUIRED: Final = 530  # RFC 4954, section 6
_FULL_NAME: Final = re.compile(r"(?!localhost)([a-z0-9-]+\.)+[a-z][a-z0-9-]*", re.IGNORECASE | re.ASCII)
_SMTP_ERRORS: Final = (SMTPException, OSError)  # raised by the library for connections and answers that fail


class Fate(Enum):
    ACCEPTED = "accepted"
    LATER = "later"  # refused temporarily
    NEVER = "never"  # refused permanently
    UNKNOWN = "unknown"  # perhaps accepted: the answer is missing


@dataclass(frozen=True, slots=True)
class Delivery:
    """The result for one message. `why` is the reason for operators: SMTP codes and our own text."""

    fate: Fate
    why: str = ""
    broken_off: bool = field(default=False, compare=False)  # the server fell silent, or closed the connection
    at_daily_limit: bool = False


class MailServer:
    """One connection to the mail server. It is open while there are emails to send.

    `hear` is called with the text of each refusal, except for a refused login, which could quote the password.
    """

    def __init__(self, server: Server, hear: Callable[[str], None] = lambda _text: None) -> None:
        self._hear = hear
        self._server = server
        self._smtp: SMTP | None = None

    async def open(self) -> None:
        """Open the connection, unless it is open. Raises MailServerUnavailable."""
        if self._smtp is not None and self._smtp.is_connected:
            return
        server = self._server
        name = f"the mail server {server.host}:{server.port}"
        token = await server.tokens.current() if server.tokens else ""
        own_name = await asyncio.to_thread(socket.getfqdn)
        try:
            connection = await open_socket(server.host, server.port, server.timeout_s)
        except (OSError, UnicodeError) as error:
            raise MailServerUnavailable(
                f"{name} does not answer: {problem_of(error)}", advice="check server.host, server.port and the firewall"
            ) from None
        smtp = SMTP(
            hostname=server.host,
            sock=connection,
            local_hostname=greeting(own_name, connection.getsockname()[0]),
            timeout=server.timeout_s,
            use_tls=server.tls_first,
            start_tls=server.tls is not None and not server.tls_first,
            tls_context=server.tls,
        )
        try:
            await smtp.connect()
            await smtp.ehlo()
            await _log_in(smtp, server, token, name)
        except _SMTP_ERRORS as error:
            if server.tokens and isinstance(error, SMTPAuthenticationError):
                server.tokens.forget(token)
            smtp.close()
            # both sides wait for the other to speak first
            if isinstance(error, SMTPConnectTimeoutError) and not server.tls_first:
                advice = 'if its port has TLS from the start, set server.tls = "first"'
                raise MailServerUnavailable(f"{name} does not answer: {_code_of(error)}", advice=advice) from None
            raise _server_error(error, name, with_token=bool(token)) from None
        except asyncio.CancelledError, MailServerUnavailable:
            smtp.close()
            raise
        self._smtp = smtp

    async def send(self, message: EmailMessage, sender: Address, to: Address) -> Delivery:
        """Send a message over the open connection. Raises MailServerUnavailable if the server refuses the sender."""
        smtp = self._smtp
        assert smtp is not None, "send() needs an open connection"
        try:
            return await self._send(smtp, message, sender, to)
        except asyncio.CancelledError:
            self._smtp = None  # the dialogue was interrupted: the next mail needs a new connection
            smtp.close()
            raise

    async def _send(self, smtp: SMTP, message: EmailMessage, sender: Address, to: Address) -> Delivery:
        options = []
        encoding = "ascii"
        policy = email.policy.SMTP
        if smtp.supports_extension("dsn"):
            options.append("RET=HDRS")  # a bounce does not quote the PIN (RFC 3461, section 4.3)
        if not to.addr_spec.isascii():
            if not smtp.supports_extension("smtputf8"):
                return Delivery(Fate.NEVER, "the mail server accepts only ASCII addresses")
            options.append("SMTPUTF8")
            encoding = "utf-8"
            policy = email.policy.SMTPUTF8
        # Long lines, since some programs don't recognise a Message-ID that is folded.
        data = message.as_bytes(policy=policy.clone(max_line_length=HEADER_CHARACTERS_MAX))
        try:
            await smtp.mail(sender.addr_spec, options=options, encoding=encoding)
        except _SMTP_ERRORS as error:
            if isinstance(error, SMTPResponseException):
                self._hear(error.message)
            await self.close()
            raise _server_error(error, "the mail server") from None
        if_disconnected = Fate.LATER
        try:
            await smtp.rcpt(to.addr_spec, encoding=encoding)
            if_disconnected = Fate.UNKNOWN
            await smtp.data(data)
        except SMTPResponseException as error:
            with suppress(*_SMTP_ERRORS):
                await smtp.rset()
            self._hear(error.message)
            refusal = interpret_refusal(
                error.code, error.message, "" if sender.addr_spec == to.addr_spec else sender.addr_spec
            )
            return Delivery(
                Fate.NEVER if refusal.final else Fate.LATER, refusal.why, at_daily_limit=refusal.at_daily_limit
            )
        except _SMTP_ERRORS as error:
            await self.close()
            return Delivery(if_disconnected, _code_of(error), broken_off=True)
        return Delivery(Fate.ACCEPTED)

    async def close(self) -> None:
        smtp = self._smtp
        self._smtp = None
        if smtp is not None:
            with suppress(*_SMTP_ERRORS):
                await smtp.quit()
            smtp.close()


def greeting(name: str, address: str) -> str:
    """Return the name for EHLO: a full host name, or else this end's address as a literal (RFC 5321, section 4.1.4)."""
    if _FULL_NAME.fullmatch(name):
        return name
    return f"[IPv6:{address.partition('%')[0]}]" if ":" in address else f"[{address}]"


async def _log_in(smtp: SMTP, server: Server, token: str, name: str) -> None:
    """Log in, if a user is configured. Raises MailServerUnavailable if the server offers no suitable mechanism."""
    if not server.user:
        return
    if "xoauth2" in smtp.server_auth_methods and not (token or smtp.supported_auth_methods):
        raise MailServerUnavailable(f"{name} offers only XOAUTH2", advice=NO_PASSWORDS)
    if token:
        if "xoauth2" not in smtp.server_auth_methods:
            raise MailServerUnavailable(
                f"{name} takes no access tokens (XOAUTH2)", advice="use server.password, or correct server.host"
            )
        await smtp.auth_xoauth2(server.user, token)
    elif not smtp.server_auth_methods:
        raise MailServerUnavailable(
            f"{name} offers no login{'' if server.tls else ' without TLS'}",
            advice="if it takes mail from this machine without one, remove server.user and server.password",
        )
    elif not smtp.supported_auth_methods:
        raise MailServerUnavailable(
            f"{name} offers only unsupported login mechanisms, such as Windows authentication",
            advice="let it take passwords (Exchange: Basic authentication), or mail from this machine without a user",
        )
    else:
        await smtp.login(server.user, server.password)


def _server_error(error: Exception, server: str, *, with_token: bool = False) -> MailServerUnavailable:
    """Build an error that affects all emails, not just one message."""
    if isinstance(error, SMTPResponseException):
        if is_daily_limit(error.message):
            problem = f"{server} accepts no more email for now: {_code_of(error)}: {DAILY_LIMIT}"
            return MailServerUnavailable(problem, advice="wait, and invite fewer users a day")
        if error.code < PERMANENT:
            return MailServerUnavailable(f"{server} is not ready: {_code_of(error)}")
        is_login = isinstance(error, SMTPAuthenticationError)
        advice = login_advice(error.message, with_token=with_token) if is_login else _connection_advice(error)
        return MailServerUnavailable(f"{server} accepts no mail from this connector: {_code_of(error)}", advice=advice)
    if isinstance(error, ssl.SSLCertVerificationError) or isinstance(error.__cause__, ssl.SSLCertVerificationError):
        return MailServerUnavailable(
            f"{server} has no trusted certificate for this name",
            advice="correct server.host, or name the file with its CA certificate in server.ca_file",
        )
    if is_handshake_refused(error) or is_handshake_refused(error.__cause__):
        return MailServerUnavailable(f"{server} refused the TLS handshake", advice=CHECK_CIPHERS)
    if isinstance(error, OSError):
        return MailServerUnavailable(f"{server} does not answer: {_code_of(error)}")
    return NoTls(f"{server} offers no TLS, or no supported mechanism for passwords", advice="correct server.tls")


def _connection_advice(error: SMTPResponseException) -> str:
    """Advise what to do after the server has refused the sender or the connection."""
    if takes_no_passwords(error.message):
        return NO_PASSWORDS
    if error.code == AUTHENTICATION_REQUIRED or re.search(
        r"5\.7\.57|(?i:authentication (?:is )?required)", error.message
    ):
        return "set server.user, and server.password or server.oauth"
    if "relay" in error.message.lower():
        return "let the server relay for this machine and for sender, or set server.user"
    return "correct sender" if isinstance(error, SMTPSenderRefused) else "let the server accept this machine"


def _code_of(error: BaseException) -> str:
    """The server's codes, such as `550 5.1.1`, or the kind of network error."""
    if isinstance(error, SMTPResponseException):
        return codes_of(error.code, error.message)
    return "no answer in time" if isinstance(error, TimeoutError) else "the connection was lost"

"""What all outgoing connections share: their options, the HTTP client, and failover to the next server.

Every client has the options `ca_file` and `timeout_s`, and every HTTP client also has `proxy`.
"""

import asyncio
import math
import socket
import ssl
import time
import urllib.request
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from email.utils import parsedate_to_datetime
from http.cookiejar import CookieJar, DefaultCookiePolicy
from pathlib import Path
from typing import Annotated, Any, Final, Protocol
from weakref import WeakSet

import httpx
from msgspec import Meta

from connectors.configuration import client_context, make_trust_context
from connectors.errors import ConfigurationError
from watchword.lookups import lookups

ADDRESS_S_MIN: Final = 1.0  # the least time for each IP address of a server's name
REPORTED_S: Final = 3600.0  # how long a failure is reported if another server has taken over
DOWN_S: Final = 30.0  # for this long all servers must keep failing before they count as down
DOWN_FRESH_S: Final = 120.0  # without a further failure in this time, it is not known whether they still are
SLOW: Final = "it answers slowly"
_NOT_DOWN: Final = (-math.inf, -math.inf)
NO_PROXY: Final = "none"
CHECK_CIPHERS: Final = "check that it offers TLS 1.3, or TLS 1.2 with ECDHE and AES-GCM"
# Empty: follow HTTPS_PROXY and NO_PROXY. "none": connect directly. Otherwise the URL of the proxy for all requests.
Proxy = Annotated[str, Meta(pattern=r"^(none|https?://[A-Za-z0-9._:\[\]-]{1,253}/?)?$")]
TimeoutS = Annotated[float, Meta(ge=1, le=600)]


class HttpOptions(Protocol):
    """Any table of a configuration file that has the three options of an HTTP client."""

    @property
    def proxy(self) -> str: ...
    @property
    def ca_file(self) -> str: ...
    @property
    def timeout_s(self) -> float: ...


@dataclass(frozen=True, slots=True)
class HttpClientSettings:
    """The checked options of an HTTP client. `proxy` is the option's value."""

    proxy: str = ""
    tls: ssl.SSLContext = field(default_factory=client_context)
    timeout_s: float = 10.0


def http_access(options: HttpOptions, base: Path, table: str = "") -> HttpClientSettings:
    """Check the options and load `ca_file`, relative to `base`. Raises ConfigurationError.

    `table` precedes the options' names in errors, such as "server.oauth.".
    """
    _proxy_of(options.proxy, f"{table}proxy")
    return HttpClientSettings(
        options.proxy, make_trust_context(options.ca_file, base, f"{table}ca_file"), options.timeout_s
    )


def http_client(
    access: HttpClientSettings,
    *,
    auth: httpx.Auth | None = None,
    limits: httpx.Limits | None = None,
    transport: httpx.AsyncBaseTransport | None = None,
) -> httpx.AsyncClient:
    """Create an HTTP client. It follows no redirects and keeps no cookies. `transport` replaces the network in tests.

    Each step of a request may take `timeout_s`, and the whole request twice as long, so a server that answers byte by
    byte can't hold it. All timeouts raise `httpx.TimeoutException`.
    """
    return httpx.AsyncClient(
        auth=auth,
        headers={"User-Agent": "Watchword"},
        cookies=CookieJar(DefaultCookiePolicy(allowed_domains=[])),
        timeout=access.timeout_s,
        follow_redirects=False,
        trust_env=False,
        transport=transport or _Transport(access, limits or httpx.Limits(max_connections=100)),
    )


def _proxy_of(option: str, name: str = "proxy") -> httpx.Proxy | None:
    """The proxy that the option or the environment names. Errors don't repeat the URL, which may hold a password."""
    variables = urllib.request.getproxies()
    url = option or variables.get("https") or variables.get("all")
    if not url or url == NO_PROXY:
        return None
    try:
        proxy = httpx.Proxy(url if "://" in url else f"http://{url}")
        if proxy.url.scheme in {"http", "https"} and proxy.url.host and (proxy.url.port or 0) < 65536:
            proxy.ssl_context = client_context() if proxy.url.scheme == "https" else None
            return proxy
    except ValueError, httpx.InvalidURL:
        pass
    raise ConfigurationError(
        f"{name if option else 'HTTPS_PROXY or ALL_PROXY'} is not the URL of an HTTP proxy",
        advice=f'write it like http://proxy.example.org:3128, or set {name} = "none"',
    )


class _Transport(httpx.AsyncBaseTransport):
    """Chooses between the proxy and a direct connection, and limits the duration of each request.

    The environment's proxy gets only HTTPS requests, because it could read the passcodes in the others.
    """

    def __init__(self, access: HttpClientSettings, limits: httpx.Limits) -> None:
        self._access = access
        self._direct = httpx.AsyncHTTPTransport(verify=access.tls, limits=limits)
        proxy = _proxy_of(access.proxy)
        self._proxy = httpx.AsyncHTTPTransport(verify=access.tls, limits=limits, proxy=proxy) if proxy else None

    def _route(self, url: httpx.URL) -> httpx.AsyncBaseTransport:
        if self._proxy is None:
            return self._direct
        is_exempt = url.scheme != "https" or urllib.request.proxy_bypass(f"{url.host}:{url.port or 443}")
        return self._direct if is_exempt and not self._access.proxy else self._proxy

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        deadline = asyncio.get_running_loop().time() + 2 * self._access.timeout_s
        async with _enforce_deadline(deadline):
            response = await self._route(request.url).handle_async_request(request)
        assert isinstance(response.stream, httpx.AsyncByteStream)
        response.stream = _Body(response.stream, deadline)
        return response

    async def aclose(self) -> None:
        await self._direct.aclose()
        if self._proxy is not None:
            await self._proxy.aclose()


class _Body(httpx.AsyncByteStream):
    """The body of a response, which must arrive before the deadline."""

    def __init__(self, stream: httpx.AsyncByteStream, deadline: float) -> None:
        self._stream = stream
        self._deadline = deadline

    async def __aiter__(self) -> AsyncIterator[bytes]:
        parts = aiter(self._stream)
        while True:
            async with _enforce_deadline(self._deadline):
                part = await anext(parts, None)
            if part is None:
                return
            yield part

    async def aclose(self) -> None:
        await self._stream.aclose()


@asynccontextmanager
async def _enforce_deadline(deadline: float) -> AsyncIterator[None]:
    try:
        async with asyncio.timeout_at(deadline):
            yield
    except TimeoutError:
        raise httpx.ReadTimeout("the response took too long") from None


async def open_socket(host: str, port: int, timeout_s: float, *, has_tls: bool = False) -> socket.socket:
    """Connect to the first IP address of a name that answers within its share of the timeout. Raises OSError.

    asyncio alone would spend the whole timeout on a first address that drops packets. `has_tls` says that the
    caller will check the server's certificate, which allows older addresses while DNS fails.
    """
    loop = asyncio.get_running_loop()

    async def connect(address: str) -> socket.socket:
        plain = socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)
        try:
            plain.setblocking(False)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            await loop.sock_connect(plain, (address, port))
        except BaseException:
            plain.close()
            raise
        return plain

    deadline = loop.time() + timeout_s
    addresses = await lookups.resolve(host, timeout_s, has_tls=has_tls)
    async with asyncio.timeout_at(deadline):
        for address in addresses[:-1]:
            with suppress(OSError):
                async with asyncio.timeout(max(timeout_s / len(addresses), ADDRESS_S_MIN)):
                    return await connect(address)
        return await connect(addresses[-1])


class ServerFailed(Exception):
    """A server gave no usable answer. The message is shown to operators, so it holds no secret and no user's name."""


class NoServerAnswered(Exception):
    """Every server that was asked has failed. The message names each one with its problem."""


class Failover[Server: Hashable]:
    """Equivalent servers, in the order in which to try them. A server that fails goes last, and stays there.

    `problems` says what is wrong with each server whose last attempt failed. `str(server)` is shown to operators.
    With a `kind`, such as "ldap", these problems also appear in `watchword status`; see `reporting.py`.

    A server whose answers take longer than `slow_s` goes behind those that are not known to be slower; see
    `record_duration`.
    """

    def __init__(
        self,
        servers: Iterable[Server],
        kind: str = "",
        *,
        slow_s: float = math.inf,
        monotonic: Callable[[], float] = time.monotonic,
    ) -> None:
        self._configured = [*dict.fromkeys(servers)]
        self._order = [*self._configured]
        self.problems: dict[Server, str] = {}
        self.kind = kind
        self._monotonic = monotonic
        self._failed_s: dict[Server, float] = {}  # also of its latest slow answer
        self._slow_s = slow_s
        self._first_slow_s: dict[Server, float] = {}  # when the first of its consecutive slow answers arrived
        self._took_s: dict[Server, float] = {}  # the latest answer of each slow server
        self._down_s = _NOT_DOWN  # the first and the latest failure since no server is left
        if kind:
            _reported.add(self)

    def reset(self) -> None:
        """Restore the configured order, so that servers that have failed get another chance."""
        self._order = [*self._configured]
        self.problems.clear()
        self._took_s.clear()
        self._down_s = _NOT_DOWN

    def list_servers(self) -> list[Server]:
        return [*self._order]

    def failed(self, server: Server, problem: str) -> None:
        self._order.remove(server)
        self._order.append(server)
        self.problems[server] = problem
        now_s = self._failed_s[server] = self._monotonic()
        if self.have_all_failed():
            first_s, latest_s = self._down_s
            self._down_s = first_s if now_s - latest_s < DOWN_FRESH_S else now_s, now_s

    def refused(self, server: Server, problem: str) -> None:
        """Note a refusal that every server would repeat. They are down at once, and until one of them answers."""
        for failing in (*self._order, server):  # this one goes last
            self.failed(failing, problem)
        self._down_s = -math.inf, math.inf

    def have_all_failed(self) -> bool:
        return len(self.problems) == len(self._order)

    def are_down(self) -> bool:
        """Whether all servers keep failing. One failure of each, as after a slow answer or a restart, is not enough."""
        first_s, latest_s = self._down_s
        return self._monotonic() - latest_s < DOWN_FRESH_S and latest_s - first_s >= DOWN_S

    def recent_problems(self) -> dict[Server, str]:
        """Return the problems that are likely to persist.

        While another server works, a failed one is not asked again, so its recovery goes unnoticed.
        """
        all_failed = self.have_all_failed()
        since_s = self._monotonic() - REPORTED_S
        return {
            each: why
            for each, why in self.list_avoided_servers().items()
            if all_failed or self._failed_s[each] > since_s
        }

    def list_avoided_servers(self) -> dict[Server, str]:
        """`problems`, and the slow servers if a faster one is in use. Otherwise this program may be the cause."""
        has_faster = any(each not in self.problems and each not in self._took_s for each in self._order)
        return dict.fromkeys(self._took_s if has_faster else (), SLOW) | self.problems

    def record_answer(self, server: Server) -> None:
        self.problems.pop(server, None)
        self._down_s = _NOT_DOWN
        self._sort()

    def record_duration(self, server: Server, began_s: float, waited_s: float) -> None:
        """Note how long a question that began at `began_s` has waited for this server.

        A server is slow if it is slow again for a question that began after a slow answer. So one pause, its own or
        this program's, doesn't count, however many questions it delays.
        """
        now_s = self._monotonic()
        if waited_s <= self._slow_s:
            self._first_slow_s.pop(server, None)
            if server in self._took_s and server == self._order[0]:  # all were slow, so they had a cause in common
                self._took_s.clear()
        elif began_s >= self._first_slow_s.setdefault(server, now_s):
            self._took_s[server] = waited_s
            self._failed_s[server] = now_s
            self._sort()

    def _sort(self) -> None:
        self._order.sort(key=lambda each: (each in self.problems, self._took_s.get(each, 0)))

    async def ask[Answer](
        self,
        question: Callable[[Server], Awaitable[Answer]],
        timeout_s: float | None,
        among: Iterable[Server] | None = None,
    ) -> Answer:
        """Return the first server's answer, or the next one's if it fails. Raises NoServerAnswered.

        A server has failed if `question` takes longer than `timeout_s` (None: it has timeouts of its own), or raises
        ServerFailed or OSError. Other errors are passed on. `among` limits the attempt to these servers.
        """
        wanted = set(self._order if among is None else among)
        problems: list[str] = []
        for server in [each for each in self._order if each in wanted]:
            try:
                async with asyncio.timeout(timeout_s):
                    answer = await question(server)
            except (ServerFailed, OSError) as error:
                self.failed(server, problem_of(error))
                problems.append(f"{server}: {self.problems[server]}")
            except asyncio.CancelledError:
                # The caller's deadline may be shorter than the timeout. Without this, no request would ever get past
                # a silent server. A later server is not blamed, since it had only what was left of the time.
                if not problems:
                    self.failed(server, "no answer before the request's deadline")
                raise
            else:
                self.record_answer(server)
                return answer
        raise NoServerAnswered("; ".join(problems) or "no such server is configured")


# This registry is global because the status describes the whole process. An entry lasts as long as its Failover.
_reported: Final = WeakSet[Failover[Any]]()


def reported_failures() -> dict[tuple[str, str], str]:
    """Return the problems that this process reports to the cluster, by kind and server."""
    return {(each.kind, str(server)): why for each in _reported for server, why in each.recent_problems().items()}


def servers_down(kind: str) -> set[str]:
    """The servers of this kind that have no working alternative; see `Failover.are_down`."""
    return {str(server) for each in _reported if each.kind == kind and each.are_down() for server in each.problems}


_PROBLEMS: Final[tuple[tuple[tuple[type[Exception], ...], str], ...]] = (
    ((httpx.ProxyError,), "the proxy refused the request"),
    ((TimeoutError, httpx.TimeoutException), "no answer within the timeout"),
    ((ConnectionRefusedError,), "connection refused"),
    ((ConnectionError, EOFError, httpx.ReadError, httpx.RemoteProtocolError), "the connection was closed too early"),
    ((ssl.SSLError,), "the TLS handshake failed"),
)


def retry_after_s(headers: Mapping[str, str], now_s: float, default_s: float = 0.0) -> float:
    """The pause that a server asks for (RFC 9110, section 10.2.3), or `default_s`. `now_s` is the Unix time."""
    text = next((value.strip() for name, value in headers.items() if name.lower() == "retry-after"), "")
    with suppress(ValueError, OverflowError):
        return float(text) if text.isdecimal() else max(0.0, parsedate_to_datetime(text).timestamp() - now_s)
    return default_s


def is_handshake_refused(error: BaseException | None) -> bool:
    """Whether the server has sent an alert that usually means no common cipher suite (RFC 8446, section 4.1.1)."""
    reason = getattr(error, "reason", None) or ""
    return isinstance(error, ssl.SSLError) and reason.endswith(("_HANDSHAKE_FAILURE", "_INSUFFICIENT_SECURITY"))


def problem_of(error: BaseException) -> str:
    """Describe a failed connection for operators, without the URL or anything else that was sent."""
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, ServerFailed):
            return str(cause)
        if isinstance(cause, ssl.SSLCertVerificationError):
            return f"its certificate is not trusted ({getattr(cause, 'verify_message', 'check ca_file')})"
        if is_handshake_refused(cause):
            return f"it refused the TLS handshake; {CHECK_CIPHERS}"
        if problem := next((words for kinds, words in _PROBLEMS if isinstance(cause, kinds)), ""):
            return problem
        if isinstance(cause, socket.gaierror) and not str(cause.strerror).startswith("DNS"):
            return f"DNS gives no address for it ({cause.strerror})"
        if isinstance(cause, OSError) and cause.strerror:
            return cause.strerror
        cause = cause.exceptions[0] if isinstance(cause, BaseExceptionGroup) else cause.__cause__ or cause.__context__
    return f"the connection failed ({type(error).__name__})"

"""The options of the HAProxy in front of a machine's web programs, and the configuration that they give. It is pure.

The template is fixed. Every value in it has passed a pattern or was parsed as an address, so none can add a line.
"""

from collections.abc import Iterator, Mapping, Sequence
from ipaddress import ip_address
from typing import Annotated, Final

from msgspec import Meta, Struct

from cluster.state.site.declarations import ROUTES
from frontends.addresses import Address, parse_listen, parse_network
from frontends.connection_limits import CONNECTIONS_MAX, CROWDED, KEPT_ALIVE, SHARE
from frontends.plugins.options import RELATED_ORIGINS

CHALLENGES: Final = "/.well-known/acme-challenge/"
PROCESS_HEALTH: Final = "/health?process"  # a program answers this without asking the cluster

Host = Annotated[str, Meta(pattern=r"^[a-z0-9.-]{1,253}\Z")]
Service = Annotated[str, Meta(pattern=r"^[a-z]{1,16}\Z")]
Thumbprint = Annotated[str, Meta(pattern=r"^[A-Za-z0-9_-]{43}\Z")]

_TEMPLATE: Final = f"""\
global
    maxconn {CONNECTIONS_MAX}
    nbthread 2
    noreuseport
    hard-stop-after 2s
    tune.bufsize 32768
    ssl-default-bind-options ssl-min-ver TLSv1.2 no-tls-tickets
    ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20

defaults
    mode http
    option http-server-close
    timeout http-request 10s
    timeout http-keep-alive 60s
    timeout client 30s
    timeout server 300s
    timeout connect 5s
    http-error status 503 content-type text/plain string "Please reload this page in a few seconds." hdr retry-after 3

backend by-address
    stick-table type ipv6 size {2 * CONNECTIONS_MAX} expire 1s store conn_cur
backend all-addresses
    stick-table type integer size 2 store conn_cur
"""


class HostOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """One host name. Without a certificate it is served in plain text. `thumbprint_file`: of its ACME account."""

    host: Host
    port: Annotated[int, Meta(ge=1, le=65_535)]
    listen: tuple[str, ...]
    services: Annotated[tuple[Service, ...], Meta(min_length=1)]
    certificate_file: str = ""
    key: str = ""
    thumbprint_file: str = ""


class HaproxyOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """`listen` has all addresses: those of the hosts, and those in `http_listen`, which answer ACME's challenges."""

    hosts: tuple[HostOptions, ...]
    listen: tuple[str, ...]
    http_listen: tuple[str, ...] = ()
    proxies: tuple[str, ...] = ()


def socket_of(service: str) -> str:
    """Where the service's program listens, relative to its directory and to HAProxy's."""
    return f"sockets/{service}/http"


def pem_name(host: HostOptions) -> str:
    """The file with the host's certificate and key."""
    return f"{host.services[0]}.pem"


def configuration_of(
    options: HaproxyOptions, thumbprints: Mapping[str, Thumbprint], only_from: Sequence[str] | None = None
) -> str:
    """`thumbprints`: by host name. `only_from`: a trial's networks. Raises ConfigurationError for a wrong address."""
    hosts_at: dict[Address, list[HostOptions]] = {}
    for host in options.hosts:
        for address in parse_listen(host.listen):
            hosts_at.setdefault(address, []).append(host)
    lines = [_TEMPLATE]
    limits = _indent(_limits(options, only_from))
    for number, (address, hosts) in enumerate(hosts_at.items()):
        lines += [f"frontend pages-{number}", *limits, *_indent(_pages(address, hosts))]
    if options.http_listen:
        lines += ["frontend http", *limits, *_indent(_http(options, thumbprints))]
    for service in (each for host in options.hosts for each in host.services):
        server = f"    server {service} unix@{socket_of(service)}"
        # The check has a backend of its own, so that it never keeps a request from a program.
        lines += [f"backend {service}", server, f"backend {service}-check", f"    option httpchk GET {PROCESS_HEALTH}"]
        lines += ["    timeout check 3s", f"{server} check inter 2s fastinter 500ms downinter 500ms fall 2 rise 1"]
    return "\n".join((*lines, ""))


def _indent(lines: Iterator[str]) -> list[str]:
    return [f"    {each}" for each in lines]


def _network(text: str) -> str:
    network = parse_network(text)
    return f"{ip_address(network.network_address.packed)}/{network.prefixlen}"  # without a zone, which may be any text


def _limits(options: HaproxyOptions, only_from: Sequence[str] | None) -> Iterator[str]:
    """The rules of `frontends.connection_limits`. They apply before the TLS handshake."""
    if only_from is not None:
        yield f"tcp-request connection reject unless {{ src {' '.join(map(_network, only_from))} }}"
    yield "tcp-request connection track-sc1 int(1) table all-addresses"
    for network in map(_network, options.proxies):
        yield f"tcp-request connection accept if {{ src {network} }}"
    yield "tcp-request connection track-sc0 src,ipmask(32,64) table by-address"
    yield f"tcp-request connection reject if {{ sc0_conn_cur gt {SHARE} }} {{ sc1_conn_cur gt {CROWDED} }}"
    yield f"http-after-response set-header connection close if {{ sc0_conn_cur gt {KEPT_ALIVE} }}"


def _bind(address: Address) -> str:
    host = str(address.host).partition("%")[0]  # a zone may be any text
    return f"bind {address}" if address.host.version == 4 else f"bind ipv6@{host}:{address.port} v6only"


def _is_for(host: HostOptions) -> str:
    return f"{{ req.hdr(host),field(1,:) -i -m str -- {host.host} }}"


def _pages(address: Address, hosts: list[HostOptions]) -> Iterator[str]:
    """The first host also gets requests for unknown names, and sends the browser to its own."""
    certificates = "".join(f" crt {pem_name(each)}" for each in hosts if each.certificate_file)
    yield _bind(address) + (f" ssl{certificates} alpn http/1.1" if certificates else "")
    yield "option forwardfor"  # it adds the last entry, which is the only one that the programs believe by themselves
    first, *others = hosts
    for host in hosts:
        name = " ".join(f"!{_is_for(each)}" for each in others) if host is first else _is_for(host)
        for service in host.services:
            answer = f'status 503 content-type text/plain string "the service {service} does not answer\\n"'
            yield f"http-request return {answer} if {{ path /health }} {{ nbsrv({service}-check) eq 0 }} {name}"
    for host in others:
        yield f"use_backend {host.services[0]} if {_is_for(host)}"
    for service in first.services[1:]:
        yield f"use_backend {service} if {{ path {ROUTES[service]} }} || {{ path_beg {ROUTES[service]}/ }}"
    if "plugins" in first.services[1:]:
        yield f"use_backend plugins if {{ path {RELATED_ORIGINS} }}"
    yield f"default_backend {first.services[0]}"


def _http(options: HaproxyOptions, thumbprints: Mapping[str, Thumbprint]) -> Iterator[str]:
    """The answer to a challenge is its token and the account's thumbprint (RFC 8555, section 8.3).

    So every machine can give it without knowing of the order. `url_enc` leaves a token as it is, and disarms all else.
    """
    yield from map(_bind, parse_listen(options.http_listen))
    for host in options.hosts:
        if host.host in thumbprints:
            answer = f'lf-string "%[path,field(4,/),url_enc].{thumbprints[host.host]}"'
            condition = f"if {_is_for(host)} {{ path_beg {CHALLENGES} }}"
            yield f"http-request return content-type application/octet-stream {answer} {condition}"
    for host in options.hosts:
        port = "" if host.port == 443 else f":{host.port}"
        yield f"http-request redirect prefix https://{host.host}{port} if {_is_for(host)}"
    yield "http-request return status 404"

"""How browsers reach a machine's pages: the addresses that it listens on, and the certificates. It is pure."""

from collections.abc import Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass, replace
from ipaddress import ip_address
from typing import Final, Literal
from urllib.parse import urlsplit

from cluster.state.site.declarations import ROUTES
from cluster.state.site.records import ISSUED
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import Reference, SiteError, Tables, uses_in
from frontends.site.schema import LETS_ENCRYPT

CERTIFICATE_OPTIONS: Final = ("certificate_file", "key", "acme")


@dataclass(frozen=True, slots=True)
class Derived(Reference):
    """A file that the agent computes from a generated secret: `agent.browser_certificates` says how.

    `acme`: the URL of the ACME directory, if a CA issues the certificate.
    """

    what: Literal["certificate", "thumbprint"]
    host: str = ""
    acme: str = ""


@dataclass(frozen=True, slots=True)
class Entrance:
    """One host name of a machine. `table`: "web", "app" or "console". `given`: its CERTIFICATE_OPTIONS."""

    table: str
    host: str
    port: int
    listen: tuple[str, ...]
    services: tuple[str, ...]
    given: Tables

    @property
    def source(self) -> Literal["file", "acme", "temporary", "none"]:
        """Where the certificate comes from. On loopback, another proxy may take care of TLS."""
        if self.given.get("certificate_file") or self.given.get("key"):
            return "file"
        if "acme" in self.given:
            return "acme"
        return "none" if all(map(_is_loopback, self.listen)) else "temporary"

    @property
    def secret(self) -> str:
        """The secret with the certificate that a CA has issued, or else with the seed of a temporary one."""
        return ISSUED[self.table][0]

    @property
    def account(self) -> str:
        """The secret with the seed of the ACME account's key."""
        return ISSUED[self.table][1]

    def tls_options(self) -> Tables:
        if self.source in {"file", "none"}:
            return {option: value for option, value in self.given.items() if option != "acme"}
        acme = self.given["acme"]["directory"] if self.source == "acme" else ""
        return {
            "certificate_file": Derived(self.secret, "file", (self.secret,), "certificate", self.host, acme),
            "key": Derived(self.secret, "secret", (self.secret,), "certificate", self.host, acme),
        }

    def acme_options(self) -> Tables:
        """The options of the job that orders a certificate."""
        return {**self.given["acme"], "host": self.host, "account": Reference(self.account, "secret", (self.account,))}


def _is_loopback(listen: str) -> bool:
    with suppress(ValueError):
        return ip_address(listen.rpartition(":")[0].strip("[]")).is_loopback
    return False


def console_url(tables: Tables) -> str:
    """The console's own URL, or "" if it shares that of the other pages."""
    return str(tables.get("web", {}).get("console_url", ""))


def entrances_of(tables: Tables, services: Collection[str], machine: MachineOptions) -> list[Entrance]:
    """Those of a machine that runs these services. Raises SiteError."""
    found = []
    apart = {"console"}.intersection(services) if console_url(tables) else set()
    if pages := tuple(each for each in ROUTES if each in services and each not in apart):
        if "web" not in tables:
            advice = 'add the table [web], with address = "https://mfa.example.org"'
            raise SiteError(f"web.address: {' and '.join(sorted(pages))} can't be served without it", advice=advice)
        found.append(_entrance(tables, "web", pages, machine.web_listen))
    if "app" in services:
        app = _entrance(tables, "app", ("app",), machine.app_listen)
        if found and found[0].port == app.port:
            if found[0].host == app.host:
                advice = "give the app a host name of its own, such as https://app.mfa.example.org"
                raise SiteError("app.address: this is the address of [web]", advice=advice)
            if machine.haproxy and not machine.app_listen:
                app = _entrance(tables, "app", ("app",), found[0].listen)
        found.append(app)
    if apart:
        found.append(_console_entrance(tables, machine, found))
    return [replace(entrance, listen=machine.with_ipv6(entrance.listen)) for entrance in found]


def _console_entrance(tables: Tables, machine: MachineOptions, others: Collection[Entrance]) -> Entrance:
    """The console shares neither its host name nor its key, since machines with other pages could then pose as it."""
    console = _entrance(tables, "console", ("console",), machine.console_listen)
    for name in ("web", "app"):
        if name in tables and urlsplit(tables[name]["address"]).hostname == console.host:
            advice = "give the console a host name of its own, such as https://admin.mfa.example.org"
            raise SiteError(f"web.console_url: this is the host name of [{name}]", advice=advice)
    elsewhere = uses_in(tables | {"console": {}})
    if (key := console.given.get("key")) and key.name in elsewhere:
        advice = "add a certificate_file and key that only the console uses, or the table [console.acme]"
        raise SiteError("console.key: with console_url, the console needs a key of its own", advice=advice)
    beside = next((each for each in others if each.port == console.port), None)
    if beside and machine.haproxy and not machine.console_listen:
        return replace(console, listen=beside.listen)
    return console


def _entrance(tables: Tables, name: str, services: tuple[str, ...], listen: tuple[str, ...]) -> Entrance:
    """The app and the console get the certificate options of `[web]`, unless they have any of their own."""
    address = urlsplit(console_url(tables) if name == "console" else tables[name]["address"])
    try:
        host = address.hostname or ""
        port = address.port or 443
    except ValueError:
        raise SiteError(f"address: {address.geturl()} has no valid port", advice="use 1 to 65535") from None
    owner = name if tables[name].keys() & CERTIFICATE_OPTIONS else "web"
    given = {option: value for option, value in tables.get(owner, {}).items() if option in CERTIFICATE_OPTIONS}
    if "acme" in given:
        given["acme"] = {"directory": LETS_ENCRYPT} | given["acme"]
        if given.get("certificate_file") or given.get("key"):
            raise SiteError(f"{owner}.acme: there is also a certificate_file or a key", advice="remove one of the two")
        if host.replace(".", "").isdecimal():
            raise SiteError(f"{name}.address: ACME needs a host name", advice="use one instead of the IP address")
    return Entrance(name, host, port, listen or (f"0.0.0.0:{port}",), services, given)


def haproxy_options(entrances: Collection[Entrance], machine: MachineOptions) -> Tables:
    http_listen = machine.with_ipv6(machine.http_listen) if any(each.source == "acme" for each in entrances) else ()
    listen = dict.fromkeys((*(address for each in entrances for address in each.listen), *http_listen))
    return {"hosts": [*_hosts(entrances)], "listen": [*listen], "http_listen": [*http_listen]}


def _hosts(entrances: Collection[Entrance]) -> Iterator[Tables]:
    for entrance in entrances:
        host = {
            "host": entrance.host,
            "port": entrance.port,
            "listen": [*entrance.listen],
            "services": [*entrance.services],
        }
        if entrance.source == "acme":
            host["thumbprint_file"] = Derived(entrance.account, "file", (entrance.account,), "thumbprint")
        yield host | entrance.tls_options()

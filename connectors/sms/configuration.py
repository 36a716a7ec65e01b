"""Reads and checks the SMS connector's configuration and its password files."""

import re
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

import httpx

from connectors.configuration import errors_in, load_options, make_trust_context, read_secret
from connectors.errors import ConfigurationError
from connectors.mail.configuration import is_this_machine
from connectors.outgoing import http_access
from connectors.sms import pdus, wording
from connectors.sms.accounts import Account, Accounts
from connectors.sms.http import Http
from connectors.sms.options import AccountOptions, HttpOptions, Options, SmppOptions
from connectors.sms.provider import Provider
from connectors.sms.smpp import Smpp
from connectors.sms.smpp_session import Access, Host

MANUAL = "docs/site-reference.md"
DEFAULT_ACCOUNT = "texts"  # the name of the default account, for all countries without their own
PASSWORD_BYTES_MAX = 128  # SMPP allows 8, but providers issue longer passwords
PORT_MAX = 65_535


@dataclass(frozen=True, slots=True)
class Configuration:
    """The checked configuration. `accounts()` creates new clients for the message centers and providers."""

    options: Options
    profile: Path
    accounts: Callable[[], Accounts]


def load_configuration(path: Path) -> Configuration:
    """Read and validate the SMS connector's configuration file. Raises ConfigurationError."""
    options = load_options(path, Options, MANUAL)
    base = path.absolute().parent
    with errors_in(path):
        return Configuration(options, base / options.profile, _accounts(options, base))


def _accounts(options: Options, base: Path) -> Callable[[], Accounts]:
    wording.texts_of("code")  # checks the files of all languages
    for name, texts in (("texts", options.texts), ("reply_texts", options.reply_texts)):
        for language, text in texts.items():
            if (wrong := wording.wrong_name(text)) is not None:
                raise ConfigurationError(f"{name}.{language}: {wrong}", advice="write {code} where the code belongs")
    default = _provider(options, base, options.timeout_s)
    if default is None:
        raise ConfigurationError("one of [smpp] and [http] is needed", advice="docs/phones.md has examples")
    own = [_provider(account, base, options.timeout_s) for account in options.account]

    def accounts() -> Accounts:
        provider = default()
        return Accounts(
            [
                *(
                    Account(
                        " ".join(account.countries),
                        frozenset(account.countries),
                        account.sender,
                        make() if make else provider,
                    )
                    for account, make in zip(options.account, own, strict=True)
                ),
                Account(DEFAULT_ACCOUNT, frozenset(), options.sender, provider),
            ]
        )

    return accounts


def _provider(options: Options | AccountOptions, base: Path, timeout_s: float) -> Callable[[], Provider] | None:
    """Return a factory for an account's provider, or None if the account has no provider of its own."""
    if options.smpp is not None and options.http is not None:
        raise ConfigurationError("[smpp] and [http] exclude each other", advice="write an [[account]] for one of them")
    if options.smpp is not None:
        return _smpp(options.smpp, base, timeout_s)
    return None if options.http is None else _http(options.http, base, timeout_s)


def _smpp(smpp: SmppOptions, base: Path, timeout_s: float) -> Callable[[], Provider]:
    if smpp.ca_file and not smpp.tls:
        raise ConfigurationError("smpp.ca_file has no effect without TLS", advice="remove smpp.tls = false")
    hosts = tuple(_host(each, smpp.port) for each in ([smpp.host] if isinstance(smpp.host, str) else smpp.host))
    tls = make_trust_context(smpp.ca_file, base, "smpp.ca_file") if smpp.tls else None
    password = read_secret(smpp.password, base, "smpp.password", PASSWORD_BYTES_MAX)
    bind_body = pdus.bind_body(smpp.system_id, password, smpp.system_type)
    return lambda: Smpp(smpp, Access(hosts, tls, bind_body, timeout_s, smpp.enquire_link_s))


def _host(text: str, default_port: int) -> Host:
    """Read HOST, HOST:PORT or [IPV6]:PORT. An IPv6 address without a port needs no brackets."""
    found = re.fullmatch(r"(\[.+\]|[^:]+):([0-9]+)", text)
    name, port = (found[1], int(found[2])) if found else (text, default_port)
    if not 1 <= port <= PORT_MAX:
        raise ConfigurationError(f"smpp.host: the port of {text} is out of range", advice=f"use 1 to {PORT_MAX}")
    return Host(name.strip("[]"), port)


@dataclass(frozen=True, slots=True)
class _HttpClientOptions:
    proxy: str
    ca_file: str
    timeout_s: float


def _http(http: HttpOptions, base: Path, timeout_s: float) -> Callable[[], Provider]:
    try:
        url = httpx.URL(http.url)
    except httpx.InvalidURL, ValueError:
        url = httpx.URL()
    if not url.host or (url.port or 0) > PORT_MAX:
        raise ConfigurationError("http.url is not a valid URL", advice="check its host and port")
    if url.scheme == "http" and not http.unencrypted and not is_this_machine(url.host):
        raise ConfigurationError(
            "http.url: codes and numbers would cross the network unencrypted",
            advice="write https://, or allow it with http.unencrypted = true",
        )
    for name, pattern in (("success", http.success), ("failure", http.failure)):
        try:
            re.compile(pattern)
        except re.error:
            raise ConfigurationError(
                f"http.{name} is not a regular expression", advice="write a part of the answer"
            ) from None
    if "{text}" not in f"{http.fields}{http.headers}":
        raise ConfigurationError("http.fields: no field has the text", advice='write "{text}" as its value')
    if not http.password and "{password}" in f"{http.fields}{http.unicode_fields}{http.headers}":
        raise ConfigurationError(
            "http.fields or http.headers use {password}, but http.password is not set",
            advice='add password = "file:password", and write the password into that file',
        )
    password = read_secret(http.password, base, "http.password") if http.password else ""
    access = http_access(_HttpClientOptions(http.proxy, http.ca_file, timeout_s), base, "http.")
    return lambda: Http(http, password, access)

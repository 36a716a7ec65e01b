"""Reads the configuration of `watchword web`, one TOML file. All servers behind one URL have the same file."""

from dataclasses import dataclass, field
from pathlib import Path

from connectors.configuration import errors_in, load_options, private_path, read_secret_bytes
from connectors.look import Look, look_of
from frontends.addresses import Address, Network, parse_listen, parse_network
from frontends.errors import ConfigurationError
from frontends.server_certificate import load_certificate
from frontends.web.languages import Catalogs, read_added
from frontends.web_server.options import UNIX, WebOptions

MANUAL = "docs/site-reference.md"


@dataclass(frozen=True, slots=True)
class Configuration:
    """The options, with absolute paths and the contents of the secrets. `directory` is the base of relative paths."""

    options: WebOptions
    directory: Path
    listen: tuple[Address, ...]
    profile: Path
    state_keys: tuple[bytes, ...] = field(repr=False)
    look: Look
    translations: Catalogs = field(repr=False)
    proxies: tuple[Network, ...] = ()
    certificate: Path | None = None
    key: Path | None = None
    socket: Path | None = None  # instead of `listen`, behind the agent's HAProxy


def load_configuration(path: Path) -> Configuration:
    """Read and check a configuration file and the files that it names. Raises ConfigurationError."""
    options = load_options(path, WebOptions, MANUAL)
    with errors_in(path):
        return _resolve_options(options, path.absolute().parent)


def _resolve_options(options: WebOptions, base: Path) -> Configuration:
    is_behind_proxy = len(options.listen) == 1 and options.listen[0].startswith(UNIX)
    listen = () if is_behind_proxy else parse_listen(options.listen)
    certificate, key = _certificate(options, base)
    open_to_others = next((each for each in listen if not each.host.is_loopback), None)
    if certificate is None and open_to_others is not None:
        raise ConfigurationError(
            f"listen: {open_to_others} is not loopback, and codes must not travel in plain text;"
            " name certificate_file and key"
        )
    return Configuration(
        options=options,
        directory=base,
        listen=listen,
        profile=base / options.profile,
        state_keys=tuple(read_secret_bytes(each, base, "state_keys") for each in options.state_keys),
        look=look_of(options, base),
        translations=read_added(base / options.translations) if options.translations else {},
        proxies=tuple(parse_network(each, "proxies") for each in options.proxies),
        certificate=certificate,
        key=key,
        socket=base / options.listen[0].removeprefix(UNIX) if is_behind_proxy else None,
    )


def _certificate(options: WebOptions, base: Path) -> tuple[Path | None, Path | None]:
    """The files for TLS; None without it."""
    if not options.certificate_file and not options.key:
        return None, None
    load_certificate(options, base)
    return base / options.certificate_file, private_path(options.key, base, "key")

"""Reads a program's hand-written file, with the secrets and files that it names, for `site import`."""

from pathlib import Path
from typing import Final

import msgspec

from connectors.configuration import FILE_BYTES_MAX
from frontends.errors import ConfigurationError
from frontends.radius.dictionary_lines import lines_of
from frontends.site import schema
from frontends.site.reading import SiteError
from frontends.site.services import OPTIONS
from tools.site.conversion import Content, Source, essential
from tools.site.secrets import value_in
from tools.unit_credentials import credential_file
from watchword.errors import InvalidArgument
from watchword.paths import exists, is_dir
from watchword.text_files import UnusableFile
from watchword.toml_files import option_problem, options_in

MANUAL: Final = "docs/by-hand.md"
# Each program is recognized by one of these options. The first match counts.
MARKS: Final = {
    "radius": {"clients", "state_key"},
    "web": {"base", "state_keys"},
    "connector directory": {"items"},
    "connector voice": {"trunk"},
    "connector texts": {"smpp", "http"},
    "connector mail": {"sender"},
    "connector syslog": {"server"},
    "connector push": {"contact"},
}


def read_source(file: Path, credentials: Path) -> Source:
    """`credentials`: where systemd's units find theirs. Raises SiteError, which names the file and the option."""
    try:
        options = options_in(file, FILE_BYTES_MAX)
    except UnusableFile as error:
        raise SiteError(f"{file}: {error}", advice=error.advice or "check its name") from error
    command = next((each for each, marks in MARKS.items() if marks & options.keys()), None)
    if command is None:
        raise SiteError(
            f"{file}: this is not the configuration file of a known service", advice=f"leave it out; see {MANUAL}"
        )
    try:
        msgspec.convert(options, OPTIONS[command], strict=True)
    except msgspec.ValidationError as error:
        problem, advice = option_problem(str(error), OPTIONS[command].__struct_fields__, MANUAL)
        raise SiteError(f"{file}, read as a file of `watchword {command}`: {problem}", advice=advice) from error

    def content(value: str, place: str, is_secret: bool) -> Content:
        option = place.rpartition(".")[2]
        path = _secret_path(value, file.absolute(), credentials) if is_secret else file.parent / value
        try:
            return Content(_data_in(path, option), str(path))
        except InvalidArgument as error:
            is_credential = is_secret and value.startswith("credential:")
            advice = "name the folder of the credentials with --credentials" if is_credential else error.advice
            raise SiteError(f"{file}: {place}: {error.message}", advice=advice) from error
        except (ConfigurationError, OSError) as error:
            raise SiteError(f"{file}: {place}: {error}", advice="correct it, and import again") from error

    return Source(str(file), command, essential(options, OPTIONS[command], content))


def _data_in(path: Path, option: str) -> bytes:
    if exists(path) and is_dir(path) != (option in schema.FOLDERS):
        raise InvalidArgument(f"{path} is {'a' if is_dir(path) else 'not a'} folder", advice="correct it")
    # An agent follows no $INCLUDE, so the included lines of a dictionary are copied in.
    data = "".join(f"{line.text}\n" for line in lines_of(path)).encode() if option == "dictionaries" else value_in(path)
    if not data.strip() or len(data) > FILE_BYTES_MAX:
        raise InvalidArgument(f"{path} is empty, or larger than 1 MiB", advice="correct it")
    return data


def _secret_path(value: str, file: Path, credentials: Path) -> Path:
    """The file of `file:PATH`, or that which the packaged units load as `credential:NAME`."""
    kind, _, name = value.partition(":")
    return file.parent / name if kind == "file" else credential_file(name, file, credentials)

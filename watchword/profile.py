"""The connection profile: a TOML file with the cluster's addresses and the client's certificate.

    endpoints = ["node-1.example:7400", "node-2.example:7400", "node-3.example:7400"]
    ca_file = "ca.pem"
    certificate_file = "client.pem"
    key_file = "client.key"
    kek_file = "kek"            # optional: only commands that read data files use it

Relative paths start at the directory of the profile.
"""

import os
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from watchword.errors import ProfileError
from watchword.text_files import UnusableFile, renaming
from watchword.toml_files import toml_of

PROFILE_NAME = "client.toml"
PROFILE_BYTES_MAX = 64 * 1024
ENDPOINTS_MAX = 64
INCARNATION_SUFFIX = ".incarnation"
REQUIRED_FILES = ("ca_file", "certificate_file", "key_file")
FIELDS = ("endpoints", *REQUIRED_FILES, "kek_file")
_ENDPOINT = re.compile(r"^(?P<host>\[[0-9A-Fa-f:.]+\]|[^\s:/\[\]]+):(?P<port>[0-9]{1,5})$")


@dataclass(frozen=True, slots=True)
class Profile:
    """The contents of a profile. There is at least one endpoint, each HOST:PORT. Paths are absolute."""

    endpoints: tuple[str, ...]
    ca_file: Path
    certificate_file: Path
    key_file: Path
    kek_file: Path | None = None
    incarnation_file: Path | None = None  # see `watchword.incarnation`

    def __post_init__(self) -> None:
        for name in (*REQUIRED_FILES, "kek_file", "incarnation_file"):
            if isinstance(path := getattr(self, name), str):
                object.__setattr__(self, name, Path(path))

    def at(self, endpoint: str) -> Profile:
        """This profile with a single endpoint."""
        return replace(self, endpoints=(checked_endpoint(endpoint),))


def load_profile(path: str | os.PathLike[str]) -> Profile:
    """Read a profile: the folder from `watchword application add`, or the client.toml in it.

    Raises:
        ProfileError: the file is missing, unreadable or wrong.
    """
    path = profile_file(Path(path))
    try:
        with path.open("rb") as file:
            data = file.read(PROFILE_BYTES_MAX + 1)
    except FileNotFoundError:
        raise ProfileError(
            f"there is no profile {path}",
            advice=renaming(path)
            or "name one with --profile FILE or WATCHWORD_PROFILE; `watchword up` starts a demo cluster here",
        ) from None
    except OSError as error:
        raise ProfileError(
            f"the profile {path} cannot be read ({error.strerror})",
            advice="run this as the user whose profile it is, or name another with --profile FILE",
        ) from error
    if len(data) > PROFILE_BYTES_MAX:
        raise ProfileError(f"the profile {path} is larger than {PROFILE_BYTES_MAX} bytes", advice="name another file")
    try:
        fields = toml_of(data)
    except UnusableFile as error:
        raise ProfileError(f"the profile {path} can't be used: {error}", advice=error.advice) from error
    return replace(profile_of(fields, path), incarnation_file=path.absolute().with_suffix(INCARNATION_SUFFIX))


def profile_file(path: Path) -> Path:
    """The profile's file, for a path that may name its folder instead."""
    is_folder = os.path.isdir(path)  # unlike Path.is_dir, this raises no PermissionError
    return path / PROFILE_NAME if is_folder else path


def profile_of(fields: Mapping[str, Any], path: Path) -> Profile:
    """The profile with these fields. `path` is the file that they come from."""

    def make_error(what: str) -> ProfileError:
        return ProfileError(f"the profile {path} {what}", advice=f"it holds {', '.join(FIELDS)}")

    for name in fields:
        if name not in FIELDS:
            raise make_error(f"has the unknown field {name!r}")
    endpoints = fields.get("endpoints")
    if not isinstance(endpoints, list) or not 1 <= len(endpoints) <= ENDPOINTS_MAX:
        raise make_error(f'has no list of 1 to {ENDPOINTS_MAX} endpoints (endpoints = ["HOST:PORT"])')
    files: dict[str, Path] = {}
    for name in (*REQUIRED_FILES, "kek_file"):
        value = fields.get(name)
        if isinstance(value, str) and value and "\0" not in value:
            files[name] = Path(path.absolute().parent, value)
        elif value is not None or name in REQUIRED_FILES:
            raise make_error(f"has no file name in the field {name!r}")
    return Profile(tuple(checked_endpoint(endpoint) for endpoint in endpoints), **files)


def checked_endpoint(endpoint: object) -> str:
    """Return the endpoint if it has the form HOST:PORT, or [ADDRESS]:PORT for IPv6.

    Raises:
        ProfileError: it has another form.
    """
    match = _ENDPOINT.match(endpoint.strip()) if isinstance(endpoint, str) else None
    if match is None or not 1 <= int(match["port"]) <= 65_535:
        raise ProfileError(f"{endpoint!r} is not an endpoint", advice="write HOST:PORT, or [ADDRESS]:PORT for IPv6")
    return match[0]

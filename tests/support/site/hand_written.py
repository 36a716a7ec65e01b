"""Imports handwritten configurations, and compares them with those that an agent writes."""

import json
import re
from datetime import UTC, datetime, timedelta
from functools import cache
from pathlib import Path, PurePath
from typing import Any

import msgspec

from agent.plans import plans_of
from agent.program_files import OPTIONS_FILE
from cluster.state.site.records import SERVICE_ROLES
from frontends.radius import dictionary
from frontends.site import services
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import parse_site_file
from frontends.web.signing import new_key_file
from tests.support.radius import manual
from tools.site.conversion import Imported, convert_to_site_file
from tools.site.hand_written import read_source
from watchword.v1.site_pb2 import Delivery

LDAP = 'servers = ["ldaps://dc1.example.com", "ldaps://dc2.example.com"]\nca_file = "ca-of-the-domain.pem"\n'
ACCOUNT = 'bind_name = "watchword@example.com"\npassword = "file:password"\nbase = "DC=example,DC=com"\n'


def example(name: str) -> str:
    """An example file of the manual, without the comments at its top."""
    return (manual.EXAMPLES / f"{name}.toml").read_text().partition("\n\n")[2]


WEB = example("web")


@cache
def signing_key(age_days: int) -> bytes:
    return new_key_file("Watchword", datetime.now(UTC) - timedelta(days=age_days))


def write(folder: Path, files: dict[str, str]) -> list[Path]:
    """Write the files, and one with contents of its own for each that they name."""
    named = r'"(?:file:|credential:)([^"]+)"|(?:_file|certificate|^key) = "([^":]+)"'
    for found in re.findall(named, "\n".join(files.values()), re.MULTILINE):
        name = "".join(found)
        path = folder / name.replace("_", "/", 1)  # as the packaged units load credentials
        path.parent.mkdir(exist_ok=True)
        is_key = re.search(r"(entra|oidc|old)\.pem", name)
        path.write_bytes(signing_key(90 if "old" in name else 9) if is_key else f"the contents of {name}\n".encode())
    (folder / "dictionary.example").write_text(manual.dictionary())
    for name, text in files.items():
        (folder / f"{name}.toml").write_text(text)
    return [folder / f"{name}.toml" for name in files]


def imported(folder: Path, present: str = "", stored: tuple[str, ...] = (), **files: str) -> Imported:
    return convert_to_site_file(present, stored, [read_source(each, folder) for each in write(folder, files)])


def effective(file: Path, command: str) -> Any:
    """All options of a program, with defaults, and with the contents of the files that they name."""

    def plain(value: Any, key: str = "") -> Any:
        if isinstance(value, dict):
            left_out = {"profile", "listen", "checkpoint", "application_key"}  # the site names its applications
            return {name: plain(each, name) for name, each in value.items() if name not in left_out}
        if isinstance(value, list | tuple):
            return [plain(each, key) for each in value]
        if key == "dictionaries":
            return [line.text for line in dictionary.lines_of(file.parent / value) if line.text]
        if isinstance(value, str) and value.startswith("credential:"):
            return (file.parent / value.partition(":")[2].replace("_", "/", 1)).read_bytes()
        is_path = isinstance(value, str) and value and (file.parent / value.removeprefix("file:")).is_file()
        return (file.parent / value.removeprefix("file:")).read_bytes() if is_path and key != "name" else value

    options = json.loads(file.read_bytes()) if file.name == OPTIONS_FILE else parse_site_file(file.read_bytes())
    for table in (options, options.get("portal", {}), options.get("console", {})):
        if isinstance(table.get("ldap"), dict):
            table["ldap"] = [table["ldap"]]
    return plain(msgspec.to_builtins(msgspec.convert(options, services.OPTIONS[command])))


def managed(result: Imported, folder: Path) -> dict[str, Any]:
    """The effective options of each program that an agent would start."""
    delivery = Delivery(file=result.text.encode(), services=list(SERVICE_ROLES))
    for name, values in result.secrets.items():
        delivery.secrets.add(name=name, value=values[-1].data, previous=values[0].data if values[1:] else b"")
    found = {}
    for plan in plans_of(delivery, MachineOptions(app_listen=("127.0.0.1:8443",)), PurePath()):
        for path, contents in plan.files.items():
            (folder / "run" / plan.name / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / "run" / plan.name / path).write_bytes(contents)
        found[plan.name] = effective(folder / "run" / plan.name / OPTIONS_FILE, plan.command)
    return found

"""`watchword client renew --services`: renews all client certificates on a machine, usually from a timer."""

import subprocess
from collections.abc import Awaitable, Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster.node.certificates.x509 import days_left
from tools.output import ExitCode, Output, exit_code_of
from tools.times import now_ms
from watchword.errors import CredentialsError, WatchwordError
from watchword.profile import load_profile

ROOT: Final = Path("/")
# The last third of a client certificate's two years. A node renews its own at the same point.
DAYS_LOW: Final = 243
RESTART_S: Final = 100.0
# The services' directories and their systemd units. The other profiles belong to administrators and timers.
PLACES: Final = {
    "var/lib/watchword-radius": "watchword-radius",
    "var/lib/watchword-web": "watchword-web",
    "var/lib/watchword-pages/*": "watchword-web@{}",
    "var/lib/watchword-connector/*": "watchword-connector@{}",
    "etc/watchword/*": "",
    "root/.watchword": "",
}


@dataclass(frozen=True, slots=True)
class Installed:
    """A profile on this machine, and the service that must be restarted to use its new certificate, if any."""

    profile: Path
    unit: str


def find_installed_profiles(root: Path = ROOT) -> Iterator[Installed]:
    for place, unit in PLACES.items():
        for profile in sorted(root.glob(f"{place}/client.toml")):
            yield Installed(profile, unit.format(profile.parent.name))


async def renew_installed(output: Output, renew: Callable[[Path], Awaitable[str]]) -> ExitCode:
    """Renew the certificates that expire soon. A failure sets the exit code, but does not stop the other renewals."""
    code = ExitCode.OK
    found = []
    for program in find_installed_profiles(ROOT):
        document = {"profile": str(program.profile), "unit": program.unit or None, "renewed": False}
        found.append(document)
        try:
            days = _days_left(program.profile)
            if days >= DAYS_LOW:
                output.note(f"{program.profile}: {days} days are left")
                continue
            output.note(f"{program.profile}: {await renew(program.profile)}")
            document["renewed"] = True
            if program.unit:
                _restart(program.unit)
        except WatchwordError as error:
            output.note(f"{program.profile}: {error}")
            document["error"] = error.reason
            code = exit_code_of(error)
    renewed = sum(bool(document["renewed"]) for document in found)
    output.answer({"profiles": found}, f"renewed {renewed} of {len(found)} certificates")
    return code


def _days_left(profile: Path) -> int:
    file = load_profile(profile).certificate_file
    try:
        return days_left(file.read_bytes(), now_ms())
    except (OSError, ValueError) as error:
        raise CredentialsError(f"{file} has no readable certificate", advice="correct the profile") from error


def _restart(unit: str) -> None:
    """Restart the service if it runs."""
    try:
        command = ["/usr/bin/systemctl", "try-restart", unit]
        subprocess.run(command, check=True, capture_output=True, timeout=RESTART_S)  # noqa: S603  # our own units
    except (OSError, subprocess.SubprocessError) as error:
        raise CredentialsError(
            f"{unit} was not restarted, and still uses its old certificate", advice=f"run: systemctl restart {unit}"
        ) from error

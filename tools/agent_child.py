"""What an agent starts: `python -m tools.agent_child run|check|probe|acme COMMAND… FILE`.

`check` loads the configuration with its secrets, as the program does at its start, and opens no port.
`probe` tries its outside connections. `acme` orders a certificate for browsers.

A systemd unit has no arguments: its standard input has an `Order` with the mode, the command and the files.
"""

import ctypes
import faulthandler
import os
import signal
import sys
from importlib import import_module
from pathlib import Path
from typing import Any, Final

from agent.machine.resolver import shorten_resolver_timeout
from agent.trial import confinement
from cluster.state.site.declarations import BY_COMMAND
from watchword.transport.choice import mark_as_own_process

_PR_SET_PDEATHSIG: Final = 1
_UNIT_SOCKETS: Final = Path("/run/watchword-sockets")  # where the units mount them


def check(command: list[str], file: Path) -> int:
    from tools.output import Output
    from watchword.errors import WatchwordError

    if command == ["web"]:
        from tools.web.commands import serve

        return serve(file, Output(), check=True)
    from frontends.errors import ConfigurationError

    try:
        configuration = import_module(f"{BY_COMMAND[' '.join(command)].package}.configuration").load_configuration(file)
        if command == ["radius"]:
            from frontends.radius.running import first_factors_of

            first_factors_of(configuration)
    except ConfigurationError as error:
        return Output().wrong_use(error.problem, error.advice)
    except WatchwordError as error:
        return Output().error(error)
    return 0


def start_haproxy(file: Path, *, only_check: bool) -> int:
    from agent import haproxy
    from frontends.errors import ConfigurationError
    from tools.output import Output

    try:
        haproxy.run(file, only_check=only_check)
    except ConfigurationError as error:
        return Output().wrong_use(error.problem, error.advice)
    return 0


def start_keepalived(file: Path) -> int:
    from agent import keepalived
    from frontends.errors import ConfigurationError
    from tools.output import Output

    try:
        keepalived.run(file)
    except ConfigurationError as error:
        return Output().wrong_use(error.problem, error.advice)
    return 0


def start_offsite(file: Path, *, only_check: bool) -> int:
    from agent.offsite import copying
    from tools.output import Output
    from watchword.errors import WatchwordError

    try:
        access = copying.load_access(file)
        return 0 if only_check else copying.serve(access, file.parent)
    except WatchwordError as error:
        return Output().error(error)


class _TellingCause:
    """Standard error, which also writes the line with a program's last error to standard output, for the agent."""

    def __init__(self, cause: str) -> None:
        self._cause = cause
        self._stream = sys.stderr

    def write(self, text: str) -> int:
        if text.startswith(self._cause):
            print(text, flush=True)
        return self._stream.write(text)

    def __getattr__(self, name: str) -> Any:
        return getattr(self._stream, name)


def _arguments_of_unit() -> list[str]:
    """Write the order's files, as the unit's own user."""
    import msgspec

    from agent.program_files import CAUSE, OPTIONS_FILE, Order, write_files

    order = msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Order)
    os.dup2(os.open(os.devnull, os.O_RDONLY), sys.stdin.fileno())
    directory = Path(os.environ["RUNTIME_DIRECTORY"])
    write_files(directory, order.files, _UNIT_SOCKETS)
    for name in order.files:  # the agent can replace these while the program runs
        if (published := _UNIT_SOCKETS / directory.name / name).is_file():
            (directory / name).unlink()
            (directory / name).symlink_to(published)
    sys.stderr = _TellingCause(CAUSE) if order.mode == "run" else sys.stdout
    return [order.mode, *order.command.split(), str(directory / OPTIONS_FILE)]


def main() -> None:
    if sys.argv[1:]:  # a child must not outlive a killed agent: the next agent would find its ports taken
        ctypes.CDLL(None).prctl(_PR_SET_PDEATHSIG, int(signal.SIGTERM))
    shorten_resolver_timeout()
    mark_as_own_process()
    mode, *command, file = sys.argv[1:] or _arguments_of_unit()
    if limits := confinement.limits_in(Path(file).parent):
        confinement.confine(limits)
    if command == ["haproxy"]:
        sys.exit(0 if mode == "probe" else start_haproxy(Path(file), only_check=mode == "check"))
    if command == ["keepalived"]:
        sys.exit(start_keepalived(Path(file)))
    if command == ["offsite"] and mode != "probe":
        sys.exit(start_offsite(Path(file), only_check=mode == "check"))
    if mode == "check":
        sys.exit(check(command, Path(file)))
    if mode == "probe":
        from agent.probes import probe

        sys.exit(probe(command, Path(file)))
    if mode == "acme":
        from agent.acme import order

        sys.exit(order(Path(file)))
    from tools.main import main as run_command

    sys.argv = ["watchword", *command, "--config", file]
    run_command()


if __name__ == "__main__":
    faulthandler.enable()
    main()

"""`watchword up`: a development cluster on loopback, of real processes with real certificates and files."""

import asyncio
import gc
import ipaddress
import math
import multiprocessing
import os
import shlex
import signal
import socket
import subprocess
import sys
import time
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from itertools import chain
from multiprocessing.context import ForkProcess
from pathlib import Path
from types import FrameType
from typing import TYPE_CHECKING, NoReturn, Self

from cluster.node.configuration.options import LoadedConfiguration, load_configuration
from cluster.node.directory import DirectoryLock, holder_of
from cluster.node.errors import (
    EXIT_CONFIGURATION,
    EXIT_DATA_REFUSED,
    EXIT_REMOVED,
    EXIT_STOPPED,
    ConfigurationError,
    DirectoryError,
    NodeError,
)
from cluster.node.signals import STOPS, ignore_sighup, terminal_check
from datastore.errors import DatastoreError
from datastore.files import RealFiles
from demo.agent import DevelopmentAgent, Preparation
from demo.calls import WITHOUT_CALLS, has_calls
from demo.files import COMPANY, DevelopmentDirectory, open_or_make
from demo.mail import DevelopmentMail
from demo.phones import DevelopmentPhones
from demo.ports import Ports, check_tcp
from demo.program import WATCHWORD, DevelopmentProgram
from demo.tour.nodes import KILL, START, NodeSwitches
from demo.users import PLUGIN
from tools.nodes.development_layout import LOOPBACK
from tools.nodes.errors import print_node_error
from tools.nodes.node_process import load_node, serve
from tools.output import Output, program, shown_path
from tools.session import PROFILE_DEFAULT
from watchword.errors import WatchwordError
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

if TYPE_CHECKING:
    from demo.tour.routes import Demo

POLL_S = 0.1
READY_S = 120.0
PROGRESS_S = 10.0
# Enough for a node to complete its requests, transfer leadership and write its data file.
END_S = 60.0

# Exit codes after which a restart would fail in the same way.
REFUSED = frozenset({EXIT_CONFIGURATION, EXIT_DATA_REFUSED, EXIT_REMOVED})
# Exit codes of a node that an operator has stopped, killed or removed.
ASKED_TO_END = frozenset({EXIT_STOPPED, EXIT_REMOVED, -signal.SIGKILL, -signal.SIGTERM})
LAST_LINES = 10


def up_command(
    directory: Path,
    *,
    nodes: int | None,
    port: int | None,
    web: bool,
    phones: bool,
    output: Output,
    samples: bool = True,
) -> int:
    """Run the cluster in `directory`, which is made if there is none, until SIGINT or SIGTERM; return the exit code.

    `web`: with web programs, and the connectors that their pages need. `phones`: with simulated telephones, and the
    connectors that call them. With both, it is the demo, which also has its page, a directory, backups and alerts;
    `samples` then fills a new cluster.
    """
    stop = StopRequest()
    for number in (*STOPS, signal.SIGHUP):
        signal.signal(number, stop.on_signal)
    try:
        ports = Ports(directory, web, phones)
        samples = samples and web and phones
        place = open_or_make(RealFiles(), directory, nodes, port, samples=samples, check_ports=ports.check_new)
        lock = DirectoryLock.take(place.path)
        configurations = checked_configurations(place, ports)
        beside, demo = _programs(place, configurations, output, web=web, phones=phones)
    except (NodeError, DatastoreError) as error:
        return print_node_error(error, output)
    except OSError as error:
        what = f"{directory} cannot be used ({error.strerror}); name a directory of your own with --dir DIR"
        return print_node_error(DirectoryError(what), output)
    if place.layout.nodes % 2 == 0:
        count = place.layout.nodes
        output.note(f"{count} nodes survive the loss of {(count - 1) // 2}, as many as {count - 1}: use an odd number")
    with DevelopmentCluster(place, configurations, output, lock, beside, demo) as cluster:
        cluster.print_addresses()
        cluster.run(stop)
    lock.release()
    return cluster.exit_code


def _programs(
    place: DevelopmentDirectory,
    configurations: dict[str, LoadedConfiguration],
    output: Output,
    *,
    web: bool,
    phones: bool,
) -> tuple[list[DevelopmentProgram], Demo | None]:
    """The agent and the simulators that the options ask for, and the demo. Raises NodeError."""
    simulators: list[DevelopmentProgram] = []
    preparations: list[Preparation] = []
    if web:
        from demo.web import DevelopmentWeb

        pages = DevelopmentWeb.make(place, with_demo=phones)
        simulators.append(DevelopmentMail.make(place, pages.lines()))
        preparations.append(pages.prepare)
    if phones:
        simulators.append(telephones := DevelopmentPhones.make(place, pages.app if web else ""))
        preparations.append(telephones.prepare)
        if not has_calls():
            output.note(WITHOUT_CALLS)
    if (web and phones) or (place.path / COMPANY).exists():
        from demo.company import DevelopmentCompany

        simulators.append(company := DevelopmentCompany.make(place, is_demo=web and phones))
        preparations.append(company.prepare)
    programs = [DevelopmentAgent.make(place, preparations, output), *simulators]
    if not (web and phones):
        return programs, None
    from demo.tour.routes import Demo

    details = [*_addresses(configurations, programs), "", "In another terminal:", *_first_steps(place, programs)]
    endpoints = {name: str(each.client) for name, each in configurations.items()}
    telephones.demo = Demo(pages.demo, pages, NodeSwitches([*configurations]), endpoints, details)
    return programs, telephones.demo


def _addresses(configurations: dict[str, LoadedConfiguration], programs: Iterable[DevelopmentProgram]) -> Iterator[str]:
    for name, configuration in configurations.items():
        metrics = f"  metrics {configuration.metrics}" if configuration.metrics else ""
        yield f"{name}  clients {configuration.client}  peers {configuration.peer}{metrics}"
    yield from chain.from_iterable(each.lines() for each in programs)


def _first_steps(place: DevelopmentDirectory, programs: Iterable[DevelopmentProgram]) -> Iterator[str]:
    profile = "" if place.profile == PROFILE_DEFAULT.absolute() else f" --profile {shown_path(place.profile)}"
    steps = chain.from_iterable(each.first_steps() for each in programs)
    for command in ("user add alice", "token add alice", "verify alice", *steps):
        # The demo company's rules name applications, so a sign-in must name one too.
        is_restricted = command.startswith("verify") and (place.path / COMPANY).exists()
        application = f" --application {PLUGIN}" if is_restricted else ""
        yield f"  {program()}{profile} {command}{application}"


def checked_configurations(place: DevelopmentDirectory, ports: Ports) -> dict[str, LoadedConfiguration]:
    """Load each node's configuration, and check that the node can start.

    Raises:
        NodeError: a node still runs, a port is in use, or an address is not loopback.
    """
    files = place.configurations()
    if not files:
        raise DirectoryError(f"{place.path} has no nodes; restore one into {place.path}/node-1, or remove {place.path}")
    loaded = {name: load_configuration(file) for name, file in files.items()}
    running = {name: holder for name, each in loaded.items() if (holder := holder_of(each.directory))}
    if running:
        raise DirectoryError(
            f"{' and '.join(running)} still run{'s' if len(running) == 1 else ''}, started by hand or by an earlier"
            f" `watchword up`; stop with: kill {' '.join(running.values())}"
        )
    for configuration in loaded.values():
        addresses = {"client_address": configuration.client, "peer_address": configuration.peer}
        if configuration.metrics is not None:
            addresses["metrics_address"] = configuration.metrics
        for option, address in addresses.items():
            if not is_loopback(address.host):
                raise ConfigurationError(
                    f"{configuration.path}: {option} {address} is not loopback, and `watchword up` is for development;"
                    " put 127.0.0.1 back, or use `watchword serve`"
                )
            ports.check(place.layout, partial(check_tcp, option, address))
    ports.check(place.layout, partial(ports.check_services, place.layout))
    return loaded


def _describe_exit(code: int) -> str:
    return f"was ended by signal {-code}" if code < 0 else f"ended with exit code {code}"


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


class StopRequest:
    """Set by a signal's handler. SIGHUP requests a reload instead, unless the terminal was closed.

    Not a threading.Event: the signal may interrupt the code that holds the event's lock, and the handler would wait
    for that lock.
    """

    def __init__(self) -> None:
        self.made = False
        self.reload = False
        self._is_terminal_closed = terminal_check()

    def on_signal(self, number: int, _frame: FrameType | None) -> None:
        if number == signal.SIGHUP and not self._is_terminal_closed():
            self.reload = True
        else:
            self.made = True

    def wait(self, seconds: float) -> bool:
        """Whether a stop was requested; waits up to `seconds` for it."""
        if not self.made:
            time.sleep(seconds)
        return self.made


class RestartedNode:
    """A node that the demo has started again. It can't be a fork, since this process has used gRPC by then."""

    def __init__(self, config: Path) -> None:
        command = [*WATCHWORD, "serve", "--config", str(config)]
        self._process = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True)  # noqa: S603
        self.pid = self._process.pid
        self.terminate = self._process.terminate
        self.kill = self._process.kill

    @property
    def exitcode(self) -> int | None:
        return self._process.poll()

    def join(self, timeout_s: float | None = None) -> None:
        with suppress(subprocess.TimeoutExpired):
            self._process.wait(timeout_s)


class DevelopmentCluster:
    """The nodes' processes. Only the demo restarts a node, and otherwise the cluster ends with its last node.

    The processes are forks of this one, made after it has imported the modules of a node. Each process would need most
    of a second to import them itself.
    """

    def __init__(
        self,
        place: DevelopmentDirectory,
        configurations: dict[str, LoadedConfiguration],
        output: Output,
        lock: DirectoryLock,
        programs: Sequence[DevelopmentProgram] = (),
        demo: Demo | None = None,
    ) -> None:
        self._demo = demo
        self._killed: set[str] = set()  # by the demo, which can start them again
        self._place = place
        self._configurations = configurations
        self._output = output
        self._lock = lock
        self._programs = list(programs)
        self._running: dict[str, ForkProcess | RestartedNode] = {}
        self.exit_code = EXIT_STOPPED
        self._has_crashed = False  # a process of the demo has died unasked

    def __enter__(self) -> Self:
        load_node()
        gc.freeze()  # the forks share this memory as long as the garbage collector does not write to it
        fork = multiprocessing.get_context("fork")
        unblocked = signal.pthread_sigmask(signal.SIG_BLOCK, STOPS)  # a new process has our handlers at first
        try:
            for name, configuration in self._configurations.items():
                node = fork.Process(target=self._serve, args=(configuration.path, unblocked), name=name)
                node.start()
                self._running[name] = node
            for service in self._programs:
                service.start(fork, partial(self._leave, unblocked))
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, unblocked)
        return self

    def _serve(self, config: Path, unblocked: Iterable[int]) -> NoReturn:
        """Run a node in the child process."""
        self._leave(unblocked)
        sys.exit(serve(config))

    def _leave(self, unblocked: Iterable[int]) -> None:
        """Detach a child process from the parent's session, lock and signal handlers."""
        os.setsid()  # Ctrl-C reaches the first process alone, which then stops the nodes
        os.close(self._lock.descriptor)  # otherwise the directory stays locked as long as this node runs
        for number in STOPS:
            signal.signal(number, signal.SIG_DFL)
        ignore_sighup()
        signal.pthread_sigmask(signal.SIG_SETMASK, unblocked)

    def __exit__(self, *_: object) -> None:
        try:
            self._report_remaining_nodes()
        finally:
            self._end()
        if self._has_crashed:
            self.exit_code = 1
            self._output.note(f"The demo has stopped; `{self._command()}` starts it again with the same data.")

    def print_addresses(self) -> None:
        place = shown_path(self._place.path)
        print(f"Watchword development cluster in {place}; logs: {place}/*/log")
        for line in () if self._demo else _addresses(self._configurations, self._programs):  # the demo shows them
            print(line)
        print(f"profile  {shown_path(self._place.profile)}", flush=True)
        if self._demo:
            print("Starting the nodes and the services, which can take a minute or two…", flush=True)

    def run(self, stop: StopRequest) -> None:
        """Wait until `stop` is set, or until no node runs any more."""
        with asyncio.Runner() as runner:
            self._wait_until_ready(stop, runner)
        while (self._running or self._killed) and not self._has_crashed and not stop.wait(POLL_S):
            self._report_ended_nodes()
            if self._demo:
                self._follow_demo(self._demo.switches)
            if stop.reload:
                stop.reload = False
                self._reload()
        if not (self._running or self._killed):
            if self._started_separately():
                self._output.note("the nodes that this command started have ended")
            else:
                self._output.note(f"no node runs any more; `{self._command()}` starts them again with the same data")

    def _reload(self) -> None:
        """Pass SIGHUP on to all nodes and programs."""
        for process in (*self._running.values(), *(each.process for each in self._programs)):
            if process is not None and process.pid is not None and process.exitcode is None:
                os.kill(process.pid, signal.SIGHUP)

    def _wait_until_ready(self, stop: StopRequest, runner: asyncio.Runner) -> None:
        """All checks share one event loop: gRPC prints a traceback if a call that timed out outlives its loop."""
        began = told = time.monotonic()
        deadline = began + READY_S
        while self._running and not stop.made:
            self._report_ended_nodes()
            if self._has_crashed:
                return
            if self._demo and time.monotonic() >= told + PROGRESS_S:
                told = time.monotonic()
                print(f"  still starting ({told - began:.0f} s)", flush=True)
            if runner.run(self._is_ready()) and (self._demo is None or self._demo.web.answers()):
                self._print_first_steps()
                return
            if time.monotonic() > deadline:
                self._output.note("the cluster is not ready yet; see the logs of the nodes and the agent")
                if self._demo is None:
                    return
                deadline = math.inf
            stop.wait(POLL_S)

    async def _is_ready(self) -> bool:
        """Whether all programs can be used, and all nodes that run serve clients."""
        for each in self._programs:
            if not await each.is_ready():
                return False
        endpoints = {str(self._configurations[name].client) for name in self._running}
        async with InternalClient(load_profile(self._place.profile), timeout_s=2.0) as client:
            statuses = await client.get_statuses()
        return bool(endpoints) and all(
            not isinstance(answer := statuses.get(endpoint), WatchwordError | None) and answer.node.serving
            for endpoint in endpoints
        )

    def _print_first_steps(self) -> None:
        stopping = f"Ctrl-C stops the cluster; `{self._command()}` continues with the same data."
        if self._demo:
            lines = [
                f"Ready. {stopping}",
                "From another computer, first run:",
                f"  {self._tunnel()}",
                f"Open the demo: {self._demo.url}/",
            ]
        else:
            lines = ["Ready. Try, in another terminal:", *_first_steps(self._place, self._programs), stopping]
        print("\n".join(lines), flush=True)

    def _tunnel(self) -> str:
        """The command that forwards every port that a browser needs."""
        layout = self._place.layout
        near = layout.demo.port if layout.demo.host == LOOPBACK else layout.demo
        pages = (f"-L {port}:{LOOPBACK}:{port}" for port in (layout.web_port, layout.app_port))
        account = "@".join(filter(None, (os.environ.get("LOGNAME"), socket.gethostname())))
        return f"ssh -N -L {near}:{layout.demo} {' '.join(pages)} {shlex.quote(account)}"

    def _follow_demo(self, switches: NodeSwitches) -> None:
        """Kill and start nodes as the demo asks. Only children of this process are killed."""
        for action, name in switches.requests():
            configuration = self._configurations[name]
            if action == KILL and name in self._running:
                killed = self._running.pop(name)
                killed.kill()
                killed.join()
                self._killed.add(name)
            elif action == START and name not in self._running and not holder_of(configuration.directory):
                self._running[name] = RestartedNode(configuration.path)
                self._killed.discard(name)
        switches.publish(self._running)

    def _command(self) -> str:
        """Return the command line that starts this cluster."""
        path = self._place.path
        options = "".join(f" {option}" for option in dict.fromkeys(each.option for each in self._programs) if option)
        return f"{program()} up{options}" + (
            "" if path == PROFILE_DEFAULT.absolute().parent else f" --dir {shown_path(path)}"
        )

    def _report_ended_nodes(self) -> None:
        for ended in [each for each in self._programs if each.has_ended()]:
            if self._demo and ended.process:
                self._report_crash(
                    f"{ended.title} {_describe_exit(ended.process.exitcode or 0)}", ended.directory / "log"
                )
            else:
                self._output.note(f"{ended.title} has ended; see its log, {ended.directory / 'log'}")
                self._programs.remove(ended)
        for name, process in list(self._running.items()):
            code = process.exitcode
            if code is None:
                continue
            del self._running[name]
            self.exit_code = code if code > 0 else 1
            how = _describe_exit(code)
            configuration = self._configurations[name]
            if self._demo and code not in ASKED_TO_END:
                self._report_crash(f"{name} {how}", configuration.directory / "log")
                continue
            if code in REFUSED:
                self._output.note(f"{name} {how}: the line above says why; correct that, then start this again")
                continue
            self._output.note(f"{name} {how}; see its log, {configuration.log_file}; to start it again:")
            self._output.note(f"  {program()} serve --config {shown_path(configuration.path)}")

    def _report_crash(self, what: str, log: Path) -> None:
        self._has_crashed = True
        self._output.note(f"{what}; these are the last lines of {shown_path(log)}:")
        with suppress(OSError), log.open(errors="replace") as file:
            for line in deque(file, LAST_LINES):
                self._output.note(f"  {line.rstrip()}")

    def _started_separately(self) -> dict[str, str]:
        """By name, the process of each node that ended here and was started again with `watchword serve`."""
        ended = {name: each for name, each in self._configurations.items() if name not in self._running}
        return {name: process for name, each in ended.items() if (process := holder_of(each.directory))}

    def _report_remaining_nodes(self) -> None:
        for name, process in self._started_separately().items():
            self._output.note(
                f"{name} still runs, since it was started separately: stop it with Ctrl-C in its own terminal, or with:"
            )
            self._output.note(f"  kill {process}")

    def _end(self) -> None:
        """Stop all programs at the same time, then all nodes, and kill what takes too long."""
        for child in self._programs:
            child.stop()
        for child in self._programs:
            child.end()
        for process in self._running.values():
            process.terminate()
        deadline = time.monotonic() + END_S
        codes = []
        for name, process in self._running.items():
            process.join(max(0.1, deadline - time.monotonic()))
            if process.exitcode is None:
                self._output.note(f"{name} did not stop within {END_S:.0f} s and is killed; its data is safe")
                process.kill()
                process.join()
            codes.append(process.exitcode or EXIT_STOPPED)
        if self._running:
            # A node that was still starting ends by the signal itself.
            failed = [code for code in codes if code not in {EXIT_STOPPED, -signal.SIGTERM}]
            self.exit_code = abs(failed[0]) if failed else EXIT_STOPPED

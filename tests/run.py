"""Runs pytest with these arguments, and meanwhile copies of this process for `tests.warm_start`.

python -m tests.run --copies 5 tests

Without arguments it runs only copies, for its parent, which listens for itself at standard input. So a test can have
copies with another clock.
"""

import ast
import gc
import importlib
import os
import shutil
import signal
import socket
import sys
import tempfile
from contextlib import suppress
from ctypes import CDLL, get_errno
from multiprocessing import get_context
from multiprocessing.connection import wait
from multiprocessing.process import BaseProcess
from pathlib import Path
from runpy import run_path

from tests.interruption import ENDING, restore_default_handlers
from tests.warm_start import ADDRESS, LENGTH_BYTES, LIKE, OWN_NETWORK, likeness
from watchword.linux import pidfd_open

# Programs whose modules are imported only when they run.
PROGRAMS = (
    "connectors.directory.daemon",
    "connectors.mail.running",
    "connectors.push.running",
    "connectors.sms.running",
    "connectors.voice.running",
    "frontends.radius.running",
    "frontends.web_server.running",
    "demo.telephones",
    "tools.agent_child",
    "tools.cluster.services_view",
    "tools.cluster.view",
    "tools.nodes.joining",
    "tools.drill.run",
    "anyio._backends._asyncio",
    "httpcore",
    "typer._adapters",
    "uvicorn.protocols.http.httptools_impl",
    *(f"frontends.{each.parent.name}.service" for each in Path(__file__).parents[1].glob("frontends/*/service.py")),
)


def import_all() -> None:
    from tools.main import MODULES
    from tools.nodes.node_process import load_node

    load_node()
    importlib.import_module("demo.up")
    importlib.import_module("agent.agent")
    importlib.import_module("demo.web")
    for name in (*(f"tools.{name}" for name in MODULES), *PROGRAMS):
        importlib.import_module(name)
    importlib.import_module("pydantic").TypeAdapter(int)  # for typer; the first one searches all packages for plugins
    importlib.import_module("frontends.web.languages").catalogues()
    importlib.import_module("frontends.web.pages").templates()
    importlib.import_module("connectors.mail.templates").Templates.load(None, "en", {"organisation": "", "contact": ""})


def serve(tests: list[str]) -> int:
    """Run the tests, and return their exit code."""
    restore_default_handlers()  # a background job starts with SIGINT ignored, and all its children would inherit that
    directory = tempfile.mkdtemp()
    address = str(Path(directory) / "warm")
    listener = socket.socket(socket.AF_UNIX)
    listener.bind(address)
    listener.listen(64)
    os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # as tools.main does, also in tests that import it
    environment = {**os.environ, ADDRESS: address, LIKE: likeness(dict(os.environ))}
    import_all()
    command = [sys.executable, "-m", "pytest", "-q", "-p", "tests.side_by_side", *tests]
    pytest = os.spawnve(os.P_NOWAIT, sys.executable, command, environment)
    ended = pidfd_open(pytest)
    for number in ENDING:
        signal.signal(number, lambda number, _frame: os.kill(pytest, number))
    start_copies(listener, ended)
    shutil.rmtree(directory)
    return os.waitstatus_to_exitcode(os.waitpid(pytest, 0)[1])


def start_copies(listener: socket.socket, ended: int) -> None:
    """Start the copies that are asked for, until the process behind `ended` has ended; then kill them."""
    gc.collect()
    gc.freeze()
    copies: dict[socket.socket, tuple[BaseProcess, int]] = {}
    while True:
        readable = wait([ended, listener, *copies, *(end for _, end in copies.values())])
        if ended in readable:
            for copy, _ in copies.values():
                copy.kill()
            return
        for connection, (copy, end) in [*copies.items()]:
            if end in readable:
                copy.join()
                with suppress(OSError):
                    connection.sendall((copy.exitcode or 0).to_bytes(LENGTH_BYTES, "big", signed=True))
            elif connection in readable:  # whoever asked for it is gone
                copy.kill()
                copy.join()
            else:
                continue
            os.close(end)
            connection.close()
            del copies[connection]
        if listener in readable:
            connection, _ = listener.accept()
            if copy := copy_for(connection):
                copies[connection] = copy, pidfd_open(copy.pid or 0)
            else:
                connection.close()


def copy_for(connection: socket.socket) -> BaseProcess | None:
    """Start the copy that is asked for, and tell its number. A test may kill the asking process at any moment."""
    _, files, _, _ = socket.recv_fds(connection, 1, 4)
    length = int.from_bytes(connection.recv(LENGTH_BYTES, socket.MSG_WAITALL), "big")
    asked, copy = connection.recv(length, socket.MSG_WAITALL), None
    if asked and len(asked) == length:
        # It ends without freeing all objects, which would take most of its time.
        copy = get_context("fork").Process(target=run, args=(files, *ast.literal_eval(asked.decode())))
        signal.pthread_sigmask(signal.SIG_BLOCK, ENDING)
        copy.start()
        signal.pthread_sigmask(signal.SIG_UNBLOCK, ENDING)
        with suppress(ConnectionError):  # `start_copies` then kills the copy
            connection.sendall((copy.pid or 0).to_bytes(LENGTH_BYTES, "big"))
    for file in files:
        os.close(file)
    return copy


def run(files: list[int], arguments: list[str], environment: dict[str, str], directory: str, umask: int) -> None:
    """Run a command with what a new process would get."""
    from tools.main import main

    restore_default_handlers()
    signal.pthread_sigmask(signal.SIG_UNBLOCK, ENDING)
    *standard, network = files
    if not os.path.sameopenfile(network, os.open(OWN_NETWORK, os.O_RDONLY)):
        joined = CDLL(None, use_errno=True).setns(network, 0)
        assert joined == 0, os.strerror(get_errno())
    for number, file in enumerate(standard):
        os.dup2(file, number)
    os.closerange(3, 1024)
    # The objects of the original know whether its files can be searched or are a terminal.
    sys.stdin = open(0, closefd=False)  # noqa: SIM115 - open as long as the process runs
    sys.stdout = open(1, "w", closefd=False)  # noqa: SIM115
    sys.stderr = open(2, "w", buffering=1, errors="backslashreplace", closefd=False)  # noqa: SIM115
    os.environ.clear()
    os.environ.update(environment)
    os.chdir(directory)
    os.umask(umask)
    if arguments[:1] == ["up"]:
        importlib.import_module("tools.agent").CHILD_MODULE = "tests.warm_child"
    if arguments and arguments[0].endswith(".py"):
        sys.argv = arguments
        run_path(arguments[0], run_name="__main__")
    else:
        sys.argv = ["watchword", *arguments]
        main()


if __name__ == "__main__":
    if len(sys.argv) > 1:
        sys.exit(serve(sys.argv[1:]))
    import_all()
    start_copies(socket.socket(fileno=0), pidfd_open(os.getppid()))

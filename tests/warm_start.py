"""Runs `watchword` in a copy of a process that has imported its modules already.

A run of all tests starts some two thousand `watchword` processes, and most of them would spend more time on imports
than on their work. So `tests.run` keeps a process that has imported everything. This file, in the place of
`-m tools.main`, asks it for a copy of itself, which runs the command with the same arguments, environment, directory
and open files. Signals are passed on, but not SIGSTOP, and SIGKILL arrives a moment later.

Tests that pause or kill a program start it by `started_copy`, and get the process itself.

If the first argument is a file of Python, the copy runs that instead of `tools.main`. So a test can change the program.

Where such a copy could behave differently, as on a terminal, the command starts as usual. So it does without
`tests.run`.
"""

# This file starts over a thousand times. json, signal, socket and subprocess would more than double its time.
import _signal as signal
import _socket as socket
import os
import resource
import select
import sys

ADDRESS = "WATCHWORD_TESTS_WARM"
LIKE = "WATCHWORD_TESTS_WARM_LIKE"
USUAL = [sys.executable, "-P", "-m", "tools.main"]
COMMAND = [sys.executable, "-I", "-S", __file__]
PASSED_ON = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGUSR1, signal.SIGUSR2)
# Variables that Python or a library reads while it starts.
READ_AT_START = ("PYTHON", "LD_", "LC_", "LANG", "GRPC_", "OPENSSL", "SSL_", "LDAP", "KRB5", "SASL", "MALLOC")
LENGTH_BYTES = 4
OWN_NETWORK = "/proc/self/ns/net"


def likeness(environment: dict[str, str]) -> str:
    """What a copy takes over from its original. It is equal in equal surroundings."""
    spaces = [os.readlink(f"/proc/self/ns/{kind}") for kind in ("mnt", "pid", "user")]
    limits = [resource.getrlimit(kind) for kind in range(16)]
    variables = sorted(each for each in environment.items() if each[0].startswith(READ_AT_START))
    return repr((spaces, limits, variables, os.getuid(), os.getgid(), os.getgroups()))


def usual(arguments: list[str]) -> list[str]:
    """The command line that starts without a copy."""
    is_file = arguments and arguments[0].endswith(".py")
    return [sys.executable, "-P", *arguments] if is_file else [*USUAL, *arguments]


class WarmProcess:
    """A copy that runs a command. Its methods are those of subprocess.Popen."""

    def __init__(self, connection: socket.socket, arguments: list[str], environment: dict[str, str]) -> None:
        self.connection = connection
        self.returncode: int | None = None
        umask = os.umask(0)
        os.umask(umask)
        asked = ascii([arguments, environment, os.getcwd(), umask]).encode()
        connection.sendall(len(asked).to_bytes(LENGTH_BYTES, "big") + asked)
        self.pid = int.from_bytes(connection.recv(LENGTH_BYTES), "big")

    def wait(self, timeout: float | None = None) -> int:
        if self.returncode is None:
            if not select.select([self.connection], [], [], timeout)[0]:
                from subprocess import TimeoutExpired

                raise TimeoutExpired("watchword", timeout or 0)
            answer = self.connection.recv(LENGTH_BYTES)
            self.returncode = int.from_bytes(answer, "big", signed=True) if answer else -signal.SIGKILL
            self.connection.close()
        return self.returncode

    def poll(self) -> int | None:
        is_running = self.returncode is None and not select.select([self.connection], [], [], 0)[0]
        return None if is_running else self.wait()

    def send_signal(self, number: int) -> None:
        if self.poll() is None:
            os.kill(self.pid, number)

    def terminate(self) -> None:
        self.send_signal(signal.SIGTERM)

    def kill(self) -> None:
        self.send_signal(signal.SIGKILL)


def started_copy(
    arguments: list[str], environment: dict[str, str], files: list[int], network: str = OWN_NETWORK
) -> WarmProcess | None:
    """A copy that runs the command with these three standard files; None if it has to start as usual.

    `network`: the path of its network namespace.
    """
    address = environment.get(ADDRESS)
    if not address or {"-v", "--verbose"}.intersection(arguments) or environment.get(LIKE) != likeness(environment):
        return None
    connection = socket.socket(socket.AF_UNIX)
    try:
        if any(os.fstat(number) and os.isatty(number) for number in files):
            return None
        connection.connect(address)
    except OSError:
        return None
    with open(network) as namespace:
        numbers = b"".join(each.to_bytes(4, sys.byteorder) for each in (*files, namespace.fileno()))
        connection.sendmsg([b"F"], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, numbers)])
    return WarmProcess(connection, arguments, environment)


def run_in_copy(arguments: list[str]) -> int | None:
    """Returns the exit code, negative after a signal; None if the command has to start as usual."""
    copy = started_copy(arguments, dict(os.environ), [0, 1, 2])
    if copy is None:
        return None
    for number in PASSED_ON:
        signal.signal(number, lambda number, _frame: copy.send_signal(number))
    return copy.wait()


def main() -> None:
    code = run_in_copy(sys.argv[1:])
    if code is None:
        os.execv(sys.executable, usual(sys.argv[1:]))
    if code < 0:
        if -code != signal.SIGKILL:
            signal.signal(-code, signal.SIG_DFL)
        os.kill(os.getpid(), -code)
    os._exit(code)


if __name__ == "__main__":
    main()

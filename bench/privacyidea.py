"""privacyIDEA on this machine, beside our cluster: one server with MariaDB, tuned as its documentation says.

It has a process for each core with four threads, signs neither its audit log nor its answers, and looks for changed
settings once a minute. `requirements-privacyidea.txt` is installed into an environment of its own, which stays.
"""

import asyncio
import os
import shutil
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import httpx
import psutil

from bench.load import closed_loop
from bench.population import IdleUsers, LoadUser, secret_of
from bench.ports import LOOPBACK, free_ports

HERE = Path(__file__).resolve().parent
ENVIRONMENT = HERE.parent / "build" / "privacyidea"
REQUIREMENTS = HERE / "requirements-privacyidea.txt"
PROGRAMS = ("mariadbd", "mariadb-install-db", "mariadb")
USERS = 200
LEVELS = ((1, 4.0), (16, 8.0))
READY_S = 120.0
POLL_S = 0.2
CONFIGURATION = """SQLALCHEMY_DATABASE_URI = "mysql+pymysql://root@localhost/pi?unix_socket={here}/socket"
SECRET_KEY = "bench"
PI_PEPPER = "bench"
PI_ENCFILE = "{here}/enckey"
PI_AUDIT_KEY_PRIVATE = "{here}/private.pem"
PI_AUDIT_KEY_PUBLIC = "{here}/public.pem"
PI_LOGFILE = "{here}/log"
PI_LOGLEVEL = 40
PI_AUDIT_NO_SIGN = True
PI_NO_RESPONSE_SIGN = True
PI_CHECK_RELOAD_CONFIG = 60
"""


def missing() -> list[str]:
    return [name for name in PROGRAMS if shutil.which(name) is None]


async def measure(directory: Path) -> dict[str, dict[str, float]]:
    """The figures of each level: sign-ins with the next code of a person's HOTP token."""
    await asyncio.to_thread(_install)
    figures = {}
    with _database(directory) as database:
        await asyncio.to_thread(_prepare, directory)
        with _server(directory) as (server, address):
            async with httpx.AsyncClient(base_url=address, timeout=READY_S) as client:
                await _answers(client)
                sign_in = _signing_in(client)
                for in_flight, seconds in LEVELS:
                    pids = [database, server, *(each.pid for each in psutil.Process(server).children())]
                    figures[str(in_flight)] = (await closed_loop(in_flight, seconds, sign_in, pids)).as_figures()
    return figures


def _signing_in(client: httpx.AsyncClient) -> Callable[[int], Awaitable[None]]:
    users = IdleUsers(USERS)

    async def sign_in(_: int) -> None:
        person = users.take()
        answer = await client.post("/validate/check", data={"serial": _serial(person), "pass": person.next_code()})
        assert answer.json()["result"]["value"] is True, "a right code was rejected"
        users.put_back(person)

    return sign_in


def _serial(person: LoadUser) -> str:
    """The serial number of a person's token: letters and digits only."""
    return person.user_id.partition("@")[0]


async def _answers(client: httpx.AsyncClient) -> None:
    end = time.monotonic() + READY_S
    while True:
        try:
            await client.get("/")
        except httpx.TransportError:
            assert time.monotonic() < end, "privacyIDEA does not get ready"
            await asyncio.sleep(POLL_S)
        else:
            return


def _install() -> None:
    """Make the environment, unless an earlier measurement has."""
    if (ENVIRONMENT / "complete").exists():
        return
    subprocess.run([sys.executable, "-m", "venv", "--clear", str(ENVIRONMENT)], check=True)
    pip = [str(ENVIRONMENT / "bin" / "python"), "-m", "pip", "install", "-qq", "--no-deps", "--require-hashes"]
    subprocess.run([*pip, "--requirement", str(REQUIREMENTS)], check=True)
    (ENVIRONMENT / "complete").touch()


@contextmanager
def _database(directory: Path) -> Iterator[int]:
    """Run MariaDB with an empty database. Yields its pid."""
    data = ["--no-defaults", f"--datadir={directory / 'data'}", "--user=root"]
    made = ["mariadb-install-db", *data, "--auth-root-authentication-method=normal", "--skip-test-db"]
    subprocess.run(made, check=True, capture_output=True)
    socket = directory / "socket"
    with (directory / "database.log").open("wb") as log:
        process = subprocess.Popen(["mariadbd", *data, f"--socket={socket}", "--skip-networking"], stderr=log)
    try:
        end = time.monotonic() + READY_S
        create = ["mariadb", "--no-defaults", f"--socket={socket}", "--user=root", "--execute=create database pi"]
        while subprocess.run(create, check=False, capture_output=True).returncode:
            assert time.monotonic() < end, "MariaDB does not get ready"
            time.sleep(POLL_S)
        yield process.pid
    finally:
        process.terminate()
        process.wait()


def _prepare(directory: Path) -> None:
    """Make keys, tables and tokens."""
    (directory / "pi.cfg").write_text(CONFIGURATION.format(here=directory), encoding="utf-8")
    users = IdleUsers(USERS)
    rows = [f"{_serial(users.take())},{secret_of(number).hex()},hotp,6\n" for number in range(USERS)]
    (directory / "tokens.csv").write_text("".join(rows), encoding="utf-8")
    steps = (
        ("setup", "create_enckey"),
        ("setup", "create_audit_keys"),
        ("setup", "create_tables"),
        ("token", "import", str(directory / "tokens.csv")),
    )
    for step in steps:
        command = [str(ENVIRONMENT / "bin" / "pi-manage"), *step]
        subprocess.run(command, check=True, capture_output=True, env=_environment(directory))


@contextmanager
def _server(directory: Path) -> Iterator[tuple[int, str]]:
    """Run privacyIDEA. Yields the pid of the first process, and the address."""
    port = free_ports(1)[0]
    program = f"privacyidea.app:create_app(config_name='production', config_file='{directory}/pi.cfg', silent=True)"
    command = [
        *(str(ENVIRONMENT / "bin" / "gunicorn"), "--workers", str(os.cpu_count() or 1), "--threads", "4"),
        *("--bind", f"{LOOPBACK}:{port}", program),
    ]
    with (directory / "server.log").open("wb") as log:
        process = subprocess.Popen(command, stderr=log, env=_environment(directory))
    try:
        yield process.pid, f"http://{LOOPBACK}:{port}"
    finally:
        process.terminate()
        process.wait()


def _environment(directory: Path) -> dict[str, str]:
    return {**os.environ, "PRIVACYIDEA_CONFIGFILE": str(directory / "pi.cfg")}

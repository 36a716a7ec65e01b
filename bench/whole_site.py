"""Times the HTTP API, a program's own users, off-site copies and `restore --kit`, on a machine that `setup` has made.

    python -m bench.whole_site --users 300 30000

The machine is a folder, with a real node and agent in place of systemd's units. It has this many users with an app, and
a program with a tenth as many of its own. The off-site storage is a real SFTP server, so this needs root. Commands run
in this process, so their times lack the interpreter's start.
"""

import argparse
import asyncio
import io
import json
import os
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, chdir, contextmanager, redirect_stderr, suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final
from unittest import mock

import httpx
import pyotp
import tomli_w

from bench.figures import median
from bench.population import secret_of
from bench.ports import LOOPBACK
from bench.rounds import one_round
from factors.otp import Algorithm, Otp, code_at
from tests.support.end_to_end.running import wait_for
from tests.support.offsite.servers import USER, sftp_server
from tests.support.setup.hosts import FolderHost
from watchword import TOKEN_TYPE_TOTP
from watchword.client import Client
from watchword.profile import load_profile

CALLS: Final = 50  # of each kind, for a median
CALLERS: Final = 16
OWNED_ONE_IN: Final = 10
WAIT_S: Final = 300


class Machine:
    def __init__(self, folder: Path, name: str, figures: dict[str, float]) -> None:
        self.host: Any = FolderHost.new(folder / name)  # type: ignore[no-untyped-call]
        self.folder = folder
        self.figures = figures

    def run(self, *words: object, given: str = "") -> Any:
        return self.host.run(*words, "--json", stdin=given).document

    @contextmanager
    def timing(self, name: str) -> Iterator[None]:
        began = time.perf_counter()
        yield
        self.save(f"{name}_s", time.perf_counter() - began)

    def save(self, name: str, value: float) -> None:
        self.figures[name] = round(value, 2)
        print(f"{name:32}{value:10.2f}", flush=True)

    def stop(self) -> None:
        with redirect_stderr(io.StringIO()):  # the processes' logs
            self.host.stop()

    def write(self, name: str, text: str) -> Path:
        (self.folder / name).write_text(text, encoding="utf-8")
        return self.folder / name

    def add_to_site(self, tables: dict[str, Any]) -> None:
        text = f"{self.host.run('site', 'show').stdout}\n{tomli_w.dumps(tables)}"
        self.run("site", "apply", self.write("site.toml", text))


def add_users(machine: Machine, users: int) -> None:
    rows = "".join(f"user{number},user{number}@example.org,User {number}\n" for number in range(users))
    with machine.timing("user_import"):
        machine.run("user", "import", machine.write("users.csv", f"user,mail,display_name\n{rows}"), "--yes")
    rows = "".join(f"S{number},{secret_of(number).hex()},user{number}\n" for number in range(users))
    with machine.timing("token_import"):
        machine.run(
            "token", "import", machine.write("tokens.csv", f"serial,secret,user\n{rows}"), "--type", "totp", "--yes"
        )


def time_api(machine: Machine, users: int) -> None:
    machine.add_to_site({"api": {"networks": [LOOPBACK]}})
    key = machine.run("api-key", "add", "bench", "--role", "operator", "--role", "frontend", "--network", LOOPBACK)
    url = f"http://127.0.0.1:{machine.host.port + 5}/api/v1/"
    headers = {"Authorization": f"Bearer {key['key']}", "Host": "mfa.example.org"}
    with httpx.Client(base_url=url, headers=headers, trust_env=False, timeout=WAIT_S) as http:

        def call(method: str, **fields: Any) -> Any:
            response = http.post(method, json=fields)
            assert response.is_success, response.text
            return response.json()

        def verify(number: int) -> None:
            code = code_at(Otp(secret_of(number), Algorithm.SHA1, 6), int(time.time()) // 30)
            assert call("Authentication/Verify", userId=f"user{number}", passcode=code)["decision"] == "DECISION_ACCEPT"

        def count_rows(method: str, rows: str, **fields: Any) -> int:
            page = call(method, pageSize=1000, **fields)
            count = len(page[rows])
            while page["nextPageToken"]:
                page = call(method, pageSize=1000, pageToken=page["nextPageToken"], **fields)
                count += len(page[rows])
            return count

        def is_serving() -> bool:
            with suppress(httpx.TransportError):
                return bool(call("Administration/GetUser", userId="user0"))
            return False

        wait_for(is_serving, "the API")
        calls: dict[str, Callable[[int], object]] = {
            "verify": verify,
            "get_user": lambda number: call("Administration/GetUser", userId=f"user{number}"),
            "add_user": lambda number: call("Administration/AddUser", userId=f"new{number}"),
        }
        for name, one_call in calls.items():
            took_ms = []
            for number in range(min(CALLS, users)):
                began = time.perf_counter()
                one_call(number)
                took_ms.append((time.perf_counter() - began) * 1e3)
            machine.save(f"api_{name}_ms", median(took_ms))
        with machine.timing("api_list_users"):
            assert count_rows("Administration/ListUsers", "users") >= users
        with machine.timing("api_report"):
            assert count_rows("Console/GetReport", "rows", kind="REPORT_KIND_FACTORS") >= users


def time_own_users(machine: Machine, users: int) -> None:
    async def sign_up_all() -> None:
        async with Client(load_profile(machine.folder / "shop")) as client:

            async def sign_up(number: int) -> None:
                await client.add_user(str(number))
                token = await client.add_token(str(number), TOKEN_TYPE_TOTP, pending=True)
                await client.confirm_token(token.token_id, pyotp.parse_uri(token.uri).now())  # type: ignore[attr-defined]

            await one_round(lambda _caller: sign_up(next(numbers)), CALLERS, users, ())

    numbers = iter(range(users))
    with chdir(machine.folder):
        machine.run("application", "add", "shop", "--program", "--password-checked", "--own-users")
    with machine.timing("own_sign_ups"):
        asyncio.run(sign_up_all())
    with machine.timing("own_list"):
        assert len(machine.run("user", "list", "--application", "shop", "--all")["users"]) == users
    with machine.timing("own_removal"):
        machine.run("application", "remove", "shop", "--delete-users", "--yes")


def copy_off_site(machine: Machine, sftp: Any, passphrase: str) -> tuple[Path, str]:
    """Turn the copies on, and wait for them. Returns a kit that can read them, and its passphrase."""

    def wait_until_copied() -> None:
        began_s = time.monotonic()

        def is_copied() -> bool:
            asked_s = time.monotonic()
            age_ms = machine.run("status")["offsite"]["age_ms"]
            return age_ms is not None and asked_s - age_ms / 1000 > began_s

        wait_for(is_copied, "an off-site copy", WAIT_S)

    machine.run("backup", "create", machine.folder / "backups")
    url = sftp.access(sftp.new_folder(), "writer").options.url
    machine.run("secret", "set", "offsite", "--file", machine.write("key", sftp.private["writer"]))
    with machine.timing("first_offsite_copy"):
        offsite = {"url": url, "account": USER, "host_keys": [sftp.host_key], "secret": "secret:offsite"}
        machine.add_to_site({"backups": {"offsite": offsite}})
        wait_until_copied()
    reader = ("--offsite-account", USER, "--offsite-secret", machine.write("key", sftp.private["reader"]))
    former = shutil.copy(machine.host.kit, machine.folder / "former-kit")
    made = machine.run("kit", "create", "--from", former, *reader, given=f"{passphrase}\n")
    wait_until_copied()
    return Path(shutil.copy(machine.host.kit, machine.folder / "kit")), made["passphrase"]


def measure(folder: Path, users: int) -> dict[str, float]:
    figures: dict[str, float] = {"load_average": os.getloadavg()[0]}
    with ExitStack() as stack:
        sftp = stack.enter_context(sftp_server())
        first, *others = (Machine(folder, name, figures) for name in ("vpn-1", "vpn-2", "vpn-3"))
        for machine in (first, *others):
            stack.callback(machine.stop)
        with mock.patch("tools.install.ask_services._resolves", return_value={"127.0.0.1"}):  # instead of DNS
            made = first.host.set_up(f'[backups]\nfolder = "{folder}/backups"').document
        add_users(first, users)
        time_api(first, users)
        time_own_users(first, users // OWNED_ONE_IN)
        kit, passphrase = copy_off_site(first, sftp, made["passphrase"])
        first.stop()
        # The second restore takes a copy of the folder, in which the first one's incarnation is missing.
        shared = shutil.copytree(folder / "backups", folder / "shared")
        shutil.rmtree(folder / "backups")
        with others[0].timing("restore_from_off_site"):
            assert others[0].run("restore", "--kit", kit, given=passphrase)["users"] >= users
        others[0].stop()
        shutil.rmtree(folder / "backups", ignore_errors=True)
        with others[1].timing("restore_from_folder"):
            assert others[1].run("restore", "--kit", kit, shared, given=passphrase)["users"] >= users
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--users", type=int, nargs="+", default=[300, 30_000], metavar="N")
    figures = {}
    for users in parser.parse_args().users:
        with TemporaryDirectory(prefix="watchword-bench-") as folder:
            os.environ["SYSTEMD_TPM2_DEVICE"] = f"{folder}/no-tpm"
            figures[users] = measure(Path(folder), users)
    print(json.dumps(figures, indent=1))


if __name__ == "__main__":
    main()

"""Makes this release's folder: `python -m tests.released.record`. README.md says what the stored cluster contains."""

import asyncio
import json
import os
import shutil
import subprocess
import tarfile
import tempfile
import zipfile
from contextlib import closing
from pathlib import Path

import pyotp

from tests.released.decisions import read_decisions, start_with_contractor
from tests.released.releases import (
    DELETED_SECRET,
    HERE,
    OWN_USER,
    PIN,
    PORT,
    PRINTED,
    RESTORABLE_SECRET,
    TOTP_SECRET,
    StoredCluster,
)
from tests.support.end_to_end.running import COMMAND, SECRET, WAIT_S, Process, code
from tests.support.packaging.environments import repository, wheel
from watchword import TOKEN_TYPE_TOTP
from watchword.client import Client
from watchword.profile import load_profile
from watchword.version import __version__

FILES = {
    "people.csv": "user,phone,mail\nfred,+442079460125,fred@example.org\ngina,,gina@example.org\n",
    "stock.csv": f"serial,secret,type,interval\nSTOCK1,{SECRET},totp,60\n",
    "rules.toml": (
        '[[rules]]\nname = "Always ask"\napplications = ["intranet"]\nremember = "never"\ncontinue = true\n\n'
        '[[rules]]\nname = "Contractors"\ngroups = ["local:Contractors"]\naction = "deny"\n'
    ),
}
ANNA = "--phone +442079460123 --mail anna@example.org --language de --group vpn --display-name Anna"
CARLA = "--phone +493023125005 --backup-phone +493023125001 --group vpn --method phone-call --allow text-message"


def pack_program(to: Path, scratch: Path) -> None:
    with zipfile.ZipFile(wheel(repository(scratch / "checkout"), scratch / "wheel")) as packed:
        packed.extractall(scratch / "program")
    with tarfile.open(to, "w:xz") as archive:
        for package in sorted((scratch / "program" / "watchword_server").iterdir()):
            archive.add(package, package.name, filter=lambda it: None if it.name.endswith(".wav") else it)


def pack_cluster(to: Path, directory: Path) -> None:
    up = Process("up", "--dir", str(directory / "cluster"), "--port", str(PORT), "--web", "--phones", "--no-samples")
    try:
        up.says("Ready.")
        fill(directory)
    finally:
        up.end()
        up.close()
    for path in (*directory.rglob("*.toml"), *directory.rglob("*.json")):
        if path != directory / "site.json":  # the cluster stores the backup folder's path, which unpacking can't change
            path.write_text(path.read_text().replace(str(directory), "@DIR@"))
    with tarfile.open(to, "w:gz") as archive:
        archive.add(directory, ".", filter=lambda it: None if Path(it.name).name in {"log", "pid"} else it)


async def enroll_own_user(directory: Path) -> None:
    """As the manual's programs do. The first recovery code is then used."""
    async with Client(load_profile(directory / "shop"), timeout_s=30) as shop:
        await shop.add_user(OWN_USER)
        app = await shop.add_token(OWN_USER, TOKEN_TYPE_TOTP, pending=True)
        receipt = await shop.confirm_token(app.token_id, pyotp.parse_uri(app.uri).now())
        codes = await shop.issue_recovery_codes(OWN_USER, receipt=receipt)
        assert (await shop.verify(OWN_USER, codes[0])).accepted
    (directory / "own-user.json").write_text(json.dumps({"uri": app.uri, "codes": list(codes)}))


def fill(directory: Path) -> None:
    profile = directory / "cluster" / "client.toml"

    def run(line: str, given: str = "", keep: str = "") -> str:
        done = subprocess.run(
            [*COMMAND, *line.split(), "--json"],
            input=given,
            capture_output=True,
            check=False,
            text=True,
            timeout=WAIT_S,
            cwd=directory,
            env={**os.environ, "WATCHWORD_PROFILE": str(profile)},
        )
        assert done.returncode == 0, f"{line}: {done.stdout}{done.stderr}"
        if keep:
            (directory / f"{keep}.json").write_text(done.stdout)
        return done.stdout

    async def sign_in(user: str, passcode: str, *, is_right: bool = True) -> None:
        async with Client(load_profile(profile), timeout_s=30) as client:
            assert (await client.verify(user, passcode, application="dev")).accepted == is_right

    for name, text in FILES.items():
        (directory / name).write_text(text)
    for user in ("dora", "gina"):  # the demo has users with these names
        run(f"user delete {user} --yes")
    for user in (f"anna {ANNA}", f"carla {CARLA}", "dora", "erin", "bjørn", "blocked", "former", "guessed"):
        run(f"user add {user}")
    for user in ("anna", "dora", "bjørn", "former", "guessed"):
        run(f"token add {user} --type hotp --secret {SECRET}")
        asyncio.run(sign_in(user, code(0)))
    run(f"token add anna --type totp --algorithm sha256 --digits 8 --secret {TOTP_SECRET}")
    token = json.loads(run(f"token add erin --type hotp --secret {DELETED_SECRET}"))["token_id"]
    asyncio.run(sign_in("erin", pyotp.HOTP(DELETED_SECRET).at(0)))
    run(f"token delete {token}")
    token = json.loads(run(f"token add dora --type hotp --secret {RESTORABLE_SECRET}", keep="restorable"))["token_id"]
    asyncio.run(sign_in("dora", pyotp.HOTP(RESTORABLE_SECRET).at(0)))
    run(f"token delete {token}")
    run("token recovery anna", keep="recovery")
    run("token import stock.csv --yes")
    run("user import people.csv --yes")
    run("user block blocked --reason test --for 3650d")
    run("user delete former --yes")
    run("application add intranet --oidc https://intranet.example.org/callback --passwordless --single-sign-on")
    run("application add kiosk --program --password-checked --permitted-group local:vpn")
    run("application add shop --program --password-checked --own-users")
    asyncio.run(enroll_own_user(directory))
    run("user add visitor --group Contractors")  # a rule can deny only a group that exists
    run("rules apply rules.toml --yes")
    run("application add limited --radius 192.0.2.10 --permitted-group local:vpn")
    run("api-key add script --role auditor")
    run("client add pages --role frontend --role sessions")
    run("settings set disconnects_max 7")
    run("settings set lockout_failures 100 lockout_duration_ms 7d")  # so that only a long lock begins
    for counter in range(1000, 1015):
        asyncio.run(sign_in("guessed", code(counter), is_right=False))
    run("settings set lockout_failures 5 lockout_duration_ms 15m")
    for user in ("anna", "dora"):
        run(f"pin set {user}", f"{PIN}\n")
    run("settings set oath_pin required")
    for counter in (1, 2):
        asyncio.run(sign_in("anna", PIN + code(counter)))
    run("backup create one.qbk")
    asyncio.run(sign_in("anna", PIN + code(3)))
    run("bypass erin --reason test --for 1d", keep="bypass")
    for name, line in PRINTED.items():
        run(line, keep=name)


def record_decisions(to: Path, directory: Path) -> None:
    with closing(StoredCluster.unpack(__version__, directory)) as stored:
        start_with_contractor(stored)
        decisions = asyncio.run(read_decisions(stored))
    to.write_text(json.dumps(decisions, indent=1, ensure_ascii=False) + "\n")


def main() -> None:
    folder = HERE / __version__
    folder.mkdir(exist_ok=True)
    shutil.copy(HERE.parents[1] / "packaging/containers/kubernetes.yaml", folder)
    with tempfile.TemporaryDirectory() as scratch, tempfile.TemporaryDirectory() as stored:
        pack_program(folder / "program.tar.xz", Path(scratch))
        pack_cluster(folder / "cluster.tar.gz", Path(stored))
        record_decisions(folder / "cluster-decisions.json", Path(scratch) / "unpacked")


if __name__ == "__main__":
    main()

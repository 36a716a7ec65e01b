"""Records a release's backup folder, off-site copies and kit: `python -m tests.released.record_copies RELEASE`.

The release's own program makes them, from its stored cluster.
"""

import json
import os
import subprocess
import sys
import tarfile
import tempfile
from contextlib import closing
from pathlib import Path

from tests.released.releases import HERE, StoredCluster, old_program
from tests.support.end_to_end.running import wait_for

CREATE_KIT = """
import asyncio, json, pathlib, sys, types
from frontends.site.offsite import OffsiteOptions
from tools.install import kit_offsite, kits
from watchword.internal_client import InternalClient
from watchword.profile import load_profile

assert kits.__file__.startswith(str(pathlib.Path.cwd()))
cluster, kit = map(pathlib.Path, sys.argv[1:])
node = cluster / "node-1"
host = types.SimpleNamespace(node=node, config=node / "watchword.toml", kit=kit, memory=cluster, etc=cluster)
options = OffsiteOptions(url="https://storage.example.org/bucket", account="reader", secret="credential:offsite")

async def create():
    async with InternalClient(load_profile(cluster / "client.toml"), timeout_s=30) as client:
        access = kit_offsite.Access(options, "the-readers-secret")
        account = kit_offsite.OffsiteReadAccount((await client.get_status()).cluster_id, access)
        return await kits.create(client, host, None, account)

made = asyncio.run(create())
print(json.dumps([made.passphrase, made.recipient]))
"""
COPY_OFF_SITE = """
import pathlib, shutil, sys
from agent.offsite import copying

assert copying.__file__.startswith(str(pathlib.Path.cwd()))
folder, storage = map(pathlib.Path, sys.argv[1:])
number, random_id, *_ = next(folder.glob("*.archive")).name.split("-")
cluster = next(folder.glob("*.backup")).name.split("-")[1]
incarnation = f"{cluster}-{number}-{random_id}"
copier = copying.Copier(folder, incarnation, lambda file, name, _: shutil.copyfile(file, storage / name))
copier.copy_backup()
copier.copy_archive()
"""


def run_script(stored: StoredCluster, program: list[str], script: str, *arguments: Path) -> bytes:
    environment = {**os.environ, **stored.environment}
    return subprocess.check_output([sys.executable, "-c", script, *arguments], cwd=program[-1], env=environment)


def start(stored: StoredCluster, program: list[str]) -> None:
    for number in (1, 2, 3):
        stored.serve(number, program)
    stored.until_serving()


def stop(stored: StoredCluster) -> None:
    for number in (1, 2, 3):
        stored.stop(number)


def create_kit(stored: StoredCluster, program: list[str], copies: Path) -> str:
    """Returns the recipient of the kit's recovery key."""
    start(stored, program)
    printed = run_script(stored, program, CREATE_KIT, stored.directory / "cluster", copies / "kit.txt")
    passphrase, recipient = json.loads(printed)
    (copies / "passphrase").write_text(passphrase)
    stop(stored)
    return recipient


def write_folder(stored: StoredCluster, program: list[str], folder: Path, recipient: str) -> None:
    """Only the folder's archive has the user `latecomer`."""
    folder.mkdir()
    for configuration in stored.directory.glob("cluster/node-*/watchword.toml"):
        with configuration.open("a") as file:
            file.write(f'\n[backups]\ndirectory = "{folder}"\nrecipients = ["{recipient}"]\n')
    start(stored, program)
    wait_for(lambda: any(folder.glob("*.backup")), "the first backup")
    stored.answer("user", "add", "latecomer", program=program)
    added = max(node["applied_index"] for node in stored.answer("status", program=program)["nodes"])
    stored.answer("user", "add", "later", program=program)

    def last_archived() -> int:
        return max((int(file.stem.rpartition("-")[2]) for file in folder.glob("*.archive")), default=0)

    wait_for(lambda: last_archived() > added, "the archive")
    stop(stored)


def record(release: str, scratch: Path) -> None:
    program = old_program(release, scratch / "program")
    copies = scratch / "copies"
    copies.mkdir()
    with closing(StoredCluster.unpack(release, scratch / "stored")) as stored:
        recipient = create_kit(stored, program, copies)
        write_folder(stored, program, copies / "backups", recipient)
        (copies / "offsite").mkdir()
        run_script(stored, program, COPY_OFF_SITE, copies / "backups", copies / "offsite")
    with tarfile.open(HERE / release / "copies.tar.gz", "w:gz") as archive:
        archive.add(copies, "copies")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as directory:
        record(sys.argv[1], Path(directory))

"""The off-site copies that each release uploads restore the same state as their folder."""

import subprocess
import sys

import pytest

from agent.offsite.copying import incarnation_of
from cluster.node.restore.source import recover_source
from datastore.backups.files import BackupFiles
from datastore.keys import parse_kek
from datastore.recipients import OpeningKeys
from tests.released.releases import COMMAND_VERSIONS, HERE, extract
from tests.support.offsite.folders import LocalStore
from tools.restore.offsite_fetcher import OffsiteFetcher, RecoveryTarget

COPY = """
import importlib, inspect, pathlib, shutil, sys
(module,) = pathlib.Path().glob("*/offsite/copying.py")
Copier = importlib.import_module(f"{module.parts[0]}.offsite.copying").Copier
assert pathlib.Path(inspect.getfile(Copier)).is_relative_to(pathlib.Path.cwd())
_, folder, incarnation, far = sys.argv
own = [incarnation] * ("incarnation" in inspect.signature(Copier).parameters)
copier = Copier(pathlib.Path(folder), *own, lambda file, name, _: shutil.copyfile(file, f"{far}/{name}"))
sys.modules["time"].time = lambda: 2**32  # the stored files are not in its future
copier.copy_backup()
copier.copy_archive()
"""


@pytest.mark.long
@pytest.mark.parametrize("version", [*COMMAND_VERSIONS][2:])
def test_a_releases_copies_are_restored(version, tmp_path):
    """Off-site copies began with 0.3.0. The first stored cluster with a backup folder is that of 0.5.0."""
    extract(HERE / version / "program.tar.xz", tmp_path / "program")
    extract(HERE / max(version, "0.5.0", key=COMMAND_VERSIONS.get) / "cluster.tar.gz", tmp_path)
    folder, store = tmp_path / "cluster/company/backups", LocalStore(tmp_path / "far")
    keys = OpeningKeys((parse_kek("kek", (tmp_path / "cluster/kek.key").read_bytes()),))
    near = recover_source(BackupFiles(), folder, keys)
    command = [sys.executable, "-c", COPY, folder, incarnation_of(near.identity), store.path]
    subprocess.run(command, cwd=tmp_path / "program", check=True)
    for each in ("incoming", "fetched"):
        (tmp_path / each).mkdir()

    OffsiteFetcher(store, keys, RecoveryTarget(), tmp_path / "incoming", tmp_path / "fetched").fetch(
        near.identity.cluster_id
    )

    assert recover_source(BackupFiles(), tmp_path / "fetched", keys).state.position == near.state.position
    assert any(store.path.glob("*.tar"))

"""A folder as the kubelet presents a Secret of the type kubernetes.io/tls."""

import shutil
import tempfile
from pathlib import Path

from tests.support.services.certificates import Leaf


def mount(folder: Path, leaf: Leaf) -> None:
    """Replace both files at once, through the link `..data`."""
    folder.mkdir(exist_ok=True)
    former = list(folder.glob("..version-*"))
    version = Path(tempfile.mkdtemp(prefix="..version-", dir=folder))
    (version / "tls.crt").write_bytes(leaf.certificate_pem)
    (version / "tls.key").write_bytes(leaf.key_pem)
    (folder / "..data_tmp").symlink_to(version.name)
    (folder / "..data_tmp").replace(folder / "..data")
    for name in ("tls.crt", "tls.key"):
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    for directory in former:
        shutil.rmtree(directory)

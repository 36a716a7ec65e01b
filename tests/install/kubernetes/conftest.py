"""A real Kubernetes with the images of this checkout and of two releases.

WATCHWORD_KEEP_MACHINES=1 leaves it running.
"""

import os
import tempfile
from pathlib import Path

import pytest

from tests.install import bases, image, packages
from tests.install.bases import ROOT, call
from tests.install.kubernetes.workstation import HERE, Workstation
from tests.install.releases import COMMITS, released_package
from tests.released.releases import PREVIOUS
from tests.support.debian_packages import program


def save_image(folder, tag, base, package, containerfile):
    with tempfile.TemporaryDirectory() as scratch:
        buildah = [program("buildah", "buildah"), f"--root={scratch}/storage", f"--runroot={scratch}/run"]
        buildah += ["--storage-driver=overlay", "--storage-opt=overlay.skip_mount_home=true"]
        image.build(image.import_base(buildah, base), buildah, package, containerfile)
        call(*buildah, "push", image.NAME, f"docker-archive:{folder}/image.tar:watchword:{tag}")


def released_image(version):
    def save(folder):
        file = folder / "Containerfile"
        file.write_text(call("git", "-C", ROOT, "show", f"{COMMITS[version]}:packaging/containers/Containerfile"))
        save_image(folder, version, image.python_base(), released_package(version), file)

    return bases.kept(f"image-{version}", save) / "image.tar"


def cluster(lab, *words):
    return call(HERE / "cluster.sh", *words, environment=os.environ | {"LAB": str(lab)})


@pytest.fixture(scope="session")
def kubernetes(tmp_path_factory):
    if os.geteuid() != 0 or not Path("/sys/fs/cgroup/cpuset").exists():
        pytest.skip("machine: this Kubernetes needs root and cgroup v1")
    for name, package in (("ip", "iproute2"), ("iptables", "iptables"), ("pgrep", "procps")):
        program(name, package)
    lab, new = bases.kept("kubernetes-1.34", lambda it: cluster(it, "fetch")), tmp_path_factory.mktemp("image")
    save_image(new, "new", image.python_base(), packages.built(), image.CONTAINERFILE)
    if (lab / "state").exists():
        cluster(lab, "down")
    try:
        cluster(lab, "up", new / "image.tar", released_image(PREVIOUS))
        yield lab
    finally:
        if not os.environ.get("WATCHWORD_KEEP_MACHINES"):
            cluster(lab, "down")


@pytest.fixture(scope="module")
def admin(kubernetes, tmp_path_factory):
    """Each file begins with empty namespaces."""
    made = Workstation(kubernetes, tmp_path_factory.mktemp("workstation"))
    # Without their controllers, the pods of the previous file can be killed, which saves a minute.
    made.run("kubectl delete statefulset --all-namespaces --all --cascade=orphan")
    made.run("kubectl delete pod --all-namespaces --all --now")
    made.run("kubectl delete namespace --ignore-not-found mfa other shop traefik && kubectl create namespace shop")
    made.enter("mfa")
    return made

"""Volumes as platforms present them, and what the package, the image and the manifests must bring."""

import re
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest
import yaml

from agent.machine import sealing
from agent.machine.host import Host
from datastore.backups.files import BackupFiles
from frontends.site.machine_options import MachineOptions
from tests.tools.container import LAYOUT
from tools.container import layout
from tools.main import run
from watchword.errors import FailedPrecondition

PACKAGING = Path(__file__).resolve().parents[2] / "packaging"


def test_backups_work_after_kubernetes_has_applied_fsgroup(tmp_path, monkeypatch):
    monkeypatch.setattr(layout, "file_system_of", lambda _: "tmpfs")
    volume, outside = tmp_path / "backups", tmp_path / "outside"
    folders = [volume / "watchword", volume / "other", volume / "other/deeper"]
    for each in (volume, outside, *folders):
        each.mkdir()
        each.chmod(0o2770)
    (volume / "link").symlink_to(outside)
    layout.prepare(replace(LAYOUT, data=tmp_path, runtime=tmp_path / "runtime", backups=volume), lambda: None)
    for each in folders:
        BackupFiles().check_directory(str(each))
    assert {each.stat().st_mode & 0o777 for each in (volume, outside)} == {0o770}


def test_a_node_is_created_on_a_new_volume_but_only_once(tmp_path, tmp_path_factory, capsys):
    (tmp_path / "lost+found").mkdir()
    words = ["init", "--dir", str(tmp_path), "--address", "127.0.0.1:7400", "--name", "one"]
    kek = str(tmp_path_factory.mktemp("keys") / "kek.key")
    assert run([*words, "--write-kek", kek]) == 0
    assert f"{tmp_path}/node/watchword.toml" in capsys.readouterr().out
    assert run([*words, "--kek", kek]) == 2


def test_setup_says_where_a_volume_belongs(tmp_path):
    host = Host(tmp_path)
    (host.node / "lost+found").mkdir(parents=True)
    with pytest.raises(FailedPrecondition, match="mount the volume at"):
        host.check_free_for("setup")


def test_the_manifests_publish_the_ldap_proxy_and_the_image_has_rclone():
    ports = {int(each.rpartition(":")[2]) for each in MachineOptions().ldap_listen}
    specs = [each["spec"] for each in yaml.safe_load_all((PACKAGING / "containers/kubernetes.yaml").read_text())]
    assert ports <= {each["port"] for spec in specs if spec.get("type") == "LoadBalancer" for each in spec["ports"]}
    assert specs[-1]["template"]["spec"]["securityContext"]["fsGroupChangePolicy"] == "OnRootMismatch"
    compose = yaml.safe_load((PACKAGING / "containers/compose.yaml").read_text())
    assert {f"{port}:{port}" for port in ports} <= {*compose["services"]["watchword-1"]["ports"]}
    assert re.search(r'needed="[^"]*\brclone\b', (PACKAGING / "containers/Containerfile").read_text())


def test_the_package_depends_on_the_tpm_libraries():
    """libtss2-esys brings libtss2-mu, whose package has another name in each release of Debian."""
    depends = re.search(r"^Depends:.*(\n .*)*", (PACKAGING / "deb/watchword.control").read_text(), re.MULTILINE)[0]
    assert [each for each in ("esys", "rc", "tcti-device") if f"libtss2-{each}" not in depends] == []


def test_a_failed_sealing_shows_the_message_of_systemd(tmp_path, monkeypatch):
    def fail(command, **_):
        raise subprocess.CalledProcessError(1, command, stderr=b"a library is missing\n")

    monkeypatch.setattr(subprocess, "run", fail)
    host = Host(tmp_path)
    host.etc.mkdir(parents=True)
    (host.etc / sealing.PLAIN).write_bytes(b"the key")
    with pytest.raises(FailedPrecondition, match="a library is missing"):
        sealing.seal_stored(host)

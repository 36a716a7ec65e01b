"""`watchword support-bundle` has what a supporter needs, and none of the secrets that the tests plant."""

import json
import tarfile

import pytest

from agent.directory import Kept, save_kept
from agent.machine import host, sealing
from tests.support.site.documents import delivery
from tests.support.site.machines import Site
from tools.main import run
from tools.support import bundle

SECRET = 'PLANTED "stored" sécret of the gateway'
SITE = """
# the old password was PLANTED-comment
[applications.vpn]
kind = "radius"
addresses = ["192.0.2.10"]
secret = "secret:vpn"  # PLANTED-remark

[texts]
sender = "Example"

[texts.http]
url = "https://127.0.0.1:%d/PLANTED-path?key=PLANTED-query"
proxy = "none"
headers = {Authorization = "Bearer PLANTED-header"}
fields = {to = "{to}", text = "{text}", login = {key = "PLANTED-field"}}
"""
LOG = f"""an ordinary line
{SECRET} {json.dumps(SECRET)} http://me:PLANTED-proxy@proxy.example:3128
-----BEGIN EC PRIVATE KEY-----
PLANTED
-----END EC PRIVATE KEY-----
the key is PLANTED-kek
"""


@pytest.fixture
def machine(tmp_path, monkeypatch):
    made = host.Host(tmp_path / "root")
    for each in (made.etc, made.node.parent):
        each.mkdir(parents=True)
    (made.etc / sealing.PLAIN).write_text("PLANTED-kek\n")
    (tmp_path / "log").write_text(LOG)
    monkeypatch.setattr(host, "this_host", lambda: made)
    monkeypatch.setattr(bundle, "JOURNAL", ("/bin/cat", str(tmp_path / "log")))
    return made


def bundled(folder, profile, *more):
    out = folder / "bundle.tar.gz"
    assert run(["support-bundle", "--out", str(out), "--profile", str(profile), *map(str, more)]) == 0
    assert out.stat().st_mode & 0o777 == 0o600
    with tarfile.open(out) as archive:
        files = {each.name.partition("/")[2]: archive.extractfile(each).read().decode() for each in archive}
    assert [name for name, text in files.items() if "PLANTED" in text] == [], "a secret is in the bundle"
    assert "an ordinary line" in files["journal.log"]
    assert 'secret = "secret:vpn"' in files["site.toml"]
    return files


def test_without_a_cluster_it_has_the_agents_site_file_and_names_what_is_missing(machine, tmp_path, monkeypatch):
    output = bundle._output  # the long test starts the commands, which takes seconds
    monkeypatch.setattr(bundle, "_output", lambda *words: output(*words) if words == bundle.JOURNAL else SECRET)
    machine.agent.mkdir()
    save_kept(machine.agent, Kept(delivery((SITE % 443).encode(), vpn=SECRET.encode()).SerializeToString()))
    files = bundled(tmp_path, tmp_path / "no-profile", "--log", tmp_path / "log", "--log", tmp_path / "no-log")
    assert files["missing.txt"].startswith("log-2.log: ")
    assert files["versions.txt"].startswith("Watchword ")


def test_it_overwrites_no_file(machine, tmp_path):
    assert run(["support-bundle", "--out", str(tmp_path / "log")]) == 2
    assert (tmp_path / "log").read_text() == LOG


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_bundle_of_a_running_site_has_no_secret(machine, tmp_path):
    with Site(tmp_path) as site:
        (first,) = site.machines
        machine.agent.symlink_to(first.agent_directory)
        machine.node.symlink_to(first.node_directory)
        site.run("secret", "set", "vpn", stdin=SECRET)
        applied = site.apply(SITE % first.web_port)
        assert applied.returncode == 0, applied.stderr
        (tmp_path / "log").write_text(LOG + first.node.output + first.agent.output)
        files = bundled(tmp_path, site.profile)
    assert "missing.txt" not in files, files["missing.txt"]
    assert json.loads(files["status.json"])["nodes"]
    assert json.loads(files["diagnose.json"])["checks"]
    assert json.loads(files["site-check.json"])["connections"]
    keys = [each.read_text() for each in (site.kek, *first.node_directory.glob("*.key"))]
    assert [line for key in keys for line in key.split() if len(line) > 30 and line in str(files)] == []

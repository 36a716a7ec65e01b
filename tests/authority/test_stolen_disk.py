"""The steps for a stolen disk in docs/break-in.md, from first to last, with real nodes and agents."""

import os
import re
import shutil
import socket
from base64 import b32encode

import pytest

from agent.machine.host import NODE
from cluster.node.configuration.options import SITE_BACKUPS
from cluster.node.restore.source import recover_source
from cluster.state.clients.reads import issuing_key
from datastore.backups.files import BackupFiles
from datastore.recipients import new_recovery_key, recipient_text
from tests.authority.thief import logged_fingerprints
from tests.support.datastore.folder_reader import FolderReader
from tests.support.end_to_end.running import wait_for
from tests.support.setup.gateway import with_gateway
from tools.install import kit_file
from tools.restore.restore_keys import keys_from_kit


class Operator:
    """`stored` has the options of `restore` for what is stored away from the machines."""

    def __init__(self, host, folder):
        self.host, self.folder, self.share = host, folder, folder / "share"

    def run(self, *words):
        return self.host.run(*words, "--json", stdin=self.passphrase).document

    def problems(self):
        return {re.split("[:@]", each["id"])[0] for each in self.run("status")["problems"]}

    def store_kit(self, name, made):
        kit, self.passphrase = shutil.copy(self.host.kit, self.folder / name), made["passphrase"]
        self.stored = ("--kit", kit)
        self.run("kit", "verify", kit)
        return keys_from_kit(kit_file.open_kit(name, kit_file.body_of(name, kit.read_bytes()), self.passphrase)).opening

    def dry_run(self):
        """A restore must reach a token that is added now. Returns that token's secret."""
        secret = os.urandom(20)
        self.run("user", "add", name := secret[:4].hex())
        self.run("token", "add", name, "--secret", b32encode(secret).decode())
        index = max(each["applied_index"] or 0 for each in self.run("status")["nodes"])
        wait_for(lambda: any(int(it.stem[-16:]) >= index for it in self.share.glob("*.archive")), "the archive", 120)
        self.report = self.run("restore", self.share, "--dry-run", *self.stored)
        assert self.report["index"] >= index
        self.thief.read()  # before the files are merged, and sealed anew
        return secret

    def rotate(self, hosts):
        self.run("key", "new", key := self.folder / "next.key")
        before = [each.config.read_text() for each in hosts]
        for each, text in zip(hosts, before, strict=True):
            each.config.write_text(re.sub(r"(?m)^kek = ", f'next_kek = "file:{key}"\nkek = ', text))
        wait_for(lambda: self.host.run("key", "rotate", "--kek", key).code == 0, "the nodes to have the new key")
        self.dry_run()
        assert "only the recovery key opens" in "".join(self.report["warnings"])
        for each, text in zip(hosts, before, strict=True):
            shutil.copyfile(key, each.etc / "kek.key")
            each.config.write_text(text)
            each.systemctl("restart", NODE)
        wait_for(lambda: self.host.run("user", "list").code == 0, "a quorum")
        self.run("backup", "create", self.share / "rotated.backup")  # a restarted node may just take the automatic name
        self.stored = ("--kek", key)

    def finish(self):
        followed = []
        while line := self.run("break-in", "status")["next"]:
            assert ("break_in" in self.problems(), followed.count(line) < 2) == (True, True), line
            self.run(
                *line.split()[1:], *["--yes"] * ("break-in" in line), *["--also=unreachable"] * ("replace" in line)
            )
            followed.append(line)
        assert followed.count("watchword secret rotate watchword.web-state") == 2
        wait_for(lambda: "break_in" not in self.problems(), "the problem to end")


@pytest.fixture
def siem():
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield f"127.0.0.1:{server.getsockname()[1]}"


@pytest.mark.long
@pytest.mark.timeout(1500)
def test_the_old_kit_opens_nothing_new_and_the_site_can_be_restored_after_each_step(new_host, siem, tmp_path):
    first, second, stolen = (new_host(f"vpn-{number}") for number in range(1, 4))
    made, operator, planted = (
        first.set_up(with_gateway(tmp_path)).document,
        Operator(first, tmp_path),
        new_recovery_key(os.urandom),
    )
    thief = operator.thief = FolderReader(operator.share, [*operator.store_kit("old-kit", made).keys, planted])
    text = first.run("site", "show").stdout.replace("[settings]", f'[syslog]\nserver = "{siem}"\n[settings]')
    text = text.replace("recipients = [", f'recipients = ["{recipient_text(planted.recipient)}",')
    (tmp_path / "site.toml").write_text(text)
    operator.run("site", "apply", tmp_path / "site.toml", "--yes")
    assert [each.run(*made["join"].split()[1:]).code for each in (second, stolen)] == [0, 0]
    outdated = (first.node / SITE_BACKUPS).read_text()
    stolen.stop()

    operator.run("machine", "remove", stolen.name(), "--with-node", "--yes")
    operator.dry_run()
    operator.run("break-in", "record", "--began", "1h", "--yes")
    assert "watchword key rotate" in first.run("authority", "replace", "--yes").stderr
    operator.rotate((first, second))
    assert thief.knows(operator.dry_run()), "the thief can't even read the earlier files"

    declined = first.run("authority", "replace", typed=["n"])
    assert (declined.code, "All backup recipients" in declined.stderr) == (1, True)
    assert first.run("authority", "replace", "--yes").code == 3
    operator.run("authority", "replace", "--yes", *logged_fingerprints(first, second))
    assert {"kit_missing", "destination_unconfirmed"} <= operator.problems()
    revision = operator.run("site", "show")["revision"]
    wait_for(lambda: {it["revision"] for it in operator.run("machine", "list")["machines"]} == {revision}, "the agents")
    for each in (first, second):
        (each.node / SITE_BACKUPS).write_text(outdated)
    wait_for(lambda: "recipients_ignored" in operator.problems(), "the nodes to read their outdated configuration")
    secrets = [operator.dry_run()]
    operator.run("backup", "create", operator.share / "manual.backup")

    from_old = ("kit", "create", "--from", tmp_path / "old-kit")
    assert "before a break-in" in first.run(*from_old, stdin=made["passphrase"]).stderr
    keys = operator.store_kit("new-kit", operator.run("kit", "create"))
    assert "before a break-in" in first.run(*from_old, stdin=made["passphrase"]).stderr
    secrets.append(operator.dry_run())
    operator.finish()
    secrets.append(operator.dry_run())
    code = operator.run("machine", "code")["code"]
    assert new_host("vpn-4").run("join", made["join"].split()[2], code).code == 0
    secrets.append(operator.dry_run())
    assert (operator.report["warnings"], {"kit_missing", "recipients_ignored"} & operator.problems()) == ([], set())

    assert not any(map(thief.knows, secrets)), "the thief opens a new token"
    assert not thief.knows(issuing_key(recover_source(BackupFiles(), operator.share, keys).state).private_key)
    (holder := FolderReader(operator.share, keys.keys[1:])).read()
    assert holder.knows(secrets[-1]), "the new recovery key opens nothing"

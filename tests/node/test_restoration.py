"""A restore creates a complete node of a new incarnation, or none."""

import os
import shutil
import ssl
from dataclasses import replace
from hashlib import sha256
from pathlib import Path

import msgspec
import pytest
from cryptography import x509

from cluster.node.bootstrap import NewNode, new_cluster
from cluster.node.certificates.tls_files import check_tls_files, load_tls_files, peer_contexts
from cluster.node.certificates.x509 import (
    client_identity,
    hosts_of,
    identity_of,
    issue_client,
    make_root,
    site_names_of,
)
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import CertificateError, ClockError, ConfigurationError, DirectoryError
from cluster.node.restore import restored_node
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.restored_node import Restoration, restore
from cluster.node.restore.source import RecoveredState, recover_source
from cluster.node.storage.opened_node import OpenedNode, open_node
from cluster.raft.handshake import Introduction, RefusedError, check_introduction
from cluster.state.apply import State
from cluster.state.clients import reads as client_reads
from cluster.state.clients.reads import get_client, list_clients
from cluster.state.clients.records import ISSUING_KEY, IssuingKey
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.names import Address
from cluster.state.core.records import Role
from cluster.state.members.records import Trial
from cluster.state.restored_state import Options
from cluster.state.site.commands import ActivateSite, PutPart
from cluster.state.users import reads as user_reads
from datastore.backups.files import BackupFiles
from datastore.errors import ForeignFile, InUse, StorageFailed
from datastore.files import RealFiles
from tests.node.failing_files import FailingFiles, Killed
from tests.support.node.stopped import FILES, KEK, KEYS, NOW, SECOND, Stopped, stopped_node
from tests.support.state.site import needs_of
from tools.restore.break_in import make_new_keys
from watchword.profile import load_profile

LATER = NOW + 100 * SECOND
NODE = NewNode("node-1", Address("127.0.0.1", 7401), Address("127.0.0.1", 7501), Address("127.0.0.1", 7601))


@pytest.fixture
def node(tmp_path: Path) -> Stopped:
    stopped = stopped_node(tmp_path)
    stopped.append(9)
    return stopped


@pytest.fixture
def recovered(node: Stopped) -> RecoveredState:
    return recover_source(BackupFiles(), node.directory, KEYS)


@pytest.fixture
def plan(tmp_path: Path) -> RestorePlan:
    (tmp_path / "new").mkdir(mode=0o700)
    return RestorePlan(tmp_path / "new" / "node-1", NODE, KEK, f"file:{tmp_path}/kek")


def opened(plan: RestorePlan) -> OpenedNode:
    node = open_node(FILES, plan.directory, plan.kek, os.urandom, 3)
    node.journal.close()
    return node


def made(recovered: RecoveredState, plan: RestorePlan, files: RealFiles = FILES) -> Restoration:
    return restore(files, recovered, plan, os.urandom, LATER)


def test_the_node_is_the_only_member_of_a_new_incarnation(
    node: Stopped, recovered: RecoveredState, plan: RestorePlan
) -> None:
    restored = made(recovered, plan)
    new = opened(plan)
    assert new.identity == restored.identity
    assert (new.identity.cluster_id, new.identity.incarnation_counter) == (node.identity.cluster_id, 2)
    assert new.identity.incarnation_id != node.identity.incarnation_id
    assert (new.state.position.index, new.journal.base_index, new.journal.last_index) == (9, 9, 9)
    assert list(new.state.records()) == list(restored.state.records())
    member = new.members[new.member_id]
    assert len(new.members) == 1
    assert (member.name, member.client_address, member.peer_address) == ("node-1", "127.0.0.1:7401", "127.0.0.1:7501")
    assert [user.user_id for user in user_reads.list_users(new.state, "", 20, LATER).users][-1] == "user-9"
    assert new.keys.active.id != node.open().keys.active.id


def test_the_node_has_a_certificate_of_the_same_root_and_a_valid_configuration(
    node: Stopped, recovered: RecoveredState, plan: RestorePlan
) -> None:
    restored = made(recovered, plan)
    configuration = load_configuration(plan.directory / "watchword.toml")
    assert (str(configuration.client), str(configuration.peer)) == ("127.0.0.1:7401", "127.0.0.1:7501")
    tls = load_tls_files(configuration.ca_file, configuration.certificate_file, configuration.key_file)
    check_tls_files(tls, restored.identity.cluster_id, restored.member_id, LATER, configuration.certificate_file)
    assert tls.root_pem == node.cluster.root.chain_pem
    assert all(
        isinstance(each, ssl.SSLContext)
        for each in peer_contexts(configuration.ca_file, configuration.certificate_file, configuration.key_file)
    )


def test_an_operator_gets_a_profile_if_asked_for(recovered: RecoveredState, plan: RestorePlan) -> None:
    made(recovered, replace(plan, operator="op"))
    profile = load_profile(plan.directory / "client.toml")
    identity = identity_of(profile.certificate_file.read_bytes())
    assert identity is not None
    assert identity.name == "op"
    assert profile.endpoints == ("127.0.0.1:7401",)
    certificate = x509.load_pem_x509_certificates(profile.certificate_file.read_bytes())[0]
    client = get_client(opened(plan).state, identity.uri)
    assert client is not None
    assert client.certificates[-1].valid_until_ms == 1000 * certificate.not_valid_after_utc.timestamp()
    assert client.certificates[-1].serial == certificate.serial_number.to_bytes(16, "big")
    for stranger in ("vpn", "nobody"):
        with pytest.raises(ConfigurationError, match="the operators are: op"):
            made(recovered, replace(plan, operator=stranger, directory=plan.directory.with_name("x")))
    assert not plan.directory.with_name("x").exists()


def test_the_clients_that_were_made_with_the_cluster_have_an_end() -> None:
    new = [NewNode("a", Address("192.0.2.1", 1), Address("192.0.2.1", 2), None)]
    cluster = new_cluster(new, {"op": (Role.OPERATOR,)}, os.urandom, NOW)
    credential = issue_client(cluster.issuing, client_identity(cluster.identity.cluster_id, "op"), NOW)
    certificate = x509.load_pem_x509_certificates(credential.chain_pem)[0]
    (client,) = list_clients(cluster.state, "", 10).clients
    assert client.certificates[0].valid_until_ms == 1000 * certificate.not_valid_after_utc.timestamp()


def test_the_new_incarnation_is_higher_than_all_known_ones(recovered: RecoveredState, plan: RestorePlan) -> None:
    assert made(replace(recovered, highest_incarnation=7), plan).identity.incarnation_counter == 8
    another = replace(plan, directory=plan.directory.with_name("another"), incarnation=12)
    assert made(recovered, another).identity.incarnation_counter == 12


# Refused restores


def test_no_file_is_overwritten(recovered: RecoveredState, plan: RestorePlan) -> None:
    plan.directory.mkdir(mode=0o700)
    made(recovered, plan)  # an empty directory is accepted
    before = sorted(plan.directory.rglob("*"))
    with pytest.raises(DirectoryError, match="not empty"):
        made(recovered, plan)
    assert sorted(plan.directory.rglob("*")) == before
    file = plan.directory.with_name("file")
    file.touch()
    link = plan.directory.with_name("link")
    link.symlink_to(plan.directory.parent)
    for path in (file, link):
        with pytest.raises(DirectoryError, match="is not a directory"):
            made(recovered, replace(plan, directory=path))
    with pytest.raises(DirectoryError, match="create it first: mkdir"):
        made(recovered, replace(plan, directory=plan.directory / "a" / "b"))


def test_a_clock_before_the_last_entry_and_one_after_the_certificates_end(
    recovered: RecoveredState, plan: RestorePlan
) -> None:
    with pytest.raises(ClockError, match=r"9 s behind .*--accept-earlier-clock"):
        restore(FILES, recovered, plan, os.urandom, NOW)
    with pytest.raises(CertificateError, match="issuing certificate is valid from"):
        restore(FILES, recovered, plan, os.urandom, NOW + 20 * 365 * 24 * 3600 * SECOND)
    accepting = replace(plan, options=Options(accept_earlier_clock=True))
    with pytest.raises(CertificateError, match="issuing certificate is valid from"):
        restore(FILES, recovered, accepting, os.urandom, NOW - 365 * 24 * 3600 * SECOND)
    assert not list(plan.directory.parent.iterdir())


def test_a_forged_backup_for_a_recovery_key_is_refused(recovered: RecoveredState, plan: RestorePlan) -> None:
    """It has the cluster's certificates, which many people have, and not the issuing key, which only the state has."""
    own = make_root(recovered.identity.cluster_id, NOW)
    before = client_reads.issuing_key(recovered.state)
    made_up = [
        msgspec.structs.replace(before, private_key=own.key_pem),
        IssuingKey(own.key_pem, own.chain_pem, before.root_certificate),
        msgspec.structs.replace(before, private_key=b"none"),
    ]
    for issuing in made_up:
        packed = msgspec.msgpack.encode(issuing)
        records = [
            (table, key, packed if table == ISSUING_KEY.name else value)
            for table, key, value in recovered.state.records()
        ]
        forged = replace(recovered, state=State.load(recovered.state.position, records))
        with pytest.raises(CertificateError, match="so the cluster did not write it"):
            made(forged, plan)
    assert not list(plan.directory.parent.iterdir())


def test_two_restores_into_one_directory_are_refused(recovered: RecoveredState, plan: RestorePlan) -> None:
    making = plan.directory.with_name(".node-1.restoring")
    making.mkdir(mode=0o700)
    held = FILES.lock(str(making))
    with pytest.raises(InUse):
        made(recovered, plan)
    held.release()
    made(recovered, plan)
    assert not making.exists()


def test_nodes_and_files_of_the_old_incarnation_are_refused(
    node: Stopped, recovered: RecoveredState, plan: RestorePlan
) -> None:
    made(recovered, plan)
    new, old = opened(plan), node.open()
    old.journal.close()
    shutil.rmtree(plan.directory / "journal")
    shutil.copytree(node.directory / "journal", plan.directory / "journal")
    with pytest.raises(ForeignFile, match="another incarnation: 1"):
        opened(plan)
    introductions = [
        Introduction(
            each.identity.cluster_id,
            each.identity.incarnation_counter,
            each.identity.incarnation_id,
            each.member_id,
            "127.0.0.1",
            7000,
        )
        for each in (old, new)
    ]
    with pytest.raises(RefusedError, match=r"incarnation 1, .* of 2.*must join again"):
        check_introduction(introductions[1], introductions[0], (old.identity.cluster_id, old.member_id))


# Crashes


def changes_of_one(recovered: RecoveredState, plan: RestorePlan) -> int:
    """The number of disk operations of a whole restore."""
    files = FailingFiles()
    place = plan.directory.with_name("counted")
    made(recovered, replace(plan, directory=place, operator="op"), files)
    shutil.rmtree(place)
    assert any("rename" in change for change in files.changes)
    return len(files.changes)


def test_a_kill_at_any_step_leaves_a_complete_node_or_none(
    recovered: RecoveredState, plan: RestorePlan, monkeypatch: pytest.MonkeyPatch
) -> None:
    operated = replace(plan, operator="op")
    count = changes_of_one(recovered, plan)
    assert count > 30
    whole = 0
    for number in range(1, count + 1):
        with monkeypatch.context() as dead:
            dead.setattr(restored_node.shutil, "rmtree", _dies)
            # The next restore, which is another process, removes what the killed one left.
            with pytest.raises(Killed):
                restore(FailingFiles(number, kills=True), recovered, operated, os.urandom, LATER)
        if plan.directory.exists():
            opened(plan)
            shutil.rmtree(plan.directory)
            whole += 1
        left = plan.directory.with_name(".node-1.restoring")
        assert sorted(plan.directory.parent.iterdir()) in ([], [left])
        shutil.rmtree(left, ignore_errors=True)
    assert whole == 1, "killed after the rename, at the last sync"
    made(recovered, operated)


def _dies(*_: object, **__: object) -> None:
    raise Killed


def test_files_left_by_a_killed_restore_do_not_prevent_the_next(
    recovered: RecoveredState, plan: RestorePlan, monkeypatch: pytest.MonkeyPatch
) -> None:
    with monkeypatch.context() as dead:
        dead.setattr(restored_node.shutil, "rmtree", _dies)
        with pytest.raises(Killed):
            restore(FailingFiles(25, kills=True), recovered, plan, os.urandom, LATER)
    assert plan.directory.with_name(".node-1.restoring").exists()
    made(recovered, plan)
    assert [path.name for path in plan.directory.parent.iterdir()] == ["node-1"]
    opened(plan)


def test_a_full_disk_at_any_step_leaves_no_files(recovered: RecoveredState, plan: RestorePlan) -> None:
    count = changes_of_one(recovered, plan)
    for number in range(1, count):
        with pytest.raises(StorageFailed, match="No space left"):
            restore(FailingFiles(number), recovered, replace(plan, operator="op"), os.urandom, LATER)
        assert not list(plan.directory.parent.iterdir()), f"change {number}"


@pytest.mark.parametrize("kind", ["plain", "new keys", "trial"])
def test_the_first_certificate_has_the_site_files_names_except_in_a_trial(
    node: Stopped, recovered: RecoveredState, plan: RestorePlan, kind: str
) -> None:
    contents = (b'nodes.certificate_names = ["lb.example.org"]', needs_of())
    commands = (*map(PutPart, contents), ActivateSite(0, *((sha256(each).digest(),) for each in contents)))
    packed = [pack(each, request_id=f"site-{n}", client=node.operator) for n, each in enumerate(commands)]
    recovered.state.apply(10, 1, NOW + 10 * SECOND, [pack_group(packed)])
    keys = make_new_keys(node.identity.cluster_id, LATER) if kind == "new keys" else None
    made(recovered, replace(plan, new_keys=keys, options=Options(trial=Trial(LATER, ()) if kind == "trial" else None)))
    certificate = (plan.directory / "node.pem").read_bytes()
    assert site_names_of(certificate) == ([] if kind == "trial" else ["lb.example.org"]), "the site's names"
    assert hosts_of(certificate) == ["127.0.0.1"]

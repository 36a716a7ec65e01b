"""A running node's certificate: renewed in time, replaced by an operator, or refused."""

import os
from collections.abc import Callable, MutableMapping
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock

import pytest
import structlog
from cryptography import x509

from cluster.node.bootstrap import NewNode, configuration_text
from cluster.node.certificates.renewal import READ_AGAIN_MS, RETRY_MS, Contexts, NodeCertificate, is_due
from cluster.node.certificates.tls_files import TlsFiles, load_tls_files, peer_contexts
from cluster.node.certificates.x509 import (
    DAY_MS,
    NODE_DAYS,
    Credential,
    hosts_of,
    issue_node,
    node_identity,
    site_names_of,
    validity,
)
from cluster.node.clock import NodeClock, system_wall_ms
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import CertificateError
from cluster.node.problems import Problems
from cluster.state.clients.records import IssuingKey
from cluster.state.core.names import Address
from datastore.keys import KeyRing, new_kek
from datastore.private_files import replace_file
from tests.node.credentials import TestCluster
from tests.support.node.workers import at_once

CLUSTER_ID, MEMBER_ID = "c" * 32, "a" * 32
NOW_MS = system_wall_ms() // 1000 * 1000
CLUSTER = TestCluster.make(CLUSTER_ID, NOW_MS - 500 * DAY_MS)
NODE = NewNode("node-1", Address("127.0.0.1", 1), Address("127.0.0.1", 2))


class Stage:
    """A node's directory, a clock, and the certificates that were put into use."""

    def __init__(self, directory: Path, credential: Credential) -> None:
        self.directory = directory
        self.now_ms = NOW_MS
        self.is_trusted = True
        self.used: list[TlsFiles] = []
        self.refuse_use = False
        self.problems = Problems(self.wall_ms)
        self.log: list[MutableMapping[str, Any]] = []
        self.sealed: list[str] = []  # the key-encryption keys with which the private key was encrypted
        self.keys = KeyRing.generate(new_kek(os.urandom), os.urandom)
        self.issuing = IssuingKey(CLUSTER.issuing.key_pem, CLUSTER.issuing.chain_pem, CLUSTER.root.chain_pem)
        self.put(credential)
        (directory / "ca.pem").write_bytes(CLUSTER.root.chain_pem)
        (directory / "watchword.toml").write_text(configuration_text(NODE, "file:kek"))
        configuration = load_configuration(directory / "watchword.toml")
        self.certificate = NodeCertificate(
            configuration,
            load_tls_files(configuration.ca_file, configuration.certificate_file, configuration.key_file),
            cluster_id=CLUSTER_ID,
            member_id=MEMBER_ID,
            clock=self,
            confirmed_ms=lambda: self.now_ms if self.is_trusted else NOW_MS,
            issuing=lambda: self.issuing,
            keys=lambda: self.keys,
            use=self._use,
            worker=at_once,
            problems=self.problems,
            log=structlog.wrap_logger(None, processors=[self._keep]),
        )

    def wall_ms(self) -> int:
        return self.now_ms

    async def _use(self, tls: TlsFiles, _contexts: Contexts) -> None:
        if self.refuse_use:
            raise RuntimeError("no port")
        self.used.append(tls)

    def _keep(self, _logger: object, _method: str, event: MutableMapping[str, Any]) -> MutableMapping[str, Any]:
        if event["event"] == "node_key_sealed":
            self.sealed.append(event["kek"])
        else:
            self.log.append(dict(event))
        raise structlog.DropEvent

    @property
    def events(self) -> list[str]:
        return [line["event"] for line in self.log]

    def put(self, credential: Credential, *, certificate: bool = True, key: bool = True) -> None:
        if certificate:
            (self.directory / "node.pem").write_bytes(credential.chain_pem)
        if key:
            (self.directory / "node.key").write_bytes(credential.key_pem)
            (self.directory / "node.key").chmod(0o600)

    async def checks(self, count: int = 3) -> None:
        for _ in range(count):
            await self.certificate.check()

    def on_disk(self) -> x509.Certificate:
        return x509.load_pem_x509_certificate((self.directory / "node.pem").read_bytes())


@pytest.fixture
def stage(tmp_path: Path) -> Stage:
    return Stage(tmp_path, CLUSTER.node(MEMBER_ID, NOW_MS))


async def test_a_new_certificate_is_not_renewed(stage: Stage) -> None:
    before = sorted(path.name for path in stage.directory.iterdir())
    await stage.checks()
    assert (stage.used, stage.log) == ([], [])
    assert sorted(path.name for path in stage.directory.iterdir()) == before


def test_a_certificate_is_due_after_two_thirds_of_its_time() -> None:
    chain = CLUSTER.node(MEMBER_ID, NOW_MS).chain_pem
    assert not is_due(chain, NOW_MS + 264 * DAY_MS)
    assert is_due(chain, NOW_MS + 265 * DAY_MS)


async def test_a_renewed_certificate_keeps_its_key_and_addresses(stage: Stage) -> None:
    old = stage.on_disk()
    stage.now_ms = NOW_MS + 270 * DAY_MS
    await stage.checks()
    assert stage.events == ["certificate_renewed", "certificate_in_use"]
    assert stage.log[1]["certificate_days_left"] == NODE_DAYS
    new = stage.on_disk()
    assert new.serial_number != old.serial_number
    assert new.public_key() == old.public_key()
    assert new.subject == old.subject
    for extension in (x509.SubjectAlternativeName, x509.ExtendedKeyUsage):
        assert new.extensions.get_extension_for_class(extension) == old.extensions.get_extension_for_class(extension)
    (used,) = stage.used
    assert used.chain_pem == (stage.directory / "node.pem").read_bytes()
    assert used.chain_pem.endswith(CLUSTER.issuing.chain_pem)
    assert (stage.directory / "node.pem").stat().st_mode & 0o777 == 0o600
    assert not (stage.directory / "node.pem.new").exists()
    await stage.checks()
    assert len(stage.used) == 1


async def test_nothing_is_renewed_while_the_clock_is_not_trusted(stage: Stage) -> None:
    stage.now_ms, stage.is_trusted = NOW_MS + 270 * DAY_MS, False
    await stage.checks()
    assert stage.used == []
    stage.now_ms, stage.is_trusted = stage.now_ms + RETRY_MS, True
    await stage.checks()
    assert len(stage.used) == 1


async def test_a_failed_write_is_repeated_once_an_hour(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*_: object) -> None:
        raise OSError(28, "No space left on device")

    await stage.checks()
    before = (stage.directory / "node.pem").read_bytes()
    with monkeypatch.context() as patched:
        patched.setattr("cluster.node.certificates.renewal.replace_file", full)
        stage.now_ms = NOW_MS + 270 * DAY_MS
        await stage.checks(5)
        assert stage.events == ["certificate_not_renewed"]
        assert (stage.directory / "node.pem").read_bytes() == before
    stage.now_ms += RETRY_MS
    await stage.checks()
    assert stage.events[1:] == ["certificate_renewed", "certificate_in_use"]


async def test_an_authority_of_another_root_renews_nothing(stage: Stage) -> None:
    other = TestCluster.make(CLUSTER_ID, NOW_MS)
    stage.issuing = IssuingKey(other.issuing.key_pem, other.issuing.chain_pem, other.root.chain_pem)
    stage.now_ms = NOW_MS + 270 * DAY_MS
    await stage.checks()
    assert stage.events == ["certificate_not_renewed"]
    assert "the root CA in use" in stage.log[0]["reason"]


async def test_a_certificate_ends_no_later_than_its_authority(stage: Stage) -> None:
    authority_ends_ms = validity(CLUSTER.issuing.chain_pem).until_ms
    stage.now_ms = authority_ends_ms - 100 * DAY_MS
    stage.put(CLUSTER.node(MEMBER_ID, stage.now_ms - 300 * DAY_MS))
    await stage.checks(4)
    assert stage.used[-1].chain_pem == (stage.directory / "node.pem").read_bytes()
    assert validity(stage.used[-1].chain_pem).until_ms == authority_ends_ms
    stage.now_ms = authority_ends_ms - DAY_MS
    await stage.checks(2)
    assert stage.events[-1] == "certificate_not_renewed"
    assert "issuing CA expires" in stage.log[-1]["reason"]


async def test_files_replaced_by_an_operator_are_used(stage: Stage) -> None:
    await stage.checks()
    other = CLUSTER.node(MEMBER_ID, NOW_MS)
    stage.put(other, key=False)
    await stage.checks(1)
    assert stage.log == [], "the operator may still be copying files"
    stage.put(other, certificate=False)
    await stage.checks()
    assert stage.events == ["certificate_in_use"]
    assert stage.used == [TlsFiles(CLUSTER.root.chain_pem, other.chain_pem, other.key_pem)]
    assert stage.certificate.tls == stage.used[0]


def another_cluster() -> Credential:
    return TestCluster.make("e" * 32).node(MEMBER_ID)


@pytest.mark.parametrize(
    ("wrong", "expected"),
    [
        (another_cluster, "identifies watchword://eeee"),
        (lambda: CLUSTER.node("b" * 32, NOW_MS), "identifies watchword://"),
        (lambda: TestCluster.make(CLUSTER_ID, NOW_MS).node(MEMBER_ID, NOW_MS), "does not chain to"),
        (lambda: CLUSTER.node(MEMBER_ID, NOW_MS - 398 * DAY_MS), "expired"),
        (lambda: CLUSTER.node(MEMBER_ID, NOW_MS + DAY_MS), "not valid before"),
        (lambda: Credential(b"nothing", b"nothing"), "not a Watchword certificate and key"),
    ],
)
async def test_wrong_files_are_refused_and_the_old_certificate_stays_in_use(
    stage: Stage, wrong: Callable[[], Credential], expected: str
) -> None:
    before = stage.certificate.tls
    await stage.checks()
    stage.put(wrong())
    await stage.checks(5)
    assert stage.events == ["certificate_refused"], "once, not at every check"
    (problem,) = stage.problems.list_all()
    assert problem.name == "certificate_refused"
    assert expected in problem.text
    assert expected in stage.log[0]["reason"]
    assert "PRIVATE" not in str(stage.log)
    assert stage.used == []
    assert stage.certificate.tls == before
    good = CLUSTER.node(MEMBER_ID, NOW_MS)
    stage.put(good)
    await stage.checks()
    assert [tls.chain_pem for tls in stage.used] == [good.chain_pem]
    assert stage.problems.list_all() == ()


async def test_a_readable_or_missing_key_file_is_refused(stage: Stage) -> None:
    await stage.checks()
    (stage.directory / "node.key").chmod(0o644)
    await stage.checks()
    (stage.directory / "node.key").unlink()
    await stage.checks()
    assert stage.events == ["certificate_refused"] * 2
    assert "chmod 600" in stage.log[0]["reason"]
    assert "can't be read" in stage.log[1]["reason"]


async def test_refused_files_are_not_overwritten(stage: Stage) -> None:
    await stage.checks()
    stage.put(CLUSTER.node("b" * 32, NOW_MS))
    wrong = (stage.directory / "node.pem").read_bytes()
    await stage.checks()
    stage.now_ms = NOW_MS + 270 * DAY_MS
    await stage.checks()
    assert (stage.directory / "node.pem").read_bytes() == wrong


async def test_if_the_port_fails_the_old_certificate_stays_in_use(stage: Stage) -> None:
    await stage.checks()
    before = stage.certificate.tls
    stage.refuse_use = True
    stage.put(CLUSTER.node(MEMBER_ID, NOW_MS))
    await stage.checks()
    assert stage.events == ["certificate_refused"]
    assert stage.certificate.tls == before


async def test_a_changed_link_is_noticed(tmp_path: Path) -> None:
    """Some schedulers replace secrets in this way."""
    first, second = CLUSTER.node(MEMBER_ID, NOW_MS), CLUSTER.node(MEMBER_ID, NOW_MS)
    stage = Stage(tmp_path, first)
    for number, credential in enumerate((first, second)):
        (tmp_path / f"{number}.pem").write_bytes(credential.chain_pem)
        (tmp_path / f"{number}.key").write_bytes(credential.key_pem)
        (tmp_path / f"{number}.key").chmod(0o600)
    for name in ("node.pem", "node.key"):
        (tmp_path / name).unlink()
        os.symlink(f"0{Path(name).suffix}", tmp_path / name)
    await stage.checks()
    assert stage.used == []
    for name in ("node.pem", "node.key"):
        os.symlink(f"1{Path(name).suffix}", tmp_path / "link")
        os.replace(tmp_path / "link", tmp_path / name)
    await stage.checks()
    assert [tls.chain_pem for tls in stage.used] == [second.chain_pem]


def test_a_file_is_replaced_after_an_interrupted_attempt(tmp_path: Path) -> None:
    path = tmp_path / "node.pem"
    path.write_bytes(b"old")
    (tmp_path / "node.pem.new").write_bytes(b"half")
    replace_file(path, b"new")
    assert path.read_bytes() == b"new"
    assert [each.name for each in tmp_path.iterdir()] == ["node.pem"]


async def test_the_private_key_is_encrypted_with_the_key_in_force(stage: Stage) -> None:
    path, plain = stage.directory / "node.key", stage.certificate.tls.key_pem
    await stage.checks()
    assert stage.sealed == [stage.keys.kek.id]
    assert b"ENCRYPTED" in path.read_bytes()
    assert path.stat().st_mode & 0o777 == 0o600
    files = stage.certificate.paths
    assert load_tls_files(*files, (new_kek(os.urandom), stage.keys.kek)).key_pem == plain
    assert peer_contexts(*files, (stage.keys.kek,))
    for read in (load_tls_files, peer_contexts):
        with pytest.raises(CertificateError, match="encrypted with a key-encryption key that is not configured"):
            read(*files, (new_kek(os.urandom),))
    before = stage.keys.kek
    stage.keys = KeyRing(new_kek(os.urandom), stage.keys.active, (before,))
    await stage.checks()
    assert stage.certificate.opens_with(before.id), "the exchange may still be cancelled"
    stage.keys = KeyRing(stage.keys.kek, stage.keys.active, (), (before,))
    assert not stage.certificate.opens_with(stage.keys.kek.id)
    await stage.checks()
    assert stage.certificate.opens_with(stage.keys.kek.id)
    assert load_tls_files(*files, (stage.keys.kek,)).key_pem == plain
    assert (stage.used, stage.log) == ([], []), "the key itself has not changed"


async def test_a_replaced_key_in_plain_text_is_encrypted(stage: Stage) -> None:
    await stage.checks()
    stage.put(CLUSTER.node(MEMBER_ID, NOW_MS))
    await stage.checks()
    assert len(stage.sealed) == 2
    assert b"ENCRYPTED" in (stage.directory / "node.key").read_bytes()
    assert len(stage.used) == 1


async def test_a_key_that_cannot_be_encrypted_stays_and_is_logged(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refused(*_: object) -> None:
        raise OSError(30, "Read-only file system")

    monkeypatch.setattr("cluster.node.certificates.renewal.replace_file", refused)
    await stage.checks(5)
    assert stage.events == ["node_key_not_sealed"], "once an hour"
    assert (stage.problems.list_all(), stage.certificate.opens_with("another")) == ((), True)


async def test_a_key_behind_a_link_is_not_changed(stage: Stage) -> None:
    path = stage.directory / "node.key"
    path.rename(stage.directory / "mounted.key")
    path.symlink_to("mounted.key")
    await stage.checks()
    assert path.is_symlink()
    assert (stage.sealed, stage.log) == ([], [])


async def test_refused_files_are_read_again(stage: Stage) -> None:
    """The files may be valid: the clock was slow, or the process had no file descriptors left."""
    await stage.checks()
    stage.refuse_use = True
    stage.put(CLUSTER.node(MEMBER_ID, NOW_MS))
    await stage.checks(5)
    assert stage.events == ["certificate_refused"]
    stage.refuse_use = False
    stage.now_ms += READ_AGAIN_MS
    await stage.checks(1)
    assert stage.events == ["certificate_refused", "certificate_in_use"]
    assert stage.problems.list_all() == ()


# The names from the site file

NAMES = ("192.0.2.40", "2001:db8::1", "lb.example.org")


async def names_after(stage: Stage, *names: str, is_replacing: bool = False) -> tuple[list[str], list[str]]:
    """The node's own hosts and the site's names, in the certificate that is in use."""
    await stage.checks(5)
    await stage.certificate.follow_names(names, is_replacing=is_replacing)
    return hosts_of(stage.certificate.tls.chain_pem), site_names_of(stage.certificate.tls.chain_pem)


async def test_names_come_and_go_and_the_nodes_own_stay(stage: Stage) -> None:
    before = stage.certificate.tls
    stage.now_ms += 100 * DAY_MS
    assert await names_after(stage, "127.0.0.1", *NAMES) == (["127.0.0.1"], [*NAMES])
    assert await names_after(stage, "127.0.0.1", *NAMES) == (["127.0.0.1"], [*NAMES])
    assert stage.events == ["certificate_names_changed", "certificate_in_use"]
    (used,) = stage.used
    assert (used.key_pem, validity(used.chain_pem)) == (before.key_pem, validity(before.chain_pem))
    assert used.chain_pem == (stage.directory / "node.pem").read_bytes()
    stage.now_ms += 170 * DAY_MS
    await stage.checks()
    assert "certificate_renewed" in stage.events
    assert site_names_of(stage.certificate.tls.chain_pem) == [*NAMES], "a renewal lost the names"
    assert await names_after(stage, NAMES[2]) == (["127.0.0.1"], [NAMES[2]])
    assert await names_after(stage) == (["127.0.0.1"], [])
    assert stage.problems.list_all() == ()


async def test_a_certificate_of_another_ca_is_left_alone_and_reported(stage: Stage) -> None:
    other = TestCluster.make(CLUSTER_ID, NOW_MS)
    (stage.directory / "ca.pem").write_bytes(CLUSTER.root.chain_pem + other.root.chain_pem)
    stage.put(issue_node(other.issuing, node_identity(CLUSTER_ID, MEMBER_ID), ["*.example.org", "LB"], NOW_MS))
    assert await names_after(stage, *NAMES) == (["*.example.org", "LB"], []), "another CA's certificate was replaced"
    (problem,) = stage.problems.list_all()
    assert problem.name == "certificate_names_differ"
    assert "lacks the name 192.0.2.40, and another CA or program manages" in problem.text
    await names_after(stage, "lb", "lb.example.org")
    assert stage.problems.list_all() == ()


@pytest.mark.parametrize("obstacle", ["another CA or program", "were refused", "be written", "replaced", "the clock"])
async def test_names_wait_with_a_reason_until_they_can_be_changed(stage: Stage, obstacle: str) -> None:
    await names_after(stage, *NAMES)
    file, aside = stage.directory / "node.pem", stage.directory / "mounted.pem"
    aside.write_bytes(file.read_bytes())
    with pytest.MonkeyPatch.context() as patched:
        match obstacle:
            case "another CA or program":
                file.unlink()
                file.symlink_to(aside)
            case "were refused":
                file.write_bytes(b"half")
            case "be written":
                patched.setattr("cluster.node.certificates.renewal.replace_file", Mock(side_effect=PermissionError()))
            case "the clock":
                patched.setattr(stage, "now_ms", NOW_MS - DAY_MS)
        assert (await names_after(stage, is_replacing=obstacle == "replaced"))[1] == [*NAMES], "it did not wait"
    (text,) = (each.text for each in stage.problems.list_all() if each.name == "certificate_names_differ")
    assert ("still has the name 192.0.2.40" in text, obstacle in text) == (True, True), text
    aside.replace(file)
    assert (await names_after(stage))[1] == []
    assert stage.problems.list_all() == ()


@pytest.mark.parametrize(
    ("quorum", "role", "offset_ms", "is_confirmed"),
    [
        (True, "follower", 500, True),
        (True, "follower", 300 * DAY_MS, False),
        (True, "follower", None, False),
        (False, "candidate", 0, False),
        (True, "non-voter", 0, False),
    ],
)
def test_a_clock_that_never_jumped_still_needs_a_majority(quorum, role, offset_ms, is_confirmed) -> None:
    own_ms = NOW_MS + 300 * DAY_MS
    status = SimpleNamespace(quorum=quorum, role=role, clock_offset_ms=offset_ms)
    confirmed_ms = NodeClock(lambda: 0, lambda: own_ms).confirmed_ms(status, NOW_MS)
    assert confirmed_ms == (own_ms if is_confirmed else NOW_MS), "the wrong clock decides"


async def test_a_certificate_from_the_future_is_a_problem_that_names_the_command(stage: Stage) -> None:
    stage.now_ms -= 300 * DAY_MS
    await stage.checks()
    assert [(each.name, "node renew" in each.text) for each in stage.problems.list_all()] == [
        ("certificate_not_yet_valid", True)
    ]

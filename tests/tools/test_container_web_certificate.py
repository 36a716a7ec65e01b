"""The first container stores the mounted certificate and key, and only when that is needed."""

import contextlib
import itertools
from datetime import UTC, datetime, timedelta
from unittest.mock import AsyncMock

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PrivateFormat
from structlog import get_logger
from structlog.testing import capture_logs

from agent.machine.container import Layout
from agent.machine.host import ContainerHost
from tests.support.services.certificates import Authority, Leaf
from tests.support.tls_folder import mount
from tests.tools.container import PEERS
from tools.container import duties, tls_folder, web_certificate
from tools.container.tls_folder import TlsPair, check_pair, read_pair
from watchword.errors import InvalidArgument, NoQuorum, NotAllowed
from watchword.v1.site_pb2 import SecretSummary

AUTHORITY = Authority()
BOTH = ["web-certificate", "web-key"]


def self_signed(key, key_format=PrivateFormat.PKCS8, encryption=None):
    name = x509.Name.from_rfc4514_string("CN=mfa.example.org")
    now = datetime.now(UTC)
    builder = x509.CertificateBuilder(name, name, key.public_key(), 1, now - timedelta(1), now + timedelta(1))
    chain = builder.sign(key, hashes.SHA256()).public_bytes(Encoding.PEM)
    return TlsPair(chain, key.private_bytes(Encoding.PEM, key_format, encryption or serialization.NoEncryption()))


def new_ecdsa():
    return ec.generate_private_key(ec.SECP256R1())


def new_rsa(bits=2048):
    return rsa.generate_private_key(65537, bits)


@pytest.mark.parametrize("key_format", [PrivateFormat.TraditionalOpenSSL, PrivateFormat.PKCS8])
@pytest.mark.parametrize("new_key", [new_rsa, new_ecdsa])
def test_the_usual_kinds_of_keys_are_accepted(new_key, key_format):
    check_pair(self_signed(new_key(), key_format), datetime.now(UTC))


def test_a_pair_that_could_not_be_served_is_refused():
    good = self_signed(new_ecdsa())
    for pair, cause in (
        (TlsPair(b"text", good.key), "no readable certificate"),
        (TlsPair(good.chain, b"text"), "no readable key"),
        (TlsPair(good.chain, good.key + b"\n" * 70_000), "larger than 64 KiB"),
        (TlsPair(good.chain, self_signed(new_ecdsa()).key), "key values mismatch"),
        (TlsPair(good.chain, self_signed(new_rsa()).key), "can't be used together"),
        (self_signed(new_ecdsa(), encryption=serialization.BestAvailableEncryption(b"x")), "without a passphrase"),
        (self_signed(new_rsa(1024)), "key too small"),
    ):
        with pytest.raises(InvalidArgument, match=cause):
            check_pair(pair, datetime.now(UTC))
    for days in (-2, 2):
        with pytest.raises(InvalidArgument, match="valid only from"):
            check_pair(good, datetime.now(UTC) + timedelta(days))


def test_a_renewal_between_two_reads_gives_no_mixed_pair(tmp_path, monkeypatch):
    def read_and_renew(name):
        contents = read_pem(name)
        mount(tmp_path, AUTHORITY.leaf())
        return contents

    read_pem = tls_folder.read_file
    mount(tmp_path, AUTHORITY.leaf())
    monkeypatch.setattr(tls_folder, "read_file", read_and_renew)
    with pytest.raises(InvalidArgument, match=r"tls\.key is missing"):
        read_pair(tmp_path)


class Cluster:
    """Stands in for the client. `writes` lists the secrets that were set; `errors` are raised for the next writes."""

    def __init__(self):
        self.secrets = {}
        self.values = {}
        self.writes = []
        self.errors = {}
        self._clock = itertools.count(1)

    async def list_secrets(self):
        return list(self.secrets.values())

    async def set_secret(self, name, value, replaces):
        if name in self.errors:
            raise self.errors[name]
        assert replaces == self.secrets.get(name, SecretSummary()).version
        self.secrets[name] = SecretSummary(name=name, version=replaces + 1, set_ms=next(self._clock))
        self.values[name] = value
        self.writes.append(name)

    def has(self, leaf):
        return self.values == {"web-certificate": leaf.certificate_pem, "web-key": leaf.key_pem}


@pytest.fixture
def cluster(monkeypatch):
    made = Cluster()
    monkeypatch.setattr(web_certificate, "load_profile", lambda _path: None)
    monkeypatch.setattr(web_certificate, "InternalClient", lambda _profile: contextlib.nullcontext(made))
    return made


def start(directory):
    layout = Layout(PEERS, PEERS[0], directory, directory, None)
    layout.agent.mkdir(parents=True, exist_ok=True)
    return web_certificate.WebCertificate(ContainerHost.of(layout), directory / "tls", get_logger())


async def test_an_unchanged_pair_is_not_stored_again_even_after_a_restart(tmp_path, cluster):
    leaf = AUTHORITY.leaf()
    mount(tmp_path / "tls", leaf)
    first = start(tmp_path)
    await first.follow_folder()
    await first.follow_folder()
    await start(tmp_path).follow_folder()
    assert cluster.has(leaf)
    assert cluster.writes == BOTH


async def test_the_pair_is_stored_again_when_the_same_version_has_another_value(tmp_path, cluster):
    leaf = AUTHORITY.leaf()
    mount(tmp_path / "tls", leaf)
    duty = start(tmp_path)
    await duty.follow_folder()
    del cluster.secrets["web-key"]  # as after a restore to an earlier time
    await cluster.set_secret("web-key", b"another", 0)
    await duty.follow_folder()
    assert cluster.has(leaf)


async def test_an_interrupted_renewal_is_completed(tmp_path, cluster):
    duty = start(tmp_path)
    mount(tmp_path / "tls", AUTHORITY.leaf())
    await duty.follow_folder()
    renewed = AUTHORITY.leaf()
    mount(tmp_path / "tls", renewed)
    cluster.errors["web-key"] = NoQuorum("there is no quorum")
    await duty.follow_folder()
    cluster.errors.clear()
    await duty.follow_folder()
    assert cluster.has(renewed)


async def test_each_problem_is_logged_once_and_stores_nothing(tmp_path, cluster):
    duty = start(tmp_path)
    good = AUTHORITY.leaf()
    cluster.errors["web-certificate"] = NotAllowed("this client lacks a role")
    with capture_logs() as logged:
        for leaf in (None, Leaf(AUTHORITY.leaf().key_pem, good.certificate_pem), good):
            if leaf:
                mount(tmp_path / "tls", leaf)
            await duty.follow_folder()
            await duty.follow_folder()
    assert not cluster.writes
    for entry, cause in zip(logged, ("is missing", "mismatch", "lacks a role"), strict=True):
        assert entry["event"] == "web_certificate_not_stored"
        assert cause in entry["reason"]


async def test_agents_wait_until_both_secrets_are_renewed(tmp_path, cluster, monkeypatch):
    @contextlib.asynccontextmanager
    async def holding(_client, name, _wait_s):
        cluster.writes.append(f"acquired {name}")
        yield
        cluster.writes.append("released")

    monkeypatch.setattr(web_certificate, "hold_lease", holding)
    for name in BOTH:
        cluster.secrets[name] = SecretSummary(name=name, version=1, services=["portal"])
    mount(tmp_path / "tls", AUTHORITY.leaf())
    await start(tmp_path).follow_folder()
    assert cluster.writes == ["acquired watchword/site", *BOTH, "released"]


@pytest.mark.parametrize(("peer", "is_trial", "stores"), [(0, False, True), (1, False, False), (0, True, False)])
async def test_only_the_first_peer_of_a_live_site_stores(tmp_path, monkeypatch, peer, is_trial, stores):
    run = AsyncMock()
    monkeypatch.setattr(web_certificate.WebCertificate, "run", run)
    monkeypatch.setattr(ContainerHost, "is_trial", is_trial)
    monkeypatch.setattr(duties, "_repeat", AsyncMock())
    monkeypatch.setattr(duties.Duties, "_keep_agent", AsyncMock())
    monkeypatch.setattr(duties.Duties, "_write_profile", AsyncMock())
    layout = Layout(PEERS, PEERS[peer], tmp_path, tmp_path, None, web_tls=tmp_path)
    await duties.Duties(ContainerHost.of(layout), get_logger()).run()
    assert run.called == stores

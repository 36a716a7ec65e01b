"""What a holder installs and reports, what the command signs, and when it hands the new key over."""

import asyncio
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest

from cluster.node.certificates import x509
from cluster.node.certificates.replacement import (
    DONE,
    RETIRE,
    SWITCH,
    TRUST,
    HeldCertificates,
    leaf_of,
    make_holder_report,
    plan_certificate_files,
)
from cluster.state.clients.records import IssuingKey
from cluster.state.core.names import CertificateIdentity
from tools.authority import replacing
from tools.times import now_ms
from watchword.credentials import Credentials
from watchword.profile import Profile
from watchword.v1.authority_pb2 import CertificateHolder, GetAuthorityResponse

CLUSTER, NOW_MS, NODE = "c0" * 16, now_ms(), f"node/{'0a' * 16}"


def new_authority(label):
    root = x509.make_root(label, NOW_MS)
    issuing = x509.make_issuing(root, label, NOW_MS)
    return IssuingKey(issuing.key_pem, issuing.chain_pem, root.chain_pem)


OLD, NEW, LATER = map(new_authority, ("old", "new", "later"))
BOTH = OLD.root_certificate + NEW.root_certificate


def old_chain(path):
    identity, issuing = (
        CertificateIdentity(CLUSTER, *path.split("/", 1)),
        x509.Credential(OLD.certificate, OLD.private_key),
    )
    return x509.issue_client(issuing, identity, NOW_MS).chain_pem


def request_of(path, *chains):
    return CertificateHolder(holder=path, step=TRUST, certificates=map(leaf_of, chains))


def status_of(step, holder, key=NEW):
    holder.chains[:] = replacing.sign_certificates(key, holder)
    return GetAuthorityResponse(
        step=step, root_certificate=NEW.root_certificate, replaced_roots=[OLD.root_certificate], own=holder
    )


@pytest.mark.parametrize(("path", "switches_at"), [(NODE, SWITCH), ("client/vpn", TRUST)])
def test_a_holder_switches_in_its_step_and_then_drops_the_old_root(path, switches_at):
    chain = old_chain(path)
    held, status = HeldCertificates(OLD.root_certificate, (chain,)), status_of(TRUST, request_of(path, chain))
    for status.step in (TRUST, SWITCH, RETIRE):
        held = plan_certificate_files(status, held, now_ms())
        assert (held.chains == (chain,)) == (status.step < switches_at), "it switches in the wrong step"
        assert held.roots == (BOTH if status.step < RETIRE else NEW.root_certificate), "it trusts the wrong roots"
        if told := make_holder_report(status, held, now_ms()):
            status.own.step = told.step
        assert status.own.step == (max(status.step, SWITCH) if status.step >= switches_at else TRUST)


def test_an_outdated_status_brings_no_root_back():
    chain = old_chain(NODE)
    held = HeldCertificates(LATER.root_certificate, (chain,))
    assert plan_certificate_files(status_of(TRUST, request_of(NODE, chain)), held, now_ms()) == held, (
        "a replaced root is trusted again"
    )


def test_a_certificate_for_another_key_or_of_another_root_is_not_installed():
    chain = old_chain("client/vpn")
    held = HeldCertificates(OLD.root_certificate, (chain,))
    for status in (
        status_of(TRUST, request_of("client/vpn", old_chain("client/vpn"))),
        status_of(TRUST, request_of("client/vpn", chain), LATER),
    ):
        assert plan_certificate_files(status, held, now_ms()) == held, "an unusable certificate was installed"


def test_a_request_gets_only_certificates_of_its_own_identity():
    own = [old_chain(each) for each in ("machine/vpn-1/5", "machine/vpn-1/5/radius")]
    assert len(replacing.sign_certificates(NEW, request_of("machine/vpn-1/5", *own))) == 2
    for holder, other in (("machine/vpn-1/5", "machine/vpn-1/55"), ("client/vpn", "client/vpn/2"), ("client/a", NODE)):
        assert replacing.sign_certificates(NEW, request_of(holder, old_chain(other))) is None, (
            "another identity was signed"
        )
    assert replacing.sign_certificates(NEW, CertificateHolder(holder="client/vpn", certificates=[b"junk"])) is None


def run_of(client, **asked):
    profile = Profile(("127.0.0.1:1",), Path(), Path(), Path())
    session = SimpleNamespace(output=mock.Mock(), profile=lambda: profile)
    defaults = {"fingerprints": [], "yes": False, "key_file": None, "start_over": False, "wait_s": 0}
    return replacing._Run(session, client, NEW, replacing.Asked(**defaults | asked))


def test_only_its_own_fingerprint_confirms_a_request():
    real, forged = (request_of("client/vpn", old_chain("client/vpn")) for _ in range(2))
    run = run_of(None, yes=True, fingerprints=[replacing.request_fingerprint(real.certificates)])
    assert [run._confirms(real), run._confirms(forged)] == [True, False], "a forged request was confirmed"


@pytest.mark.parametrize(
    ("node", "roots"),
    [(NODE, NEW.root_certificate), (NODE, BOTH), ("node/other", NEW.root_certificate)],
    ids=["retired", "both", "other"],
)
def test_the_key_is_sent_only_when_each_node_says_itself_that_the_old_root_is_gone(monkeypatch, node, roots):
    """The replicated report says RETIRE in each case, since a thief can write that."""
    holder = CertificateHolder(holder=NODE, address="127.0.0.1:1", step=RETIRE)
    status, client = GetAuthorityResponse(holders=[holder], node=node, node_roots=roots), mock.AsyncMock()
    client.get_authority.return_value = status

    @asynccontextmanager
    async def connected(_profile, *, credentials, **_):
        assert credentials.ca == NEW.root_certificate, "a thief could answer"
        yield client

    monkeypatch.setattr(replacing, "InternalClient", connected)
    monkeypatch.setattr(replacing, "load_credentials", lambda *_: Credentials(BOTH, b"", b""))
    run = run_of(client)
    run.status = status
    asyncio.run(run._hand_over())
    sent = [mock.call(DONE, NEW.root_certificate, NEW.certificate, NEW.private_key, cleaned=None)]
    is_safe = (node, roots) == (NODE, NEW.root_certificate)
    assert client.step_authority.call_args_list == sent * is_safe, "the key was sent too early"

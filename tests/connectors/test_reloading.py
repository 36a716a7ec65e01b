"""The registry of what SIGHUP reloads, and the TLS contexts that connectors register in it."""

import gc
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path
from weakref import WeakKeyDictionary

import pytest

from connectors.certificates import cluster_client
from connectors.configuration import make_trust_context
from connectors.syslog.configuration import load_configuration
from tests.support.services.certificates import Authority
from watchword import reloading
from watchword.reloading import due_warnings, reload_all


@pytest.fixture(autouse=True)
def empty_registry(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reloading, "_reloads", WeakKeyDictionary())
    monkeypatch.setattr(reloading, "_expiries", WeakKeyDictionary())


def write_certificate(directory: Path, days: int) -> None:
    authority = Authority()
    leaf = authority.leaf(valid_for=timedelta(days=days))
    for name, contents in (("ca", authority.certificate_pem), ("own", leaf.certificate_pem), ("key", leaf.key_pem)):
        (directory / f"{name}.pem").write_bytes(contents)


def warned(in_days: float) -> list[str]:
    return [each.name for each in due_warnings(datetime.now(UTC) + timedelta(days=in_days))]


async def test_a_client_certificate_is_reported_daily_from_30_days_before_it_expires(tmp_path: Path) -> None:
    write_certificate(tmp_path, days=40)
    profile = tmp_path / "client.toml"
    profile.write_text(
        'endpoints = ["127.0.0.1:1"]\nca_file = "ca.pem"\ncertificate_file = "own.pem"\nkey_file = "key.pem"'
    )
    async with cluster_client(profile):
        assert [warned(days) for days in (9, 11, 11.5, 12.1, 50)] == [[], ["profile"], [], ["profile"], ["profile"]]
        write_certificate(tmp_path, days=400)
        assert await reload_all() == []
        assert warned(60) == []


async def test_a_reload_adds_the_new_certificates_of_a_ca_file(tmp_path: Path) -> None:
    write_certificate(tmp_path, days=1)
    context = make_trust_context("ca.pem", tmp_path, "ca_file")
    write_certificate(tmp_path, days=1)
    assert await reload_all() == []
    assert ssl.PEM_cert_to_DER_cert((tmp_path / "ca.pem").read_text()) in context.get_ca_certs(binary_form=True)

    # A context that is no longer in use is not reloaded.
    (tmp_path / "ca.pem").unlink()
    del context
    gc.collect()
    assert await reload_all() == []


async def test_the_syslog_connector_reloads_its_own_certificate(tmp_path: Path) -> None:
    write_certificate(tmp_path, days=5)
    file = tmp_path / "syslog.toml"
    file.write_text('profile = "client.toml"\nserver = "127.0.0.1"\ncertificate = "own.pem"\nkey = "key.pem"')
    configuration = load_configuration(file)
    assert warned(0) == ["certificate"]
    write_certificate(tmp_path, days=400)
    assert await reload_all() == []
    assert warned(2) == []
    (tmp_path / "key.pem").write_bytes(Authority().leaf().key_pem)
    assert [name for name, _ in await reload_all()] == ["certificate"]
    del configuration  # it has kept the entry alive until here

"""A kit reads exactly what the machines can upload, although botocore reads and rclone uploads."""

import os
import select
import socket
import socketserver
import threading
from contextlib import suppress
from typing import NamedTuple

import pytest
from msgspec.structs import replace

from agent.offsite.access import StoreFailed
from agent.offsite.store import Store
from tests.support.debian_packages import program
from tests.support.offsite.chains import Chains
from tests.support.offsite.simulated_bucket import simulated_bucket


class Case(NamedTuple):
    ca_file: str = "root"
    sent: str = "server issuing"
    system: str = "other"
    options: tuple = ()
    folder: str = ""
    saved: object = bytes
    works: bool = True


CASES = {
    "the root": Case(),
    "the issuing CA": Case("issuing"),
    "the issuing CA, which the server omits": Case("issuing", sent="server"),
    "several CAs": Case("other issuing root", sent="server"),
    "the server's own certificate": Case("server"),
    "a self-signed certificate": Case("self-signed", sent="self-signed"),
    "the system's root": Case("", system="root"),
    "the system's issuing CA": Case("", system="issuing"),
    "a file with a remark and CRLF": Case(saved=lambda pem: "# Zürich\r\n".encode() + pem.replace(b"\n", b"\r\n")),
    "plain HTTP": Case("", sent=""),
    "a region and a folder": Case(options=(("region", "auto"),), folder="/mfa/copies"),
    "another owner's bucket": Case(options=(("acl", "bucket-owner-full-control"),)),
    "a missing issuing CA": Case(sent="server", works=False),
    "an unknown CA": Case("", works=False),
    "a CA that only the system has": Case("other", system="root", works=False),
    "another name": Case(sent="misnamed issuing", works=False),
}


@pytest.fixture(scope="module")
def chains(tmp_path_factory):
    program("rclone", "rclone")
    return Chains(tmp_path_factory.mktemp("chains"))


@pytest.mark.parametrize("case", CASES.values(), ids=CASES)
def test_uploading_and_reading_agree(chains, tmp_path, monkeypatch, case):
    monkeypatch.setenv("SSL_CERT_FILE", str(chains.folder / case.system))
    (file := tmp_path / "file").write_bytes(os.urandom(99))
    with simulated_bucket(case.sent and chains.serving(case.sent)) as bucket:
        access = bucket.access("https" if case.sent else "http", case.saved(chains.pem(case.ca_file)))
        options = replace(access.options, url=access.options.url + case.folder, **dict(case.options))
        with Store(replace(access, options=options), tmp_path) as store:
            store.patience.on_wait = pytest.fail
            for step in (lambda: store.put(file, "copy"), lambda: store.get([*store.versions()], tmp_path)):
                if case.works:
                    step()
                else:
                    with pytest.raises(StoreFailed, match="check ca_file"):
                        step()
    assert not case.works or (tmp_path / "copy").read_bytes() == file.read_bytes()


@pytest.mark.parametrize("is_option", [True, False])
def test_the_issuing_ca_is_enough_behind_a_proxy(chains, tmp_path, monkeypatch, is_option):
    """Only the proxy knows the server's name."""

    class Tunnel(socketserver.StreamRequestHandler):
        def handle(self):
            while self.rfile.readline().strip():
                pass
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            with suppress(OSError), socket.create_connection(bucket.server_address) as far:
                other = {far: self.request, self.request: far}
                while data := (ready := select.select([*other], [], [])[0][0]).recv(65536):
                    other[ready].sendall(data)

    with (
        simulated_bucket(chains.serving("misnamed")) as bucket,
        socketserver.ThreadingTCPServer(("127.0.0.1", 0), Tunnel) as proxy,
    ):
        threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
        url, access = f"http://127.0.0.1:{proxy.server_address[1]}", bucket.access("https", chains.pem("issuing"))
        for name in ("https_proxy", "HTTPS_PROXY"):
            monkeypatch.setenv(name, "" if is_option else url)
        options = replace(access.options, url="https://storage.example/bucket", proxy=url if is_option else "")
        try:
            with Store(replace(access, options=options), tmp_path) as store:
                assert [store.try_writing()] == [each.name for each in store.versions()]
        finally:
            proxy.shutdown()

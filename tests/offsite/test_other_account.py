"""rclone against a simulated bucket of another AWS account, which accepts only files that its owner controls."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from agent.offsite.access import Access, StoreFailed
from agent.offsite.store import SHORT_S, Store
from frontends.site.offsite import OffsiteOptions
from tests.support.debian_packages import program


class Bucket(BaseHTTPRequestHandler):
    def do_PUT(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        is_accepted = self.headers["x-amz-acl"] == "bucket-owner-full-control"
        self.send_response(200 if is_accepted else 400)
        self.end_headers()
        self.wfile.write(b"" if is_accepted else b"<Error><Code>AccessControlListNotSupported</Code></Error>")

    def do_HEAD(self):
        self.send_error(404)


def test_the_refusal_names_the_option_that_makes_uploads_work(tmp_path):
    program("rclone", "rclone")
    (tmp_path / "file").write_bytes(b"a backup")

    def upload(**more):
        url = f"http://127.0.0.1:{server.server_port}/bucket"
        options = OffsiteOptions(url=url, account="writer", secret="file:s", allow_plain=True, proxy="none", **more)
        with Store(Access(options, "the key"), tmp_path) as store:
            store.put(tmp_path / "file", "file", SHORT_S)

    with HTTPServer(("127.0.0.1", 0), Bucket) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            with pytest.raises(StoreFailed, match='set acl = "bucket-owner-full-control"'):
                upload()
            upload(acl="bucket-owner-full-control")
        finally:
            server.shutdown()

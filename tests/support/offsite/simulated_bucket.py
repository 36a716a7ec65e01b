"""An S3 bucket in this process, for what no real server here can show: a month of files, and providers' faults."""

import threading
from base64 import b64encode
from bisect import bisect, insort
from contextlib import contextmanager
from hashlib import md5
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qsl, urlsplit

from agent.offsite.access import Access
from frontends.site.offsite import OffsiteOptions


class SimulatedBucket(ThreadingHTTPServer):
    """`names` is sorted, and may have names without contents. Each file has one version."""

    page_size = 1_000
    gives_version_markers = True  # Google Cloud Storage gives none
    obeys_markers = True
    broken_transfers = 0
    breaks_after_bytes = -1
    obeys_ranges = True
    has_generations = False  # Google Cloud Storage has these in place of version IDs
    encrypts_by_kms = False  # the ETag of an upload then isn't its MD5
    status_after_storing = 200
    request_queue_size = 64

    def __init__(self):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.names, self.contents, self.signers = [], {}, set()

    def refusal(self, path):
        """The status and the error code with which a request is refused, if it is."""

    def in_transit(self, contents):
        """What arrives of an upload."""
        return contents

    def put(self, file, name, _timeout_s=0):
        self.contents[name] = file.read_bytes()
        insort(self.names, name)

    def access(self, scheme="http", ca=b""):
        url = f"{scheme}://127.0.0.1:{self.server_port}/bucket"
        options = OffsiteOptions(url=url, account="reader", secret="file:x", allow_plain=True, proxy="none")
        return Access(options, "the-secret", ca)

    def page(self, query):
        top, row = ("ListVersionsResult", "Version") if "versions" in query else ("ListBucketResult", "Contents")
        first = bisect(self.names, query.get("key-marker") or query.get("marker", "")) if self.obeys_markers else 0
        names, has_more = self.names[first : first + self.page_size], first + self.page_size < len(self.names)
        parts = [f"<IsTruncated>{str(has_more).lower()}</IsTruncated>"]
        if has_more and row == "Version" and self.gives_version_markers:
            parts.append(f"<NextKeyMarker>{names[-1]}</NextKeyMarker><NextVersionIdMarker>1</NextVersionIdMarker>")
        parts += (
            f"<{row}><Key>{each}</Key><VersionId>1</VersionId><IsLatest>true</IsLatest>"
            "<LastModified>2026-01-01T00:00:00.000Z</LastModified>"
            f"<Size>{len(self.contents.get(each, b''))}</Size></{row}>"
            for each in names
        )
        if row == "Version" and self.has_generations:
            parts = [each.replace("VersionId>", "Generation>") for each in parts]
            parts.append(parts[-1].replace("Latest>true", "Latest>false"))
        return f"<{top}>{''.join(parts)}</{top}>".encode()


class _Handler(BaseHTTPRequestHandler):
    def answer(self, status, body):
        self.send_response(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def do_POST(self):
        """Begin or complete an upload in parts. Only its name is kept."""
        url = urlsplit(self.path)
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "uploadId" not in url.query:
            self.answer(200, b"<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
            return
        insort(self.server.names, url.path[len("/bucket/") :])
        self.answer(200, b'<CompleteMultipartUploadResult><ETag>"0-1"</ETag></CompleteMultipartUploadResult>')

    def do_HEAD(self):
        """The manual's policy doesn't let the writer read."""
        self.answer(403, b"")

    def do_PUT(self):
        name = urlsplit(self.path).path[len("/bucket/") :]
        bucket = self.server
        contents = bucket.in_transit(self.rfile.read(int(self.headers["Content-Length"])))
        digest = md5(contents, usedforsecurity=False).digest()
        if self.headers["Content-MD5"] not in (None, b64encode(digest).decode()):
            self.answer(400, b"<Error><Code>BadDigest</Code></Error>")
            return
        if "uploadId" not in urlsplit(self.path).query:
            bucket.contents[name] = contents
            insort(bucket.names, name)
        self.send_response(bucket.status_after_storing)
        self.send_header("ETag", f'"{(digest[::-1] if bucket.encrypts_by_kms else digest).hex()}"')
        self.send_header("Content-Length", "0")
        self.end_headers()

    def do_GET(self):
        bucket, url = self.server, urlsplit(self.path)
        if refusal := bucket.refusal(self.path):
            self.answer(
                refusal[0],
                f"<Error><Code>{refusal[1]}</Code></Error>".encode() if refusal[1] else b"404 page not found",
            )
            return
        bucket.signers.add(self.headers["Authorization"].partition("Credential=")[2].partition("/")[0])
        name = url.path[len("/bucket/") :]
        body = bucket.contents[name] if name else bucket.page(dict(parse_qsl(url.query, keep_blank_values=True)))
        tag, start = f'"{hash(body):x}"', int(self.headers.get("Range", "bytes=0-")[6:-1]) * bucket.obeys_ranges
        if self.headers.get("If-Match", tag) != tag:
            self.answer(412, b"<Error><Code>PreconditionFailed</Code></Error>")
            return
        self.send_response(206 if start else 200)
        self.send_header("ETag", tag)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(body) - 1}/{len(body)}")
            body = body[start:]
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT")
        self.end_headers()
        if name and bucket.broken_transfers:
            bucket.broken_transfers -= 1
            body = body[: bucket.breaks_after_bytes]
        self.wfile.write(body)

    def log_message(self, *_):
        pass


@contextmanager
def simulated_bucket(tls=None):
    with SimulatedBucket() as bucket:
        if tls:
            bucket.socket = tls.wrap_socket(bucket.socket, server_side=True)
        threading.Thread(target=bucket.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield bucket
        finally:
            bucket.shutdown()

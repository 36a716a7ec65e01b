"""The metrics port: every input gets a page, an error, or a closed connection."""

import asyncio
from http import HTTPStatus

from cluster.node.metrics.responder import HEAD_BYTES_MAX, HttpResponder, Page, _encode_response, parse_head

_PAGES = {path: lambda: Page(HTTPStatus.OK, b"page") for path in ("/metrics", "/healthz")}
_LOOP = asyncio.new_event_loop()


def fuzz_one(data: bytes) -> None:
    refused: list[None] = []
    page = _LOOP.run_until_complete(_asked(HttpResponder(_PAGES, lambda: refused.append(None)), data))
    if page is None:
        assert not data, "a request got no answer"
        return
    assert (page.status is HTTPStatus.OK) != bool(refused), "every answer but 200 counts as refused"
    head, _, body = _encode_response(page).partition(b"\r\n\r\n")
    assert head.startswith(b"HTTP/1.1 ")
    assert body == page.body
    if page.status is HTTPStatus.OK:
        status, path = parse_head(data[: data.index(b"\r\n\r\n") + 4])
        assert status is HTTPStatus.OK
        assert path in _PAGES
        assert data.startswith(b"GET /"), "another method got a page"


async def _asked(responder: HttpResponder, data: bytes) -> Page | None:
    reader = asyncio.StreamReader(limit=HEAD_BYTES_MAX)
    reader.feed_data(data)
    reader.feed_eof()
    return await responder._answer(reader)


def seeds() -> dict[str, bytes]:
    return {
        "get": b"GET /metrics HTTP/1.1\r\nHost: node\r\nAccept: */*\r\n\r\n",
        "query": b"GET /healthz?full=1 HTTP/1.0\r\n\r\n",
        "post": b"POST /metrics HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc",
        "body": b"GET /metrics HTTP/1.1\r\ncontent-length: 0\r\nTransfer-Encoding: chunked\r\n\r\n",
        "cut": b"GET /met",
    }

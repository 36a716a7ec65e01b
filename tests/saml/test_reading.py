"""Requests and metadata are read within limits."""

import tracemalloc

import pytest

from frontends.saml.reading import METADATA_BYTES_MAX, REQUEST_BYTES_MAX, Unreadable, provider_in, request_in
from tests.support.saml.documents import ENTITY, GATEWAY, context, deflated, encoded, request


def test_both_bindings_give_the_same_request():
    forms = ((request(), False), (deflated(request()), False), (deflated(request()), True))
    assert {request_in(encoded(data), is_redirect=each)[:2] for data, each in forms} == {("_1", ENTITY)}


def test_entities_are_refused_in_any_encoding():
    for encoding in ("utf-8", "utf-16"):
        doctype = '<!DOCTYPE a [<!ENTITY a "b">]>'
        with pytest.raises(Unreadable, match="DOCTYPE"):
            request_in(encoded((doctype + request("&a;").decode()).encode(encoding)), is_redirect=False)
        with pytest.raises(Unreadable, match="DOCTYPE"):
            provider_in((doctype + GATEWAY.decode()).encode(encoding))


def test_a_compression_bomb_is_not_inflated():
    bomb = encoded(deflated(request(" " * 8_000_000)))
    tracemalloc.start()
    try:
        with pytest.raises(Unreadable, match="larger than 16 KiB"):
            request_in(bomb, is_redirect=True)
        assert tracemalloc.get_traced_memory()[1] < 4_000_000, "it was inflated"
    finally:
        tracemalloc.stop()


def test_malformed_and_oversized_requests_are_refused():
    for document in (
        *(
            b"",
            GATEWAY,
            request()[:-3],
            deflated(request())[:-3],
            request(ID=""),
            request(ID="<"),
            request(Version="1"),
        ),
        *(request(context("a", "best")), request(" " * REQUEST_BYTES_MAX), request(f'<a xmlns="{"a" * 300}"/>')),
        *(b'<?xml version="1.0" encoding="%b"?><a/>' % each for each in (b"none", b"big5", b"hex")),
    ):
        with pytest.raises(Unreadable):
            request_in(encoded(document), is_redirect=False)


def test_metadata_must_describe_one_service_provider():
    for document in (
        *(b"", request(), b"<a>%b</a>" % (GATEWAY * 2), GATEWAY.replace(b"POST", b"Artifact")),
        *(GATEWAY + b" " * METADATA_BYTES_MAX, b"<a>" * 30_000 + b"</a>" * 30_000),
    ):
        with pytest.raises(Unreadable):
            provider_in(document)

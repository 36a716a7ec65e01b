"""What an application sends to the LDAP proxy. sansldap, as a second reader, must find no password in what passes."""

from contextlib import suppress
from dataclasses import replace

import sansldap
from sansldap import asn1

from frontends.ldap_proxy import frames, requests, responses
from frontends.ldap_proxy.frames import Malformed, Operation
from frontends.ldap_proxy.requests import Action, Bind, Refusal
from tests.support.ldap_proxy import messages

FRAME_BYTES_MAX = 1024


def fuzz_one(data: bytes) -> None:
    with suppress(Malformed):
        while end := frames.frame_end(data, 0, FRAME_BYTES_MAX):
            assert end <= FRAME_BYTES_MAX
            assert frames.frame_end(data[: end - 1], 0, FRAME_BYTES_MAX) is None
            handle(data[:end])
            data = data[end:]


def handle(frame: bytes) -> None:
    request = frames.message_of(frame)
    assert frames.message_of(request.encode()) == request
    with suppress(Malformed):
        responses.filter_frames(frame, referrals=False)
        responses.bind_result(replace(request, tag=Operation.BIND), frame)  # as the directory's response
    match requests.decide(request, is_private=True, is_bound=False):
        case Bind(name, password):
            assert bool(name) == bool(password)
            for digits in (0, 6, 8):
                assert password.startswith(requests.fields_of(password, digits).password)
            again = frames.message_of(frames.bind_frame(request, name, password))
            assert requests.decide(again, is_private=True, is_bound=False) == Bind(name, password)
        case Refusal(code, _, text):
            assert code
            assert frames.message_of(frames.response_frame(request, code, text)).identifier == request.identifier
        case Action.PASS_ON:
            assert request.tag in {Operation.SEARCH, Operation.ABANDON, Operation.COMPARE, Operation.EXTENDED}
            whole = asn1.ASN1Reader(frame)
            inner = whole.read_sequence()
            inner.skip_value(inner.peek_header())
            assert not whole, "the directory would find a second message"
            assert inner.peek_header().tag.tag_number == request.tag & 0x1F, "the directory would read another request"


def seeds() -> dict[str, bytes]:
    client = sansldap.LDAPClient()
    client.search_request("dc=example", controls=[sansldap.PagedResultControl(False, 10, b"")])
    return {
        "bind": messages.bind("uid=alice,dc=example", "secret,123456") + messages.extended(messages.WHO_AM_I),
        "sasl": messages.SASL,
        "search": client.data_to_send(),
        "compare": messages.compare("uid=alice,dc=example", "cn", "alice"),
        "modify": messages.modify("uid=alice,dc=example", "userPassword"),
        "padded": bytes.fromhex("308400000010 020101 608400000007 020103 0400 8000"),
    }

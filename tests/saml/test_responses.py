"""What the identity provider answers. The sign-in between request and response is replaced by its result."""

import html
import re
import time
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace
from signxml import SignatureConfiguration, XMLVerifier
from signxml.exceptions import InvalidSignature
from starlette.responses import Response

from frontends.saml import contexts, service
from frontends.saml.names import ASSERTION, REDIRECT
from frontends.sign_in.questions import FirstFactorKind, FirstFactorRecord, SignInResult
from frontends.web.sign_in_flow import PageExchange
from tests.support.radius.in_process import written
from tests.support.saml.documents import ACS, ENTITY, OTHER_ACS, context, deflated, encoded, request
from tests.support.saml.responses import attribute, key_file, response_in, values
from tests.support.web.in_process import web
from watchword.methods import ALL, BYPASS, CODE, PASSKEY
from watchword.signing_keys import VALID_DAYS

RESISTANT, MULTIPLE, REFEDS, PASSWORD, *_ = contexts.CLASSES
SENT, UNTRUE = "a response was sent", "it claims too much"
MARKUP = 'R&D <Zürich> ]]><!-- "x" --></saml:AttributeValue>'


class Provider:
    def __init__(self, folder, monkeypatch):
        self.folder, self.claims = folder, {}
        monkeypatch.setattr(PageExchange, "run", lambda exchange: self._run(exchange))  # noqa: PLW0108 - binds it
        self.configure()

    def configure(self, more="", urls=(ACS, OTHER_ACS), days_old=2, entity=ENTITY):
        written(self.folder / "key", key_file(days_old) + key_file(1))
        self.web = web(
            self.folder,
            'posts_per_second = 1000\n[[saml.clients]]\napplication_key = "vpn"\nname = "VPN"\n'
            'signing_key = "file:key"\n'
            f'entity_ids = ["{entity}", "urn:second"]\nacs_urls = {[*urls]}\n'
            f'first_factor = "directory"\npasswordless = true\n{more}',
        )
        self.web.cluster.get_permanent_id = AsyncMock(return_value="0123")

    async def _run(self, exchange):
        if exchange._new is None:
            return self.answered
        self.question, self.passwordless = exchange._new.question, exchange._new.passwordless
        exchange.response = Response("first page")
        return None

    def ask(self, document, **fields):
        return self.web.client.get("/saml/vpn/sso", params={"SAMLRequest": encoded(deflated(document)), **fields})

    def finish(self, method=CODE, proof=FirstFactorKind.PASSWORD, *, user="anna", accepted=True, **more):
        self.web.cluster.claims = self.claims
        first = replace(FirstFactorRecord(b"nonce", True), proof=proof)
        question = replace(self.question, user=user, first=first, permanent_id="0123")
        self.answered = SignInResult(accepted, question, int(time.time()), method, **more)
        return self.web.post(service.ANSWER, {"do": "finish"})


@pytest.fixture
def provider(tmp_path, monkeypatch):
    return Provider(tmp_path, monkeypatch)


def status(page):
    return values(page, "//@Value")[-1].rpartition(":")[2]


def test_the_present_key_signs_the_response_and_the_assertion(provider):
    provider.ask(request(AssertionConsumerServiceURL=OTHER_ACS), RelayState=MARKUP)
    page = provider.finish()
    present, prepared = (provider.web.client.get(f"/saml/vpn/certificate{each}").text for each in ("", "?next"))
    for location in ("./", f"./{{{ASSERTION}}}Assertion/"):
        expected = SignatureConfiguration(location=location)
        XMLVerifier().verify(response_in(page), x509_cert=present, expect_config=expected)
        with pytest.raises(InvalidSignature):
            XMLVerifier().verify(response_in(page), x509_cert=prepared, expect_config=expected)
    assert values(page, "//@Destination | //@Recipient | //a:Audience/text()") == [OTHER_ACS, OTHER_ACS, ENTITY]
    assert values(page, "//@InResponseTo") == ["_1", "_1"]
    assert html.unescape(re.search('name="RelayState" value="([^"]*)"', page.text)[1]) == MARKUP
    assert values(provider.finish(), "//@ID") == values(page, "//@ID"), "one sign-in gave two assertions"
    assert provider.web.client.get("/saml/vpn/metadata").text.count('use="signing"') == 2


def test_an_expired_certificate_does_not_stop_the_service(provider):
    provider.configure(days_old=VALID_DAYS + 1)
    provider.ask(request())
    assert status(provider.finish()) == "Success"


def test_responses_go_only_to_registered_urls(provider):
    urls = (ACS.replace(":443", ""), f"{ACS}b", "https://other.example/")
    for changes in (*({"AssertionConsumerServiceURL": each} for each in urls), {"issuer": "urn:other"}):
        page = provider.ask(request(IsPassive="true", **changes))
        assert (page.status_code, "SAMLResponse" in page.text) == (400, False), SENT
    for meanwhile in ({"urls": [OTHER_ACS]}, {"entity": "urn:other"}):
        provider.configure()
        provider.ask(request())
        provider.configure(**meanwhile)
        assert "SAMLResponse" not in provider.finish().text, SENT


def test_a_sign_in_starts_by_post_or_at_watchword(provider):
    posted = provider.web.post("/saml/vpn/sso", {"SAMLRequest": encoded(request())}, {"sec-fetch-site": "cross-site"})
    assert posted.text == provider.web.client.get("/saml/vpn/start?RelayState=elsewhere").text == "first page"
    page = provider.finish()
    assert (values(page, "//@InResponseTo | //@Destination"), "RelayState" in page.text) == ([ACS], False)
    assert "Sign-in canceled" in provider.finish(accepted=False).text


def test_names_and_groups_stay_text(provider):
    provider.claims = {"name": MARKUP, "groups": [f"directory:{MARKUP}", "local:b"]}
    provider.ask(request())
    page = provider.finish(user=MARKUP)
    assert values(page, "//a:NameID/text()") == attribute(page, "name") == [MARKUP]
    assert attribute(page, "groups") == [MARKUP, "b"]
    assert provider.finish(user="anna\uffff").status_code == 400


def test_the_name_id_and_the_attributes_are_as_configured(provider):
    provider.configure('name_id = "email"\nattributes = {username = "uid", amr = ""}')
    provider.ask(request())
    assert provider.finish().status_code == 400, SENT
    provider.claims = {"email": "anna@example.org"}
    assert values(provider.finish(), "//a:NameID/text() | //@Name") == ["anna@example.org", "uid", "email"]


def test_only_a_passkey_is_reported_as_phishing_resistant(provider):
    provider.ask(request())
    for method in (*ALL, ""):
        page, expected = provider.finish(method), {PASSKEY: RESISTANT, BYPASS: PASSWORD, "": PASSWORD}
        assert values(page, "//a:AuthnContextClassRef/text()") == [expected.get(method, MULTIPLE)], UNTRUE
        assert bool({"fido", "pop"} & {*attribute(page, "amr")}) == (method == PASSKEY), UNTRUE
    remembered = provider.finish(PASSKEY, remembered_s=86_400)
    assert attribute(remembered, "amr") == ["pwd", "mfa", "multipleauthn"], UNTRUE


def test_a_remembered_browser_is_old_only_for_a_requested_second_factor(provider):
    for inner, is_old in (("", False), (context(PASSWORD, "minimum"), False), (context(REFEDS), True)):
        provider.ask(request(inner))
        (instant,) = values(provider.finish(remembered_s=86_400), "//@AuthnInstant")
        assert (instant == "1970-01-02T00:00:00Z") == is_old, UNTRUE


def test_an_index_is_followed_and_an_ambiguous_request_is_refused(provider):
    def answered_at(**changes):
        is_refused = provider.ask(request(**changes)).status_code == 400
        return None if is_refused else values(provider.finish(), "//@Destination")[0]

    requests = [*({"AssertionConsumerServiceIndex": each} for each in "701"), {}, {"issuer": "urn:second"}]
    for option, expected in {
        "acs_indexes = [7, 0]": [ACS, OTHER_ACS, None, ACS, None],
        "acs_indexes = [0, 0]": [None, None, None, ACS, None],
        "": [ACS] * 5,  # as in release 0.4.0
    }.items():
        provider.configure(option)
        assert [answered_at(**each) for each in requests] == expected, SENT
        assert f"{ENTITY} with index 1" in provider.web.log.getvalue()


def test_a_request_changes_no_name_id_and_the_log_says_so(provider):
    provider.ask(
        request('<p:NameIDPolicy Format="urn:oasis:names:tc:SAML:2.0:nameid-format:persistent"/>'),
        RelayState="ä" * 2048,
    )
    page = provider.finish()
    assert (values(page, "//a:NameID/text()"), "ä" * 2048 in page.text) == (["anna"], True)
    assert "nameid-format:persistent" in provider.web.log.getvalue()


def test_a_kept_entity_id_is_the_issuer(provider):
    provider.configure('idp_entity_id = "https://former.example/saml"')
    provider.ask(request())
    assert values(provider.finish(), "//a:Issuer/text()") == ["https://former.example/saml"] * 2
    assert 'entityID="https://former.example/saml"' in provider.web.client.get("/saml/vpn/metadata").text


def test_first_and_last_names_go_with_the_full_name_and_displace_nothing(provider):
    provider.claims = {"name": "Anna Roth", "given_name": "Anna", "family_name": "Roth"}
    for attributes, expected in {
        "": [["Anna"], ["Roth"]],
        'name = ""': [[], []],
        'name = "given_name"': [["Anna Roth"], ["Roth"]],
    }.items():
        provider.configure(f"attributes = {{{attributes}}}")
        provider.ask(request())
        assert [attribute(provider.finish(), each) for each in ("given_name", "family_name")] == expected


def test_a_requested_class_is_earned_or_refused(provider):
    provider.ask(request(context(PASSWORD)))
    assert (values(provider.finish(), "//a:AuthnContextClassRef/text()"), provider.passwordless) == ([PASSWORD], False)
    assert status(provider.finish(PASSKEY, FirstFactorKind.PASSKEY)) == "NoAuthnContext", UNTRUE
    provider.ask(request(context(PASSWORD, "minimum")))
    assert (status(provider.finish(PASSKEY, FirstFactorKind.PASSKEY)), provider.passwordless) == ("Success", True)
    provider.ask(request(context(REFEDS)))
    assert (provider.question.needs_factor, status(provider.finish(""))) == (True, "NoAuthnContext"), UNTRUE
    provider.ask(request(context(REFEDS, "better")))
    assert (provider.question.methods, status(provider.finish())) == ((PASSKEY,), "NoAuthnContext"), UNTRUE


def test_force_authn_ignores_a_remembered_browser(provider):
    for value, max_age_s in (("false", None), ("true", 0)):
        provider.ask(request(ForceAuthn=value))
        assert provider.question.max_age_s == max_age_s, "a cookie would do"


def test_a_refusal_has_neither_assertion_nor_signature(provider):
    provider.ask(request("<Subject><NameID>ben</NameID></Subject>"))
    for expected, page in {
        "UnknownPrincipal": provider.finish(),
        "AuthnFailed": provider.finish(user="ben", accepted=False),
        "NoPassive": provider.ask(request(IsPassive="1")),
        "UnsupportedBinding": provider.ask(request(ProtocolBinding=REDIRECT)),
        "NoAuthnContext": provider.ask(request(context("urn:smartcard"))),
    }.items():
        assert (status(page), re.search(b"Assertion|Signature", response_in(page))) == (expected, None), SENT
    assert provider.ask(b"<").status_code == provider.ask(request(), RelayState="a" * 2049).status_code == 400
    assert provider.web.client.get("/saml/other/metadata").status_code == 404

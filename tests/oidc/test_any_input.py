"""Whatever applications and plug-ins send, the answer is one of those that are meant."""

import json
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from frontends.names import Domains
from frontends.oidc.asked import OidcRefusal, Unanswerable, check
from frontends.oidc.clients import OidcClient, authenticate_client
from frontends.oidc.options import OidcClientOptions
from frontends.pins import may_be_passcode
from frontends.plugins.fields import address_of_user, user_of
from tests.support.oidc.flow import BACK, challenge

WIKI = OidcClient(OidcClientOptions("wiki", "The Wiki", (BACK,)), b"a secret of the wiki")
CLIENTS = {"wiki": WIKI}
RIGHT = {
    "client_id": "wiki",
    "redirect_uri": BACK,
    "response_type": "code",
    "scope": "openid",
    "code_challenge": challenge(),
    "code_challenge_method": "S256",
}
values = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=5),
    lambda inner: (
        st.lists(inner, max_size=3)
        | st.dictionaries(st.sampled_from(["id_token", "acr", "values", "value", "essential"]), inner, max_size=3)
    ),
)


@given(
    st.dictionaries(
        st.sampled_from([*RIGHT, "claims", "acr_values", "prompt", "state", "login_hint"]), st.text(max_size=9)
    ),
    values,
)
def test_questions(changes: dict[str, str], claims: Any) -> None:
    try:
        to = check({**RIGHT, "claims": json.dumps(claims), **changes}, CLIENTS, ("possession",)).redirect_uri
    except Unanswerable:
        return
    except OidcRefusal as refused:
        to = refused.redirect_uri
    assert to == BACK


@given(st.dictionaries(st.sampled_from(["client_id", "client_secret"]), st.text()), st.text() | st.just("Basic "))
def test_only_the_right_secret_is_a_proof(fields: dict[str, str], header: str) -> None:
    assert authenticate_client(CLIENTS, fields, header) is None


@given(st.dictionaries(st.sampled_from(["user", "realm", "client", "pass"]), st.text()))
def test_plugin_fields(fields: dict[str, str]) -> None:
    user = user_of(fields, Domains({"corp": "corp.example"}, {}))
    assert user or not fields.get("user", "").strip()
    assert address_of_user(fields, "192.0.2.1")
    may_be_passcode(fields.get("pass", ""))

"""Forms that browsers post to `[entra]`, up to the question to the cluster."""

from contextlib import suppress

from frontends.entra.asked import EntraRequest, NotAsked, claims_of, key_id, user_of, validate_request
from frontends.entra.clouds import cloud_of
from frontends.entra.options import EntraOptions
from frontends.web.forms import FormError, FormSealer, fields_of

TENANT = "72f988bf-0000-4000-8000-2d7cd011db47"
OPTIONS = EntraOptions(tenant_id=TENANT, client_id="x", signing_keys=("file:x",))
CLOUD = cloud_of(OPTIONS)
SEALER = FormSealer([b"a secret of enough bytes"], lambda: 0.0)


def fuzz_one(data: bytes) -> None:
    try:
        form = fields_of(data)
    except FormError:
        return
    assert SEALER.open("entra", form.get("page", ""), EntraRequest) is None, "a forged form is accepted"
    with suppress(NotAsked):
        wanted, _ = validate_request(form, OPTIONS, CLOUD)
        assert wanted.nonce
    hint = form.get("id_token_hint", "")
    key_id(hint)
    with suppress(NotAsked):
        claims_of(hint, None)
        raise AssertionError("a hint without a key is accepted")
    with suppress(NotAsked):  # as if Microsoft had signed these fields
        assert user_of({**form, "iat": 0}, OPTIONS, CLOUD, 0.0).account


def seeds() -> dict[str, bytes]:
    claims = "%7B%22id_token%22%3A%7B%22acr%22%3A%7B%22values%22%3A%5B%22possession%22%5D%7D%7D%7D"
    question = (
        f"client_id=x&redirect_uri={CLOUD.redirect_uri}&response_type=id_token&scope=openid&nonce=1&claims={claims}"
        "&id_token_hint=eyJraWQiOiJ4In0.e30.&state=%22%3E"
    )
    hint = f"iss={CLOUD.issuer}&aud=x&tid={TENANT}&oid=1&sub=1&upn=anna%40example.org"
    answer = "page=" + SEALER.seal("other", EntraRequest("1", "possession", None), 60) + "&code=755224"
    return {"question": question.encode(), "hint": hint.encode(), "answer": answer.encode()}

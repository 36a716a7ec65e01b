"""What the OpenAPI description says about requests, tried on the API that serves it."""

import json

import pytest

from frontends.api.messages import PREFIX
from tests.support.api.scripts import _version

__all__ = ["_version"]  # fixtures

SIGN_IN = (
    *(f"Challenges/{name}" for name in ("Assess", "Begin", "Await", "Cancel", "RequestSetupLink")),
    *(f"Authentication/{name}" for name in ("Verify", "ChangePin")),
)


@pytest.fixture
async def document(scripts):
    return (await scripts.call("", "openapi.json", verb="GET")).json()


def schemas_in(part, document, found=None):
    """The named schemas to which a part of the document refers, the direct ones first."""
    found = {} if found is None else found
    if isinstance(part, dict):
        _, *path = part.get("$ref", "#").split("/")
        if path and path[-1] not in found:
            found[path[-1]] = document[path[0]][path[1]][path[2]]
            schemas_in(found[path[-1]], document, found)
        for each in part.values():
            schemas_in(each, document, found)
    return found


@pytest.mark.parametrize("method", SIGN_IN)
async def test_the_required_fields_of_a_sign_in_are_enough_and_each_is_needed(scripts, document, method):
    key, body = await scripts.key(roles=["frontend"]), document["paths"][PREFIX + method]["post"]["requestBody"]
    schema, *_ = schemas_in(body, document).values()
    fields = {name: schema["properties"][name]["examples"][0] for name in schema["required"]}
    assert body["required"]
    outcome = await scripts.outcome(key, method, fields)
    assert outcome == ((409, "PINS_NOT_IN_USE") if method.endswith("ChangePin") else (200, ""))
    for name in fields:
        refused = await scripts.call(key, method, {each: fields[each] for each in fields.keys() - {name}})
        assert (refused.status_code, refused.json()["field"].replace("_", "")) == (400, name.lower())


async def test_requests_forbid_unknown_fields_and_responses_allow_them(scripts, document):
    key = await scripts.key()
    for path, item in document["paths"].items():
        request, *_ = schemas_in(item["post"]["requestBody"], document).values()
        assert request["additionalProperties"] is False, path
        refused = await scripts.call(key, path.removeprefix(PREFIX), {"later": 1})
        assert (refused.status_code, refused.json()["field"]) == (400, "later"), path
        responses = schemas_in(item["post"]["responses"], document)
        assert len(responses) > 1
        for name, each in responses.items():
            assert 'Properties": false' not in json.dumps(each), name
    client = document["components"]["schemas"]["VerifyRequest"]["properties"]["client"]  # responses have its type, too
    assert client["unevaluatedProperties"] is False

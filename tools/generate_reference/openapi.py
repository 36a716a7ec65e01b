"""Generates frontends/api/openapi.json and the methods in docs/api.md from the gRPC contract."""

import json
import re
from collections.abc import Iterable, Iterator
from typing import Any, Final

from google.protobuf.descriptor import Descriptor, EnumDescriptor, FieldDescriptor, MethodDescriptor
from google.protobuf.descriptor_pb2 import DescriptorProto, EnumDescriptorProto, FileDescriptorProto

from cluster.services import limits
from cluster.services.roles import ALLOWED
from cluster.state.api_keys.records import KEY_ROLES
from frontends.api.messages import METHODS, REQUEST_ID
from watchword import api_keys

Schema = dict[str, Any]

# 64-bit numbers are strings in responses, as protobuf's JSON form requires.
_SCALARS: Final[dict[int, Schema]] = {
    FieldDescriptor.TYPE_STRING: {"type": "string"},
    FieldDescriptor.TYPE_BYTES: {"type": "string", "contentEncoding": "base64"},
    FieldDescriptor.TYPE_BOOL: {"type": "boolean"},
    FieldDescriptor.TYPE_INT32: {"type": "integer", "minimum": -(2**31), "maximum": 2**31 - 1},
    FieldDescriptor.TYPE_SINT32: {"type": "integer", "minimum": -(2**31), "maximum": 2**31 - 1},
    FieldDescriptor.TYPE_UINT32: {"type": "integer", "minimum": 0, "maximum": 2**32 - 1},
    FieldDescriptor.TYPE_INT64: {"type": ["string", "integer"], "format": "int64", "pattern": "^-?[0-9]+$"},
    FieldDescriptor.TYPE_UINT64: {"type": ["string", "integer"], "format": "uint64", "pattern": "^[0-9]+$"},
}
_ERROR: Final[Schema] = {
    "type": "object",
    "required": ["reason", "message", "advice", "field"],
    "properties": {
        "reason": {"type": "string", "pattern": "^[A-Z_]+$", "description": "A stable identifier for programs."},
        "message": {"type": "string", "description": "What is wrong."},
        "advice": {"type": "string", "description": "What to do. It may be empty."},
        "field": {"type": "string", "description": "The invalid field, if there is one."},
    },
}
_IDEMPOTENCY_KEY: Final[Schema] = {
    "name": "Idempotency-Key",
    "in": "header",
    "description": "The request id. If you repeat a request with the same id, the cluster repeats its first response.",
    "schema": {"type": "string", "pattern": f"^[!-~]{{1,{limits.BATCH_REQUEST_ID_CHARACTERS_MAX}}}$"},
}
# The fields without which a call of a sign-in is invalid, each with an example. proto3 can't declare them.
_USER: Final = {"userId": "alice"}
_CHALLENGE: Final = {"challengeId": "0123456789abcdef" * 3}
_REQUIRED: Final = {
    "AssessRequest": _USER,
    "RequestSetupLinkRequest": _USER,
    "BeginRequest": _USER | {"session": "bmV3IHJhbmRvbSBieXRlcw=="},
    "AwaitRequest": _CHALLENGE,
    "CancelRequest": _CHALLENGE,
    "VerifyRequest": _USER | {"passcode": "123456"},
    "ChangePinRequest": _USER | {"oldPin": "739184", "code": "123456", "newPin": "580273"},
}


def openapi_document() -> str:
    comments = _comments()
    schemas = dict[str, Schema]()
    paths = {path: {"post": _operation(method, comments, schemas)} for path, method in METHODS.items()}
    _describe_requests(schemas)
    error = {"description": "The request was refused, or the cluster is unavailable.", **_json(_link("Error"))}
    document = {
        "openapi": "3.1.0",
        "info": {
            "title": "Watchword",
            "version": "1",
            "description": "The descriptions spell field names as the gRPC contract does: `user_id` for `userId`.",
        },
        "security": [{"key": []}],
        "paths": paths,
        "components": {
            "securitySchemes": {"key": {"type": "http", "scheme": "bearer"}},
            "parameters": {"IdempotencyKey": _IDEMPOTENCY_KEY},
            "responses": {"Error": error},
            "schemas": dict(sorted((schemas | {"Error": _ERROR}).items())),
        },
    }
    return json.dumps(document, indent=1) + "\n"


def _describe_requests(schemas: dict[str, Schema]) -> None:
    """Mark required fields, and forbid unknown ones. What a response may hold stays open to later releases' fields."""
    for name, examples in _REQUIRED.items():
        schemas[name]["required"] = list(examples)
        for field, example in examples.items():
            schemas[name]["properties"][field] = schemas[name]["properties"][field] | {"examples": [example]}
    in_responses = _with_parts(each.output_type for each in METHODS.values())
    for kind in _with_parts(each.input_type for each in METHODS.values()) - in_responses:
        schema = schemas[_name_of(kind)]
        schema["additionalProperties"] = False
        for shared in (each for each in kind.fields if each.message_type in in_responses):
            use = schema["properties"][shared.json_name]
            use.get("items", use)["unevaluatedProperties"] = False


def _with_parts(kinds: Iterable[Descriptor]) -> set[Descriptor]:
    """These messages, and all that they contain."""
    waiting = set(kinds)
    found = set()
    while waiting:
        found.add(kind := waiting.pop())
        waiting |= {each.message_type for each in kind.fields if each.message_type} - found
    return found


def method_table() -> str:
    rows: dict[tuple[str, str], list[str]] = {}
    for method in METHODS.values():
        rows.setdefault((method.containing_service.name, _roles(method)), []).append(f"`{method.name}`")
    ordered = sorted(rows.items(), key=lambda row: list(api_keys.METHODS).index(row[0][0]))
    lines = (f"| `{service}` | {', '.join(names)} | {roles} |\n" for (service, roles), names in ordered)
    return f"| service | methods | roles |\n|---|---|---|\n{''.join(lines)}"


def _roles(method: MethodDescriptor) -> str:
    return ", ".join(sorted(ALLOWED[f"/{method.containing_service.full_name}/{method.name}"] & KEY_ROLES))


def _name_of(kind: Descriptor | EnumDescriptor) -> str:
    return kind.full_name.removeprefix("watchword.v1.")


def _link(name: str) -> Schema:
    return {"$ref": f"#/components/schemas/{name}"}


def _json(schema: Schema) -> Schema:
    return {"content": {"application/json": {"schema": schema}}}


def _operation(method: MethodDescriptor, comments: dict[str, str], schemas: dict[str, Schema]) -> Schema:
    has_id = REQUEST_ID in method.input_type.fields_by_name
    body = _json(_add_named_schema(method.input_type, comments, schemas))
    return {
        "operationId": f"{method.containing_service.name}_{method.name}",
        "tags": [method.containing_service.name],
        "description": f"{comments.get(method.full_name, '')} Roles: {_roles(method)}.".strip(),
        "parameters": [{"$ref": "#/components/parameters/IdempotencyKey"}] if has_id else [],
        "requestBody": body | {"required": True} if _name_of(method.input_type) in _REQUIRED else body,
        "responses": {
            "200": {
                "description": "The call was carried out.",
                **_json(_add_named_schema(method.output_type, comments, schemas)),
            },
            **{status: {"$ref": "#/components/responses/Error"} for status in ("4XX", "503")},
        },
    }


def _add_named_schema(
    kind: Descriptor | EnumDescriptor, comments: dict[str, str], schemas: dict[str, Schema]
) -> Schema:
    """Add a type and those that it uses to `schemas`, and return a reference to it."""
    if kind.full_name == "google.protobuf.Any":
        return {"type": "object"}
    name = _name_of(kind)
    if name not in schemas:
        schema = schemas[name] = {}
        text = [comments.get(kind.full_name, "")]
        if isinstance(kind, EnumDescriptor):
            schema |= {"type": "string", "enum": [each.name for each in kind.values]}
            found = ((each.name, comments.get(f"{kind.full_name}.{each.name}")) for each in kind.values)
            text += [f"- {value}: {comment}" for value, comment in found if comment]
        else:
            fields = {each.json_name: _field(each, comments, schemas) for each in kind.fields}
            schema |= {"type": "object", "properties": fields}
        if any(text):
            schema["description"] = "\n".join(text).strip()
    return _link(name)


def _field(field: FieldDescriptor, comments: dict[str, str], schemas: dict[str, Schema]) -> Schema:
    kind = field.message_type or field.enum_type
    if field.message_type is not None and field.message_type.GetOptions().map_entry:
        values = _field(field.message_type.fields_by_name["value"], comments, schemas)
        schema = {"type": "object", "additionalProperties": values}
    else:
        schema = _add_named_schema(kind, comments, schemas) if kind else _SCALARS[field.type]
        schema = {"type": "array", "items": schema} if field.is_repeated else schema
    comment = comments.get(field.full_name)
    return schema | {"description": comment} if comment else schema


def _comments() -> dict[str, str]:
    """The contract's comments, by the full name of what they describe. Compiled descriptors don't have them."""
    from tools.generate_proto import descriptors

    comments = {}
    for file in descriptors().file:
        names = dict(_places(file, (), file.package))
        for location in file.source_code_info.location:
            text = re.sub(r"\s+", " ", location.leading_comments + location.trailing_comments).strip()
            if text and (name := names.get(tuple(location.path))):
                comments[name] = text
    return comments


def _places(
    element: FileDescriptorProto | DescriptorProto | EnumDescriptorProto, path: tuple[int, ...], name: str
) -> Iterator[tuple[tuple[int, ...], str]]:
    """Yield the full name of everything inside an element, with its path as SourceCodeInfo counts it."""
    for field, children in element.ListFields():
        if field.name in {"message_type", "nested_type", "enum_type", "service", "method", "field", "value"}:
            for index, child in enumerate(children):
                place = (*path, field.number, index)
                full_name = f"{name}.{child.name}"
                yield place, full_name
                yield from _places(child, place, full_name)

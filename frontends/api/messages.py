"""Translates between HTTP and the gRPC contract: paths, JSON and status codes. It is pure."""

import json
import secrets
from typing import Any, Final

from google.protobuf import descriptor_pool, json_format, message_factory
from google.protobuf.descriptor import FieldDescriptor, MethodDescriptor
from google.protobuf.message import Message

import watchword.calls  # noqa: F401 - loads the descriptors of all services
from watchword import api_keys, errors

PREFIX: Final = "/api/v1/"
METHODS: Final[dict[str, MethodDescriptor]] = {
    f"{PREFIX}{service}/{name}": descriptor_pool.Default().FindMethodByName(f"watchword.v1.{service}.{name}")
    for service, names in api_keys.METHODS.items()
    for name in names
}
REQUEST_ID: Final = "request_id"
NAME_SHOWN_MAX: Final = 64
_SEE: Final = f"see {PREFIX}openapi.json"
# protobuf's parser raises the built-in ones for some values of the wrong type.
_UNPARSED: Final = (json_format.Error, ArithmeticError, AttributeError, LookupError, TypeError, ValueError)
_STATUSES: Final = (
    (errors.InvalidArgument, 400),
    (errors.NotAllowed, 403),
    (errors.NotFound, 404),
    (errors.AlreadyExists, 409),
    (errors.FailedPrecondition, 409),
    (errors.Overloaded, 429),
    (errors.Unavailable, 503),
)


def request_of(method: MethodDescriptor, body: bytes, idempotency_key: str | None) -> Message:
    """Parse a request. Without a request id in the header or the body, it gets a random one. Raises InvalidArgument."""
    request = message_factory.GetMessageClass(method.input_type)()
    _merge(_object_in(body), request, "")
    if REQUEST_ID in method.input_type.fields_by_name:
        given = {getattr(request, REQUEST_ID) or None, idempotency_key} - {None}
        if len(given) > 1:
            raise _invalid(REQUEST_ID, "differs from the header Idempotency-Key", "send only the header")
        setattr(request, REQUEST_ID, given.pop() if given else secrets.token_hex(16))
    return request


def _object_in(body: bytes) -> dict[str, Any]:
    try:
        fields = json.loads(body, object_pairs_hook=_without_duplicates) if body.strip() else {}
    except ValueError, RecursionError:
        fields = None
    if not isinstance(fields, dict):
        raise errors.InvalidArgument(
            "the request body is not a JSON object in UTF-8, or has a field twice",
            reason="MALFORMED_MESSAGE",
            advice='send an object such as {"userId": "alice"}',
        )
    return fields


def _without_duplicates(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    if len(fields := dict(pairs)) != len(pairs):
        raise ValueError("a field appears twice")
    return fields


def _merge(fields: dict[str, Any], message: Message, place: str) -> None:
    """Parse one field at a time, to name the wrong one. protobuf's own errors quote values, which may be passcodes."""
    seen = set()
    for name, value in fields.items():
        field: Any = next((each for each in message.DESCRIPTOR.fields if name in {each.name, each.json_name}), None)
        if field is None:
            raise _invalid(place + ascii(name)[1:-1][:NAME_SHOWN_MAX], "there is no such field", _SEE)
        slot = field.containing_oneof or field
        path = place + field.name
        if slot in seen:
            raise _invalid(path, "this field or its alternative appears twice", "remove one of them")
        seen.add(slot)
        if field.message_type is not None and value is not None:
            _merge_nested(field, value, message, path)
            continue
        try:
            json_format.ParseDict({name: value}, message)
        except (*_UNPARSED, RecursionError):
            raise _invalid(path, f"must be {_describe_expected_value(field)}", _SEE) from None


def _merge_nested(field: FieldDescriptor, value: Any, message: Message, path: str) -> None:
    """No request of the API has a map or a well-known type, so each nested message is a JSON object."""
    items = value if field.is_repeated else [value]
    inner = getattr(message, field.name)
    if not isinstance(items, list) or not all(isinstance(each, dict) for each in items):
        raise _invalid(path, f"must be {_describe_expected_value(field)}", _SEE)
    for item in items:
        part = inner.add() if field.is_repeated else inner
        part.SetInParent()
        _merge(item, part, f"{path}.")


def _describe_expected_value(field: FieldDescriptor) -> str:
    if field.enum_type is not None:
        one = f"one of {', '.join(each.name for each in field.enum_type.values)}"
    else:
        one = {
            FieldDescriptor.TYPE_MESSAGE: "an object",
            FieldDescriptor.TYPE_STRING: "a string",
            FieldDescriptor.TYPE_BYTES: "a string in Base64",
            FieldDescriptor.TYPE_BOOL: "true or false",
        }.get(field.type, "a whole number within its range")
    return f"a list, each item {one}" if field.is_repeated else one


def _invalid(field: str, problem: str, advice: str) -> errors.InvalidArgument:
    return errors.InvalidArgument(f"{field}: {problem}", field=field, reason="INVALID_FIELD", advice=advice)


def response_to_json(response: Message) -> dict[str, Any]:
    """The response as JSON. Fields with default values are included, so that scripts need not know the defaults."""
    return json_format.MessageToDict(response, always_print_fields_with_no_presence=True)


def status_of(error: errors.WatchwordError) -> int:
    """The HTTP status for an error of the cluster."""
    if error.reason.startswith("API_KEY_") and isinstance(error, errors.NotAllowed):
        return 401
    if error.reason in {"CERTIFICATE_REVOKED", "NO_IDENTITY", "API_ROLE_NEEDED", "CLUSTER_VERSION"}:
        return 503  # a problem of this server, not of the script
    return next((status for kind, status in _STATUSES if isinstance(error, kind)), 500)

"""Parses posted forms, and seals the state of a page into a hidden field or a cookie.

Any web server with the same `state_keys` can open it, so the servers themselves are stateless.
"""

import asyncio
import base64
import hashlib
import hmac
import time
from collections.abc import Callable, Sequence
from urllib.parse import parse_qsl

import msgspec
from python_multipart import create_form_parser
from python_multipart.multipart import Field, File
from starlette.requests import Request

from frontends.sealing import seal, unseal

FIELDS_MAX = 128


class FormError(Exception):
    """The body is not a form: another type, too many fields, or the same field twice."""


async def form_of(request: Request) -> dict[str, str]:
    """The fields of an `application/x-www-form-urlencoded` body. Raises FormError."""
    kind = request.headers.get("content-type", "").partition(";")[0].strip().lower()
    if kind != "application/x-www-form-urlencoded":
        raise FormError("not a form")
    return fields_of(await request.body())


def is_upload(request: Request) -> bool:
    return request.headers.get("content-type", "").lower().startswith("multipart/form-data")


async def read_multipart_fields(request: Request) -> dict[str, bytes]:
    """The fields of a `multipart/form-data` body, which may include files. Raises FormError."""
    if not is_upload(request):
        raise FormError("not an upload")
    return await asyncio.to_thread(_parts_of, request.headers["content-type"], await request.body())


def _parts_of(content_type: str, body: bytes) -> dict[str, bytes]:
    """Files stay in memory, since one of tokens has secrets. The web server has limited the size of the body."""
    parts: dict[str, bytes] = {}

    def add(name: bytes | None, value: bytes) -> None:
        text = (name or b"").decode(errors="replace")
        if text in parts or len(parts) == FIELDS_MAX:
            raise FormError("too many fields, or a field is there twice")
        parts[text] = value

    def on_field(field: Field) -> None:
        add(field.field_name, field.value or b"")

    def on_file(file: File) -> None:
        file.file_object.seek(0)
        add(file.field_name, file.file_object.read())

    headers = {"Content-Type": content_type.encode("latin-1")}
    try:
        parser = create_form_parser(headers, on_field, on_file, config={"MAX_MEMORY_FILE_SIZE": float("inf")})
        parser.write(body)
        parser.finalize()
    except ValueError as error:
        raise FormError("not a form") from error
    return parts


def fields_of(body: bytes) -> dict[str, str]:
    """The fields of a form's body. Raises FormError."""
    try:
        pairs = parse_qsl(body.decode("ascii"), keep_blank_values=True, errors="strict", max_num_fields=FIELDS_MAX)
    except ValueError as error:
        raise FormError("not a form") from error
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise FormError("a field is there twice")
    return fields


class FormSealer:
    """Seals with the first of the keys, and opens with each. `now_s` is the wall clock."""

    def __init__(self, state_keys: Sequence[bytes], now_s: Callable[[], float] = time.time) -> None:
        self._keys = tuple(state_keys)
        self._now_s = now_s

    def seal(self, purpose: str, value: object, seconds: int) -> str:
        """Seal a value as text for a hidden field or a cookie. It expires after `seconds`."""
        text = msgspec.msgpack.encode((int(self._now_s()) + seconds, value))
        return base64.urlsafe_b64encode(seal(self._keys[0], purpose.encode(), text, b"")).decode()

    def open[T](self, purpose: str, sealed: str, kind: type[T]) -> T | None:
        """Return the value, or None if it has expired or was not sealed with these keys for this purpose."""
        try:
            data = base64.b64decode(sealed, altchars=b"-_", validate=True)
        except ValueError:
            return None
        for key in self._keys:
            if (text := unseal(key, purpose.encode(), data, b"")) is not None:
                try:
                    until_s, value = msgspec.msgpack.decode(text, type=tuple[int, kind])  # type: ignore[valid-type]
                except msgspec.DecodeError:  # from a release with another format
                    return None
                return value if self._now_s() < until_s else None
        return None

    def request_id(self, *parts: str) -> str:
        """Derive a request id that is the same at every web server, and reveals nothing about the parts.

        If a browser submits a form twice, the cluster gives both the same answer, and counts one attempt.
        """
        text = msgspec.msgpack.encode(parts)
        key = min(self._keys)  # during a key rotation, servers have the same keys in different orders
        return hmac.new(key, b"watchword web request 1" + text, hashlib.sha256).hexdigest()

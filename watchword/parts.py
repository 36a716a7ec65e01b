"""Sends contents in parts, because a request may have only 64 KiB."""

from hashlib import sha256
from typing import Final

from watchword import errors
from watchword.calls import Calls
from watchword.v1 import site_pb2 as site

PART_BYTES: Final = 48 * 1024
CONTENT_BYTES_MAX: Final = 1 << 20


class PartCalls(Calls):
    """The base of the mixins whose requests name uploaded parts by their digests."""

    async def _upload(self, content: bytes) -> list[bytes]:
        parts = parts_of(content)
        for part in parts:
            request = site.PutPartRequest(request_id=self._request_id(None), data=part)
            await self._call(lambda stubs: stubs.site.PutPart, request)
        return [sha256(part).digest() for part in parts]


def parts_of(content: bytes) -> list[bytes]:
    if len(content) > CONTENT_BYTES_MAX:
        raise errors.InvalidArgument(f"the content has {len(content):,} bytes, and the limit is 1 MiB")
    return [content[start : start + PART_BYTES] for start in range(0, len(content), PART_BYTES)]

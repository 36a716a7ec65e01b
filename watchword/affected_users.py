"""Writes the full lists of a review as CSV, with one row for each user and change."""

import asyncio
import csv
import io
from collections.abc import AsyncIterator, Iterable, Sequence
from datetime import UTC, datetime
from typing import Final

from watchword.spreadsheets import escaped
from watchword.v1.rules_pb2 import AccessChange, AccessReview

COLUMNS: Final = ("application", "user", "change", "kind", "detail", "partial", "unconfirmed", "while_waiting", "after")


async def csv_of(pages: AsyncIterator[AccessReview]) -> AsyncIterator[bytes]:
    """Convert the pages of `Client.list_affected`. A byte-order mark lets Excel detect UTF-8."""
    head = "\ufeff".encode() + _encode_csv([COLUMNS])
    async for page in pages:
        if head:  # only now, so that a refusal comes before the first byte
            yield head + _encode_csv(_cells_of(each) for each in page.changes if each.option)
            head = b""
        for change in page.changes:
            yield await asyncio.to_thread(_format_user_rows, change, page.user_ids)


def members_of(change: AccessChange, user_ids: Sequence[str]) -> list[str]:
    """The users of a page whom one of its changes affects."""
    bits = f"{int.from_bytes(change.members, 'little'):b}"[::-1]
    return [user_ids[position] for position, bit in enumerate(bits) if bit == "1"]


def _format_user_rows(change: AccessChange, user_ids: Sequence[str]) -> bytes:
    application, _, *rest = _cells_of(change)
    return _encode_csv((application, escaped(user_id), *rest) for user_id in members_of(change, user_ids))


def _cells_of(change: AccessChange) -> tuple[str, ...]:
    """Return the cells of a change, in the order of COLUMNS. That of the user is empty."""
    flags = ["yes" if flag else "no" for flag in (change.partial, change.unconfirmed, change.while_waiting)]
    last_day = f"{datetime.fromtimestamp(change.from_ms // 1000 - 1, UTC):%Y-%m-%d}" if change.from_ms else ""
    direction = "gain" if change.gain else "loss"
    detail = change.option or " ".join(change.methods)
    return escaped(change.application or "*"), "", direction, change.kind, detail, *flags, last_day


def _encode_csv(rows: Iterable[Sequence[str]]) -> bytes:
    text = io.StringIO(newline="")
    csv.writer(text).writerows(rows)
    return text.getvalue().encode()

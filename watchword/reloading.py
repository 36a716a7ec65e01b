"""What a server process reloads on SIGHUP, and which of its certificates expire when. Not part of the client's API.

Code that loads a certificate or opens a log registers it here, and `cluster.node.signals` does the rest. The registry
is global because a signal addresses the whole process. An entry lasts as long as its owner, so its functions must not
refer to the owner: `use` receives it as an argument.
"""

import asyncio
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Final
from weakref import WeakKeyDictionary

WARN_FROM: Final = timedelta(days=30)
WARN_EVERY: Final = timedelta(days=1)


@dataclass(slots=True)
class Expiry:
    """When a certificate expires. `name` is the option or file that operators know it by."""

    name: str
    at: datetime
    advice: str
    warned_at: datetime | None = None


_reloads: WeakKeyDictionary[Any, dict[str, tuple[Callable[[], Any], Callable[[Any, Any], object]]]]
_reloads = WeakKeyDictionary()
_expiries: WeakKeyDictionary[Any, Expiry] = WeakKeyDictionary()


def on_reload[Owner, Loaded](
    owner: Owner, name: str, read: Callable[[], Loaded], use: Callable[[Owner, Loaded], object]
) -> None:
    """On each SIGHUP, call `read` in a thread and then `use` in the event loop.

    If `read` raises an error, its message is logged under `name`, and the owner keeps what it has.
    """
    _reloads.setdefault(owner, {})[name] = (read, use)


async def reload_all() -> list[tuple[str, str]]:
    """Reload everything that is registered. Returns the name and the reason of each failure."""
    failures = []
    for owner, entries in list(_reloads.items()):
        for name, (read, use) in list(entries.items()):
            try:
                use(owner, await asyncio.to_thread(read))
            except Exception as error:  # noqa: BLE001 - no file may stop the server, or the other files' reload
                failures.append((name, str(error)))
    return failures


def warn_before_expiry(owner: object, name: str, at: datetime, advice: str) -> None:
    """Record when the certificate that `owner` uses from now on expires."""
    _expiries[owner] = Expiry(name, at, advice)


def due_warnings(now: datetime) -> Iterator[Expiry]:
    """Yield each certificate that expires within 30 days or has expired, once a day."""
    for expiry in list(_expiries.values()):
        if expiry.at - now < WARN_FROM and (expiry.warned_at is None or abs(now - expiry.warned_at) >= WARN_EVERY):
            expiry.warned_at = now
            yield expiry

"""Shell completion of values: users and applications, which come from the cluster, and the names of settings."""

import re
from collections.abc import Awaitable, Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from tools.session import Common, Session
from watchword.errors import WatchwordError

if TYPE_CHECKING:
    from watchword.internal_client import InternalClient

TIMEOUT_S = 1.0
NAMES_MAX = 100
_PLAIN = re.compile(r"\w[\w.@+-]*")


def user_names(context: typer.Context, incomplete: str) -> list[str]:
    async def list_user_names(client: InternalClient) -> list[str]:
        return [each.user_id for each in (await client.list_users(prefix=incomplete, page_size=NAMES_MAX)).users]

    return _from_cluster(context, list_user_names)


def application_names(context: typer.Context, incomplete: str) -> list[str]:
    names = _from_cluster(context, lambda client: client.list_applications())
    return sorted(name for name in names if name.startswith(incomplete))


def _from_cluster(context: typer.Context, ask: Callable[[InternalClient], Awaitable[Iterable[str]]]) -> list[str]:
    """Return the names that `ask` finds, or none if the cluster does not answer at once."""
    import asyncio

    profiles = (each.params.get("profile") for each in _with_parents(context))
    session = Session(Common(next((Path(each) for each in profiles if each), None), as_json=True))

    async def ask_cluster() -> Iterable[str]:
        async with session.client(timeout_s=TIMEOUT_S) as client:
            return await ask(client)

    with suppress(WatchwordError):
        # Users' names are other people's text, and shells insert a completion without quoting it.
        return [name for name in asyncio.run(ask_cluster()) if _PLAIN.fullmatch(name)]
    return []


def setting_names(incomplete: str) -> list[str]:
    from cluster.state.settings.declarations import OFFERED

    return [name for name in sorted(OFFERED) if name.startswith(incomplete)]


def _with_parents(context: Any) -> Iterator[Any]:
    while context is not None:
        yield context
        context = context.parent

"""The part of a token import that disables the stored tokens which the file marks as revoked, lost or disabled."""

from collections.abc import Iterable, Iterator
from functools import partial
from typing import Final, Protocol

from connectors.imports.batching import call_for_each, with_retries
from connectors.imports.errors import Problem
from connectors.imports.plan import UNCHANGED, Plan, Report
from connectors.imports.tokens.checks import limit_errors
from connectors.imports.tokens.model import FoundToken
from connectors.messages import worded
from connectors.pace import Status
from watchword.errors import NotAllowed
from watchword.token_calls import StoredToken
from watchword.v1.administration_pb2 import TOKEN_STATE_DISABLED

DISABLED: Final = "disabled"
DISABLES: Final = worded("the file marks these tokens as no longer valid, so this import disables them")
STAYS_ACTIVE: Final = worded(
    "the file marks these tokens as no longer valid, but they stay active, because staff have enabled them since an "
    "import disabled them"
)


class DisablingCalls(Status, Protocol):
    async def disable_token(self, token_id: str, *, is_import: bool, request_id: str) -> None: ...


def list_lookups(tokens: Iterable[FoundToken]) -> Iterator[FoundToken]:
    """Yield what finds each token in the cluster: its secret with its serial number, and with its user.

    The token may have another user by now, or may have been imported without its serial number.
    """
    for token in tokens:
        by_serial = FoundToken(token.line, token.secret, serial=token.serial)
        by_user = FoundToken(token.line, token.secret, token.user)
        yield from (lookup for lookup in (by_serial, by_user) if not any(limit_errors(lookup)))


class RevokedRows:
    """Plans and makes these changes. `lines` are the rows whose tokens are in the cluster."""

    def __init__(self, plan: Plan, report: Report) -> None:
        self.lines: set[int] = set()
        self._plan = plan
        self._report = report
        self._seen_ids: set[str] = set()
        self._to_disable: list[tuple[int, str]] = []

    def add(self, line: int, stored: StoredToken) -> bool:
        """Add a row's stored token to the plan. Returns whether the import is going to disable it."""
        assert stored.settings is not None, "the token is in the cluster"
        self.lines.add(line)
        if stored.token_id in self._seen_ids:
            return False
        self._seen_ids.add(stored.token_id)
        is_disabled = stored.settings.state == TOKEN_STATE_DISABLED
        if is_disabled or stored.was_disabled_by_import:
            self._plan.counts[UNCHANGED] += 1
            if not is_disabled:
                self._plan.warn(line, STAYS_ACTIVE)
            return False
        self._plan.counts[DISABLED] += 1
        self._plan.warn(line, DISABLES)
        self._to_disable.append((line, stored.token_id))
        return True

    async def disable(self, cluster: DisablingCalls, run: str) -> set[int]:
        """Disable the tokens, and return the lines for which that failed. `run` makes the request ids unique."""

        async def disable_one(entry: tuple[int, str]) -> NotAllowed | None:
            _, token_id = entry
            try:
                await with_retries(
                    partial(cluster.disable_token, token_id, is_import=True, request_id=f"{run}.{token_id}")
                )
            except NotAllowed as error:  # such as the token of a staff member, in the console
                return error
            return None

        failed = set()
        async for (line, _), error in call_for_each(cluster, self._to_disable, disable_one):
            if error is not None:
                self._report(Problem(line, worded("the cluster refuses it: %(error)s", error=error)))
                failed.add(line)
        return failed

"""Finds new users who are reached where another one is already: mostly one person, whose name a program has changed."""

from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final, Protocol

from connectors.imports.pace import Pace, Status, with_retries
from connectors.imports.people.duplicate_rows import where_reached
from connectors.imports.people.reading import PersonRow
from connectors.imports.problem_list import DOUBTFUL_LINES_MAX, LineList
from watchword.v1.administration_pb2 import ListUsersResponse

SECOND_USER: Final = (
    "these would be added, but a user with another name has their number or address; is it the same person?"
)
NEW_MAX: Final = 10_000  # numbers and addresses; a file with more is a first import
USERS_MIN: Final = 10_000  # are compared, and in a large import twice as many as it has rows
PAGE_SIZE: Final = 200  # sign-ins wait while a node makes a page


class Users(Status, Protocol):
    async def list_users(self, *, page_size: int, page_token: str) -> ListUsersResponse: ...


class SecondUsers:
    """Call `add` for each row that would add a user."""

    def __init__(self, monotonic: Callable[[], float], sleep: Callable[[float], Awaitable[None]]) -> None:
        self._monotonic = monotonic
        self._sleep = sleep
        self._lines: dict[str, int] = {}

    def add(self, row: PersonRow) -> None:
        if len(self._lines) < NEW_MAX:
            self._lines |= dict.fromkeys(where_reached(row.change.person), row.line)

    async def doubts(self, cluster: Users, rows: int) -> list[str]:
        """`rows`: of the file. Raises WatchwordError."""
        found: set[int] = set()
        token, pace = "", Pace(cluster, self._monotonic, self._sleep)
        for _ in range(0, max(USERS_MIN, 2 * rows) if self._lines else 0, PAGE_SIZE):
            begun_s = self._monotonic()
            page = await with_retries(partial(cluster.list_users, page_size=PAGE_SIZE, page_token=token), self._sleep)
            found.update(
                self._lines[each] for user in page.users for each in where_reached(user.person) if each in self._lines
            )
            if not (token := page.next_page_token):
                break
            await pace.pause(begun_s)
        lines = LineList(DOUBTFUL_LINES_MAX)
        for line in sorted(found):
            lines.add(line, SECOND_USER)
        return lines.texts()

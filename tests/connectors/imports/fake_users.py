"""A fake cluster to import users into."""

from collections.abc import Sequence

from watchword.errors import FailedPrecondition, Unavailable, WatchwordError
from watchword.people_calls import PlannedChange
from watchword.v1.administration_pb2 import ListUsersResponse, User
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.people_pb2 import HeldLease, Person, PersonChange


class Cluster:
    """A cluster that answers `calls_max` calls. It refuses the user "refused" and, while `full`, "welcomed"."""

    def __init__(self, calls_max: int = 1_000_000) -> None:
        self.calls: dict[str, Sequence[str]] = {}
        self.calls_max = calls_max
        self.unanswered: list[str] = []
        self.checked = 0
        self.full = 0  # for how many calls the outbox stays full

    async def get_status(self) -> GetStatusResponse:
        return GetStatusResponse()

    async def list_users(self, *, page_size: int, page_token: str) -> ListUsersResponse:
        """It has 250 users, each with an address."""
        first = int(page_token or 0)
        users = [
            User(user_id=f"ö{n}", person=Person(mail=f"u{n}@x.test")) for n in range(250)[first : first + page_size]
        ]
        return ListUsersResponse(users=users, next_page_token=str(first + page_size) * (first + page_size < 250))

    async def plan_people(
        self, changes: Sequence[PersonChange], *, lease: HeldLease | None, is_import: bool, revive: bool
    ) -> list[PlannedChange]:
        assert is_import
        assert not revive
        self.checked += len(changes)
        return [PlannedChange(self._refusal(change.user_id), "added") for change in changes]

    async def put_people(
        self,
        changes: Sequence[PersonChange],
        *,
        lease: HeldLease | None,
        request_id: str,
        approves_disconnects: bool = False,
        is_import: bool,
        revive: bool,
    ) -> list[WatchwordError | None]:
        assert not revive
        if len(self.calls) == self.calls_max:
            self.unanswered.append(request_id)
            raise Unavailable("no quorum")
        assert request_id not in self.calls
        assert sum(change.ByteSize() for change in changes) < 60_000
        self.calls[request_id] = [change.user_id for change in changes]
        self.full -= 1
        return [self._refusal(change.user_id) for change in changes]

    def _refusal(self, user: str) -> WatchwordError | None:
        if user == "welcomed" and self.full > 0:
            return FailedPrecondition("as much mail waits as may", reason="LIMIT_REACHED")
        return FailedPrecondition("no") if user == "refused" else None

    @property
    def users(self) -> list[str]:
        return [user for users in self.calls.values() for user in users]

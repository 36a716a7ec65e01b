"""The problem of users whose codes and PINs have a long lock. It is pure."""

from collections.abc import Generator

from cluster.services.problems.unmatched import list_names
from cluster.state.apply import State
from cluster.state.sign_in.long_locks import streaks_of
from cluster.state.sign_in.records import STREAKS, WAS_LOCKED
from cluster.state.users.records import USERS
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem


def problems(state: State, now_ms: int) -> Generator[None, None, list[SiteProblem]]:
    """A stranger can lock all users, so they are counted in slices."""
    locked = []
    for key in state.find(STREAKS, WAS_LOCKED):
        user = state.read(USERS, key)
        if user and user.enabled and any(each.is_locked(now_ms) for each in streaks_of(state, key).values()):
            locked.append(key)
        yield
    text = (
        f"users have long locks after many wrong codes or PINs in a row ({list_names(locked)}): see who is guessing"
        " with `watchword user show USER`, and then run `watchword user unlock USER`; to end all of them, run"
        " `watchword settings set long_locks off`, and then set it to `on` again"
    )
    return [warning("long_locks", text, count=len(locked))] if locked else []

"""The problem of a program that has nearly as many users as it may have. It is pure."""

from collections.abc import Iterator
from typing import Final

from cluster.state.apply import State
from cluster.state.owned.records import OWNERS
from cluster.state.users.owned_users import count_users_of
from watchword.problems import warning
from watchword.v1.problems_pb2 import SiteProblem

WARNING_PERCENT: Final = 90


def find_problems(state: State) -> Iterator[SiteProblem]:
    for key in state.keys(OWNERS):
        name = key.decode()
        owner = state.read(OWNERS, key)
        users = count_users_of(state, name)
        if owner is not None and 100 * users >= WARNING_PERCENT * owner.users_max:
            text = (
                f"{name} has {users:,} of at most {owner.users_max:,} users, and sign-ups fail at the limit:"
                " raise its users_max with `watchword site edit`"
            )
            yield warning("users_max_near", text, subject=name)

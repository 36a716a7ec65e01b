"""The next release, for tests of clusters with nodes of two releases. It has one command more, `Greet`."""

from cluster.state.core.commands import VERSION, Command, allow
from cluster.state.core.context import Context
from cluster.state.core.records import Role
from cluster.state.core.results import Result
from cluster.state.core.store import Transaction
from cluster.state.handlers import CURRENT
from cluster.state.users.accounts import add_user
from cluster.state.users.commands import AddUser


class Greet(Command, frozen=True):
    """Adds a user with a command that the present version does not know."""

    KIND = 65_535  # the highest extended kind
    SINCE = VERSION + 1
    ACCESS = allow(Role.OPERATOR)
    user_id: str


def greet(transaction: Transaction, command: Greet, context: Context) -> Result:
    return add_user(transaction, AddUser(command.user_id), context)


NEXT = CURRENT.with_next_version(Greet, greet)

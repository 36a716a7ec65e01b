"""Keeps the other names under which users sign in, such as `jdoe` for `john.doe@corp.example`.

They only let a sign-in go first during overload. They never identify a user, so a wrong or outdated one grants nothing.
"""

from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.names import is_user_id
from cluster.state.core.results import RESULT_OK, Code, Refused, Result
from cluster.state.core.store import Transaction
from cluster.state.sign_in.commands import RecordLogonNames
from cluster.state.sign_in.records import LOGON_NAMES, LOGON_NAMES_KEPT, REPORTED_NAMES_MAX
from cluster.state.users.records import USERS


@handles(RecordLogonNames)
def record_logon_names(transaction: Transaction, command: RecordLogonNames, _context: Context) -> Result:
    if len(command.names) > REPORTED_NAMES_MAX or not all(is_user_id(name.encode()) for _, name in command.names):
        raise Refused(Code.INVALID_ARGUMENT, "names")
    for user_id, name in command.names:
        key = user_id.encode()
        known = transaction.read(LOGON_NAMES, key) or ()
        if name not in known and transaction.read_packed(USERS, key) is not None:
            transaction.write(LOGON_NAMES, key, (*known, name)[-LOGON_NAMES_KEPT:])
    return RESULT_OK

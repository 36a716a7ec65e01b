"""Translates the field names of the gRPC interface into those of the command line: `user_id` is `USER` here."""

import re
import shlex
from typing import Final

from cluster.state.users.fields import TYPED_FIELDS
from watchword.errors import WatchwordError

WORDS: Final = {
    "algorithm": "--algorithm",
    "application": "--application",
    "by_request_id": "--request-id",
    "client": "--client",
    "client_address": "--address",
    "code": "CODE",
    "counter": "--counter",
    "csr": "--csr",
    "digits": "--digits",
    "epoch": "--epoch",
    "first_code": "CODE1",
    "hosts": "--host",
    "kinds": "--kind",
    "limit": "--limit",
    "name": "NAME",
    "node": "ID",
    "page_size": "--limit",
    "page_token": "--page",
    "passcode": "PASSCODE",
    "peer_address": "--peer-address",
    "period": "--period",
    "pin": "the PIN",
    "prefix": "--prefix",
    "pseudonym": "--pseudonym",
    "reason": "--reason",
    "request_id": "--request-id",
    "roles": "--role",
    "second_code": "CODE2",
    "seconds": "--for",
    "secret": "--secret",
    "since_ms": "--since",
    "state": "--state",
    "subject": "--subject",
    "token_id": "TOKEN_ID",
    "until_ms": "--until",
    "user_id": "USER",
    **{f"person.{name}": f"--{name.replace('_', '-')}" for name in (*TYPED_FIELDS, "method")},
}


def bare_name(user: str) -> str:
    """Strip the domain prefix or suffix from a user name."""
    return user.rpartition("\\")[2].partition("@")[0] or user


def name_user(error: WatchwordError, user: str) -> None:
    """Put the user's name into an error. Nodes leave it out, since their clients write errors to logs."""
    match error.reason:
        case "NO_SUCH_USER":
            error.message = f"there is no user {user}"
            error.advice = f"look for it with: watchword user list --search {shlex.quote(bare_name(user))}"
        case "USER_EXISTS":
            error.message = f"there is already a user {user}"
        case _:
            error.message = f"{user}: {error.message}"


def use_command_line_name(field: str, text: str) -> str:
    """Replace the field's name at the beginning of a message, or after "correct", with the command line's name."""
    word = WORDS.get(field)
    if word is None:
        return text
    return re.sub(rf"^(correct )?{re.escape(field)}(?=[: ]|$)", lambda match: (match[1] or "") + word, text)

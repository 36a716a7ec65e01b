"""A token for --json, and as a row of a table."""

from typing import TYPE_CHECKING, Any

from tools.times import moment

if TYPE_CHECKING:
    from watchword.v1 import administration_pb2 as administration

COLUMNS = (
    "TOKEN",
    "TYPE",
    "STATE",
    "ALGORITHM",
    "DIGITS",
    "PERIOD",
    "COUNTER",
    "DRIFT",
    "LAST USED",
    "CREATED",
    "SERIAL",
    "USER",
    "NAME",
)
CORE = ("TOKEN", "TYPE", "STATE", "LAST USED", "SERIAL")
ADDED = {
    None: "in an earlier release",
    "operator": "by an operator",
    "link": "with a setup link",
    "two_proofs": "with two proofs",
    "one_proof": "with a single proof",
    "helpdesk": "by the helpdesk",
    "self_enrolled": "after only a password",
}


def token_document(token: administration.Token) -> dict[str, Any]:
    """A token for --json; times are milliseconds since 1970, or null."""
    from watchword.client import name_of
    from watchword.v1 import administration_pb2 as administration
    from watchword.v1.accounts_pb2 import AddedBy

    is_totp = token.type == administration.TOKEN_TYPE_TOTP
    has_codes = token.type in {administration.TOKEN_TYPE_TOTP, administration.TOKEN_TYPE_HOTP}
    return {
        "token_id": token.token_id,
        "type": name_of(administration.TokenType, token.type, "TOKEN_TYPE_").lower(),
        "state": name_of(administration.TokenState, token.state, "TOKEN_STATE_").lower(),
        "algorithm": name_of(administration.Algorithm, token.algorithm, "ALGORITHM_") or "SHA1",
        "digits": token.digits if has_codes else None,
        "period": token.period if is_totp else None,
        "counter": token.counter if has_codes and not is_totp else None,
        "drift_steps": token.drift_steps if is_totp else None,
        "last_used_ms": token.last_used_ms or None,
        "created_ms": token.created_ms,
        "serial": token.serial or None,
        "user_id": token.user_id or None,
        "name": token.name or None,
        "app": {"push": token.app.push, "seen_ms": token.app.seen_ms} if token.HasField("app") else None,
        "added_by": name_of(AddedBy, token.added_by, "ADDED_BY_").lower() or None,
        "approved": token.approved,
        "linked": token.linked,
        "hardware": is_hardware(token),
    }


def is_hardware(token: administration.Token) -> bool | None:
    """Whether it is a hardware token; None if that is unknown."""
    return None if token.serial and not token.HasField("hardware") else token.hardware


def token_row(token: administration.Token) -> tuple[str, ...]:
    document = token_document(token)
    del document["added_by"], document["approved"], document["linked"], document["hardware"]
    document["last_used_ms"] = moment(token.last_used_ms)
    document["created_ms"] = moment(token.created_ms)
    if (app := document.pop("app")) is not None:
        document["type"] = "app" if app["push"] else "app without push"
    return tuple("" if value is None else str(value) for value in document.values())


def description(token: administration.Token) -> str:
    """One line by which the user can recognize the device."""
    document = token_document(token)
    kind = " ".join(filter(None, ("app" if document["app"] else document["type"], token.serial, token.name)))
    return f"{token.token_id} ({kind}), added {moment(token.created_ms)} {ADDED.get(document['added_by'], '')}"

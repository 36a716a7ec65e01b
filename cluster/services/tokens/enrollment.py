"""Enrolls an authenticator: builds the command for an AddToken request, and the provisioning URI for its response."""

from itertools import takewhile
from typing import Final

from msgspec.structs import asdict

from cluster.services import limits
from cluster.services.core import fields
from cluster.services.errors import invalid
from cluster.state.core.context import Reads
from cluster.state.tokens.commands import (
    AddToken,
    AddUsedToken,
    ImportClassifiedToken,
    ImportToken,
    PutClassifiedToken,
    PutToken,
    ReviveToken,
    is_from_import,
)
from cluster.state.tokens.records import TOKENS, Token, TokenType
from cluster.state.users.records import USERS
from factors.otp import DIGITS, Algorithm
from factors.secret import hotp_uri, totp_uri
from watchword.names import with_token_mark
from watchword.v1 import administration_pb2

# The contract's numbers are those of the state.
_ALGORITHMS: Final = {
    administration_pb2.ALGORITHM_UNSPECIFIED: Algorithm.SHA1,
    administration_pb2.ALGORITHM_SHA1: Algorithm.SHA1,
    administration_pb2.ALGORITHM_SHA256: Algorithm.SHA256,
    administration_pb2.ALGORITHM_SHA512: Algorithm.SHA512,
}
_TYPES: Final = {
    administration_pb2.TOKEN_TYPE_TOTP: TokenType.TOTP,
    administration_pb2.TOKEN_TYPE_HOTP: TokenType.HOTP,
}


def add_token_command(request: administration_pb2.AddTokenRequest, owned_id: str = "") -> AddToken:
    """The command, with defaults for what the request leaves out. Raises CallError (INVALID_ARGUMENT)."""
    kind = _TYPES.get(request.type)
    if kind is None:
        raise invalid("type", "must be TOKEN_TYPE_TOTP or TOKEN_TYPE_HOTP")
    algorithm = _ALGORITHMS.get(request.algorithm)
    if algorithm is None:
        raise invalid("algorithm", "must be ALGORITHM_SHA1, ALGORITHM_SHA256 or ALGORITHM_SHA512")
    digits = request.digits or limits.DIGITS_DEFAULT
    if digits not in DIGITS:
        raise invalid("digits", "must be 6 or 8")
    command = AddToken(
        user_id=owned_id or (fields.user_id(request.user_id) if request.user_id or not request.serial else ""),
        type=kind,
        algorithm=algorithm,
        digits=digits,
        period_s=_period_s(request, kind),
        counter=_counter(request, kind),
        pending=request.pending,
        secret=_secret(request),
    )
    if request.HasField("last_step"):
        if kind is not TokenType.TOTP:
            raise invalid("last_step", "is only for TOTP")
        command = AddUsedToken(**asdict(command), last_step=request.last_step, drift_steps=request.drift_steps)
    elif request.drift_steps and kind is TokenType.TOTP:
        command = AddUsedToken(**asdict(command), drift_steps=request.drift_steps)
    return PutToken(**asdict(command), serial=fields.serial_number(request.serial)) if request.serial else command


def put_token_command(request: administration_pb2.AddTokenRequest) -> PutToken:
    """The command for a token that has a secret and perhaps a serial number. Raises CallError (INVALID_ARGUMENT)."""
    if not request.secret:
        raise invalid("secret", "must not be empty")
    command = add_token_command(request)
    return command if isinstance(command, PutToken) else PutToken(**asdict(command))


def with_kind_and_revival(command: AddToken, request: administration_pb2.AddTokenRequest) -> AddToken:
    """Return the command that also carries `hardware` and `revive`. Raises CallError (INVALID_ARGUMENT)."""
    if request.hardware and not request.serial:
        raise invalid("hardware", "needs a serial number")
    hardware = request.hardware if request.serial and request.HasField("hardware") else None
    if hardware is None and not request.revive:
        return command
    if isinstance(command, PutToken):
        kind = ImportClassifiedToken if isinstance(command, ImportToken) else PutClassifiedToken
        return kind(**asdict(command), hardware=hardware, revives=request.revive, is_import=is_from_import(command))
    return ReviveToken(**asdict(command))


def _secret(request: administration_pb2.AddTokenRequest) -> bytes:
    """The secret of the request; empty if the cluster is to generate one."""
    if not request.HasField("secret"):
        return b""
    if not limits.SECRET_BYTES_MIN <= len(request.secret) <= limits.SECRET_BYTES_MAX:
        raise invalid("secret", f"must be {limits.SECRET_BYTES_MIN} to {limits.SECRET_BYTES_MAX} bytes")
    return request.secret


def _period_s(request: administration_pb2.AddTokenRequest, kind: TokenType) -> int:
    if kind is TokenType.TOTP:
        period_s = request.period or limits.PERIOD_S_DEFAULT
        return fields.check_range("period", period_s, limits.PERIOD_S_MIN, limits.PERIOD_S_MAX)
    if request.period:
        raise invalid("period", "is only for TOTP")
    return 0


def _counter(request: administration_pb2.AddTokenRequest, kind: TokenType) -> int:
    if kind is TokenType.HOTP:
        return fields.check_range("counter", request.counter, 0, limits.COUNTER_MAX)
    if request.HasField("counter"):
        raise invalid("counter", "is only for HOTP")
    return 0


def label_of(request: administration_pb2.AddTokenRequest) -> str:
    """The account's name that the request asks for, if any. Raises CallError (INVALID_ARGUMENT)."""
    return fields.shown_text("label", request.label, limits.USER_ID_BYTES_MAX)


def account_label(reads: Reads, token_id: str, token: Token, name: str = "") -> str:
    """Return the account's name in an authenticator app. Some apps overwrite an entry that has the same label.

    So a user's further authenticators get the beginning of their token ID. A number could repeat after a deletion.
    """
    name = name or token.user_id
    user = reads.read(USERS, token.user_id.encode())
    for earlier_id in takewhile(lambda other_id: other_id != token_id, user.token_ids if user else ()):
        earlier = reads.read(TOKENS, earlier_id.encode())
        if earlier is not None and earlier.type.has_codes and not earlier.serial:
            return with_token_mark(name, token_id)
    return name


def provisioning_uri(command: AddToken, token: Token, account: str, issuer: str) -> str:
    """Return the provisioning URI, with the stored token's secret and the command's parameters.

    This gives a retry the same response as the first request, although the retry generated another secret and the
    token's counter may have advanced.
    """
    if command.type is TokenType.TOTP:
        return totp_uri(token.otp, period_s=command.period_s, account=account, issuer=issuer)
    return hotp_uri(token.otp, counter=command.counter, account=account, issuer=issuer)

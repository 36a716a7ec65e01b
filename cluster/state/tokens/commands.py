"""The commands of tokens, with the roles that may propose them."""

from enum import IntEnum
from typing import Final

from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Role
from cluster.state.tokens.records import TokenType
from factors.otp import SECRET_BYTES, STEP_NONE, Algorithm

TOKEN_ID_RANDOM_BYTES: Final = 10


class AddToken(Command, frozen=True):
    """Enrolls a token. If `secret` is empty, the secret is generated too.

    `generated` is add_token_random_bytes() random bytes.
    """

    KIND = 20
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.FACTORS, owned=True)
    user_id: str
    type: TokenType
    algorithm: Algorithm = Algorithm.SHA1
    digits: int = 6
    period_s: int = 30  # 0 for HOTP
    counter: int = 0  # HOTP only
    pending: bool = False
    secret: bytes = b""


class AddUsedToken(AddToken, frozen=True):
    """Enrolls a TOTP token that was used in another cluster. Codes that were accepted there are not accepted here."""

    KIND = 26
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.FACTORS, owned=True)
    last_step: int = STEP_NONE
    drift_steps: int = 0


class ReviveToken(AddUsedToken, frozen=True):
    """Enrolls a token of any type even if its secret was revoked: see `revoked_secrets`."""

    KIND = 128
    SINCE = 15
    ACCESS = AddToken.ACCESS


class ConfirmToken(Command, frozen=True):
    KIND = 21
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS)
    token_id: str
    code: str


class ResyncToken(Command, frozen=True):
    KIND = 22
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS, owned=True
    )
    COST = 1_000
    token_id: str
    first_code: str
    second_code: str


class EnableToken(Command, frozen=True):
    KIND = 23
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS, owned=True
    )
    token_id: str


class DisableToken(Command, frozen=True):
    KIND = 24
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS, owned=True
    )
    token_id: str


class DisableImportedToken(DisableToken, frozen=True):
    """Disables a token that a file marks as revoked, unless staff have enabled it since an import did so."""

    KIND = 134
    SINCE = 16
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS, owned=True)


class DeleteToken(Command, frozen=True):
    """Deletes a token. With the setting `keep_deleted_tokens`, it can be restored: see `restorable_tokens`."""

    KIND = 25
    ACCESS = allow(
        Role.OPERATOR,
        Role.HELPDESK,
        Role.OWNER,
        console=True,
        passkey=Passkey.NEVER,
        key=True,
        effect=Effect.FACTORS,
        owned=True,
    )
    token_id: str


class EraseToken(DeleteToken, frozen=True):
    """Deletes a token for good. It may be one that was deleted before, and could still be restored."""

    KIND = 1640
    SINCE = 14
    ACCESS = DeleteToken.ACCESS


class RestoreToken(Command, frozen=True):
    """Undoes the deletion that the operator was shown, and no later one of the same token.

    Without `is_chosen_by_id`, it refuses the tokens of staff, and of users who have enrolled again.
    """

    KIND = 1641
    SINCE = 14
    ACCESS = allow(Role.OPERATOR, effect=Effect.FACTORS, owned=True)
    token_id: str
    deleted_ms: int
    is_chosen_by_id: bool = False


def add_token_random_bytes(algorithm: Algorithm) -> int:
    """The length of `generated` for AddToken: the token's id, then its secret."""
    return TOKEN_ID_RANDOM_BYTES + SECRET_BYTES[algorithm]


class DeletePasskeys(Command, frozen=True):
    """Deletes a batch of passkeys of any users, before passkey_domain changes."""

    KIND = 98
    SINCE = 6
    ACCESS = allow(Role.OPERATOR)
    COST = 800


class PutToken(AddUsedToken, frozen=True):
    """Adds a token that has a serial number, a user, or both.

    If the token is there already, the command adds what is missing: its serial number or its user.
    """

    KIND = 120
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.FACTORS, owned=True)
    serial: str = ""


class ImportToken(PutToken, frozen=True):
    """PutToken for the console. Its sender knows the token's secret, which outlasts the session."""

    KIND = 781
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.FACTORS)


class AddNumberedToken(PutToken, frozen=True):
    """PutToken for a single token that is not part of an import, so that its user is told."""

    KIND = 1460
    SINCE = 12
    ACCESS = PutToken.ACCESS


class PutClassifiedToken(PutToken, frozen=True):
    """PutToken that says whether the token is hardware, or `revives` a revoked secret.

    Without `is_import`, it is an AddNumberedToken in other respects.
    """

    KIND = 129
    SINCE = 15
    ACCESS = PutToken.ACCESS
    hardware: bool | None = None
    revives: bool = False
    is_import: bool = True


class ImportClassifiedToken(PutClassifiedToken, frozen=True):
    """The same for the console, which can't revive a secret."""

    KIND = 133
    SINCE = 15
    ACCESS = ImportToken.ACCESS


def is_from_import(command: PutToken) -> bool:
    if isinstance(command, PutClassifiedToken):
        return command.is_import
    return not isinstance(command, AddNumberedToken)


class AssignToken(Command, frozen=True):
    """Gives an unassigned token to a user."""

    KIND = 121
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS)
    serial: str
    user_id: str


class UnassignToken(Command, frozen=True):
    """Unassigns a token from its user."""

    KIND = 122
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS)
    serial: str


class ReportLost(Command, frozen=True):
    """Deletes the user's devices, recovery codes and bypass, and bars the user's numbers.

    Hardware tokens stay, and tokens of unknown kind are disabled. What `kept` names is left alone: token ids, fields
    of PHONES, and former numbers that are still in effect.
    """

    KIND = 204
    SINCE = 7
    ACCESS = allow(
        Role.OPERATOR,
        Role.HELPDESK,
        Role.OWNER,
        console=True,
        passkey=Passkey.NEVER,
        key=True,
        effect=Effect.FACTORS,
        owned=True,
    )
    user_id: str
    kept: tuple[str, ...] = ()


class ReleasePhones(Command, frozen=True):
    """Lets the user's barred numbers get calls and text messages again."""

    KIND = 205
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.FACTORS)
    user_id: str


class ReleaseChosenPhones(ReleasePhones, frozen=True):
    """As ReleasePhones, for these numbers only."""

    KIND = 130
    SINCE = 15
    ACCESS = ReleasePhones.ACCESS
    phones: tuple[str, ...] = ()


class LinkPasskey(Command, frozen=True):
    """Links a passkey to its user's directory account, for a user who has no password to type."""

    KIND = 942
    SINCE = 9
    ACCESS = allow(Role.OPERATOR, effect=Effect.FACTORS)
    token_id: str


class OfflineKey(IntEnum):
    """What a PC does with its copy of a passkey's public key. A higher value is stricter."""

    STORE = 1  # also renews it
    KEEP = 2  # without renewing it
    DELETE = 3


class CheckOfflineKey(Command, frozen=True):
    """Decides a PC's refill, or without `refill` its first copy. `is_offered`: the application has `offline`."""

    KIND = 1164
    SINCE = 10
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    ANSWER = answers.integer_of(OfflineKey)
    COST = 3
    token_id: str
    refill: bytes = b""
    is_offered: bool = False
    application: str = ""
    address: str = ""

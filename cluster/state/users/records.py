"""The records and tables of users. The rules in `core.records` apply."""

from collections.abc import Iterable, Mapping
from enum import IntEnum, StrEnum
from functools import lru_cache
from typing import Any, Final
from unicodedata import combining, normalize

from msgspec.structs import astuple, replace

from cluster.state.app.records import AppDevice
from cluster.state.core import owned_names
from cluster.state.core.fates import Fate, Kind, Listed, Restore, Unlisted
from cluster.state.core.records import Record
from cluster.state.core.results import Code, Refused
from cluster.state.core.spellings import split_name
from cluster.state.core.store import KEPT, RESTORED, Table, Transaction
from cluster.state.tokens.records import Token
from cluster.state.users.fields import Method as Method  # noqa: PLC0414 - exported with the records that hold it

_TOKEN_FIELDS_OF_VERSION_13: Final = Token.__struct_fields__.index("claimed")
_TOKEN_FIELDS_OF_VERSION_14: Final = Token.__struct_fields__.index("hardware")
SOURCE_ID_CHARACTERS_MAX: Final = 128
PHONE_DELAY_MS: Final = 24 * 3600 * 1000
BARRED_MAX: Final = 16  # the latest numbers of a user
BLOCK_SECONDS_MIN: Final = 60
BLOCK_SECONDS_MAX: Final = 3650 * 24 * 3600
ACCOUNT_CHARACTERS_MAX: Final = 128
ACCOUNTS_OF_NAME_MAX: Final = 4  # in one directory; the IDs of further ones are not reported
ACCOUNTS_REPORTED_MAX: Final = 100  # in one command
DELETED_USERS_MAX: Final = 1_000_000  # further deletions are final
RESTORABLE_TOKENS_MAX: Final = 200_000  # likewise


class User(Record, frozen=True):
    enabled: bool
    created_ms: int
    token_ids: tuple[str, ...] = ()  # in the order of enrollment
    had_token: bool = False  # once had a token in use (known since command version 6), or a phone (since version 7)
    handle: bytes = b""  # the WebAuthn user handle, which stays the same when the name changes
    returned: bool = False  # had enrolled before a deletion, and was added again: see `former_users`
    disabled_by_import: bool = False  # an import was the last to disable the user: see `revoked_users`


class UserDetails(Record, frozen=True):
    """A user's details. The table's key is the user id, and a user without details has no record.

    The fields that can be set are declared in `fields`. `source` is the lease of the connector that manages the user,
    or empty. `overrides` are the fields, sorted by name, that an operator has changed and that the connector leaves
    alone.
    """

    phone: str = ""  # E.164, an extension after "x"
    backup_phone: str = ""
    mail: str = ""
    language: str = ""
    method: Method = Method.UNSPECIFIED
    pin_mode: bool = False
    group: str = ""
    notify: bool = False
    source: str = ""
    source_id: str = ""
    overrides: tuple[str, ...] = ()
    left_ms: int = 0  # when the user disappeared from the source; 0 while the user is in it
    allowed: tuple[Method, ...] = ()  # the methods besides `method`, sorted
    # After the source changes the phone numbers, calls and text messages go to the previous ones for PHONE_DELAY_MS.
    phones_before: tuple[str, ...] = ()
    phones_changed_ms: int = 0
    further_groups: str = ""  # names, with "; " between them
    barred: tuple[str, ...] = ()  # the numbers of lost phones, without extensions, until the helpdesk releases them
    display_name: str = ""  # only shown and searched: it never identifies a user
    added_groups: tuple[str, ...] = ()  # see `local_groups`
    given_name: str = ""
    family_name: str = ""
    awaits_source: bool = False  # restored, and not yet found in the source again
    # Numbers that the source has removed without a replacement. They get nothing, but may return without a delay.
    phones_removed: tuple[str, ...] = ()
    phones_removed_ms: int = 0

    @property
    def other_groups(self) -> str:
        """All local groups besides `group`, in the form of `further_groups`."""
        if not self.added_groups:
            return self.further_groups
        return "; ".join(filter(None, (self.further_groups, *self.added_groups)))

    @property
    def groups(self) -> tuple[str, ...]:
        """The names of all local groups. `group` may list several, or be a single name that contains a semicolon."""
        return _group_names(self.group, self.other_groups)

    @property
    def methods(self) -> frozenset[Method]:
        """The methods that the user may use. Token codes are always included; passkeys need no permission."""
        return frozenset((self.method, *self.allowed)) - {Method.UNSPECIFIED, Method.PASSKEY} | {Method.OATH_TOKEN}

    def phones_at(self, now_ms: int) -> tuple[str, ...]:
        """Return the numbers that are in effect for calls and text messages. A directory's change is delayed.

        Some directories let users change their own number. Without the delay, a stolen password would be enough to
        redirect the second factor.
        """
        is_new = self.phones_changed_ms and now_ms < self.phones_changed_ms + PHONE_DELAY_MS
        phones = self.phones_before if is_new else self.phones
        return tuple(phone for phone in phones if not self.is_barred(phone)) if self.barred else phones

    def removed_phones_at(self, now_ms: int) -> tuple[str, ...]:
        """The removed numbers that would be in effect at once if the source had them again."""
        return self.phones_removed if now_ms < self.phones_removed_ms + PHONE_DELAY_MS else ()

    def delayed_until_ms(self, now_ms: int) -> int:
        """When a directory's change of the numbers takes effect; 0 if none waits."""
        until_ms = self.phones_changed_ms + PHONE_DELAY_MS
        is_waiting = self.phones_changed_ms and now_ms < until_ms and self.phones != self.phones_before
        return until_ms if is_waiting else 0

    def with_barred(self, numbers: Iterable[str]) -> UserDetails:
        """Return these details with further barred numbers, which have no extensions."""
        barred = tuple(dict.fromkeys((*self.barred, *numbers)))
        return replace(self, barred=barred[-BARRED_MAX:])

    def is_barred(self, phone: str) -> bool:
        return phone.partition("x")[0] in self.barred

    @property
    def phones(self) -> tuple[str, ...]:
        return tuple(phone for phone in (self.phone, self.backup_phone) if phone)


@lru_cache(maxsize=1024)
def _group_names(group: str, other_groups: str) -> tuple[str, ...]:
    names = (name.strip() for name in f"{group};{other_groups}".split(";"))
    return tuple(name for name in dict.fromkeys((group, *names)) if name)


NOBODY: Final = UserDetails()  # the details of a user who has none


class FormerUser(Record, frozen=True):
    """A user who was deleted. The table's key is the user id."""

    deleted_ms: int
    by: str  # an identity, stored as in Attempt


class Block(Record, frozen=True):
    """All sign-ins of a user are refused. The table's key is the user id."""

    since_ms: int
    until_ms: int
    by: str  # an identity, stored as in Attempt
    reason: str


class FraudReport(Record, frozen=True):
    """A user's latest report of a sign-in by somebody else, until staff review it. The table's key is the user id."""

    at_ms: int
    application: str
    address: str


class Binding(Record, frozen=True):
    """A user's account at an identity provider, by its permanent name, such as `entra:TENANT_ID/OBJECT_ID`."""

    account: str
    bound_ms: int
    bound_by: str  # an identity, stored as in Attempt


class FormerTies(Record, frozen=True):
    """What a returning user had before a deletion. It restricts and protects the user, and grants nothing."""

    groups: tuple[str, ...] = ()  # local ones that no directory had given; the user is a possible member
    names: tuple[str, ...] = ()  # under which rules have named the user; those rules may match
    withheld: tuple[str, ...] = ()  # overridden fields, which have their values in WITHHELD instead of the directory's


WITHHELD: Final[Mapping[str, Any]] = {
    "method": Method.OATH_TOKEN,
    "pin_mode": True,
    **dict.fromkeys(("phone", "backup_phone", "mail", "group", "further_groups"), ""),
}


class FormerAccount(Record, frozen=True):
    """What still applies to a deleted user whom a connector adds again. `former_users` has the table's key."""

    user_id: str
    deleted_ms: int
    had_enrolled: bool
    block: Block | None
    barred: tuple[str, ...]
    was_disabled: bool  # by staff
    ties: FormerTies = FormerTies()  # this and the following since command version 10
    locked_until_ms: int = 0
    phones_changed_ms: int = 0  # of new numbers that were not in effect yet
    methods: tuple[Method, ...] = ()  # if the field `method` is withheld
    ended_values: tuple[bytes, ...] = ()  # this and the following since command version 16
    was_rolled_back: bool = False  # nobody has deleted the user: a recovery has gone back to before the user was added


class EndedValues(Record, frozen=True):
    """What an import must leave alone, as sorted digests: see `ended_values`. The table's key is the user id."""

    ended: tuple[bytes, ...] = ()
    given: tuple[bytes, ...] = ()  # the present groups that came with the first of these endings, or after it


class Hold(IntEnum):
    """What a disabled account has done to an unmatched user."""

    NONE = 0
    DISABLED = 1  # nothing else keeps the user disabled
    OVERRIDDEN = 2  # an operator has enabled the user all the same


class WatchedAccounts(Record, frozen=True):
    """The directories that have an account with the name of an unmatched user. See `watched_accounts`."""

    enabled_in: tuple[str, ...] = ()  # the connectors' leases, sorted
    disabled_in: tuple[str, ...] = ()
    since_ms: int = 0  # when `disabled_in` got its first entry
    hold: Hold = Hold.NONE
    disabled_ids: tuple[tuple[str, str], ...] = ()  # the lease and the ID of each account in `disabled_in`, if known


class Lost(StrEnum):
    """What a restored user no longer has. The gRPC API has the same words."""

    DEVICES = "devices"
    RECOVERY_CODES = "recovery_codes"
    BYPASS = "bypass"
    STAFF_ROLE = "staff_role"
    BOUND_ACCOUNT = "bound_account"
    RULES = "rules"


class KeptDevice(Record, frozen=True):
    """A device of a deleted user. `token` is None if it has a serial number, since it then stays in the stock."""

    token_id: str
    fingerprint: bytes  # of its secret
    token: Token | None
    app: AppDevice | None


class NamedIn(Record, frozen=True):
    """The entries of one list of rules that belonged to a user. `is_alone`: none was of an earlier namesake."""

    revision: int
    entries: tuple[str, ...]
    is_alone: bool


class DeletedUser(Record, frozen=True):
    """A user who can be restored. The table's key is the time of the deletion in 8 bytes, and the permanent ID."""

    user_id: str
    account: str  # the permanent ID in the directory, if the user was synchronized
    by: str  # an identity, stored as in Attempt
    by_synchronization: bool
    records: tuple[tuple[str, bytes], ...]  # of the tables that are RESTORED, sorted by their names
    devices: tuple[KeptDevice, ...]
    named_in: tuple[NamedIn, ...]
    groups: tuple[str, ...]  # in the user's directory
    lost: tuple[Lost, ...]


class RestorableToken(Record, frozen=True):
    """A deleted token that can be restored. Its key is the time of the deletion in 8 bytes, and the token id."""

    token_id: str
    token: Token  # its `user_id` follows renames, and is empty for a token from the stock
    app: AppDevice | None
    fingerprint: bytes  # of its secret
    permanent_id: bytes  # of its user
    deleted_ms: int
    by: str  # an identity, stored as in Attempt
    # What the user had at the deletion, including deleted tokens. A user with any other method has enrolled again.
    known_token_ids: tuple[str, ...]
    had_phone: bool


class Deletions(Record, frozen=True):
    """The times of the latest deletions of users, and of the last alert about them."""

    times_ms: tuple[int, ...] = ()
    alerted_ms: int = 0


def account_term(account: str) -> bytes:
    """A key or an index term for a directory account. It is no UTF-8, so it never equals a name."""
    return b"\xfd" + account.encode()


class _DeletedUsersTable(Table[DeletedUser]):
    """Earlier versions can't read a kept token with later fields, so these are left out while they are unused."""

    __slots__ = ()

    def encode(self, record: DeletedUser) -> bytes:
        devices = []
        for device in record.devices:
            if device.token is None:
                devices.append(device)
            else:  # it has no serial number, and so no value in `hardware`
                count = _TOKEN_FIELDS_OF_VERSION_14 if device.token.claimed else _TOKEN_FIELDS_OF_VERSION_13
                devices.append(replace(device, token=astuple(device.token)[:count]))
        return super().encode(replace(record, devices=devices))


class _RestorableTokensTable(Table[RestorableToken]):
    """Version 14 can't read a kept token with the field `hardware`, so it is left out while it is unknown."""

    __slots__ = ()

    def encode(self, record: RestorableToken) -> bytes:
        if record.token.hardware is None:
            record = replace(record, token=astuple(record.token)[:_TOKEN_FIELDS_OF_VERSION_14])
        return super().encode(record)


def _terms_of_deleted(_key: bytes, packed: bytes) -> set[bytes]:
    deleted = DELETED_USERS.decode(packed)
    accounts = [account_term(deleted.account)] if deleted.account else []
    fingerprints = [device.fingerprint for device in deleted.devices]
    token_ids = [token_id_term(device.token_id) for device in deleted.devices if device.token is not None]
    return {deleted.user_id.encode(), *accounts, *fingerprints, *token_ids, *_owner_terms(deleted.user_id)}


def token_id_term(token_id: str) -> bytes:
    """The index term of a deleted token's ID. It is no UTF-8, so it never equals a name."""
    return b"\xfc" + token_id.encode()


def _terms_of_restorable(_key: bytes, packed: bytes) -> list[bytes]:
    kept = RESTORABLE_TOKENS.decode(packed)
    terms = [token_id_term(kept.token_id), kept.fingerprint]
    if kept.token.user_id:
        terms.append(kept.token.user_id.encode())
    return terms


def _name_of_former(_key: bytes, packed: bytes) -> list[bytes]:
    return [FORMER_ACCOUNTS.decode(packed).user_id.encode()]


def _short_name(key: bytes, _packed: bytes) -> tuple[bytes, ...]:
    """A name without a domain needs no term, because it is the key."""
    short = split_name(key)[0]
    return () if short == key else (short,)


def _owner_terms(user_id: str) -> tuple[bytes, ...]:
    application = owned_names.application_of(user_id)
    return (owned_names.application_term(application),) if application else ()


def _terms_of_user(key: bytes, packed: bytes) -> tuple[bytes, ...]:
    return _owner_terms(key.decode()) if owned_names.is_owned_key(key) else _short_name(key, packed)


def email_term(email: str) -> bytes:
    """The index term of an email address. It ignores case and accents, as the databases of many applications do.

    Its first byte is not UTF-8, so it never equals a `source_id`.
    """
    plain = email if email.isascii() else "".join(each for each in normalize("NFKD", email) if not combining(each))
    return b"\xff" + plain.casefold().encode()


def group_term(name: str) -> bytes:
    """The index term of a local group. It ignores the case of ASCII letters, and is no UTF-8 either."""
    return b"\xfe" + name.encode().lower()


def _terms_of_details(_key: bytes, packed: bytes) -> list[bytes]:
    details = USER_DETAILS.decode(packed)
    terms = [details.source_id.encode()] if details.source_id else []
    terms += set(map(group_term, details.groups))
    return [*terms, email_term(details.mail)] if details.mail else terms


def _former_short_names(_key: bytes, packed: bytes) -> set[bytes]:
    return {split_name(each.encode())[0] for each in FORMER_NAMES.decode(packed)}


def _unheld(_key: bytes, packed: bytes) -> list[bytes]:
    watched = WATCHED_ACCOUNTS.decode(packed)
    return [UNHELD] if watched.disabled_in and watched.hold is not Hold.DISABLED else []


UNHELD: Final = b"unheld"  # the index term of the users with a disabled account that has not disabled them
_USER_FIELDS_AT_FIRST: Final = 12  # in release 0.1.0

USERS: Final = Table(
    "users",
    User,
    later_fields=4,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    terms=_terms_of_user,
    restore=Restore.KEPT,
    break_in=Fate.WITH_SITE,
    differences=Listed("user", ignored=("token_ids",)),
)
# By user id.
USER_DETAILS: Final = Table(
    "people",
    UserDetails,
    later_fields=len(UserDetails.__struct_fields__) - _USER_FIELDS_AT_FIRST,
    of_user=RESTORED,
    revoked=KEPT,
    terms=_terms_of_details,
    restore=Restore.KEPT,
    break_in=(Kind.EMAILS, Kind.PHONES),
    differences=Listed(
        "details of", ignored=("phones_changed_ms", "phones_removed", "phones_removed_ms", "awaits_source")
    ),
)
# By the group's name.
GROUP_METHODS: Final = Table("group_methods", tuple[Method, ...], restore=Restore.KEPT, break_in=(Kind.SITE,))
# `tools/restore/revocations.py` finds a block that lasts longer.
BLOCKS: Final = Table(
    "blocks",
    Block,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Listed("block of", ignored=("since_ms", "until_ms", "by")),
)
FRAUD_REPORTS: Final = Table(
    "fraud_reports",
    FraudReport,
    of_user=RESTORED,
    revoked=KEPT,
    in_order=True,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
)
# By user id.
FORMER_USERS: Final = Table(
    "former_users",
    FormerUser,
    terms=_short_name,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Listed("name of the deleted user", ignored=("deleted_ms", "by")),
)
FORMER_ACCOUNTS: Final = Table(
    "former_accounts",
    FormerAccount,
    later_fields=6,
    terms=_name_of_former,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Listed("restrictions of the deleted user", ignored=("deleted_ms", "ended_values")),
)
FORMER_TIES: Final = Table(
    "former_ties",
    FormerTies,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Listed("former groups of"),
)
ENDED_VALUES: Final = Table(
    "ended_values",
    EndedValues,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.DERIVED,
)
# `records` and `lost` change only by a restore, or together with the devices.
DELETED_USERS: Final = _DeletedUsersTable(
    "deleted_users",
    DeletedUser,
    in_order=True,
    terms=_terms_of_deleted,
    restore=Restore.CONVERTED,
    break_in=(Kind.APPS, Kind.RECOVERY_CODES, Kind.HARDWARE, Kind.PINS),
    differences=Listed("restorable user", ignored=("records", "lost")),
)
# A restore can't know whether these devices were reported lost after its backup.
RESTORABLE_TOKENS: Final = _RestorableTokensTable(
    "restorable_tokens",
    RestorableToken,
    in_order=True,
    terms=_terms_of_restorable,
    restore=Restore.EMPTIED,
    break_in=Fate.ENDED,
    differences=Unlisted.ENDED,
)
# One record for users, and one for tokens.
DELETIONS: Final = Table(
    "deletions", Deletions, restore=Restore.KEPT, break_in=Fate.HARMLESS, differences=Unlisted.COUNTS
)
FORMER_NAMES: Final = Table(
    "former_names",
    tuple[str, ...],
    of_user=RESTORED,
    revoked=KEPT,
    terms=_former_short_names,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
)
# Of users who were renamed, by user id: see `identities`.
PERMANENT_IDS: Final = Table(
    "permanent_ids", bytes, of_user=RESTORED, revoked=KEPT, restore=Restore.KEPT, break_in=Fate.REKEYED
)
# See `standing`.
LOCAL_USERS: Final = Table(
    "local_users",
    bool,
    of_user=RESTORED,
    revoked=KEPT,
    restore=Restore.KEPT,
    break_in=Fate.WITH_SITE,
    differences=Listed("local mark of"),
)
# Existed before a directory had the user.
ADOPTED: Final = Table(
    "adopted_users", bool, of_user=RESTORED, revoked=KEPT, restore=Restore.KEPT, break_in=Fate.WITH_SITE
)
WATCHED_ACCOUNTS: Final = Table(
    "watched_accounts",
    WatchedAccounts,
    later_fields=1,
    of_user=RESTORED,
    revoked=KEPT,
    terms=_unheld,
    restore=Restore.KEPT,
    break_in=Fate.HARMLESS,
    differences=Unlisted.REPORTED,
)
BINDINGS: Final = Table(
    "bindings", Binding, of_user=RESTORED, revoked=KEPT, restore=Restore.KEPT, break_in=Fate.WITH_SITE
)
# The user ids of all bindings, by account.
BOUND_USERS: Final = Table(
    "bound_users", str, restore=Restore.KEPT, break_in=Fate.WITH_SITE, differences=Unlisted.DERIVED
)


def existing_user(transaction: Transaction, user_id: str) -> User:
    user = transaction.read(USERS, user_id.encode())
    if user is None:
        raise Refused(Code.NOT_FOUND, "user_id")
    return user

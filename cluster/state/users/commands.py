"""The commands of users, with the roles that may propose them."""

from enum import IntEnum

from cluster.state.clients.commands import UnderLease
from cluster.state.core import answers
from cluster.state.core.commands import Command, Effect, Passkey, allow
from cluster.state.core.records import Record, Role
from cluster.state.sign_in.records import PinHash
from cluster.state.users.records import Method


class AddUser(Command, frozen=True):
    KIND = 10
    ACCESS = allow(
        Role.OPERATOR,
        Role.CONNECTOR,
        Role.OWNER,
        console=True,
        passkey=Passkey.FOR_ACCESS,
        key=True,
        effect=Effect.ACCOUNT,
        owned=True,
    )
    user_id: str


class EnableUser(Command, frozen=True):
    KIND = 11
    ACCESS = allow(
        Role.OPERATOR, Role.CONNECTOR, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.ENABLING, owned=True
    )
    user_id: str


class DisableUser(Command, frozen=True):
    KIND = 12
    ACCESS = allow(
        Role.OPERATOR, Role.CONNECTOR, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.ACCOUNT, owned=True
    )
    user_id: str


class DeleteUser(Command, frozen=True):
    """Deletes the user and everything that belongs to the user alone."""

    KIND = 13
    ACCESS = allow(
        Role.OPERATOR,
        Role.CONNECTOR,
        console=True,
        passkey=Passkey.FOR_ACCESS,
        key=True,
        effect=Effect.DELETION,
        owned=True,
    )
    user_id: str


class RestoreUser(Command, frozen=True):
    """Restores a deleted user. `permanent_id` is needed if several had the name. It answers with words of `Lost`."""

    KIND = 1010
    SINCE = 9
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.FACTORS, owned=True)
    ANSWER = answers.TEXT
    COST = 8
    user_id: str
    permanent_id: bytes = b""


class UnlockUser(Command, frozen=True):
    KIND = 14
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.ACCOUNT, owned=True
    )
    user_id: str


class Presence(IntEnum):
    """Whether a user must exist, and what happens to the user. The numbers match the gRPC API."""

    ANY = 0  # changed, or added if there is none
    EXISTING = 1
    NEW = 2
    LEFT = 3  # the source no longer has the user, who is therefore disabled
    REMOVED = 4


class PutUser(Command, frozen=True):
    """Adds or changes one user. `values` are pairs of a field and its text, each field once; flags are "0" or "1".

    The fields are those of `fields.FIELDS`. A command with a `lease` comes from a connector, which manages the user
    from then on. `generated` is an InitialPin, or empty.
    """

    KIND = 110
    ACCESS = allow(
        Role.OPERATOR, Role.CONNECTOR, console=True, passkey=Passkey.FOR_ACCESS, key=True, effect=Effect.ACCOUNT
    )
    COST = 4
    user_id: str
    presence: Presence = Presence.ANY
    values: tuple[tuple[str, str], ...] = ()
    lease: str = ""
    epoch: int = 0
    source_id: str = ""
    welcome: bool = False
    follow_source: bool = False
    former_user_id: str = ""

    @property
    def effect(self) -> Effect | None:
        return Effect.ENABLING if self.follow_source else self.ACCESS.effect


class MoveUser(PutUser, frozen=True):
    """As PutUser, for a user whose directory entry has a new id. The user keeps tokens and PIN."""

    KIND = 116
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, Role.CONNECTOR, key=True, effect=Effect.ACCOUNT)
    COST = 4
    former_source_id: str = ""


class PutReviewedUser(PutUser, frozen=True):
    """As PutUser, after an operator has confirmed the import. Its disconnects need no further approval."""

    KIND = 1223
    SINCE = 11
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.ACCOUNT)


class ImportUser(PutUser, frozen=True):
    """As PutUser, for a row of an import. A phone number that it adds causes no notice of a new method."""

    KIND = 1461
    SINCE = 12
    ACCESS = PutUser.ACCESS


class PutUserOfMany(PutUser, frozen=True):
    """As PutUser, for one of many accounts that a directory has disabled. The disconnects wait for an approval."""

    KIND = 1890
    SINCE = 15
    ACCESS = allow(Role.CONNECTOR, effect=Effect.ACCOUNT)


class ReviveUser(ImportUser, frozen=True):
    """As ImportUser, but it also enables a user whom others have disabled or deleted: see `revoked_users`."""

    KIND = 131
    SINCE = 15
    ACCESS = PutReviewedUser.ACCESS


class ReviveReviewedUser(PutReviewedUser, frozen=True):
    """The same for PutReviewedUser."""

    KIND = 132
    SINCE = 15
    ACCESS = PutReviewedUser.ACCESS


class ConfirmPhones(Command, frozen=True):
    """Puts a directory's change of the user's numbers into effect. `phones` are the new ones, as they were shown."""

    KIND = 1780
    SINCE = 14
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, effect=Effect.FACTORS)
    user_id: str
    phones: tuple[str, ...]


class InitialPin(Record, frozen=True):
    """The `generated` part of PutUser. It is used only if the user needs a PIN."""

    pin: str
    hash: PinHash


class SetGroupMethods(Command, frozen=True):
    """Allows all members of a group to use these methods, in addition to their own."""

    KIND = 54
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.FOR_ACCESS, effect=Effect.NONE)
    group: str
    methods: tuple[Method, ...]


class SetMembership(Command, frozen=True):
    """Adds a user to a local group, or removes the user."""

    KIND = 800
    SINCE = 8
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.FOR_ACCESS, key=True, effect=Effect.ACCOUNT)
    user_id: str
    group: str
    member: bool


class BlockUser(Command, frozen=True):
    """Refuses all sign-ins of a user for `seconds`; 0: as long as after a report of fraud."""

    KIND = 52
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.ACCOUNT, owned=True)
    user_id: str
    seconds: int
    reason: str


class UnblockUser(Command, frozen=True):
    KIND = 53
    SINCE = 6
    ACCESS = allow(
        Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, key=True, effect=Effect.ACCOUNT, owned=True
    )
    user_id: str


class ForgetUser(Command, frozen=True):
    """Erases all that is kept of the deleted users with this name."""

    KIND = 56
    SINCE = 6
    ACCESS = allow(Role.OPERATOR, effect=Effect.ACCOUNT, owned=True)
    user_id: str


class ReportFraud(Command, frozen=True):
    """Records that a user has disowned a sign-in on a front end's page."""

    KIND = 373
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    user_id: str
    application: str
    address: str


class ReviewFraudReport(Command, frozen=True):
    """Removes a user's fraud report of this time from the console's start page."""

    KIND = 374
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, Role.HELPDESK, console=True, passkey=Passkey.NEVER, effect=Effect.ACCOUNT)
    user_id: str
    at_ms: int


class BindAccount(Command, frozen=True):
    """Binds an account to the user who has just passed the second factor for it."""

    KIND = 160
    SINCE = 7
    ACCESS = allow(Role.FRONTEND, effect=Effect.OWN_USE)
    user_id: str
    account: str


class ReleaseAccount(Command, frozen=True):
    """Ends a user's binding, so that the next sign-in creates a new one."""

    KIND = 161
    SINCE = 7
    ACCESS = allow(Role.OPERATOR, key=True, effect=Effect.ACCOUNT)
    user_id: str


class SetLocal(Command, frozen=True):
    """Marks a user as one without a directory account, or removes the mark. The caller has asked the directory."""

    KIND = 941
    SINCE = 9
    ACCESS = allow(Role.OPERATOR, console=True, passkey=Passkey.ALWAYS, effect=Effect.FACTORS)
    user_id: str
    local: bool


class AccountState(IntEnum):
    """What a directory says about the accounts with a name. The numbers match the gRPC API."""

    UNKNOWN = 0  # it hides whether one of them is enabled
    MISSING = 1
    ENABLED = 2  # at least one of them
    DISABLED = 3  # each of them is disabled or has expired


class ReportAccounts(UnderLease, frozen=True):
    """Reports the accounts that have the names of unmatched users in this connector's directory."""

    KIND = 1160
    SINCE = 10
    ACCESS = allow(Role.CONNECTOR)
    COST = 100
    accounts: tuple[tuple[str, AccountState], ...]


class FoundAccount(Record, frozen=True):
    """One account with a user's name. `created_ms` is 0 if the directory doesn't show it."""

    id: str
    state: AccountState
    created_ms: int = 0


class ReportAccountIds(ReportAccounts, frozen=True):
    """The same with each name's accounts. `same_people`: an operator says that accounts have got new IDs."""

    KIND = 1220
    SINCE = 11
    ACCESS = ReportAccounts.ACCESS
    found: tuple[tuple[str, FoundAccount], ...] = ()
    same_people: bool = False

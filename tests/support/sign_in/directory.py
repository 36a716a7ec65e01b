"""The demo's LDAP server with accounts that a test changes. They have the names that Active Directory gives them."""

from dataclasses import dataclass, field
from uuid import uuid4

from connectors.directory.account_marks import ldap_time, seconds_in
from connectors.ldap import Code
from demo.directory.entries import BASE, SERVICE_ACCOUNT
from demo.directory.server import LdapServer
from frontends.ldap_proxy import frames

DOMAIN, NETBIOS = "example.org", "CORP"
SERVICE_PASSWORD = "the service account's password"
_FIXED = {
    "": {"objectClass": ["top"], "namingContexts": [BASE], "configurationNamingContext": ["cn=Configuration"]},
    "cn=Partitions,cn=Configuration": {"objectClass": ["top"]},
    "cn=Own,cn=Partitions,cn=Configuration": {"cn": ["Own"], "nETBIOSName": [NETBIOS], "nCName": [BASE]},
    BASE: {"objectClass": ["domain"]},
    SERVICE_ACCOUNT: {"objectClass": ["applicationProcess"]},
}


@dataclass(eq=False)
class Account:
    """`wrong_passwords` is what a directory's own lockout would count."""

    logon: str
    enabled: bool = True
    id: str = field(default_factory=lambda: str(uuid4()))
    wrong_passwords: int = 0
    chosen: str = ""  # the password, once it has been changed
    is_expired: bool = False
    has_computer_list: bool = False  # "Log On To", without the domain controller
    password_changed: str = "20250101000000Z"
    must_change: bool = False  # as the entry shows it
    has_no_hours: bool = False  # no logon hour is allowed, as the entry shows it
    changes: int = 0  # the requests to change it
    department: str = ""

    def __repr__(self) -> str:
        return f"{self.logon}/{self.id[:8]}"

    def set_password(self, password: str) -> None:
        self.chosen, self.is_expired = password, False
        self.password_changed = ldap_time((seconds_in(self.password_changed) or 0) + 1)

    @property
    def name(self) -> str:
        """The user principal name, which synchronization gives the user."""
        return f"{self.logon}@{DOMAIN}"

    @property
    def mail(self) -> str:
        return f"{self.id}@mail.{DOMAIN}"

    @property
    def password(self) -> str:
        return self.chosen or f"{self.id[:8]} horse"

    @property
    def distinguished_name(self) -> str:
        return f"uid={self.logon},{BASE}"

    @property
    def entry(self) -> dict[str, list[str]]:
        return {
            "objectClass": ["person", "inetOrgPerson"],
            "entryUUID": [self.id],
            "uid": [self.logon],
            "cn": [self.logon],
            "userPrincipalName": [self.name],
            "mail": [self.mail],
            "ou": [self.department] * bool(self.department),
            "pwdChangedTime": [self.password_changed] * bool(self.password_changed),
            "pwdReset": ["TRUE"] * (self.must_change or self.is_expired),
            "logonHours": ["\0" * 21] * self.has_no_hours,
            "nsAccountLock": [] if self.enabled else ["true"],
        }


@dataclass(eq=False)
class Group:
    name: str
    id: str
    members: list[Account] = field(default_factory=list)

    def __repr__(self) -> str:
        return f"{self.name}/{self.id[:8]}"

    @property
    def distinguished_name(self) -> str:
        """Each group has its own container, so that two can have the same name."""
        return f"cn={self.name},ou={self.id},{BASE}"

    @property
    def entry(self) -> dict[str, list[str]]:
        members = [each.distinguished_name for each in self.members]
        return {"objectClass": ["groupOfNames"], "entryUUID": [self.id], "cn": [self.name], "member": members}


class Refusal(Exception):
    """A result code, and Active Directory's explanation."""


class Directory(LdapServer):
    """Changes to `accounts` and `groups` take effect with `publish`."""

    def __init__(self) -> None:
        self.accounts: list[Account] = []
        self.groups: list[Group] = []
        self.publish()

    def publish(self) -> None:
        entries = {each.distinguished_name: each.entry for each in self.accounts}
        entries |= {each.distinguished_name: each.entry for each in self.groups}
        super().__init__(_FIXED | entries, SERVICE_PASSWORD)

    def _answer(self, request: frames.Message, is_bound: bool) -> tuple[bytes, bool]:
        try:
            if request.tag == frames.Operation.MODIFY and is_bound:
                self.change_password(request.body)
                return frames.response_frame(request, Code.SUCCESS), True
            return super()._answer(request, is_bound)
        except Refusal as refusal:
            return frames.response_frame(request, *refusal.args), is_bound and request.tag != frames.Operation.BIND

    def change_password(self, body: bytes) -> None:
        """Answer as Samba does in tests/sso/test_password_changes.py."""
        (_, name), (_, changes) = frames.elements(body)
        (account,) = (each for each in self.accounts if each.distinguished_name.encode() == name)
        values = (frames.elements(frames.elements(each)[1][1])[1][1] for _, each in frames.elements(changes))
        old, new = (frames.elements(each)[0][1].decode("utf-16-le")[1:-1] for each in values)
        account.changes += 1
        if old != account.password:
            account.wrong_passwords += 1
            raise Refusal(Code.CONSTRAINT_VIOLATION, "00000056: the old password doesn't match")
        if len(new) < 8 or new == old:
            raise Refusal(Code.CONSTRAINT_VIOLATION, "0000052D: the password is too short, or was used")
        account.set_password(new)
        self.publish()

    def _bind(self, body: bytes) -> tuple[Code, bool]:
        _, (_, name), (_, password) = frames.elements(body)
        account = next((each for each in self.accounts if each.distinguished_name.encode() == name), None)
        if account is None:
            return super()._bind(body)
        is_right = password == account.password.encode()
        account.wrong_passwords += not is_right
        if is_right and account.has_computer_list:
            raise Refusal(Code.INVALID_CREDENTIALS, "80090308: LdapErr: AcceptSecurityContext error, data 531")
        if is_right and account.enabled and account.is_expired:
            raise Refusal(Code.INVALID_CREDENTIALS, "80090308: LdapErr: AcceptSecurityContext error, data 773")
        return (Code.SUCCESS, True) if is_right and account.enabled else (Code.INVALID_CREDENTIALS, False)

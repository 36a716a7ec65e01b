"""The users and groups in the demo's directory. It is pure."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Final

from demo.users import NAMES, NEWCOMER, STAFF, mail_of

PASSWORD: Final = "demo"  # noqa: S105 - of every account; the demo displays it
BASE: Final = "dc=example,dc=org"
SERVICE_ACCOUNT: Final = f"cn=reader,{BASE}"
LEASE: Final = "directory"  # the connector's default
EVERYONE: Final = "Employees"  # the departments are nested in this group
NEW_HIRES: Final = "New hires"
FIRST_NAMES: Final = "Amara Ben Chloe Diego Elif Felix Grace Hiro Ingrid Jamal Maria Noah Omar Priya Sofia Tom"
LAST_NAMES: Final = "Adams Becker Chen Dubois Evans Garcia Haddad Ito Jensen Kim Novak Okafor Patel Rossi Silva"
_IN_TURN: Final = ("Engineering", "Sales", "Support", "Engineering", "Finance", "Sales", "Contractors")
DEPARTMENTS: Final = tuple(dict.fromkeys(_IN_TURN))
# Nothing in a new demo names these groups.
OTHER_GROUPS: Final = {
    "Accounting": ("karla", "jonas", "maria.rossi", "ben.chen"),
    "Managers": ("lena", "priya.novak", "grace.kim"),
    "IT": (*STAFF, "priya.novak", "omar.silva"),
}

Entries = Mapping[str, Mapping[str, Sequence[str]]]
"""The values of each attribute, by the entry's distinguished name."""


@dataclass(frozen=True, slots=True)
class Account:
    name: str
    display_name: str
    department: str = ""

    @property
    def id(self) -> str:
        """The permanent ID. Existing demos have users who are bound to it."""
        return f"demo-{self.name}"

    @property
    def distinguished_name(self) -> str:
        return f"uid={self.name},ou=Users,{BASE}"


NEW_EMPLOYEE: Final = Account(NEWCOMER, "Alex Morgan", "Sales")
ACCOUNTS: Final = (NEW_EMPLOYEE, *(Account(name, name.title()) for name in NAMES))
SAMPLE_ACCOUNTS: Final = tuple(
    Account(".".join(name).lower(), " ".join(name), _IN_TURN[number % len(_IN_TURN)])
    for number, name in enumerate(product(FIRST_NAMES.split(), LAST_NAMES.split()))
)


def entries_of(*, samples: bool) -> Entries:
    """The whole directory, with or without the sample users. The entry without a name describes the server."""
    accounts = (*ACCOUNTS, *(SAMPLE_ACCOUNTS if samples else ()))
    groups = dict(_groups(accounts))
    entries = {
        "": {"objectClass": ["top"], "namingContexts": [BASE], "supportedLDAPVersion": ["3"]},
        BASE: {"objectClass": ["domain"], "dc": ["example"]},
        SERVICE_ACCOUNT: {"objectClass": ["applicationProcess"], "cn": ["reader"]},
    }
    for unit in ("Users", "Groups"):
        entries[f"ou={unit},{BASE}"] = {"objectClass": ["organizationalUnit"], "ou": [unit]}
    for name, members in groups.items():
        entries[_group(name)] = {
            "objectClass": ["groupOfNames"],
            "entryUUID": [f"demo-group-{name.replace(' ', '-')}"],
            "cn": [name],
            "member": members,
        }
    for account in accounts:
        entries[account.distinguished_name] = {
            "objectClass": ["person", "organizationalPerson", "inetOrgPerson"],
            "entryUUID": [account.id],
            "uid": [account.name],
            "cn": [account.display_name],
            "givenName": account.display_name.split()[:-1],
            "sn": account.display_name.split()[-1:],
            "mail": [mail] if (mail := mail_of(account.name)) else [],
            "pwdChangedTime": ["20260101000000Z"],  # single sign-on needs it
            "memberOf": [_group(name) for name, members in groups.items() if account.distinguished_name in members],
        }
    return entries


def _groups(accounts: Sequence[Account]) -> Iterator[tuple[str, list[str]]]:
    def members_of(department: str) -> list[str]:
        return [each.distinguished_name for each in accounts if each.department == department]

    yield EVERYONE, [*map(_group, DEPARTMENTS), *members_of("")]
    yield NEW_HIRES, [NEW_EMPLOYEE.distinguished_name]
    for department in DEPARTMENTS:
        yield department, members_of(department)
    for group, names in OTHER_GROUPS.items():
        yield group, [each.distinguished_name for each in accounts if each.name in names]


def _group(name: str) -> str:
    return f"cn={name},ou=Groups,{BASE}"

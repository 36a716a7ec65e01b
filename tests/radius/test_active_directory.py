"""People of a real Active Directory domain, run by Samba, by all names that Windows takes."""

import base64
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec.structs import replace

from frontends.password.access import LdapAccess, ldap_access
from frontends.password.directory import Directory
from frontends.password.options import LdapOptions
from frontends.password.refusals import INVALID_CREDENTIALS, refusal_of
from frontends.password.results import RefusedPassword, RightPassword
from frontends.radius.typed import Typed
from tests.support.directory import samba
from tests.support.directory.servers import ldif, modification
from tests.support.radius.in_process import written

STAFF = f"OU=Staff,{samba.BASE}"
PASSWORD = "Müßig-12345"
JMUELLER = "jörg.müller@example.test"
ENABLED, DISABLED, WITHOUT_PASSWORD = "512", "514", "544"


def named(name: str) -> str:
    return f"CN={name},{STAFF}"


def locking_policy(name: str) -> str:
    """A password policy that locks this person at the first wrong password. Durations are negative, in 100 ns."""
    values = {
        "PasswordSettingsPrecedence": 1,
        "PasswordReversibleEncryptionEnabled": "FALSE",
        "PasswordHistoryLength": 0,
        "PasswordComplexityEnabled": "FALSE",
        "MinimumPasswordLength": 0,
        "MinimumPasswordAge": 0,
        "MaximumPasswordAge": -(10**15),
        "LockoutThreshold": 1,
        "LockoutObservationWindow": -(10**11),
        "LockoutDuration": -(10**11),
        "PSOAppliesTo": named(name),
    }
    head = f"dn: CN={name},CN=Password Settings Container,CN=System,{samba.BASE}\nchangetype: add\n"
    lines = "".join(f"msDS-{key}: {value}\n" for key, value in values.items())
    return f"{head}objectClass: msDS-PasswordSettings\n{lines}\n"


@pytest.fixture(scope="module")
def domain(tmp_path_factory: pytest.TempPathFactory) -> Iterator[samba.Domain]:
    names = {"jmueller": {"userPrincipalName": JMUELLER, "mail": "jm@mail.test", "uid": [f"jm{n}" for n in range(9)]}}
    names["jmueller"]["proxyAddresses"] = "SMTP:alias@mail.test"
    names |= {name: {} for name in ("without-upn", "new", "disabled", "left", "locked")}
    people = "".join(
        ldif(named(name), "user", sAMAccountName=name, userAccountControl=WITHOUT_PASSWORD, **values)
        for name, values in names.items()
    )
    domain = samba.Domain(tmp_path_factory.mktemp("samba") / "dc", ldif(STAFF, "organizationalUnit") + people)
    try:
        password = ": " + base64.b64encode(f'"{PASSWORD}"'.encode("utf-16-le")).decode()
        changes = [modification(named(name), "unicodePwd", password).replace(": : ", ":: ") for name in names]
        changes += [modification(named(name), "userAccountControl", ENABLED) for name in names]
        changes += [
            modification(named("new"), "pwdLastSet", "0"),
            modification(named("disabled"), "userAccountControl", DISABLED),
            modification(named("left"), "accountExpires", "130000000000000000"),
        ]
        domain.change("".join(changes) + locking_policy("locked"))
        domain.change(ldif(named("a contact"), "contact", mail="jmueller@example.test"))
        yield domain
    finally:
        domain.close()


@pytest.fixture
def directory(domain: samba.Domain) -> Directory:
    options = LdapOptions(servers=(domain.url,), bind_name=samba.READER, base=samba.BASE)
    options = replace(options, login_attributes=(*options.login_attributes, "proxyAddresses"))
    return Directory(options, LdapAccess(domain.ca_file, samba.READER_PASSWORD))


async def test_the_global_catalog_needs_no_base(domain: samba.Domain, tmp_path: Path) -> None:
    written(tmp_path / "password", samba.READER_PASSWORD)
    servers, ca_file = (f"{domain.url}:3269",), str(domain.ca_file)
    options = LdapOptions(servers, bind_name=samba.READER, password="file:password", ca_file=ca_file)
    forest = Directory(options, ldap_access(options, tmp_path))
    for typed, found in {
        "jmueller": RightPassword(JMUELLER),
        JMUELLER: RightPassword(JMUELLER),
        "jmueller@example.test": RightPassword(JMUELLER),
        "without-upn": RightPassword("without-upn@example.test"),
        "jmueller@child.example.test": RefusedPassword("not_in_directory"),
    }.items():
        assert await forest.check(typed, PASSWORD) == found, typed


async def test_names_and_refusals_of_active_directory(directory: Directory) -> None:
    for typed, found in {
        "jmueller": RightPassword(JMUELLER),
        "EXAMPLE\\jmueller": RightPassword(JMUELLER),
        "example/JMueller": RightPassword(JMUELLER),
        "jmueller@example.test": RightPassword(JMUELLER),
        "jmueller@EXAMPLE": RightPassword(JMUELLER),
        "example.test\\jmueller": RightPassword(JMUELLER),
        "Jörg.Müller@example.test": RightPassword(JMUELLER),
        "jo\u0308rg.mu\u0308ller@example.test": RightPassword(JMUELLER),
        "jm@mail.test": RightPassword(JMUELLER),
        "alias@mail.test": RightPassword(JMUELLER),
        "alİas@mail.test": RightPassword(JMUELLER),
        "without-upn": RightPassword("without-upn"),
        "OTHER\\jmueller": RefusedPassword("not_in_directory"),
        "jmueller@other.test": RefusedPassword("not_in_directory"),
        "new": RefusedPassword("password_must_be_changed"),
        "disabled": RefusedPassword("account_disabled"),
        "left": RefusedPassword("account_expired"),
    }.items():
        assert await directory.check(typed, Typed(PASSWORD.encode("latin-1")).text) == found, typed
    assert await directory.check("jmueller", "wrong") == RefusedPassword("wrong_password")
    await directory.check("locked", "wrong")
    assert await directory.check("locked", PASSWORD) == RefusedPassword("account_locked")
    found = await directory.check(JMUELLER, PASSWORD)
    assert isinstance(found, RightPassword)
    assert {"jmueller", "jmueller@example.test", "jm@mail.test"} <= {*found.others}
    found = await directory.look_up("EXAMPLE\\jmueller")
    assert (found.name, len(bytes.fromhex(found.directory_id))) == (JMUELLER, 16)
    assert (await directory.look_up("jmueller@example.test")).name == JMUELLER, "a contact is no second account"


@pytest.mark.parametrize(
    ("data", "because"),
    [("532", "password_expired"), ("775", "account_locked"), ("569", "account_restricted"), ("51f", "")],
)
def test_refusals_as_windows_writes_them(data: str, because: str) -> None:
    message = f"80090308: LdapErr: DSID-0C09044E, comment: AcceptSecurityContext error, data {data}, v4563"
    assert refusal_of(INVALID_CREDENTIALS, message) == because

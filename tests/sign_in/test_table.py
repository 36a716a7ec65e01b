"""Every path gives the same decision, events and emails for the same sign-in, except as `expected` declares."""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Iterable, Iterator
from itertools import product

import pytest

from cluster.state.core.commands import VERSION
from cluster.state.rules import permitted
from cluster.state.site.declarations import KINDS, OWN_PROGRAMS
from tests.sign_in import expected
from tests.sign_in.expected import Outcome, Row
from tests.support.long import long_except
from tests.support.rules.permitting import permit
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import NO_PIN, PIN, PIN_MODE, PIN_REQUIRED, PINS, Company, Person, company
from tests.support.sign_in.directory import DOMAIN, NETBIOS
from tests.support.sign_in.paths import PATHS, SHORTCUTS, sign_in
from tests.support.sign_in.servers import APPLICATIONS, PROGRAMS
from watchword.methods import CODE, METHODS, TEXT

NAMES = {
    "principal": lambda account: account.name,
    "capitals": lambda account: account.name.upper(),
    "logon": lambda account: account.logon,
    "netbios": lambda account: f"{NETBIOS}\\{account.logon}",
    "email": lambda account: account.mail,
    "distinguished": lambda account: account.distinguished_name,
}
# A gateway that holds requests takes equal ones from one address for the same sign-in.
ADDRESSES = [f"198.51.100.{number + 1}" for number in range(expected.FAILURES_MAX + 1)]
GROUP = "permitted"
RECORDED_S = 10  # refusals are recorded in the background


def rows_of(method: str, pins: str, version: int = VERSION) -> Iterator[Row]:
    for row in filter(expected.is_supported, (Row(path, method, pins, version) for path in PATHS)):
        yield from (row._replace(name=each) for each in expected.names(row.path))
        yield from (row._replace(wrong=each) for each in sorted(expected.proofs(row)))


async def hired(firm: Company, row: Row) -> Person:
    """Permitted groups are lifted meanwhile, since a passkey is added in the portal."""
    if not permitted.were_used(firm.org.node.state):
        return await firm.hire(row.method)
    await permit(firm.org, {}, firm.site)
    person = await firm.hire(row.method)
    await limit_all(firm)
    if row.wrong != "group":
        await firm.org.operator.set_membership(person.user, GROUP, member=True)
    return person


async def play(firm: Company, row: Row) -> Callable[[], Outcome]:
    """A new user makes the row's attempts. Returns a function that reads what has come of them so far."""
    firm.directory.accounts.clear()  # searches stay fast
    person, recorded = await hired(firm, row), firm.org.node.recorded
    person.account.is_expired = row.is_expired
    events_before, emails_before, admitted = len(recorded), len(firm.emails(person)), None
    mistakes = [*["factor"] * expected.FAILURES_MAX, ""] if row.wrong == "factor" else [row.wrong]
    for wrong, address in zip(mistakes, ADDRESSES, strict=False):
        attempt = Attempt(firm, person, row.method, NAMES[row.name](person.account), wrong, address)
        if admitted := await sign_in(row.path, attempt):
            assert (wrong, attempt.given) in [("", expected.proofs(row)), ("group", expected.proofs(row))], row
            assert admitted.user in {"", person.user}, row

    def outcome() -> Outcome:
        events = Counter[str]()
        for each in recorded[events_before:]:
            if each.user_id == person.user:
                events[f"{each.kind} {each.reason.name}".removesuffix(" NONE")] += 1
                if each.reason:
                    assert each.application == row.path, (row, each)
                    assert each.address in ([""] if row.path in expected.WITHOUT_ADDRESS else ADDRESSES), (row, each)
        emails = tuple(firm.emails(person)[emails_before:])
        return Outcome(admitted is not None, events, emails, person.account.wrong_passwords)

    return outcome


async def compare(firm: Company, rows: Iterable[Row]) -> None:
    def differences() -> list[str]:
        pairs = ((row, read(), expected.outcome(row)) for row, read in played.items())
        return [f"{row}\n  gave {found}\n   not {wanted}" for row, found, wanted in pairs if found != wanted]

    played = {row: await play(firm, row) for row in rows}
    assert played
    until_s = time.monotonic() + RECORDED_S
    while found := differences():
        if time.monotonic() > until_s:
            pytest.fail("\n".join(found))
        await asyncio.sleep(0.1)


@pytest.mark.long
@pytest.mark.parametrize(("version", "pins", "method"), [*product((VERSION, VERSION - 1), PINS, METHODS)])
async def test_the_whole_table(tmp_path, version, pins, method):
    async with company(tmp_path, pins, version) as firm:
        await compare(firm, rows_of(method, pins, version))


async def test_a_code_with_a_logon_name_a_wrong_password_and_a_lockout(tmp_path):
    async with company(tmp_path) as firm:
        await compare(
            firm, (row for row in rows_of(CODE, NO_PIN) if row.wrong or row.name == "logon" or row.path in PROGRAMS)
        )


async def test_a_text_message_after_a_pin_while_the_version_is_held(tmp_path):
    rows = rows_of(TEXT, PIN_MODE, VERSION - 1)
    async with company(tmp_path, PIN_MODE, VERSION - 1) as firm:
        await compare(firm, (row for row in rows if row.name == "capitals"))


@pytest.mark.parametrize(("pins", "method"), long_except(product(PINS, METHODS), (NO_PIN, CODE)))
async def test_only_members_of_the_permitted_groups_get_in(tmp_path, pins, method):
    rows = [row for row in rows_of(method, pins) if row == Row(row.path, method, pins, VERSION)]
    async with company(tmp_path, pins) as firm:
        await limit_all(firm)
        await compare(firm, (row._replace(wrong=wrong) for row in rows for wrong in ("", "group")))


@pytest.mark.parametrize(("pins", "method"), long_except(product(PINS, METHODS), (NO_PIN, CODE)))
async def test_an_expired_password(tmp_path, pins, method):
    rows = [row._replace(wrong="", is_expired=True) for row in rows_of(method, pins) if row.wrong == "password"]
    async with company(tmp_path, pins) as firm:
        await firm.allow_password_changes()
        await compare(firm, rows)


@pytest.mark.long
@pytest.mark.parametrize("path", SHORTCUTS)
async def test_a_sign_in_that_begins_with_the_factor_needs_the_group_too(tmp_path, path):
    method = SHORTCUTS[path][0]
    async with company(tmp_path, PIN_REQUIRED) as firm:
        person = await firm.hire(method)
        if path.endswith("pin"):  # a PIN replaces only a local user's password
            person = Person(f"local@{DOMAIN}", pin=PIN)  # OpenID Connect is set to add this domain
            await firm.org.add(person.user, token=False)
            await firm.org.operator.set_local(person.user)
            await firm.enroll(person, method)
            await firm.org.operator.set_pin(person.user, PIN)
        assert await sign_in(path, Attempt(firm, person, method, person.user))
        await limit_all(firm)
        assert not await sign_in(path, Attempt(firm, person, method, person.user))
        assert "NOT_PERMITTED" in [each.reason.name for each in firm.org.node.recorded]
        await firm.org.operator.set_membership(person.user, GROUP, member=True)
        assert await sign_in(path, Attempt(firm, person, method, person.user))


async def limit_all(firm: Company) -> None:
    names = (*(name for each in APPLICATIONS.values() for name in each), *PROGRAMS, "portal")
    await permit(firm.org, dict.fromkeys(names, (f"local:{GROUP}",)), firm.site)


def test_every_kind_of_application_has_a_path():
    tried = {service for service, names in (APPLICATIONS | {OWN_PROGRAMS: PROGRAMS}).items() if PATHS.keys() & names}
    assert tried == {each.service for each in KINDS.values()}

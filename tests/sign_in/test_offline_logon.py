"""Windows logon without a network: when a PC stores, keeps and deletes its copy of a security key."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from cluster.services.staff import history
from cluster.state.sign_in.records import ATTEMPTS
from cluster.state.users.fields import POSSIBLY
from tests.support.rules.directory import Connector
from tests.support.rules.permitting import permit
from tests.support.sign_in import browser, servers
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import company
from tests.support.sign_in.directory import DOMAIN
from tests.support.sign_in.paths import provider_of
from watchword import errors
from watchword.access import AccessContext
from watchword.browser_calls import SignInDescription
from watchword.client import Client
from watchword.methods import CODE, PASSKEY
from watchword.v1 import console_pb2 as console

PC = servers.ORIGINS["windows"]
DENY = '[[rules]]\nname = "deny"\napplications = ["windows"]\naction = "deny"\n'
WINDOWS = servers.APPLICATIONS["plugins"]["windows"]


class Laptop:
    """Its user has logged on online, with a security key."""

    async def start(self, firm):
        self.firm, self.org, self.person = firm, firm.org, await firm.hire(PASSKEY)
        self.attempt = Attempt(firm, self.person, PASSKEY, self.person.account.logon)
        self.provider = provider_of("windows", self.attempt)
        self.provider.fields["realm"] = DOMAIN
        await self.provider.send(self.attempt.password())
        assert await self.provider.send_passkey(self.attempt.signed(self.provider.passkey_options, PC))
        self.token_id = self.provider.answer["detail"]["serial"]
        return self

    def logs_on_offline(self):
        return self.provider.log_on_offline(lambda options: self.attempt.signed(options, PC)) == self.attempt.name

    def events(self):
        return [(each.kind, each.subject) for each in self.org.node.recorded if each.kind.startswith("offline_key")]


@pytest.fixture
async def firm(tmp_path):
    async with company(tmp_path) as made:
        yield made


@pytest.fixture
async def laptop(firm):
    return await Laptop().start(firm)


async def test_a_refill_is_in_the_history_but_is_no_sign_in(laptop):
    state, key = laptop.org.node.state, laptop.person.user.encode()
    before, attempts = len(laptop.org.node.recorded), state.read(ATTEMPTS, key)
    await laptop.provider.refill()
    assert (laptop.logs_on_offline(), laptop.provider.renewals) == (True, 1)
    assert [kind for kind, _ in laptop.events()] == ["offline_key_stored", "offline_key_renewed"]
    (event,) = laptop.org.node.recorded[before:]
    assert (event.application, state.read(ATTEMPTS, key)) == ("windows", attempts)
    assert event.kind in history.changes_wanted(state, console.ListChangesRequest(user_id=laptop.person.user)).kinds
    assert event.kind not in history.SIGN_INS


async def test_only_a_passkey_at_an_application_with_the_option_is_stored(firm):
    attempt = Attempt(firm, person := await firm.hire(PASSKEY), CODE, person.user)
    await firm.enroll(person, CODE)
    windows, adfs = provider_of("windows", attempt), provider_of("adfs", attempt)
    await windows.send(attempt.password())
    assert await windows.send(attempt.passcode()) is True
    await adfs.send("")
    assert await adfs.send_passkey(attempt.signed(adfs.passkey_options, servers.ORIGINS["adfs"]))
    assert (windows.offline, adfs.offline) == ({}, {})
    assert not [each for each in firm.org.node.recorded if each.kind.startswith("offline_key")]


async def _turn_the_option_off(laptop, patch):
    patch.setitem(WINDOWS, "offline", value=False)
    laptop.firm.servers = laptop.firm.machine("plain")


async def _deny_after_a_rule_for_the_office(laptop, _patch):
    await laptop.org.apply(DENY.replace('"deny"\na', '"office"\nnetworks = ["192.0.2.0/24"]\na', 1) + DENY)


async def _delete_and_hire_a_namesake(laptop, _patch):
    await laptop.org.operator.delete_user(laptop.person.user)
    laptop.org.node.now_ms += 1000
    await laptop.org.add(laptop.person.user)


LASTING = {
    "disabled": (lambda pc, _: pc.org.operator.disable_user(pc.person.user), "user disabled"),
    "blocked": (lambda pc, _: pc.org.operator.block_user(pc.person.user, "stolen laptop"), "user blocked"),
    "deleted": (lambda pc, _: pc.org.operator.delete_user(pc.person.user), None),
    "replaced": (_delete_and_hire_a_namesake, None),
    "key deleted": (lambda pc, _: pc.org.operator.delete_token(pc.token_id), "key removed"),
    "key disabled": (lambda pc, _: pc.org.operator.disable_token(pc.token_id), "key removed"),
    "not permitted": (lambda pc, _: permit(pc.org, {"windows": ["local:it"]}, pc.firm.site), "not permitted"),
    "denied": (lambda pc, _: pc.org.apply(DENY), "denied by a rule"),
    "denied everywhere": (_deny_after_a_rule_for_the_office, "denied by a rule"),
    "option off": (_turn_the_option_off, "option off"),
}


@pytest.mark.parametrize(("change", "cause"), LASTING.values(), ids=LASTING)
async def test_a_lasting_cause_deletes_the_copy(laptop, monkeypatch, change, cause):
    """A deleted user has no history in which the deletion could appear."""
    await change(laptop, monkeypatch)
    await laptop.provider.refill()
    assert not laptop.logs_on_offline(), "the PC still admits the user"
    assert laptop.events()[1:] == [("offline_key_deleted", cause)] * bool(cause)


def _deny_in_this_hour(pc, _patch):
    hour = datetime.fromtimestamp(pc.org.node.now_ms // 1000, UTC).hour
    return pc.org.apply(f'{DENY}hours = ["{hour:02}:00-{(hour + 2) % 24:02}:00"]\ntime_zone = "UTC"')


def _allow_only_in_other_hours(pc, _patch):
    hour = datetime.fromtimestamp(pc.org.node.now_ms // 1000, UTC).hour
    hours = f'hours = ["{(hour + 2) % 24:02}:00-{(hour + 3) % 24:02}:00"]\ntime_zone = "UTC"'
    return pc.org.apply(f'[[rules]]\nname = "shift"\n{hours}\n{DENY}')


async def _deny_a_possible_group(pc, _patch):
    await pc.org.apply(f'{DENY}groups = ["Contractors"]')
    connector = Connector(pc.org, pc.firm.leases["directory"])
    await connector.store_groups({pc.person.user: [f"{POSSIBLY}contractors"]}, ["contractors"])


async def _lose_the_quorum(_pc, patch):
    async def fail(*_, **_more):
        raise errors.NoQuorum("down")

    patch.setattr(browser, "EXPECTED_ERRORS", {503})
    patch.setattr(Client, "check_offline_key", fail)


PASSING = {
    "outage": _lose_the_quorum,
    "denied in these hours": _deny_in_this_hour,
    "outside the allowed hours": _allow_only_in_other_hours,
    "outside the office": lambda pc, _: pc.org.apply(f'[[rules]]\nname = "in"\nnetworks = ["192.0.2.0/24"]\n{DENY}'),
    "other methods": lambda pc, _: pc.org.apply('[[rules]]\nname = "codes"\nmethods = ["code"]'),
    "membership unknown": _deny_a_possible_group,
}


@pytest.mark.parametrize("change", PASSING.values(), ids=PASSING)
async def test_any_other_refusal_leaves_the_copy_without_renewing_it(laptop, monkeypatch, change):
    await change(laptop, monkeypatch)
    await laptop.provider.refill()
    assert laptop.logs_on_offline(), "a user who is away is locked out"
    assert laptop.provider.renewals == 0, "it was renewed"


async def test_a_copy_is_renewed_after_a_rename_and_a_lockout(laptop):
    await laptop.firm.enroll(laptop.person, CODE)  # wrong codes count only for a user who has codes
    await laptop.firm.rename(laptop.person, "renamed@corp.example")
    await laptop.org.lock_out(laptop.person.user)
    await laptop.provider.refill()
    assert (laptop.logs_on_offline(), laptop.provider.renewals) == (True, 1)


async def test_a_key_is_given_only_for_its_own_logon_or_refill_token(firm, laptop):
    colleague = await Laptop().start(firm)
    own, other = (bytes.fromhex(each.provider.offline[each.token_id]["refilltoken"]) for each in (laptop, colleague))
    recorded, here = laptop.events(), SignInDescription("", AccessContext("windows"), "")
    elsewhere = replace(here, access=AccessContext("adfs"))
    for sign_in, proof in ((here, b""), (here, other), (here, bytes(16) + own[16:]), (elsewhere, own)):
        answer = await firm.org.frontend.check_offline_key(sign_in, laptop.token_id, proof, offered=True)
        assert not answer.ListFields(), "a stranger got the key"
    item = laptop.provider.offline[laptop.token_id]
    for item["refilltoken"] in ("", "no hex", "00" * 2000):
        await laptop.provider.refill()
    assert (laptop.logs_on_offline(), laptop.provider.renewals, laptop.events()) == (True, 0, recorded)

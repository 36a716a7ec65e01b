"""An owned user's code opens nothing else, even where the rules exempt everybody."""

from itertools import product

import pytest
import tomli_w

from cluster.state.core.results import ACCEPTANCES
from tests.support.owned import owned_records, shop_of
from tests.support.sign_in.attempts import Attempt
from tests.support.sign_in.company import Person, company
from tests.support.sign_in.directory import Account
from tests.support.sign_in.fixtures import without_delays
from tests.support.sign_in.paths import PATHS, sign_in
from tests.support.sign_in.servers import APPLICATIONS, PROGRAMS
from watchword.methods import CODE, RECOVERY_CODE

__all__ = ["without_delays"]  # fixtures

SHOP = {"shop": {"kind": "program", "password_checked": True, "own_users": True}}
RULES = {"none": "", "skip": 'action = "skip"', "allow": 'unenrolled = "allow"'}


@pytest.mark.parametrize("rule", ["none", *(pytest.param(each, marks=pytest.mark.long) for each in ("skip", "allow"))])
async def test_no_entrance_takes_an_owned_users_code(tmp_path, rule):
    """Where a rule admits the name, it does so with a wrong code too."""
    async with company(tmp_path) as firm:
        org = firm.org
        services = {service: [*names] for service, names in APPLICATIONS.items()}
        await org.manage(tomli_w.dumps({"applications": firm.site | SHOP}), **services, directory=[])
        shop = await shop_of(org)
        for service in APPLICATIONS:  # certificates are dated by the node's clock, which will run ahead
            await firm.servers.port(service)
        for service in ("portal", "console"):
            await firm.servers.port(service)
        for name in PROGRAMS:
            await firm.program(name)
        employee = await firm.hire(CODE)
        assert await sign_in("radius-ask", Attempt(firm, employee, CODE, employee.user)), "the entrances work"
        if RULES[rule]:
            await org.apply(f'[[rules]]\nname = "Everybody"\n{RULES[rule]}\n')
        account = Account("customer")
        user = await shop.sign_up(account.name)
        person = Person(account.name, account, secret=user.app.byte_secret(), fallback=user.recovery_codes[0])
        org.node.now_ms += 30_000
        before = owned_records(org)
        org.node.recorded.clear()

        names = (account.name, f"APP:shop:{account.name}")
        for has_account in (False, True):
            if has_account:
                firm.directory.accounts.append(account)
                firm.directory.publish()
            for path, name, method in product(PATHS, names, (CODE, RECOVERY_CODE)):
                if await sign_in(path, Attempt(firm, person, method, name)):
                    assert rule != "none", (path, name)
                    assert path not in ("portal", "console"), (path, name)
                    assert await sign_in(path, Attempt(firm, person, method, name, wrong="factor")), (path, name)
        assert owned_records(org) == before
        assert [each for each in org.node.recorded if each.kind == "verify" and each.reason in ACCEPTANCES] == []
        assert [each for each in org.node.recorded if each.user_id.startswith("APP:")] == []
        assert await shop.sign_in(user)

"""Groups stay with accounts while a rename can't be applied."""

import tomli_w

from cluster.state.rules.records import MEMBERSHIPS
from connectors.directory.configuration import load_configuration
from connectors.directory.run import synchronise
from demo.directory.entries import BASE
from tests.support.radius.in_process import written
from tests.support.sign_in.company import company
from tests.support.sign_in.directory import DOMAIN, SERVICE_PASSWORD, Account, Group
from watchword.v1.rules_pb2 import RULE_ACTION_SKIP


async def test_a_user_loses_a_group_when_another_account_takes_both_the_name_and_the_membership(tmp_path):
    async def exempt_after_a_run():
        firm.directory.publish()
        await synchronise(firm.org.role("connector"), configuration, lambda *_: None, full=True)
        found = {each: await firm.org.operator.explain_rules(f"{each}@{DOMAIN}", "saml") for each in ("alex", "kim")}
        return [name for name, each in found.items() if each.action == RULE_ACTION_SKIP]

    async with company(tmp_path) as firm:
        written(tmp_path / "reader", SERVICE_PASSWORD)
        options = {"profile": str(firm.org.profile("connector")), "directory": firm.ldap | {"kind": "ldap"}}
        options |= {"attributes": {"user_name": ["userPrincipalName"]}, "items": [{"name": "all", "base": BASE}]}
        configuration = load_configuration(written(tmp_path / "directory.toml", tomli_w.dumps(options)))
        alex, kim, group = Account("alex"), Account("kim"), Group("Kiosks", "00000001-0000-4000-8000-111111111111")
        firm.directory.accounts += [alex, kim]
        firm.directory.groups.append(group)
        group.members = [alex]
        await firm.org.apply(
            '[[rules]]\nname = "kiosks"\napplications = ["saml"]\ngroups = ["Kiosks"]\naction = "skip"'
        )
        assert await exempt_after_a_run() == ["alex"]
        alex.logon, kim.logon, group.members = "kim", "alex", [kim]
        for _ in range(2):
            assert await exempt_after_a_run() == ["kim"], "a namesake got what the name grants"
            assert firm.org.node.state.read(MEMBERSHIPS, f"alex@{DOMAIN}".encode()) is None, "the restrictions stay"

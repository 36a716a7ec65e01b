"""`explain`, a plain reading of the rules, and the real decisions agree, for random rules, users and addresses."""

import secrets
from collections import Counter
from contextlib import AsyncExitStack
from dataclasses import replace
from ipaddress import ip_address, ip_network
from pathlib import Path
from random import Random
from typing import Any

import pytest
import tomli_w

from tests.radius.asking import ACCEPT, CHALLENGE
from tests.radius.in_process import client
from tests.rules.front_ends import Plugin, asked, radius
from tests.rules.organization import DAY_MS, PHONE, Organization
from watchword.access import AccessContext, Requirement
from watchword.rule_calls import requirement_of
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import people_pb2 as people

GROUPS = {"anna": ["sales", "vpn"], "ben": ["vpn"], "carl": [], "new": ["sales"], "disabled": ["vpn"], "nobody": []}
APPLICATIONS = ["vpn", "adfs", "wiki", "microsoft", "portal", "console"]
NETWORKS = ["10.0.0.0/8", "10.1.0.0/16", "192.0.2.7", "2001:db8::/32", "0.0.0.0/0"]
ADDRESSES = ["", "10.1.2.3", "10.2.0.0", "192.0.2.7", "192.0.2.8", "2001:db8::1"]
METHODS = ["passkey", "code", "text", "recovery-code"]


def random_rule(random: Random, number: int, org: Organization) -> dict[str, Any]:
    def some(values: list[str]) -> list[str]:
        return random.sample(values, random.randint(1, len(values) // 2 + 1))

    action = random.choice(["require", "require", "deny", "skip"])
    options = {
        "applications": (0.6, some(APPLICATIONS)),
        "groups": (0.3, some(["sales", "vpn", "other"])),
        "users": (0.3, some(list(GROUPS))),
        "networks": (0.4, some(NETWORKS)),
        "until": (0.3, org.date(random.choice([-1, 1]))),
        "report_only": (0.15, True),
        "methods": (0.6 * (action != "deny"), some(METHODS)),
        "unenrolled": (0.6 * (action != "deny"), random.choice(["allow", "deny", "enroll"])),
        "remember": (0.3 * (action != "deny"), "1d"),
    }
    chosen = {name: value for name, (chance, value) in options.items() if random.random() < chance}
    return {"name": f"Rule {number}", "action": action, **chosen}


def matches(rule: dict[str, Any], user: str, application: str, address: str, org: Organization) -> bool:
    """The conditions, as the manual states them."""
    in_networks = address and any(ip_address(address) in ip_network(each) for each in rule.get("networks", ()))
    return bool(
        (application in rule["applications"] if "applications" in rule else application not in {"portal", "console"})
        and ("groups" not in rule or set(rule["groups"]) & set(GROUPS[user]))
        and user in rule.get("users", [user])
        and ("networks" not in rule or in_networks or (not address and rule["action"] == "deny"))
        and org.date(0) <= rule.get("until", org.date(0))
    )


class Paths:
    """Each front end's path to the cluster, with the certificate that the site gives it."""

    async def start(self, org: Organization, folder: Path, stack: AsyncExitStack) -> None:
        self.org, self.browsers = org, {}
        await org.manage(radius=["vpn"], plugins=["adfs"], oidc=["wiki"], entra=["microsoft"])
        for user, groups in GROUPS.items():
            if user != "nobody":
                await org.add(user, token=False, group="; ".join(groups).upper(), mail=f"{user}@example.org")
            if user in {"anna", "ben"}:
                self.browsers[user], _ = await org.add_passkey(await org.session_by_link(user))
            if user in {"anna", "carl", "disabled"}:
                await org.add(user)
                await org.operator.set_user_role(user, administration.ROLE_AUDITOR)
        await org.add("carl", token=False, phone=PHONE, allowed=people.Methods(methods=[people.METHOD_TEXT_MESSAGE]))
        await org.operator.set_user_role("ben", administration.ROLE_AUDITOR)
        await org.operator.disable_user("disabled")
        self.web = await org.service("entra", "oidc", "plugins")
        self.plugin = Plugin(self.web, folder, "password_checked = true", "trust_address = true")
        self.port = await stack.enter_async_context(
            radius(await org.service("radius"), folder, client('password = "ignored"'))
        )

    async def accepted(self, user: str, application: str, address: str, explained: Requirement) -> set[str]:
        """What lets the user in: "PASSWORD" alone, or these methods."""
        org, found = self.org, {}
        passkey = await org.signed(self.browsers[user]) if user in self.browsers else ""
        if application == "vpn":
            first = await asked(self.port, user, "password", address)
            found["PASSWORD"] = first.code == ACCEPT
            if first.code == CHALLENGE:
                found["CODE"] = (await asked(self.port, user, org.code(user), address, first)).code == ACCEPT
        elif application == "adfs":
            found["PASSWORD"] = (await self.plugin.check(user, client=address))[0] == "ACCEPT"
            if not found["PASSWORD"]:
                found["CODE"] = (await self.plugin.check(user, org.code(user), client=address))[0] == "ACCEPT"
        elif application in {"portal", "console"}:
            own = org.role(application)
            sign_in = own.open_session if application == "portal" else own.sign_in_staff
            found["CODE"] = (await sign_in(user, passcode=org.code(user), address=address)).session
            found["PASSKEY"] = passkey and (await sign_in(passkey=passkey, address=address)).session
        else:
            access = AccessContext(application, address, password_checked=True)
            # `last_method` only says which method a page shows first.
            assert replace(await self.web.assess(user, access=access), last_method="") == explained
            found["PASSWORD"] = explained.accepted
            if not explained.accepted:
                found |= await self._second_factors(user, access, passkey)
        return {method for method, is_accepted in found.items() if is_accepted}

    async def _second_factors(self, user: str, access: AccessContext, passkey: str) -> dict[str, bool]:
        org = self.org
        earlier = {"application": access.key.title(), "address": access.user_address}  # a program of release 0.2.0
        by_code = (await self.web.verify(user, org.code(user), access=access)).accepted
        assert by_code == (await org.frontend.verify(user, org.code(user), **earlier)).accepted
        text = await self.web.begin(user, secrets.token_bytes(16), method="TEXT_MESSAGE", access=access)
        by_passkey = bool(passkey) and (await self.web.verify(user, passkey=passkey, access=access)).accepted
        return {"CODE": by_code, "TEXT_MESSAGE": text.is_open, "PASSKEY": by_passkey}


TRIED = {"vpn": {"CODE"}, "adfs": {"CODE"}, "portal": {"CODE", "PASSKEY"}, "console": {"CODE", "PASSKEY"}}


@pytest.mark.parametrize("lists", [12, pytest.param(150, marks=pytest.mark.long)])
async def test_explain_agrees_with_every_front_end(org: Organization, tmp_path: Path, lists: int) -> None:
    random, seen = Random(lists), Counter[str]()
    async with AsyncExitStack() as stack:
        await (paths := Paths()).start(org, tmp_path, stack)
        for number in range(lists):
            org.node.now_ms = (org.node.now_ms // DAY_MS + 1) * DAY_MS  # failures and rate limits have expired
            await org.open_phones()
            rules = [random_rule(random, each, org) for each in range(random.randint(1, 7) if number else 0)]
            await org.apply(tomli_w.dumps({"rules": rules}))
            for application in APPLICATIONS:
                user, address = random.choice(list(GROUPS)), random.choice(ADDRESSES)
                case = (user, application, address, rules)
                explained = await org.operator.explain_rules(user, application, address)
                hits = [matches(each, user, application, address, org) for each in rules]
                assert [not each.missed for each in explained.matches] == hits, case
                deciding = [each for each, hit in zip(rules, hits, strict=True) if hit and not each.get("report_only")]
                assert explained.rule == (deciding[0]["name"] if deciding else ""), case
                required = requirement_of(explained.requirement)
                methods = (
                    set() if explained.user_barred else required.methods & TRIED.get(application, required.methods)
                )
                expected = {"PASSWORD"} if required.accepted else methods
                assert await paths.accepted(user, application, address, required) == expected, case
                seen.update([required.kind, *expected])
    assert {"ACCEPT", "DENY", "NO_FACTOR", "CODE", "PASSKEY"} <= seen.keys(), seen

"""Things that happen to a company's groups, and what the rules must decide after each synchronization.

A name stands for the group that had it first. Only that group's members get what the name grants, and all of them get
its restrictions. After two runs without the group, nobody gets what it grants, and its last members stay restricted.
"""

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any

from tests.support.rules.examples import rule
from tests.support.sign_in.company import Company
from tests.support.sign_in.directory import Account, Group
from watchword.v1.rules_pb2 import RULE_ACTION_DENY, RULE_ACTION_SKIP

SPELLINGS = {"Kiosks": "Kiosks", "Leavers": "directory:Leavers"}  # in the rules
NAMES = (*SPELLINGS, "Other")


class GroupHistory:
    """`bound` has the group that each name stands for. The rules are for applications that no sign-in uses."""

    def __init__(self, firm: Company) -> None:
        self._firm, self._groups, self._made = firm, firm.directory.groups, 0
        self.bound: dict[str, Group] = {}
        self._released: set[str] = set()
        self._misses = Counter[str]()
        self._last: dict[str, set[str]] = {}  # the IDs of the accounts that were members when it was last found
        self._deleted: set[str] = set()  # the IDs of accounts whose users were deleted
        self._ever: set[tuple[str, str]] = set()  # each name with the accounts that have been its members
        self.seen = Counter[str]()

    async def start(self) -> None:
        self.bound = {name: await self.create_group(name) for name in SPELLINGS}
        self._firm.directory.publish()
        rules = (
            rule(
                f'applications = ["{action}-{name}"]',
                f'groups = ["{text}"]',
                f'action = "{action}"',
                name=action + name,
            )
            for name, text in SPELLINGS.items()
            for action in ("skip", "deny")
        )
        await self._firm.org.apply("".join(rules))

    def choices(self, users: Sequence[str]) -> Iterator[tuple[Any, ...]]:
        yield 2, self.create_group, NAMES
        yield 2, self.rename_group, self._groups, NAMES
        yield 1, self.delete_group, self._groups
        yield 6, self.toggle_member, self._groups, self._firm.directory.accounts
        yield 1, self.join_local_group, users, NAMES
        yield 1, self.rebind, [*self._last]

    async def create_group(self, name: str) -> Group:
        self._made += 1
        self._groups.append(Group(name, f"{self._made:08}-0000-4000-8000-111111111111"))
        return self._groups[-1]

    async def rename_group(self, group: Group, name: str) -> None:
        group.name = name

    async def delete_group(self, group: Group) -> None:
        self._groups.remove(group)

    async def toggle_member(self, group: Group, account: Account) -> None:
        (group.members.remove if account in group.members else group.members.append)(account)

    async def join_local_group(self, user: str, name: str) -> None:
        await self._firm.org.operator.set_membership(user, name, member=True)

    async def rebind(self, name: str) -> None:
        await self._firm.org.operator.rebind_group(f"directory:{name}")
        self._released.add(name)

    def forget(self, account: Account) -> None:
        for group in self._groups:
            group.members = [each for each in group.members if each is not account]

    def forget_user(self, account_id: str) -> None:
        self._deleted.add(account_id)

    async def check(self, sources: Mapping[str, str], local: Collection[str]) -> None:
        """Call it after each synchronization. `sources` has the ID of each user's account, or an empty one."""
        present = {each.id for each in self._firm.directory.accounts}
        for name in SPELLINGS:
            self._follow(name)
            for user, account in sources.items():
                if account in present or user in local:
                    await self._check_user(name, user, account, sources.values())
        self._released.clear()

    def _follow(self, name: str) -> None:
        named = [each for each in self._groups if each.name == name]
        if name in self._released and len(named) == 1:
            self.bound[name] = named[0]
        if self.bound[name] in self._groups:
            self._misses[name], self._last[name] = 0, {each.id for each in self.bound[name].members}
            self._ever |= {(name, each) for each in self._last[name]}
        else:
            self._misses[name] += 1

    async def _check_user(self, name: str, user: str, account: str, taken: Collection[str]) -> None:
        explain, misses, was_member = (
            self._firm.org.operator.explain_rules,
            self._misses[name],
            account in self._last[name],
        )
        is_exempt = (await explain(user, f"skip-{name}")).action == RULE_ACTION_SKIP
        is_denied = (await explain(user, f"deny-{name}")).action == RULE_ACTION_DENY
        assert not is_exempt or (was_member and misses < 2), f"{user} is exempt without being in {name}"
        if not misses:
            # A namesake who is no user may be a former member's recreated account, so restrictions may stay.
            strangers = [each.name for each in self.bound[name].members if each.id not in taken]
            has_namesake = (name, account) in self._ever and user in strangers
            assert is_exempt == was_member, f"{user}'s membership of {name} is wrong"
            assert is_denied in {was_member, was_member or has_namesake}, f"{user}'s membership of {name} is wrong"
        elif was_member and account not in self._deleted:
            assert is_denied, f"{user} escaped the restrictions of {name}"
        if was_member:
            self.seen[("member", "last member", "former member")[min(misses, 2)]] += 1

"""Makes a directory connector's calls for the tests of an `Organization`."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from tests.support.rules.organization import Organization
from watchword.v1.people_pb2 import HeldLease, Person, PersonChange
from watchword.v1.rules_pb2 import RuleGroup


@dataclass
class Connector:
    org: Organization
    lease: HeldLease

    @classmethod
    async def of(cls, org: Organization, name: str = "directory") -> Connector:
        return cls(org, HeldLease(name=name, epoch=(await org.role("connector").acquire_lease(name, 3600)).epoch))

    async def put(self, name: str, directory_id: str, former: str = "", **details: Any) -> str:
        """Add, change or rename a user. Returns the reason of a refusal."""
        change = PersonChange(user_id=name, source_id=directory_id, former_user_id=former)
        if details:
            change.person.CopyFrom(Person(**details))
        (error,) = await self.org.role("connector").put_people([change], lease=self.lease)
        return error.reason if error else ""

    async def store_groups(self, accounts: Mapping[str, Iterable[str]], known: Iterable[str]) -> None:
        client, lease = self.org.role("connector"), (self.lease.name, self.lease.epoch)
        await client.put_memberships(*lease, accounts)
        await client.report_groups(*lease, [RuleGroup(name=each, known=True, exists=True) for each in known])

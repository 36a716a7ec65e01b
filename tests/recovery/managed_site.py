"""A revoking site with a directory and a site file, and the options with which tests recover it."""

import json

from msgspec import msgpack

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.rules.commands import PutMemberships, ReportGroups
from cluster.state.rules.records import GroupReport
from cluster.state.site import revisions
from cluster.state.site.commands import ActivateSite
from cluster.state.site.records import SECRETS, FactsWithPrograms
from cluster.state.users.commands import (
    AddUser,
    Presence,
    PutUser,
)
from tests.recovery.revoking_site import OPERATOR, RevokingSite

CONNECTOR = "client/ldap"
UNDO_SCRIPT = ("--undo-revocations-by", "script")
KEEP = "--keep-revocations"


class Site(RevokingSite):
    def add_many(self, count=30):
        names = [f"many-{number}" for number in range(count)]
        for name in names:
            self.commit(AddUser(name))
        return names

    def add_directory(self):
        self.add_client("ldap", Role.CONNECTOR)
        self.epoch = int(self.commit(AcquireLease("directory", 3_600_000), CONNECTOR).value)

    def synchronize(self, name, account="1", former="", presence=Presence.ANY, **values):
        change = PutUser(name, presence, tuple(values.items()), "directory", self.epoch, account, former_user_id=former)
        self.commit(change, CONNECTOR)

    def report_groups(self, **members):
        groups = {name: tuple(group for group in members if name in members[group]) for name in ("zoe", "zack")}
        self.commit(PutMemberships("directory", self.epoch, tuple(groups.items())), CONNECTOR)
        reports = tuple(GroupReport(group, exists=True, members=len(names)) for group, names in members.items())
        self.commit(ReportGroups("directory", self.epoch, reports), CONNECTOR)

    def activate(self, options="", groups=(), client=OPERATOR):
        line = f"permitted_groups = {json.dumps(groups)}\n" if groups else ""
        file = (
            f'[backups]\ndirectory = "{self.share}"\n[applications.vpn]\nkind = "radius"\nsecret = "secret:gateway"\n'
        )
        needs = {
            "roles": {"radius": ["frontend"]},
            "secrets": {"radius": ["gateway"]},
            "uses": {"gateway": ["vpn"]},
            "application_keys": {"radius": ["vpn"]},
        }
        parts = map(self.upload, ((file + options + line).encode(), json.dumps(needs).encode()))
        facts = FactsWithPrograms(permitted={"vpn": groups} if groups else {})
        self.commit(ActivateSite(revisions.head_of(self.state).revision, *parts), client, msgpack.encode(facts))

    @property
    def secret(self):
        return content_of(self.state, self.state.read(SECRETS, b"gateway").parts)


def callers_of(rows):
    return {(row["caller"], row["kind"], row["subject"]) for row in rows}

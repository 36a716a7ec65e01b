"""After a revert to snapshots, a failover keeps only the revocations that were made since the two histories parted."""

import pytest

from cluster.state.core.records import Role
from cluster.state.members.commands import ConfirmRevert, RecordForeignHistory
from cluster.state.members.membership import members_of
from cluster.state.staff.commands import SetUserRole
from cluster.state.staff.records import STAFF
from cluster.state.users.commands import DisableUser, EnableUser, Presence, PutUser, SetMembership
from cluster.state.users.records import USER_DETAILS
from tests.recovery.aging_site import DAY
from tests.recovery.restored_site import RestoredSite
from tools.output import Output

FIRST_PHONE = "+4930123456"
NEW_PHONE = "+4930654321"


class RevertedSite(RestoredSite):
    def take_snapshot(self):
        self.snapshot = self.state.copy()
        self.clock.seconds += 10

    def replace_backups(self):
        """Leave the folder only a backup from after the snapshot."""
        earlier = [*self.share.glob("*.backup")]
        self.wait(DAY)
        for backup in earlier:
            backup.unlink(missing_ok=True)
        assert any(self.share.glob("*.backup"))

    def revert(self):
        """Archive the present history, return to the snapshot, and let the nodes find out."""
        end = self.state.position
        self.run(4, step_s=2)
        self.state = self.snapshot
        parted = self.snapshot.position
        del self.entries[parted.index - self.base_index :]
        self.clock.seconds += 60
        nodes = [f"node/{member_id}" for member_id in members_of(self.state)]
        found = (end.index, end.term, end.stamp_ms, end.running_digest)
        self.commit(RecordForeignHistory(*found, parted.stamp_ms, end.stamp_ms), nodes[0])
        for node in nodes:
            self.commit(ConfirmRevert(), node)

    def grant_access(self):
        """Each change makes the other history look as if it had revoked something."""
        self.commit(EnableUser("anna"))
        self.commit(SetUserRole("carla", Role.HELPDESK))
        self.commit(SetMembership("carla", "vpn", member=True))
        self.commit(PutUser("dora", Presence.EXISTING, (("phone", NEW_PHONE),)))


@pytest.mark.parametrize("case", ["later data", "reverted state", "reverted state, pruned folder"])
def test_what_the_chosen_history_has_granted_is_no_revocation_of_the_other(tmp_path, monkeypatch, capsys, case):
    stays_reverted = case != "later data"
    site = RevertedSite(tmp_path, monkeypatch, capsys)
    site.commit(PutUser("dora", Presence.EXISTING, (("phone", FIRST_PHONE),)))
    site.commit(DisableUser("anna"))
    site.take_snapshot()
    if stays_reverted:
        site.commit(DisableUser("ben"))
        if "pruned" in case:
            site.replace_backups()
        site.revert()
        site.grant_access()
    else:
        site.grant_access()
        site.revert()
        site.commit(DisableUser("ben"))

    notes = []
    monkeypatch.setattr(Output, "note", lambda _, text, **__: notes.append(text))
    words = ("--only-this-source",) if stays_reverted else ()
    backups = {"directory": str(site.share)}
    report = site.fail_over_from(site.life, site.state.position.index, words=words, backups=backups)

    assert any(note.startswith("Lost: the changes") for note in notes) == stays_reverted, notes
    assert not [note for note in notes if "can't be read" in note]
    kept = [(row["caller"], row["kind"], row["subject"]) for row in report["kept_revocations"]]
    assert kept == [("op", "user_disabled", "ben")], "revocations: nobody has made these"
    assert site.is_enabled("anna")
    assert not site.is_enabled("ben")
    assert site.state.read(STAFF, b"carla").role is Role.HELPDESK
    assert not site.state.read(USER_DETAILS, b"dora").is_barred(NEW_PHONE)

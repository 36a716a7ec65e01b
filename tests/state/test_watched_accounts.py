"""An unmatched user is disabled while the directory account with that name is."""

import pytest

from cluster.state.clients.commands import AcquireLease
from cluster.state.core.commands import VERSION
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.rules.commands import ReportGroups
from cluster.state.rules.records import DIRECTORY_REPORTS, DirectoryReport
from cluster.state.settings.commands import SetSettings
from cluster.state.users import watched_accounts
from cluster.state.users.commands import (
    AccountState,
    BlockUser,
    DeleteUser,
    DisableUser,
    EnableUser,
    FoundAccount,
    Presence,
    PutUser,
    ReportAccountIds,
    ReportAccounts,
    RestoreUser,
    SetLocal,
)
from cluster.state.users.records import BLOCKS, USER_DETAILS, USERS, WATCHED_ACCOUNTS
from tests.support.state.accounts import CLIENTS, HOUR_MS, Accounts

UNKNOWN, MISSING, ENABLED, DISABLED = AccountState
CONNECTOR = CLIENTS[Role.CONNECTOR]
LEAVER = "a leaver is enabled"


class Site(Accounts):
    """Anna was added by hand. There are two directories."""

    def __init__(self, version=VERSION):
        super().__init__(version, follow_disabled_accounts=1, deleted_users_days=30)
        self.user("anna")
        for lease in ("directory-b", "import"):
            self.network.epochs[lease] = int(self.ok(AcquireLease(lease, HOUR_MS), client=CONNECTOR).token_id)
        for lease in ("directory", "directory-b"):
            self.ok(ReportGroups(lease, self.network.epochs[lease], ()), client=CONNECTOR)

    def report(self, found, lease="directory", name="anna", account=None, created_ms=0, same_people=False):
        """Returns whether the user is enabled afterward."""
        account = f"id-{name}" if account is None else account
        accounts = ((name, FoundAccount(account, found, created_ms)),) * (found is not MISSING and bool(account))
        command = ReportAccountIds(lease, self.network.epochs[lease], ((name, found),), accounts, same_people)
        self.ok(command, client=CONNECTOR)
        return self.is_enabled(name)

    def put(self, account, presence=Presence.ANY):
        """Returns the cause of a refusal."""
        command = PutUser("anna", presence, (("enabled", "1"),), "directory", self.network.epochs["directory"], account)
        return self.run(command, client=CONNECTOR).field

    def imported(self, presence=Presence.ANY, **values):
        command = PutUser("anna", presence, tuple(values.items()), "import", self.network.epochs["import"])
        self.ok(command, client=CONNECTOR)

    def is_enabled(self, name="anna"):
        return self.state.read(USERS, name.encode()).enabled


@pytest.fixture
def site():
    return Site()


def test_a_disabled_account_disables_the_user_until_it_is_enabled(site):
    session = site.by_code("anna")
    assert [site.report(each) for each in (MISSING, UNKNOWN, ENABLED)] == [True] * 3
    assert site.is_open(session)
    assert not site.report(DISABLED), LEAVER
    assert not site.by_code("anna")
    assert [site.report(each) for each in (UNKNOWN, MISSING)] == [False] * 2, LEAVER
    assert site.report(ENABLED)
    assert not site.is_open(session)
    assert site.by_code("anna")


def test_only_unmatched_users_are_changed_and_only_under_the_lease(site):
    site.from_directory("berta")
    site.user("carl")
    site.ok(SetLocal("carl", local=True))
    assert site.report(DISABLED, name="berta")
    assert site.report(DISABLED, name="carl")
    epoch = site.network.epochs["directory"]
    site.ok(ReportAccounts("directory", epoch, (("nobody", DISABLED),)), client=CONNECTOR)
    assert site.state.count(WATCHED_ACCOUNTS) == 0
    one = (("anna", DISABLED),)
    assert site.run(ReportAccounts("directory", epoch + 99, one), client=CONNECTOR).field == "lease_lost"
    assert site.run(ReportAccounts("directory", epoch, one * 101), client=CONNECTOR).code is Code.INVALID_ARGUMENT
    assert site.is_enabled()


@pytest.mark.parametrize("disable", [DisableUser("anna"), PutUser("anna", values=(("enabled", "0"),))])
@pytest.mark.parametrize("is_first", [True, False])
def test_an_enabled_account_does_not_enable_a_user_whom_staff_have_disabled(site, disable, is_first):
    site.report(ENABLED if is_first else DISABLED)
    site.ok(disable)
    site.report(DISABLED)
    assert not site.report(ENABLED), "the directory has overruled an operator"
    site.from_directory("anna", enabled="1")
    assert not site.is_enabled()


def test_only_an_operator_overrides_the_account_and_only_until_it_is_enabled(site):
    site.report(DISABLED)
    site.ok(PutUser("anna", values=(("enabled", "1"),)))
    site.imported(enabled="1")
    site.ok(EnableUser("anna"), client=CONNECTOR)
    assert not site.is_enabled(), LEAVER
    site.ok(EnableUser("anna"))
    assert site.report(DISABLED)
    assert watched_accounts.is_ignored(site.state, b"anna")
    assert site.report(ENABLED)
    assert not site.report(DISABLED), LEAVER


def test_a_user_who_has_left_an_import_stays_disabled(site):
    site.report(DISABLED)
    site.imported()
    site.imported(Presence.LEFT)
    assert not site.report(ENABLED)


def test_a_local_mark_or_an_adoption_ends_it(site):
    site.user("berta")
    assert not any(site.report(DISABLED, name=each) for each in ("anna", "berta"))
    assert [each.kind for each in site.ok(SetLocal("anna", local=True)).events] == ["user_marked_local", "user_enabled"]
    site.from_directory("berta", enabled="1")
    assert site.is_enabled("anna")
    assert site.is_enabled("berta")
    assert site.state.read(USER_DETAILS, b"berta").overrides == ()
    assert site.state.count(WATCHED_ACCOUNTS) == 0


def test_a_deletion_neither_ends_it_nor_makes_it_a_decision_of_staff(site):
    site.report(DISABLED)
    site.ok(DeleteUser("anna"))
    site.ok(RestoreUser("anna"))
    assert not site.is_enabled(), LEAVER
    site.ok(DeleteUser("anna"))
    site.from_directory("anna", enabled="1")
    assert site.is_enabled()


def test_an_enabled_account_in_another_directory_counts_until_that_is_removed(site):
    site.report(ENABLED, "directory-b")
    assert site.report(DISABLED)
    draft = site.state.begin_draft()
    draft.write(DIRECTORY_REPORTS, b"directory-b", DirectoryReport(0, ()))
    assert watched_accounts.bars(draft, watched_accounts.read_record(draft, b"anna"))
    assert not site.report(MISSING, "directory-b")


def test_without_the_setting_the_account_is_only_recorded():
    site = Site(14)  # the last version in which it can be off
    site.ok(SetSettings((("follow_disabled_accounts", 0),)))
    assert site.report(DISABLED)
    assert watched_accounts.is_ignored(site.state, b"anna")
    site.ok(SetSettings((("follow_disabled_accounts", 1),)))
    assert not site.report(MISSING), LEAVER


@pytest.mark.parametrize("lease", ["directory", "directory-b"])
def test_a_namesake_neither_enables_nor_adopts_a_leaver(site, lease):
    site.report(DISABLED)
    for found in (MISSING, DISABLED, ENABLED):  # many accounts are created disabled
        assert not site.report(found, lease, account="new", created_ms=1), LEAVER
    site.ok(ReportAccounts(lease, site.network.epochs[lease], (("anna", ENABLED),)), client=CONNECTOR)
    assert (site.put("new"), site.is_enabled()) == ("disabled_namesake", False), LEAVER
    assert (site.put("id-anna"), site.is_enabled()) == ("", True)


def test_a_namesake_does_not_let_an_import_enable_a_leaver_whom_staff_have_disabled(site):
    site.ok(DisableUser("anna"))
    site.report(DISABLED)
    site.report(ENABLED, account="new")
    site.ok(PutUser("anna", values=(("enabled", "1"),)))
    assert not site.is_enabled(), LEAVER


def test_a_successor_inherits_nothing_and_does_not_enable_the_restored_leaver(site):
    assert site.put("new", Presence.REMOVED) == "source"
    site.report(DISABLED)
    site.ok(BlockUser("anna", 0, "has left"))
    assert site.put("id-anna", Presence.REMOVED) == "source"
    assert (site.put("new", Presence.REMOVED), site.put("new")) == ("", "")
    user = site.state.read(USERS, b"anna")
    assert (user.enabled, user.token_ids, user.returned, site.state.count(BLOCKS)) == (True, (), False, 0)
    assert site.run(RestoreUser("anna")).code is Code.FAILED_PRECONDITION, LEAVER


@pytest.mark.parametrize(
    ("found", "age_ms", "is_learned"),
    [(DISABLED, 1, True), (DISABLED, -1, False), (DISABLED, None, False), (ENABLED, 1, False)],
)
def test_without_an_id_only_an_older_disabled_account_is_learned(site, found, age_ms, is_learned):
    site.report(DISABLED, account="")
    since_ms = watched_accounts.read_record(site.state, b"anna").since_ms
    assert (site.put("id-anna"), site.put("new", Presence.REMOVED)) == ("disabled_namesake", "source")
    assert not site.report(found, created_ms=0 if age_ms is None else since_ms - age_ms), LEAVER
    assert site.report(ENABLED) == is_learned, LEAVER


def test_a_migration_follows_a_disabled_account_to_its_new_id(site):
    site.report(DISABLED)
    assert not site.report(ENABLED, account="new", same_people=True), LEAVER
    assert not site.report(DISABLED, account="new", same_people=True)
    assert site.report(ENABLED, account="new")

"""Mutants for `site revert` and `rejoin`."""

from cluster.node.histories import line
from cluster.node.restore.revocations import offers
from cluster.state.rules import bindings, permitted
from cluster.state.site import reverting
from connectors.directory import cluster
from tests.mutants.directory import _of
from tools.failover import repeating

REVERT = "a revert brings back who may enter"
REJOIN = "nobody gains by a rejoin"
_OWN, _HISTORY = "rules/test_revert_and_rejoin.py::test_", "rules/test_access_histories.py::test_"
_REJOINS = "recovery/test_rejoins.py::test_"
_OTHER_GROUPS = "the revert has changed the permitted groups"

# fmt: off
MUTANTS = (
    *_of(REVERT, f"{_OWN}a_revert_brings_back_the_group_that_was_renamed",
         ("revert-forgets-entries", bindings.restore, "in known.directories", "in ()", _OTHER_GROUPS)),
    *_of(REVERT, f"{_OWN}a_local_namesake_does_not_stop_a_revert",
         ("revert-forgets-names", bindings.restore, "if bindings.names:", "if False:", _OTHER_GROUPS)),
    *_of(REVERT, f"{_OWN}a_console_that_keeps_changing_the_site_does_not_stop_a_revert",
         ("revert-overtaken", reverting.revert_to_revision, "revisions.head_of(transaction).revision", "0",
          "FailedPrecondition")),
    *_of(REVERT, f"{_OWN}restored_groups_wait_for_the_restored_rules",
         ("revert-in-halves", permitted.store, "name in with_rules or ", "", "open meanwhile")),
    *_of(REVERT, f"{_OWN}a_connector_that_is_in_the_middle_of_a_run_does_not_undo_a_revert",
         ("revert-keeps-members", bindings._bind_unread, "misses=MISSES_UNTIL_GONE", "misses=0", "still count"),
         ("revert-overwritten", bindings.not_read_yet, "if each.id and", "if False and", "was bound again")),
    *_of(REJOIN, f"{_REJOINS}yes_repeats_only_what_the_recovery_has_not_read",
         ("rejoin-repeats-the-undone", line.find_last_read, "if read:", "if False:", "rejoin: ")),
    *_of(REJOIN, f"{_REJOINS}nothing_overrides_what_the_site_has_changed_since",
         ("rejoin-overwrites", repeating.plan_calls, "not in decided", "not in ()", "rejoin: "),
         ("rejoin-hits-a-namesake", offers.OtherHistory.conclude, "self._ledger.is_inherited(each)", "False",
          "rejoin: ")),
    *_of("a disabled account ends access",
         "connectors/directory/test_limits.py::test_an_item_disables_a_user_whose_new_name_is_taken",
         ("leaver-not-renamed", cluster.apply, "and each.departs", "and False", "still signs in")),
)

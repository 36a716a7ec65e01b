"""Mutants for off-site copies."""

from agent.offsite.copying import Copier
from agent.offsite.progress import Freshness
from agent.offsite.store import Store
from cluster.node.histories import choosing
from cluster.services.site.offsite import OffsiteCopies
from frontends.site.offsite import OffsiteOptions
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.restore import offsite_fetcher
from tools.restore.offsite_fetcher import OffsiteFetcher

TRUST = "a restore uses only what the cluster has written"
AGE = "an off-site copy never counts as newer than it is"
ACCESS = "copies go only to the configured storage, which keeps them"

_RENAMED = ("copies", "an_old_or_foreign_file_under_a_new_name_is_skipped", "renamed or foreign")
_FRESH = "a_copy_is_as_old_as_the_first_change_that_it_lacks"
_RAISES = "DID NOT RAISE"

# The name, the promise, the function with the text to replace, and the test's file, name and complaint.
_ROWS = (
    (
        ("offsite_trust_the_recovery_key", TRUST, offsite_fetcher.trusted_keys, "OpeningKeys(keys.keks)", "keys"),
        ("copies", "files_that_only_the_recovery_key_opens_need_a_decision", _RAISES),
    ),
    (("offsite_trust_a_name", TRUST, OffsiteFetcher._download_backup, "== copy.said", ""), _RENAMED),
    (("offsite_take_another_cluster", TRUST, OffsiteFetcher._download_backup, "== self._cluster_id", ""), _RENAMED),
    (
        ("offsite_ignore_the_time_of_a_theft", TRUST, OffsiteFetcher._list_stored_files, "before_ms is None", "True"),
        ("copies", "what_was_stored_after_a_theft_of_the_key_can_be_left_out", "a later file was used"),
    ),
    (
        (
            "offsite_take_a_replaced_file",
            TRUST,
            OffsiteFetcher._download,
            "int(path.stat().st_mtime)",
            "stored.stored_s",
        ),
        ("copies", "a_file_that_is_replaced_during_the_restore_stops_it", _RAISES),
    ),
    (
        ("offsite_prefer_a_trial_restore", TRUST, choosing.choose_newest, "is_rival(other, newest)", "False"),
        ("copies", "a_trial_restore_does_not_replace_the_cluster_that_went_on", _RAISES),
    ),
    (
        (
            "offsite_count_across_a_gap",
            AGE,
            Copier.progress,
            "last_reachable_index(sent.archives, backup.last)",
            "sent.after",
        ),
        ("copies", "entries_count_only_when_a_backup_and_all_before_them_are_uploaded", "after a gap"),
    ),
    (
        ("offsite_count_missing_entries", AGE, Freshness.take, "<= progress.index", ""),
        ("copies", _FRESH, "lacks entries"),
    ),
    (
        ("offsite_count_another_incarnation", AGE, Freshness.take, "== self._incarnation", ""),
        ("copies", _FRESH, "another incarnation"),
    ),
    (
        ("offsite_never_overdue", AGE, OffsiteCopies.newest, "age_ms > OVERDUE_MS", "not is_confirmed and age_ms > 0"),
        ("site", "status_names_the_newest_copy_of_any_machine_when_it_is_too_old", "an old copy is fine"),
    ),
    (
        ("offsite_accept_any_host_key", ACCESS, Store._configuration, '"known_hosts_file"', '"unused"'),
        ("servers", "a_server_with_another_host_key_gets_nothing", _RAISES),
    ),
    (
        ("offsite_without_tls", ACCESS, OffsiteOptions.__post_init__, "not self.allow_plain", "False"),
        ("site", "a_wrong_table_is_refused", "the site file was accepted"),
    ),
    (
        ("offsite_read_a_large_upload", ACCESS, Store.put, ', "--multi-thread-streams=0"', ""),
        ("uploads", "a_current_rclone_stores_a_large_file_without_reading_it", "StoreFailed"),
    ),
    (
        ("offsite_never_try_to_delete", ACCESS, Store.weakness, 'return "the account can delete files"', "pass"),
        ("servers", "an_account_that_can_destroy_files_is_noticed", "goes unnoticed"),
    ),
)

OFFSITE = tuple(
    Mutant(name, guards, editing(*edit), Test(f"tests/offsite/test_{file}.py::test_{test}"), complaint)
    for (name, guards, *edit), (file, test, complaint) in _ROWS
)

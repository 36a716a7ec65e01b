"""Mutants of what the audit trail records for an investigation, and of a command's default."""

from typing import Any

import pytest
import typer

from cluster.node.events import addresses, earlier_trails, pages, reader, user_names, verification
from cluster.node.restore import period_replay
from cluster.state.core import event_details, features
from cluster.state.staff import console
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Patch, Test
from tests.raft.remedies import replacing
from tools.audit import from_backups, tracing
from tools.nodes import last_trail
from tools.restore import preparation
from watchword import event_follower


def ignore_chain_values_from_elsewhere(patch: pytest.MonkeyPatch) -> None:
    real = verification.verify

    def verify(paths: Any, *, whole: bool, chains: Any) -> Any:
        return real(paths, whole=whole)

    patch.setattr(verification, "verify", verify)


def block_for_no_time_by_default(patch: pytest.MonkeyPatch) -> None:
    real = typer.main._get_param

    def parameter(meta: Any) -> Any:
        made = real(meta)
        if made.opts == ["--for"] and made.default is None:
            made.default = 0
        return made

    patch.setattr(typer.main, "_get_param", parameter)


def _row(name: str, patch: Patch, test: str, complaint: str) -> Mutant:
    return Mutant(name, "the audit trail", patch, Test(f"tests/{test}"), complaint)


_SEALED = "node/test_event_addresses.py::test_addresses_are_sealed_on_disk_and_opened_for_readers"
_REPLAYED = "recovery/test_replayed_events.py::test_"
AUDIT_TRAIL: tuple[Mutant, ...] = (
    _row(
        "show_a_gap_as_no_entries",
        replacing(pages._Gaps, "_lacks", lambda _: None),
        "console/test_history.py::test_pages_and_exports_say_what_is_missing",
        "the gap is reported",
    ),
    _row(
        "forget_the_old_side",
        replacing(earlier_trails.TrailHistory, "_old_sides", lambda *_: ()),
        "node/test_earlier_trails.py::test_the_time_in_which_the_old_side_may_have_run_is_named",
        "the old side is not named",
    ),
    _row(
        "replay_without_naming_what_is_missing",
        editing(
            period_replay.PeriodReplay._replay_all_histories,
            "*result.missing, *_find_uncovered_periods(result.covered)",
            "",
        ),
        f"{_REPLAYED}the_off_site_copies_answer_across_a_gap_and_a_failover",
        "missing without notice",
    ),
    _row(
        "replay_the_backups_of_a_stranger",
        replacing(preparation, "_check_authority", lambda *_: None),
        f"{_REPLAYED}backups_under_another_authority_are_not_trusted",
        "DID NOT RAISE",
    ),
    _row(
        "keep_the_events_of_a_forged_archive",
        replacing(period_replay.PeriodReplay, "_leave_out", lambda *_: None),
        f"{_REPLAYED}a_file_that_does_not_continue_the_history_adds_no_events",
        "a forged event is shown",
    ),
    _row(
        "replay_names_that_no_user_has",
        editing(from_backups._Observer.on_entry_applied, "user_id in ended", "True"),
        f"{_REPLAYED}users_have_the_names_of_that_time",
        "a typed text is shown",
    ),
    _row(
        "trace_the_next_holder_of_a_name",
        editing(tracing.Trace._is_by_followed, "has_name and not self._has_begun", "has_name"),
        "tools/test_tracing.py::test_a_trace_says_what_it_leaves_out",
        "the trace is wrong",
    ),
    _row(
        "remove_the_last_trail_silently",
        replacing(last_trail, "_is_within", lambda *_: False),
        "node/test_imported_trails.py::test_a_removal_warns_exactly_if_events_would_be_lost",
        "a loss is not noticed",
    ),
    _row(
        "guess_the_address_of_a_change",
        editing(console.with_address, "len(addresses) != 1", "not (addresses := sorted(addresses)[:1])"),
        "console/test_history.py::test_the_history_of_a_rule_says_who_changed_what",
        "the address is not guessed",
    ),
    _row(
        "record_sessions_without_an_address",
        replacing(event_details, "with_address", lambda result, *_: result),
        "state/test_event_details.py::test_sessions_in_the_portal_and_the_console_have_the_address",
        "'session_opened': ''",
    ),
    _row(
        "record_changes_without_their_fields",
        replacing(
            event_details, "user_changed_event", lambda user, _a, _b, context: context.event("user_changed", user)
        ),
        "state/test_event_details.py::test_a_change_names_its_fields_and_not_their_values",
        r"\[\(\)\] == \[\('mail', 'phone'\)\]",
    ),
    _row(
        "add_details_to_events_of_released_logs",
        replacing(features, "EVENT_DETAILS", 6),
        "state/test_released_logs.py::test_the_log_of_a_release_gives_the_digest_and_records_that_it_gave_there",
        r"AssertionError: log \d+",
    ),
    _row(
        "write_addresses_in_plain_text",
        replacing(addresses.AddressKey, "seal", lambda _self, address, *_: address.encode()),
        _SEALED,
        "an address is readable",
    ),
    _row(
        "seal_equal_addresses_alike",
        replacing(addresses, "_position", lambda *_: []),
        _SEALED,
        "two addresses are equal",
    ),
    _row(
        "ignore_chain_values_from_elsewhere",
        ignore_chain_values_from_elsewhere,
        "tools/test_events.py::test_a_chain_value_from_elsewhere_reveals_a_rewritten_trail",
        "the rewritten trail passes",
    ),
    _row(
        "follow_from_a_shortened_answer",
        editing(event_follower.EventFollower._follow, "if first > before:", "if False:"),
        "client/test_event_follower.py::test_a_long_backlog_arrives",
        "events were skipped",
    ),
    _row(
        "begin_by_the_readers_clock",
        editing(event_follower.find_start, "min([position, *latest[-1:]])", "position"),
        "client/test_event_follower.py::test_a_clock_that_is_ahead_skips_no_event",
        "it waits for its own clock",
    ),
    _row(
        "index_names_only_once",
        editing(user_names.UserNames.find, "if any(", "if not self._names and any("),
        "node/test_event_reader.py::test_a_new_user_has_a_name_at_once",
        "a new user has no name",
    ),
    _row(
        "hide_removed_files_from_a_follower",
        editing(reader._find_gap, "0 < previous_index < line.index", "False"),
        "node/test_event_reader.py::test_removed_files_are_a_gap",
        "events are missing without a gap",
    ),
    Mutant(
        "block_for_no_time_by_default",
        "commands accept their own defaults",
        block_for_no_time_by_default,
        Test("tests/tools/test_required_arguments.py::test_every_command_works_with_only_its_required_arguments"),
        "watchword user block .*--for must be",
    ),
)

"""Mutants that one ordinary test must catch.

Each row has the mutant's name, the promise that it breaks, its patch, the test, and a pattern for the failure message.
"""

from typing import Any

import pytest
from fido2.server import Fido2Server
from msgspec.structs import replace

from cluster.node.restore import folder_check
from cluster.node.scrub.detection import DamageDetector
from cluster.raft.agreement import Agreement, DigestVerdict
from cluster.raft.dispatch import Dispatcher
from cluster.raft.elections import Elections
from cluster.raft.status import StatusReader
from cluster.services.core.admission import Admission
from cluster.services.core.gate import Gate
from cluster.state.app import app_devices, approvals
from cluster.state.challenges import challenge_ends, challenges, rate_limits
from cluster.state.core import request_memory
from cluster.state.core.request_memory import RequestMemory
from cluster.state.core.results import Code, Reason, Result
from cluster.state.members import key_rotation
from cluster.state.sessions import sessions
from cluster.state.sign_in import authentication
from connectors.imports.tables import column_map
from connectors.imports.tables.workbooks import Workbook
from connectors.imports.tokens.formats import xml_text
from connectors.imports.users.import_run import UserImport
from connectors.mail import outbox
from datastore import sealed, segment
from datastore.journal import Journal
from frontends.password.directories import Directories
from frontends.password.directory import Directory
from tests.mutants.credentials import apps_as_passkeys, both, editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import nothing, replacing
from tests.simulation.restore_mutants import listen_to_another_incarnation
from watchword.incarnation import IncarnationMemory


def answer_whatever_is_asked_under_a_known_id(patch: pytest.MonkeyPatch) -> None:
    def find(self: RequestMemory, key: bytes, *contents: bytes) -> Any:
        for generation in reversed(self._generations.values()):
            if key in generation.requests:
                return request_memory._decode_result(generation.requests[key])
        return None

    patch.setattr(RequestMemory, "find", find)


def seal_each_segment_under_the_same_key(patch: pytest.MonkeyPatch) -> None:
    real = segment.new_header

    def same(identity: Any, kind: str, schema: int, keys: Any, random: Any, attributes: bytes = b"") -> Any:
        return real(identity, kind, schema, keys, bytes, attributes)  # `bytes(n)` gives zeros instead of a random salt

    patch.setattr(segment, "new_header", same)


def let_members_speak_for_each_other(patch: pytest.MonkeyPatch) -> None:
    real = Dispatcher.admit

    def admit(self: Dispatcher, member_id: str, frame: Any) -> bool:
        object.__setattr__(frame, "member", member_id)
        return real(self, member_id, frame)

    patch.setattr(Dispatcher, "admit", admit)


def forget_which_mail_was_accepted(patch: pytest.MonkeyPatch) -> None:
    class Forgetful(set[str]):
        def add(self, _mail_id: str) -> None:
            pass

    patch.setattr(outbox, "set", Forgetful, raising=False)


def change_users_around_wrong_rows(patch: pytest.MonkeyPatch) -> None:
    async def run(self: UserImport, cluster: Any, checkpoint: Any, lease: Any, *, partial: bool) -> Any:
        return await self.change(cluster, checkpoint, lease)

    patch.setattr(UserImport, "run", run)


class Anything:
    """Equal to everything."""

    def __eq__(self, _other: object) -> bool:
        return True

    __hash__ = None  # type: ignore[assignment]


def forget_that_a_code_is_spent(patch: pytest.MonkeyPatch) -> None:
    real = app_devices.find

    def find(*arguments: Any) -> Any:
        found = real(*arguments)
        return found and (found[0], replace(found[1], device=""))

    patch.setattr(app_devices, "find", find)


def take_the_app_for_a_page(patch: pytest.MonkeyPatch) -> None:
    real = Fido2Server.__init__

    def init(self: Fido2Server, *arguments: Any, **named: Any) -> None:
        real(self, *arguments, **{**named, "verify_origin": lambda _origin: True})

    patch.setattr(Fido2Server, "__init__", init)


def let_a_link_for_a_pin_do_everything(patch: pytest.MonkeyPatch) -> None:
    real = sessions.begin

    def begin(*arguments: Any, for_pin: bool = False, **named: Any) -> Any:
        return real(*arguments, **named)

    patch.setattr(sessions, "begin", begin)


def hear_a_certificate_that_was_revoked(patch: pytest.MonkeyPatch) -> None:
    real = Gate._authorize

    def authorize(self: Gate, method: str, identity: Any) -> None:
        self._is_revoked = lambda _: False
        real(self, method, identity)

    patch.setattr(Gate, "_authorize", authorize)


def pick_one_of_several_accounts(patch: pytest.MonkeyPatch) -> None:
    matches = Directory._matches

    async def preferred(self: Directory, *arguments: Any) -> Any:
        entries, spellings = await matches(self, *arguments)
        return self._choose_best_matches(entries, spellings), spellings

    patch.setattr(Directory, "_matches", preferred)


def _row(name: str, guards: str, patch: Any, test: str, complaint: str) -> Mutant:
    return Mutant(name, guards, patch, Test(f"tests/{test}"), complaint)


PROMISES: tuple[Mutant, ...] = (
    _row(
        "pick_one_of_several_accounts",
        "one user's password never meets another's factor",
        pick_one_of_several_accounts,
        "radius/test_ambiguous_names.py::test_a_name_of_two_accounts_needs_our_own_password_check",
        "one of two accounts was picked",
    ),
    _row(
        "let_a_directory_name_any_user",
        "a directory speaks for its own domains only",
        replacing(Directories, "_owns", lambda *_: True),
        "radius/test_several_directories.py::test_a_directory_cannot_speak_for_a_user_of_another_one",
        "another directory's user was asked",
    ),
    _row(
        "let_everybody_in",
        "a flood's bound",
        replacing(Admission, "is_full", lambda _: False),
        "services/test_admission.py::test_in_a_flood_the_rest_is_refused_and_those_let_in_are_answered_soon",
        r"assert node\.refused > 0",
    ),
    _row(
        "answer_whatever_is_asked_under_a_known_id",
        "contents of a request",
        answer_whatever_is_asked_under_a_known_id,
        "state/test_requests.py::test_other_contents_are_an_error_that_changes_nothing",
        r"Code\.REQUEST_ID_REUSED",
    ),
    _row(
        "believe_that_digests_agree",
        "digest comparison",
        replacing(Agreement, "_compare_digests", lambda *_: DigestVerdict.EQUAL),
        "raft/test_behaviour.py::test_the_minority_leaves_when_two_of_three_agree",
        "DID NOT RAISE .*Diverged",
    ),
    _row(
        "ask_nobody_for_a_clock",
        "clocks that are right again",
        replacing(Elections, "ask_for_clocks", nothing),
        "simulation/test_clocks.py::test_a_follower_believes_its_clock_again_once_it_is_set_right",
        "is not trusted",
    ),
    _row(
        "seal_the_last_chunk_like_any",
        "last-chunk flag",
        replacing(sealed, "_nonce", lambda number, last: number.to_bytes(12, "big")),
        "datastore/test_sealed.py::test_a_file_cut_at_a_chunks_edge_says_so",
        "DID NOT RAISE .*DatastoreError",
    ),
    _row(
        "seal_each_segment_under_the_same_key",
        "fresh key after a torn journal",
        seal_each_segment_under_the_same_key,
        "datastore/test_journal_damage.py::test_what_follows_a_torn_end_is_sealed_under_another_key",
        "no two segments share a key",
    ),
    _row(
        "count_the_nonces_of_the_journal",
        "no nonce is used twice",
        editing(segment.SegmentSealer.seal, "self._random(NONCE_BYTES)", "number"),
        "datastore/test_journal_nonces.py::test_a_segment_that_is_continued_twice_from_the_same_memory_reveals_nothing",
        "a nonce was repeated",
    ),
    _row(
        "keep_the_journals_schema_after_an_upgrade",
        "no nonce is used twice",
        replacing(Journal, "raise_schema", nothing),
        "node/test_file_keys.py::test_a_journal_with_counted_nonces_goes_on_with_random_ones",
        "still counted",
    ),
    _row(
        "say_that_a_majority_answers",
        "fail-closed without quorum",
        replacing(StatusReader, "_has_quorum", lambda *_: True),
        "node/test_consensus.py::test_a_deadline_without_a_quorum_is_unavailable_in_time",
        r"Cause\.DEADLINE: [^\n]* is <UnavailableCause\.NO_QUORUM",
    ),
    _row(
        "hear_frames_of_another_incarnation",
        "incarnation check",
        listen_to_another_incarnation,
        "raft/test_behaviour.py::test_another_incarnation_or_a_borrowed_name_is_refused",
        "DID NOT RAISE .*FrameRefused",
    ),
    _row(
        "let_members_speak_for_each_other",
        "member check",
        let_members_speak_for_each_other,
        "raft/test_behaviour.py::test_another_incarnation_or_a_borrowed_name_is_refused",
        "DID NOT RAISE .*FrameRefused",
    ),
    _row(
        "believe_an_answer_of_an_older_incarnation",
        "incarnation check of clients",
        replacing(IncarnationMemory, "check", lambda self, metadata, _: self.observe(metadata)),
        "client/test_incarnation.py::test_an_acceptance_of_an_old_node_is_not_used_and_another_is_asked",
        r"assert not \(await client\.verify\([^\n]*\.accepted",
    ),
    _row(
        "rotate_before_all_have_followed",
        "key rotation waits for all",
        replacing(key_rotation, "list_members_behind", lambda _: ()),
        "state/test_key_rotation.py::test_a_second_rotation_is_refused_until_the_first_is_done",
        "rotation_pending",
    ),
    _row(
        "exchange_a_key_that_not_all_hold",
        "key rotation waits for all",
        replacing(key_rotation, "without_kek", lambda *_: ()),
        "state/test_key_rotation.py::test_a_kek_that_a_member_has_not_reported_is_refused",
        "kek_not_held",
    ),
    _row(
        "hear_a_certificate_that_was_revoked",
        "revocation at once",
        hear_a_certificate_that_was_revoked,
        "services/test_gate.py::test_a_certificate_that_was_revoked_gets_nowhere",
        r"StatusCode\.PERMISSION_DENIED: [^\n]* is <StatusCode\.UNAUTHENTICATED",
    ),
    _row(
        "see_no_gap_in_an_archive",
        "archive gap",
        replacing(folder_check, "find_gaps", lambda *_: []),
        "node/test_archive_check.py::test_a_gap_that_nothing_bridges_is_not_good",
        r"assert checked\.gaps",
    ),
    _row(
        "read_no_file_again",
        "scrub",
        replacing(DamageDetector, "read_all", lambda *_: []),
        "node/test_scrub.py::test_rot_that_changes_no_stamp_is_found_by_reading_everything",
        "damage_mended",
    ),
    _row(
        "find_every_file_good",
        "scrub",
        replacing(DamageDetector, "check", nothing),
        "node/test_scrub.py::test_damage_is_found_said_and_mended",
        r"events\(.damage_found.\)",
    ),
    _row(
        "forget_which_mail_was_accepted",
        "mail once where nothing died",
        forget_which_mail_was_accepted,
        "connectors/mail/test_outbox.py::test_what_was_accepted_is_noted_when_the_cluster_is_back_and_not_sent_again",
        r"assert \(2, \['SENT'\]\) == \(1, ",
    ),
    _row(
        "change_users_around_wrong_rows",
        "a file is imported whole or not at all",
        change_users_around_wrong_rows,
        "connectors/imports/test_user_import.py::test_one_wrong_row_stops_the_import_unless_it_is_partial",
        r"Outcome\(rows=4, wrong=2, done=2\) != Outcome\(rows=4, wrong=2, done=0\)",
    ),
    _row(
        "let_xml_declare_a_document_type",
        "no entities in XML",
        replacing(xml_text, "_no_document_type", nothing),
        "connectors/imports/test_tokens.py::test_xml_that_would_do_more_than_say_something_is_refused",
        "declares a document type|DID NOT RAISE",
    ),
    _row(
        "accept_every_guess",
        "a guess never sets a phone",
        replacing(column_map, "select_accepted", lambda proposals, _answers: [*proposals]),
        "tools/test_user_import.py::test_a_guess_never_sets_a_phone_for_a_script",
        "a guess has set a phone",
    ),
    _row(
        "let_a_workbook_expand_without_limit",
        "a small Excel file cannot exhaust an import",
        replacing(Workbook, "_check_expansion", nothing),
        "connectors/imports/test_workbooks.py::test_a_workbook_that_expands_too_much_is_refused_before_it_is_parsed",
        "the workbook was parsed",
    ),
    _row(
        "accept_a_call_of_a_dead_connector",
        "no acceptance after a crash",
        replacing(challenge_ends, "CALLS", frozenset()),
        "state/test_challenges.py::test_a_connector_that_lost_its_lease_accepts_nobody",
        "CONNECTOR_LOST",
    ),
    _row(
        "ring_again_for_the_same_session",
        "one ring for one sign-in",
        replacing(challenges, "_joins", lambda *_: False),
        "state/test_challenges.py::test_a_repeated_request_and_the_same_session_ring_no_phone_again",
        "token_id",
    ),
    _row(
        "let_both_sessions_wait_for_one_phone",
        "another session never joins",
        replacing(challenges, "_is_same_session", lambda *_: True),
        "state/test_challenges.py::test_another_session_at_the_same_moment_ends_both",
        "CONTESTED",
    ),
    _row(
        "accept_whoever_was_disabled_meanwhile",
        "acceptance looks again",
        replacing(challenges, "find_barring_reason", lambda *_, **__: Reason.NONE),
        "state/test_challenges.py::test_acceptance_looks_at_the_user_again",
        "VERIFIED",
    ),
    _row(
        "approve_with_any_number",
        "an approval is for one screen",
        replacing(approvals, "_is_right", lambda *_: True),
        "state/test_app.py::test_a_wrong_number_ends_the_sign_in",
        "WRONG_NUMBER",
    ),
    _row(
        "approve_with_any_signature",
        "a device approves for itself",
        replacing(approvals, "digest_of", lambda credential: Anything()),
        "state/test_app.py::test_only_the_passkey_of_the_visits_device_approves",
        "NOT_SIGNED",
    ),
    _row(
        "activate_as_often_as_asked",
        "an activation code works once",
        forget_that_a_code_is_spent,
        "state/test_app.py::test_a_code_makes_one_device",
        "REPLAYED",
    ),
    _row(
        "sign_in_with_what_was_signed_in_the_app",
        "a stolen server of the app signs nobody in",
        both(take_the_app_for_a_page, apps_as_passkeys),  # each guard is enough without the other
        "services/test_app.py::test_what_is_signed_in_the_app_signs_in_nowhere_else",
        "signed in with an answer for the app",
    ),
    _row(
        "ask_as_often_as_anybody_likes",
        "questions tire nobody out",
        replacing(rate_limits, "add_approval_request", lambda own, *_: own),
        "state/test_app.py::test_three_unanswered_questions_in_an_hour_pause_them",
        "PAUSED",
    ),
    _row(
        "let_a_link_for_a_pin_do_everything",
        "a link for a PIN sets a PIN only",
        let_a_link_for_a_pin_do_everything,
        "services/test_self_service.py::test_a_link_for_a_pin_needs_a_code_and_sets_a_pin_and_nothing_else",
        "the session may do more",
    ),
    _row(
        "take_a_mailbox_for_a_person",
        "a link for a PIN needs a code",
        replacing(authentication, "verify_code", lambda *_: Result(Code.OK, Reason.ACCEPTED)),
        "services/test_self_service.py::test_a_link_for_a_pin_needs_a_code_and_sets_a_pin_and_nothing_else",
        "the mailbox was enough",
    ),
    _row(
        "call_as_often_as_asked",
        "limits of calls",
        replacing(rate_limits, "count", nothing),
        "state/test_reach.py::test_a_country_closes_by_itself_if_hardly_anybody_accepts",
        "COUNTRY_CLOSED",
    ),
)

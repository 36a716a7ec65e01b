"""Mutants for overload: one client's share of each limit, and codes that come too late."""

from cluster.node.consensus.proposer import Proposer
from cluster.services.core.open_calls import OpenCalls
from cluster.services.sign_in.streams import VerifyStreams
from cluster.state.core import shares
from cluster.state.sign_in import excused_failures
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

SHARED = "no client uses up a limit"
_QUEUE = Test("tests/node/test_proposer.py::test_one_client_leaves_room_in_the_queue")

MUTANTS = (
    Mutant(
        "one_certificate_opens_all_calls",
        SHARED,
        editing(OpenCalls._take_place, "take(certificate, limits.CALLS_MAX)", "take(certificate, 9_999)"),
        Test("tests/services/test_gate.py::test_calls_without_a_request_count_toward_a_certificates_share"),
        "no call was refused",
    ),
    Mutant(
        "one_client_fills_all_streams",
        SHARED,
        editing(VerifyStreams.serve, "self.limits.in_flight_identity", "9_999"),
        Test("tests/services/test_stream_bounds.py::test_streams_share_the_limit_of_the_node"),
        "more requests have begun",
    ),
    Mutant(
        "one_client_fills_the_queue",
        SHARED,
        editing(Proposer._is_within_share, "by_count and ", ""),
        _QUEUE,
        "DID NOT RAISE",
    ),
    Mutant(
        "one_client_fills_a_table",
        SHARED,
        editing(shares.has_room, "is_within_share(client_count,", "is_within_share(0,"),
        Test("tests/state/test_portal_limits.py::test_a_portal_leaves_sessions_and_passkey_challenges_for_the_console"),
        "more than its share",
    ),
    Mutant(
        "a_late_code_is_a_failure",
        "overload locks nobody out",
        editing(excused_failures.is_late, "return reason is Reason.TOO_OLD", "return False"),
        Test("tests/state/test_authentication.py::test_codes_and_answers_that_are_delayed_lock_nobody_out"),
        "a late code has counted",
    ),
    Mutant(
        "a_used_code_is_never_a_failure",
        "guesses are limited",
        editing(excused_failures.is_late, "context.now_ms < token.last_used_ms + RETYPED_MS", "True"),
        Test("tests/state/test_authentication.py::test_a_replay_counts_as_a_failure"),
        "LOCKED",
    ),
)

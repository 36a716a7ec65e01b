"""Mutants for the Python client's own transport."""

from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from watchword.blocking import BlockingClient
from watchword.client import Client
from watchword.transport import call, connection, h2_channel, session, tls, wire

_SESSION = "client/test_session.py::test_"
_TRANSPORT = "client/test_transport.py::test_"
_ONLY_IF_OK = f"{_SESSION}a_response_counts_only_if_it_is_whole_alone_and_ok"

# The name, the function with the text to replace, the test, and its complaint.
_ROWS = (
    (
        ("takes_a_common_name", tls.make_tls_context, "common_name = False", "common_name = True"),
        "client/test_tls.py::test_a_common_name_is_no_nodes_name[h2]",
        "assert False",
    ),
    (
        ("takes_a_missing_status_for_ok", wire.decode_status, "StatusCode.UNKNOWN", "StatusCode.OK"),
        _ONLY_IF_OK,
        "DID NOT RAISE",
    ),
    (
        ("does_not_wait_for_the_status", call.Call._read_only_response, " or await self.read() is not EOF", ""),
        _ONLY_IF_OK,
        "DID NOT RAISE",
    ),
    (
        ("gives_goaway_to_h2", session.Session.receive, "frame_type == _GOAWAY", "False"),
        f"{_SESSION}goaway_ends_only_the_calls_that_the_node_has_ignored",
        "GOAWAY has ended",
    ),
    (
        ("opens_the_window_after_goaway", session.Session.request_more, "self.takes_calls or", "True or"),
        f"{_SESSION}after_goaway_the_window_opens_only_when_the_node_needs_it",
        "may have closed its socket",
    ),
    (
        ("keeps_any_number_of_answers", connection.Connection.flush, "if self._is_socket_full and", "if False and"),
        f"{_SESSION}a_peer_that_pings_without_reading_loses_its_connection",
        "assert False",
    ),
    (
        ("uses_its_parents_socket", connection.Connection._is_usable_here, "os.getpid() == self._process_id", "True"),
        f"{_SESSION}a_forked_child_neither_writes_to_the_socket_nor_closes_it",
        "bytearray",
    ),
    (
        ("logs_headers", session.Session._using_h2, "set(True)", "set(False)"),
        f"{_TRANSPORT}a_debug_log_has_no_api_key_and_keeps_other_connections",
        "hpack",
    ),
    (
        ("streams_in_the_callers_loop", h2_channel.H2Channel.unary_stream, "_begin_in_background", "_dialer.begin"),
        f"{_TRANSPORT}streams_survive_a_blocked_event_loop_at_an_impatient_node[h2]",
        "NoConnection",
    ),
    (
        ("refuses_a_space_in_a_status", session.Session.__init__, "inbound_headers=False", "inbound_headers=True"),
        f"{_SESSION}a_space_around_a_status_message_closes_no_connection",
        "UNAVAILABLE",
    ),
    (
        ("believes_a_late_refusal", session._status_after_reset, "exchange.initial_metadata is None", "True"),
        f"{_SESSION}a_refused_stream_was_not_sent",
        "assert True is not True",
    ),
    (
        ("starves_a_slow_reader", call.Call._note_taken, "self._taken_bytes += size", "pass"),
        f"{_SESSION}each_part_that_a_slow_reader_takes_lets_the_node_send_another",
        "the window stays closed",
    ),
    (
        (
            "writes_on_to_a_broken_socket",
            connection.Connection.flush,
            "not self._has_written and not transport.is_closing()",
            "True",
        ),
        f"{_TRANSPORT}a_broken_connection_writes_nothing_to_the_log",
        "WARNING +asyncio",
    ),
    (
        ("takes_its_parents_lock", BlockingClient._claim_for_this_process, "self._process_id == os.getpid()", "True"),
        "client/test_blocking.py::test_a_forked_child_never_waits_for_its_parents_lock[h2]",
        "TimeoutError",
    ),
    (
        ("begins_without_a_quorum", Client._begin_at_quorum, "self._begin_at(index)", "pass"),
        "client/test_shared_name.py::test_a_new_client_begins_at_an_address_with_a_quorum",
        "the node without a quorum got the sign-in",
    ),
)

MUTANTS = tuple(
    Mutant(f"transport_{name}", "the client fails closed", editing(*edit), Test(f"tests/{test}"), complaint)
    for (name, *edit), test, complaint in _ROWS
)

"""Mutants for the calls on a stream, and for the preference for the leader."""

from cluster.services.core.call_streams import _CallContext, _CallStream
from cluster.services.core.streams import Stream
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from watchword.call_stream import SharingChannel, _Stream
from watchword.nearness import Nearness

ALIKE = "a call on a stream has the authorization and the limits of a single call"
FAST = "front ends share a stream, and prefer a near leader that hashes no PINs"

_FILE = "services/test_call_stream.py::test_"
_REVOKED = f"{_FILE}a_stream_is_cut_off_when_its_certificate_is_revoked", "the stream stayed open"
_CALL = f"{_FILE}an_invalid_call_fails_alone", "a call has another result"
_MESSAGE = f"{_FILE}an_invalid_message_ends_the_stream", "DID NOT RAISE"
_SILENT = f"{_FILE}a_silent_node_loses_its_stream_and_the_next_one_gets_the_call", "calls would pile up"
_SINGLES = "first_factor/test_calls.py::test_a_plugin", "there were single calls"
_LEADER = (
    "locations/test_nearness.py::test_a_leader_is_preferred_only_if_it_is_near_and_known_to_need_no_pins",
    "another node is preferred",
)

# The name, the promise, the function with the text to replace, and the test with its complaint.
_ROWS = (
    ("outlives_its_certificate", ALIKE, Stream._check_role, "self._authorize()", "pass", _REVOKED),
    ("takes_any_metadata", ALIKE, _CallContext.invocation_metadata, "> limits.METADATA_BYTES_MAX", "< 0", _CALL),
    ("takes_any_batch", ALIKE, _CallStream._begin_all, "> BATCH_CALLS_MAX", "< 0", _MESSAGE),
    ("stays_with_a_frozen_node", ALIKE, _Stream._expire, "== messages_before", "< 0", _SILENT),
    ("is_not_used", FAST, SharingChannel.call, "method in self._carried", "False", _SINGLES),
    ("goes_to_a_far_leader", FAST, Nearness._measure, "or not has_locations", "or True", _LEADER),
    ("guesses_about_pins", FAST, Nearness._wants_leader, 'status.HasField("pins_required")', "True", _LEADER),
)

MUTANTS = tuple(
    Mutant(f"stream_{name}", guards, editing(*edit), Test(f"tests/{test}"), complaint)
    for name, guards, *edit, (test, complaint) in _ROWS
)

"""Mutants for forwarding to a server that waits for the user."""

from frontends.radius import upstream_servers
from frontends.radius.forwarding import Forwarding
from frontends.radius.shared_answers import SharedAnswers
from frontends.radius.upstream_servers import ServerGroup
from tests.mutants.directory import _of

ONCE = "a forwarded user has time to approve, and the phone rings once"
SILENCE = "an ignored call is no outage, and an outage is noticed"
OTHERS = "a ringing phone holds up nothing else"
_TEST = "rules/test_waiting_for_users.py::test_"
_AGAIN = "has rung again"

# fmt: off
MUTANTS = (
    *_of(ONCE, f"{_TEST}silence_is_a_rejection_in_time_and_the_next_sign_in_goes_to_another_server",
         ("forward-asks-next", ServerGroup.ask_once, "TimeoutError | ServerFailed", "ServerFailed", _AGAIN),
         ("forward-stays-silent", Forwarding._relay, "if until is None or", "if True or", "would try again"),
         ("forward-same-server", ServerGroup._note_failure, "self._silent.pop(server)", "self._silent[server]",
          "was asked again")),
    *_of(ONCE, f"{_TEST}a_call_that_outlasts_the_memory_of_request_ids_is_not_made_again",
         ("forward-forgets-turn", SharedAnswers._take, "if holder is not None", "if False", _AGAIN)),
    *_of(ONCE, f"{_TEST}the_phone_rings_once_while_the_gateway_repeats_the_request_at_both_servers[1]",
         ("forward-gives-up", upstream_servers.exchange, "if left or until is None", "if left or until",
          f"{_AGAIN}|TimeoutError")),
    *_of(SILENCE, f"{_TEST}a_server_has_failed_if_it_is_silent_for_three_users_in_a_row",
         ("forward-one-silence", ServerGroup._note_failure, "len(users) == SILENT_USERS", "True", "is a problem"),
         ("forward-never-fails", ServerGroup._note_failure, "len(users) == SILENT_USERS", "False", "not reported"),
         ("forward-keeps-silence", ServerGroup.ask_once, ".clear()", "", "is forgotten")),
    *_of(OTHERS, f"{_TEST}waiting_requests_hold_up_neither_other_users_nor_a_restart",
         ("forward-keeps-place", Forwarding._relay_once, "(UPSTREAM_S)", "(600)", "keeps its place"),
         ("forward-not-held", Forwarding._relay_once, "+= self._waits", "+= 0", "restart waits")),
)
# fmt: on

"""Mutants for the guards of the RADIUS server and the plug-ins. The rows have the form of those in `promises`."""

from typing import Any
from urllib.parse import unquote_plus

from cluster.state.sign_in import exemptions
from frontends.errors import CallEnded
from frontends.names import Domains
from frontends.plugins import service
from frontends.plugins import sign_in as plugin_sign_in
from frontends.plugins.clients import PluginClient
from frontends.plugins.transactions import Transactions
from frontends.radius import attempt, prompts, state
from frontends.radius.configuration import RadiusClient
from frontends.radius.large_state_sealer import LargeStateSealer
from frontends.radius.server import Server
from frontends.radius.user_address import user_address
from frontends.sign_in import admission, gateways, tries
from frontends.sign_in.dialog import SignInDialog
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import replacing

ONE_CALL = "one call confirms one sign-in"
ONE_USER = "one user's password never meets another's factor"
OVERLOAD = "overload costs waiting, and nothing else"
OUTAGE = "fail-open needs an outage"
OWN_RULES = "a sign-in gets the rules and options of its own application and address"
_finish = Transactions.finish


async def _yes(*_: object, **_named: object) -> bool:
    return True


async def _finish_transactions_only(self: Transactions, used_id: str, user: str) -> bool:
    return all(each in "0123456789abcdef" for each in used_id) or await _finish(self, used_id, user)


def _row(name: str, guards: str, patch: Any, test: str, complaint: str) -> Mutant:
    return Mutant(name, guards, patch, Test(f"tests/{test}"), complaint)


_ADMISSION, _AT_RADIUS = "sign_in/test_admission.py::test_", "radius/test_overload.py::test_"

GATEWAYS: tuple[Mutant, ...] = (
    *(
        _row(f"overload_{name}", OVERLOAD, editing(*edit), test, complaint)
        for name, *edit, test, complaint in (
            (
                *("oldest_first", admission._Queue.first.fget, "reversed(", "iter("),
                *(f"{_ADMISSION}begun_before_known_before_others_and_the_newest_first", "the order is wrong"),
            ),
            (
                *("takes_all", admission._Shares.has_room, "self.used[application] < max(1,", "0 < max(0,"),
                *(f"{_ADMISSION}one_application_leaves_places_and_room_to_wait_for_the_others", "crowded out"),
            ),
            (
                *("ignores_the_buffer", Server._take, "now - sender.waited_s", "now"),
                *(f"{_AT_RADIUS}a_packet_that_has_waited_in_the_socket_starts_no_work", "work was begun"),
            ),
            (
                *("any_state", LargeStateSealer.is_valid, "not isinstance(", "True or isinstance("),
                *(f"{_AT_RADIUS}a_code_passes_new_sign_ins_and_a_made_up_state_does_not", "a made-up State"),
            ),
            (
                *("fails_open", gateways.Outage.confirm, "and was_listening", ""),
                *(f"{_AT_RADIUS}silence_is_no_outage_if_it_may_be_overload", "overload let a user in"),
            ),
            (
                *("keeps_the_try", tries._give_back, "await give_back()", "pass"),
                "first_factor/test_overload.py::test_a_try_is_given_back_if_the_cluster_was_too_slow",
                "overload used up a try",
            ),
        )
    ),
    _row(
        "leave_zero_bytes_in_a_state",
        "a correct sign-in succeeds at any gateway",
        editing(state.sealed_state, "0 not in state", "True"),
        "radius/test_state_bytes.py::test_no_state_of_eap_has_a_zero_byte",
        "a zero byte",
    ),
    _row(
        "take_any_nas_identifier",
        OWN_RULES,
        replacing(RadiusClient, "has_identifier", lambda *_: True),
        "radius/test_gateways.py::test_the_nas_identifier_selects_the_application",
        "no identifier needed",
    ),
    _row(
        "take_one_of_two_addresses",
        OWN_RULES,
        editing(user_address, "addresses or", "addresses[:1] or"),
        "radius/test_gateways.py::test_only_the_named_attribute_gives_the_address",
        "another address",
    ),
    _row(
        "take_any_method_word",
        OWN_RULES,
        editing(SignInDialog.second_factor, "self.phones is PhoneOffer.ASK and", ""),
        "radius/test_gateways.py::test_a_word_starts_only_a_method_that_is_offered",
        "not offered",
    ),
    _row(
        "join_calls_at_clients_that_ask",
        ONE_CALL,
        editing(attempt.RadiusAttempt._session, 'self.client.options.phones == "hold"', "True"),
        "radius/test_phones.py::test_a_new_packet_never_joins_a_call_at_a_client_that_asks",
        "the second packet joined",
    ),
    _row(
        "accept_each_packet_after_a_call",
        ONE_CALL,
        replacing(prompts, "claim", _yes),
        "radius/test_phones.py::test_only_one_packet_is_accepted_for_a_call",
        "the call was used twice",
    ),
    _row(
        "join_calls_by_any_text",
        ONE_CALL,
        replacing(attempt, "is_real_address", bool),
        "radius/test_phones.py::test_joining_and_remembering_need_a_real_ip_address",
        "the second packet joined",
    ),
    _row(
        "remember_calls_by_any_text",
        ONE_CALL,
        replacing(exemptions, "is_real_address", bool),
        "state/test_exemptions.py::test_a_call_without_a_real_ip_address_is_not_remembered",
        "remembered-call",
    ),
    _row(
        "accept_each_spelling_of_a_transaction",
        ONE_CALL,
        replacing(Transactions, "finish", _finish_transactions_only),
        "plugins/test_plugins.py::test_a_call_counts_once_however_its_transaction_is_spelled",
        "the call was used twice",
    ),
    _row(
        "merge_domains",
        ONE_USER,
        replacing(Domains, "is_ambiguous", lambda *_: False),
        "radius/test_names.py::test_a_name_in_merged_domains_is_rejected",
        "ambiguous_domain",
    ),
    _row(
        "start_with_any_password",
        ONE_USER,
        replacing(PluginClient, "may_start_with", lambda *_: True),
        "plugins/test_plugins.py::test_with_a_static_password_nothing_else_starts_a_sign_in",
        "another user got in",
    ),
    _row(
        "refuse_without_a_transaction",
        ONE_USER,
        replacing(plugin_sign_in, "REFUSED", ""),
        "plugins/test_plugins.py::test_a_refusal_before_the_code_has_a_transaction_that_can_only_fail",
        "another user got in",
    ),
    _row(
        "decode_each_name_twice",
        ONE_USER,
        replacing(service, "decode_field", lambda value, *_: unquote_plus(value)),
        "plugins/test_plugins.py::test_names_are_decoded_twice_only_for_plugins_that_encode_twice",
        "tom ops",
    ),
    _row(
        "decode_the_escapes_of_any_plugin",
        ONE_USER,
        editing(service.decode_field, "_JAVA_PLUGIN.search(user_agent)", '"%" in value'),
        "plugins/test_plugins.py::test_names_are_decoded_twice_only_for_plugins_that_encode_twice",
        "%61nna",
    ),
    _row(
        "let_every_front_end_exempt_networks",
        "exemptions need their role",
        replacing(exemptions, "_may_exempt_networks", lambda *_: True),
        "state/test_exemptions.py::test_exempting_a_network_needs_its_own_role",
        "PERMISSION_DENIED",
    ),
    _row(
        "fail_open_on_overload",
        OUTAGE,
        replacing(gateways, "ClusterOverloaded", CallEnded),
        "radius/test_fail_open.py::test_an_overloaded_cluster_does_not_fail_open",
        "DID NOT RAISE",
    ),
    _row(
        "fail_open_after_any_timeout",
        OUTAGE,
        editing(gateways.GatewayDialog.without_decision, "if not await", "if False and await"),
        "radius/test_fail_open.py::test_a_slow_cluster_with_a_quorum_does_not_fail_open",
        "DID NOT RAISE",
    ),
)

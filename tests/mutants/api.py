"""Mutants for the HTTP API and its keys."""

from cluster.services.api_keys.api_keys import ApiKeysService
from cluster.services.core.gate import Gate
from cluster.services.staff.console_reads import ConsoleReads
from cluster.state.api_keys import keys
from cluster.state.api_keys.records import ApiKey
from cluster.state.apply import State
from cluster.state.core.context import Context
from frontends.api.service import api_service
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Scenario, Test

GUARDS = "an API key is limited, and is no operator's certificate"


def _state(name, function, old, new, test, complaint):
    def run():
        from tests.state import test_api_keys

        getattr(test_api_keys, f"test_{test}")()

    run.__name__, run.__module__ = f"test_{test}", "state/test_api_keys"
    return Mutant(f"api-{name}", GUARDS, editing(function, old, new), Scenario(run), complaint)


def _call(name, function, old, new, test, complaint):
    caught_by = Test(f"tests/api/test_api.py::test_{test}")
    return Mutant(f"api-{name}", GUARDS, editing(function, old, new), caught_by, complaint)


_REVOKED = "a_key_acts_under_its_own_name_until_it_is_revoked"
_NETWORKS = "keys_and_the_api_are_limited_to_their_networks"
_identity_of, _authorize = ApiKeysService.identity_of, Gate._authorize_key

# fmt: off
API = (
    _state("revoked", ApiKey.is_valid, "not self.revoked_ms", "True", _REVOKED, "a revoked key worked"),
    _state("generation", keys.roles_of, "path != path_of(name, key)", "False", _REVOKED, "came back"),
    _state("expired", ApiKey.is_valid, "now_ms < self.expires_ms", "True",
           "a_key_expires_by_the_logs_time", "an expired key worked"),
    _state("any-command", State._may_propose, "not access.key", "False",
           "a_key_changes_neither_the_cluster_nor_waiting_email", "a key changed the cluster"),
    _state("staff", keys.check_staff, "command.effect in NOT_ADMINISTRATIVE", "True",
           "a_key_changes_no_staff_account", "a key changed staff"),
    _state("as-certificate", Context.is_operator_certificate.fget, "not self.is_api_key", "True",
           "a_token_from_a_key_does_not_open_the_console", "counted as an operator's certificate"),
    _state("any-role", keys.out_of_range, "set(key.roles) <= records.KEY_ROLES", "True",
           "keys_have_limits", "the role of a service"),
    _call("digest", _identity_of, "not compare_digest(found.digest, api_keys.digest_of(key))", "False",
          "a_wrong_key_gets_401", "a wrong key worked"),
    _call("idle", _identity_of, "self._wall_ms()", "0",
          "an_expired_key_gets_401_while_the_cluster_is_idle", "an expired key was not named"),
    _call("lagging", ApiKeysService.catch_up, "await self._gateway.wait_until_current(context)", "pass",
          "a_node_that_lags_behind_does_not_answer_a_revoked_key", "a revoked key read a report"),
    _call("key-networks", _identity_of, "if found.networks and", "if False and", _NETWORKS, "worked elsewhere"),
    _call("networks", api_service, ", networks=networks", "", _NETWORKS, "answered the internet"),
    _call("key-roles", _authorize, "if not is_allowed(", "if False and not is_allowed(",
          "a_key_has_only_its_roles", "a key read without the role"),
    _call("any-method", _authorize, "method not in FOR_KEYS", "False",
          "the_cluster_refuses_a_key_all_other_methods", "a key called"),
    _call("any-forwarder", _authorize, "Role.API not in self._roles_of(identity.uri)", "False",
          "only_the_role_api_forwards_a_key", "another role forwarded a key"),
    _call("staff-report", ConsoleReads.GetReport, "current_caller().is_api_key", "False",
          "a_key_does_not_reach_staff", "a key listed staff"),
)
# fmt: on

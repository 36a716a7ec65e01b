"""Mutants for the restore after a break-in."""

from cluster.state import rekeyed_state as state
from cluster.state.site.declarations import drop_unconfirmed
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.restore.break_in import cleaned

GUARDS = "an intruder keeps no key that only Watchword needs"
_KEYS = "no_internal_key_stays_anywhere_and_other_secrets_are_unchanged", "key is still stored"
_SITE = "no_revision_sends_data_to_a_destination_that_is_not_confirmed"
_ACCESS = "no_machine_client_or_api_key_has_a_role", "it has access"
_USERS = "users_keep_their_permanent_ids_and_devices", "applications see another user"

# fmt: off
MUTANTS = tuple(
    Mutant(f"break-in-{name}", GUARDS, editing(function, old, new),
           Test(f"tests/state/test_rekeyed_state.py::test_{test}"), complaint)
    for name, function, old, new, test, complaint in (
        ("same-authority", state.rekey, "draft.write(ISSUING_KEY, SINGLE, new.issuing)", "pass", *_KEYS),
        ("planted-root", state.rekey, "in EMPTIED", "in set(EMPTIED) - {REPLACEMENT}", *_KEYS),
        ("kept-secrets", state.rekey, "in EMPTIED", "in set(EMPTIED) - {KEPT_SECRETS}", *_KEYS),
        ("former-kit", state.rekey, "in EMPTIED", "in set(EMPTIED) - {KIT}", *_KEYS),
        ("former-machines", state.rekey, "in EMPTIED", "in set(EMPTIED) - {MACHINES}", *_ACCESS),
        ("previous-value", state._replace_secrets, "previous=(), ", "", *_KEYS),
        ("prepared-saml-key", state._replace_secrets, "elif name", "elif False and name", *_KEYS),
        ("same-request-key", state._replace_request_key, "draft.write(REQUEST_KEY", "(REQUEST_KEY", *_KEYS),
        ("same-push-key", state._end_push_subscriptions, "draft.delete(", "(", *_KEYS),
        ("api-keys", state._revoke, "(ROLES, API_KEYS)", "(ROLES,)", *_ACCESS),
        ("other-ids", state._replace_request_key, "state.keys(USERS)", "()", *_USERS),
        ("other-ids-of-deleted", state._replace_request_key, " | kept", "", *_USERS),
        ("earlier-revisions", state._clean_site, "keys(REVISIONS)", "keys(REVISIONS)[-1:]", _SITE, "recipient back"),
        ("confirmed-already", cleaned, "= False", "= True", _SITE, "it would run"),
        ("runs-unconfirmed", drop_unconfirmed, "del parent[service]", "pass", _SITE, "it would run"),
    )
)
# fmt: on

"""Mutants for the restore after a break-in, and for the recovery that follows it."""

from cluster.node.backup.recipients import permitted_recipients
from cluster.state import rekeyed_state as state
from cluster.state.break_in import callers, cleaning, following, new_keys, replacing, reviews
from cluster.state.mail import outbox
from cluster.state.sessions import links, sessions
from cluster.state.site.declarations import drop_unconfirmed
from cluster.state.tokens import deleted_tokens
from datastore.wrapping import KeyRing
from frontends.site.cleaning import clean_site_file
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

GUARDS = "an intruder keeps no key that only Watchword needs"
_but = "*(set(tables_of(Fate.EMPTIED)) - {{TABLES[{!r}]}})".format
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
        ("planted-root", state.rekey, "*tables_of(Fate.EMPTIED)", _but("authority_replacement"), *_KEYS),
        ("kept-secrets", state.rekey, "*tables_of(Fate.EMPTIED)", _but("site_kept_secrets"), *_KEYS),
        ("former-kit", cleaning.clean_site, "transaction.delete(KIT", "(KIT", *_KEYS),
        ("former-machines", state.rekey, "*tables_of(Fate.EMPTIED)", _but("machines"), *_ACCESS),
        ("previous-value", state._replace_secrets, "previous=(), ", "", *_KEYS),
        ("prepared-saml-key", state._replace_secrets, "elif name", "elif False and name", *_KEYS),
        ("same-request-key", state._replace_request_key, "draft.write(REQUEST_KEY", "(REQUEST_KEY", *_KEYS),
        ("same-push-key", state._end_push_subscriptions, "draft.delete(", "(", *_KEYS),
        ("api-keys", state._revoke_clients_and_keys, "(ROLES, API_KEYS)", "(ROLES,)", *_ACCESS),
        ("other-ids", state._replace_request_key, "state.keys(USERS)", "()", *_USERS),
        ("other-ids-of-deleted", state._replace_request_key, " | kept", "", *_USERS),
        ("earlier-revisions", cleaning.clean_site, "(REVISIONS)", "(REVISIONS)[-1:]", _SITE, "recipient back"),
        ("forged-date", state._record_break_in, "with_plausible_date(token) != token", "False",
         "root_hides_nothing_from_the_list", "it is off the list"),
        ("confirmed-already", clean_site_file, "= False", "= True", _SITE, "it would run"),
        ("runs-unconfirmed", drop_unconfirmed, "del parent[service]", "pass", _SITE, "it would run"),
    )
)
_IN, _LOCKED = "the intruder gets in", "locked out without a link"
_LASTS = "the_problem_lasts_until_the_link_is_sent_and_a_repeat_touches_nothing_new"
_WAITS = "the_replacement_waits_for_the_keys_the_reviews_and_the_mail_password", "another exit code"
_PROOF = "nothing_that_the_intruder_has_adds_a_device"
_ALONE = "staff_hardware_pins_and_unreachable_users_are_left_alone_unless_asked"
MUTANTS += tuple(
    Mutant(f"recovery-{name}", "a recovery gives the intruder nothing new", editing(function, old, new),
           Test(f"tests/rules/test_break_in.py::test_{test}"), complaint)
    for name, function, old, new, test, complaint in (
        ("planted-address", outbox.take_mail, "mail.kind not in _NOTICES", "False",
         "no_link_goes_to_an_address_that_awaits_its_review", _IN),
        ("planted-directory", following.follow, "Kind.SITE in break_in.confirmed", "True",
         "a_directory_vouches_for_what_it_supplies_once_the_site_is_confirmed", _IN),
        ("chosen-pin", following._trust_pins, "isinstance(command, ChangePin)", "False",
         "a_pin_is_new_only_if_the_intruder_cannot_have_chosen_it", _IN),
        ("unsent-link", following._follow_mail, "command.outcome is not Outcome.SENT", "False", _LASTS, _LOCKED),
        ("old-kek", new_keys.follow, "not break_in.has_new_kek", "False", *_WAITS),
        ("no-review", replacing.check_ready, "set(REVIEWED_AS_A_WHOLE)", "set()", *_WAITS),
        ("mail-password", replacing.check_ready, "if site_secrets", "if False and site_secrets", *_WAITS),
        ("exposed-code", sessions.begin, "if for_pin or", "if True or", _PROOF, "DID NOT RAISE"),
        ("exposed-link", links.find_usable, "exposure.is_exposed(reads, link)", "False", _PROOF, _IN),
        ("exposed-bypass", new_keys._note_new_keys, ", BYPASSES", "", _PROOF, _IN),
        ("exposed-staff", following.follow, "callers.check", "", _PROOF, _IN),
        ("unenrolled", replacing.retire, "working_factors.mark_enrolled", "", _ALONE, _IN),
        ("imported-again", deleted_tokens.date_for, "if break_in and", "if False and", _ALONE, _IN),
        ("staff-unasked", replacing._replace_for_user, "Also.STAFF not in command.also", "False", _ALONE,
         "not left alone"),
    )
)
_SEEDED = "tests/recovery/test_break_ins.py::test_nothing_that_was_stolen_works_once_the_problem_has_ended"
_CASES = {"after-target": "at-accepted-0", "short-block": "disk-accepted-2", "key-again": "disk-accepted-4"}
MUTANTS += tuple(
    Mutant(f"stolen-{name}", "nothing that was stolen works", editing(function, old, new),
           Test(f"{_SEEDED}[{_CASES.get(name, 'disk-accepted-0')}]"), complaint)
    for name, function, old, new, complaint in (
        ("data-key", KeyRing.keys_for_new_file, "if self.recipients", "if False", "the issuing key"),
        ("own-configuration", permitted_recipients, " if each in named", "", "a later secret"),
        ("key-again", new_keys.follow, "if site_secrets.is_noted", "if False and site_secrets.is_noted", "issuing key"),
        ("after-target", state.rekey, "later is not None", "False", "a seed"),
        ("any-command", callers._is_allowed, "type(command) in ALLOWED", "True", "an enabled leaver"),
        ("short-block", callers._is_allowed, "if old and", "if False and", "an ended block"),
        ("revived", reviews.change_break_in, "_end_exposed_access(transaction)", "pass", "a session"),
    )
)
# fmt: on

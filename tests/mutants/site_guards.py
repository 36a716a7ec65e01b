"""Mutants for the console's origin, the site's destinations and kept revision, join codes, and connections."""

from agent import ordering
from cluster.services.site import file_facts
from cluster.services.tokens import passkeys
from cluster.state.members import join_codes
from cluster.state.site import console_origin, kept, machines, reverting, revisions
from cluster.state.users import named_users
from frontends.console import service
from frontends.site import browsers, haproxy
from frontends.web import limits
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tests.raft.remedies import nothing, replacing
from tools.site import changes

APART = "a machine with other pages can't open the console"
UNDONE = "a certificate can undo a console's changes"
SHARED = "one address can't take all connections"
NO_ERROR_PAGE = "a machine that restarts shows no error page"
_ORIGIN = "site/test_console_origin.py::test_"
_AUTHORS = "site/test_authors.py::test_"
_CONNECTIONS = "web/test_connection_limits.py::test_one_address_cannot_take_all_connections"


def _caught(guards, test, complaint, **patches):
    return [Mutant(name, guards, patch, Test(f"tests/{test}"), complaint) for name, patch in patches.items()]


def _skipping(function, call):
    return editing(function, call, f"False and {call}")


SITE_GUARDS = (
    *_caught(
        "staff keep their passkeys at console_url",
        f"{_ORIGIN}console_url_must_be_in_the_domain_of_passkeys",
        "another domain was accepted",
        console_url_in_any_domain=editing(changes.settings_to_change, 'f".{domain}"', "domain"),
    ),
    *_caught(
        APART,
        f"{_ORIGIN}a_challenge_works_only_for_the_service_that_asked",
        "another service's challenge",
        accept_any_services_challenge=replacing(passkeys, "_was_asked_by", lambda *_: True),
    ),
    *_caught(
        APART,
        f"{_ORIGIN}only_a_passkey_used_at_console_url_opens_the_console",
        "origins are not separate",
        open_console_at_any_origin=editing(passkeys.Passkeys._make_verifier, "frozenset({console})", "origins"),
        accept_console_origin_elsewhere=editing(passkeys.Passkeys._make_verifier, "origins - {console}", "origins"),
    ),
    *_caught(
        APART,
        f"{_ORIGIN}a_new_cluster_gives_no_machine_the_shared_name_without_the_console",
        "DID NOT RAISE",
        invite_to_the_shared_name=_skipping(machines.enroll, "console_origin.check"),
        assign_the_shared_name=_skipping(machines.set_machine, "console_origin.check"),
        make_code_for_the_shared_name=_skipping(join_codes.create_join_code, "console_origin.check"),
        remove_console_url_unchecked=replacing(console_origin, "check_machines", nothing),
    ),
    *_caught(
        APART,
        f"{_ORIGIN}a_console_url_that_separates_nothing_is_refused",
        r"DID NOT RAISE|assert refusal\(",
        share_the_consoles_key=_skipping(browsers._console_entrance, "key.name in"),
        share_the_consoles_host=_skipping(browsers._console_entrance, "name in tables"),
    ),
    *_caught(
        APART,
        "console/test_cookie.py::test_no_other_service_receives_the_consoles_cookie",
        "__Secure-console",
        send_console_cookie_everywhere=editing(service.console_service, '"/console"', '"/"'),
    ),
    *_caught(
        "the audit trail names where backups go",
        f"{_AUTHORS}the_audit_trail_names_each_new_recipient_and_server",
        "names other destinations",
        name_no_destination=replacing(file_facts, "_OPTIONS", frozenset()),
        name_passwords_in_urls=_skipping(file_facts._format_destination, "value.startswith"),
    ),
    *_caught(
        UNDONE,
        f"{_AUTHORS}revert_undoes_any_number_of_changes_in_the_console",
        "can't be undone|the console's",
        evict_the_kept_revision=editing(revisions.add_revision, "key != staying", "True"),
        keep_no_secret=replacing(kept, "on_secret_change", nothing),
        keep_every_secret=editing(kept.on_secret_change, "secret.set_ms <= revision.at_ms", "True"),
        keep_the_consoles_rules=editing(kept.on_rules_change, "elif ", "elif True or "),
    ),
    *_caught(
        UNDONE,
        f"{_AUTHORS}restored_rules_grant_nothing_to_the_next_holder_of_a_name",
        "passed to another user",
        restore_rules_by_name=replacing(named_users, "carry_over", nothing),
    ),
    *_caught(
        UNDONE,
        f"{_AUTHORS}revert_leaves_what_a_certificate_has_replaced_since",
        "would come back|DID NOT RAISE",
        keep_a_replaced_secret=_skipping(revisions.set_secret, "kept.on_secret_change"),
        restore_with_any_file=editing(reverting.revert_site, "is None or", "is None and"),
    ),
    *_caught(
        "a join code can be revoked",
        "state/test_join_codes.py::test_a_revoked_code_admits_no_machine",
        "a revoked code",
        accept_a_revoked_join_code=_skipping(join_codes.revoke_join_code, "transaction.write(JOIN_CODES"),
        keep_a_revoked_codes_invitation=_skipping(join_codes.revoke_join_code, "transaction.write(INVITATIONS"),
    ),
    *_caught(
        SHARED,
        _CONNECTIONS,
        "more than half|shut out their office",
        haproxy_without_a_share=replacing(haproxy, "SHARE", 9_999),
        haproxy_keeps_all_alive=replacing(haproxy, "KEPT_ALIVE", 9_999),
        pages_without_a_share=replacing(limits, "SHARE", 9_999),
        pages_keep_all_alive=replacing(limits, "KEPT_ALIVE", 9_999),
    ),
    *_caught(
        NO_ERROR_PAGE,
        "site/test_program_order.py::test_haproxy_waits_for_the_web_programs_and_for_no_other",
        "listens without its programs",
        start_haproxy_at_once=editing(ordering.start_all, "program.plan.command == HAPROXY", "False"),
    ),
    *_caught(
        NO_ERROR_PAGE,
        "site/test_program_order.py::test_the_web_programs_run_until_haproxy_has_stopped",
        "listens without its programs",
        stop_pages_with_haproxy=editing(ordering.stop_all, " if each.plan.command == HAPROXY", ""),
    ),
)

"""Mutants for what staff may do in the console: change applications, and verify callers."""

from cluster.services.core.gate import Gate
from cluster.services.site import console_changes
from cluster.services.site import site as site_service
from cluster.state.challenges import challenges
from cluster.state.rules import revisions
from cluster.state.sessions import revocation
from cluster.state.site import applications, branding, peers, writing
from cluster.state.staff import caller_checks, console
from cluster.state.users import resolver
from frontends.mailbox import service as mailbox
from frontends.sign_in.binds import Binds
from frontends.site import editable
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test

PASSKEY = "only an operator with a recent passkey changes applications in the console"
LIMITED = "the console writes only the typed part of an application"
SECRETS = "the console gets no secret that it has not generated"
VALID = "the console stores no revision of the site that agents refuse"
CALLERS = "verifying a caller signs nobody in"
WORDS = "a word verifies only the caller who has just used a device, for the staff member who asked"
_PASSKEY = "only_an_operator_with_a_recent_passkey_changes_applications"
_FIXED = "an_application_with_other_options_is_not_taken_over"
_SECRET = "an_application_gets_no_other_secret"
_OFFERED = "only_what_the_site_offers_is_added"
_INVALID, _REFUSED = "no_change_makes_the_site_invalid", "agents would refuse the site"
_VALUE = "a_redirect_uri_stays_a_value"


def _row(name, guards, patch, test, complaint, file="state/test_applications"):
    return Mutant(f"console_{name}", guards, patch, Test(f"tests/{file}.py::test_{test}"), complaint)


def _never(function, condition):
    return editing(function, condition, "False")


def _always(function, condition):
    return editing(function, condition, "True")


_STATE, _PAGES = "state/test_console_changes", "console/test_configuration"
_detailed = applications.change_detailed_application
# By the test, its complaint and its file.
_FURTHER = {
    ("branding_takes_only_text_colors_and_raster_images", "it was stored", _STATE): {
        "take_any_image": _always(branding._replace_logo, "image.startswith(_RASTER_IMAGES)"),
        "take_a_large_image": _never(branding._replace_logo, "len(image) > LOGO_BYTES_MAX"),
        "publish_a_secret": _never(branding._replace_logo, "transaction.read_packed(UPLOADS, each) is None"),
        "store_a_logo_over_a_secret": _never(branding._replace_logo, "stored.uses != LOGO_USES"),
        "take_any_color": _always(branding._check, "COLOR.fullmatch(branding.accent_color)"),
    },
    ("a_console_changes_no_return_url_or_tenant_and_destroys_no_saml_key", "were redirected", _STATE): {
        "change_return_urls": _never(applications._check_console, "wanted.peers != before.application.peers"),
        "remove_a_saml_key": _never(applications._check_console, "before.application.kind in KINDS_WITHOUT_REMOVAL"),
        "add_a_removed_name": editing(applications._check_console, "LOGO, *removed,", "LOGO,"),
        "add_a_second_tenant": _never(applications._is_offered, 'wanted.kind == "entra"'),
    },
    ("a_console_takes_over_no_name_account_or_address", "it was taken", _STATE): {
        "take_a_display_name": _never(_detailed, "details.display_name != former.display_name"),
        "list_a_user": _never(_detailed, "resolver.may_be_user(transaction, fold_name(each))"),
        "take_an_ldap_address": editing(applications._check_peers, "index.extended.ldap_addresses", "()"),
    },
    ("a_checked_service_account_is_exempt_only_while_it_is_no_user", "a user was exempt", "ldap_proxy/test_proxy"): {
        "exempt_a_user": editing(Binds.service_account, "if await", "if True or await"),
        "exempt_a_deleted_user": _never(resolver.may_be_user, "was_deleted(reads, name, other_names)"),
    },
    ("refusals_of_the_cluster_are_shown_at_their_fields", "could pose", _PAGES): {
        "swap_a_groups_source": _never(console_changes.details_in, "certified.get(name, own) != own"),
    },
    ("the_last_revision_of_a_certificate_is_restored_after_every_kind_of_change", "be undone", _PAGES): {
        "lose_the_logo": _never(branding._replace_logo, "kept.on_secret_change(transaction, LOGO, context)"),
    },
}
CONSOLE = (
    *(_row(name, LIMITED, patch, *test) for test, patches in _FURTHER.items() for name, patch in patches.items()),
    _row(
        "take_a_code",
        PASSKEY,
        _always(console.has_recent_passkey, "session.proof is Proof.PASSKEY"),
        _PASSKEY,
        "a code was enough",
    ),
    _row(
        "take_an_old_passkey",
        PASSKEY,
        editing(console.has_recent_passkey, "PROOF_MS\n", "SESSION_MS\n"),
        _PASSKEY,
        "an old passkey was enough",
    ),
    _row(
        "apply_without_a_passkey",
        PASSKEY,
        _never(console.check_others, "command.ACCESS.passkey is Passkey.ALWAYS"),
        _PASSKEY,
        "a code was enough",
    ),
    _row(
        "take_another_session",
        PASSKEY,
        _never(Gate._authorize_staff, "method in WITH_PASSKEY"),
        "only_the_session_of_the_passkey_counts",
        "DID NOT RAISE",
        "services/test_applications",
    ),
    _row(
        "edit_other_options",
        LIMITED,
        _always(editable.application_of, "options_of(name, found, details) == options"),
        _FIXED,
        "it was removed",
    ),
    _row("take_a_name", LIMITED, _never(applications._check_name, "name in index.names"), _FIXED, "its name was taken"),
    _row(
        "take_an_address",
        LIMITED,
        _always(applications._check_peers, 'wanted.kind not in {"radius", "ldap"}'),
        _FIXED,
        "its address was taken",
    ),
    _row(
        "take_a_mapped_address",
        LIMITED,
        _never(peers._network, "network.subnet_of(_MAPPED)"),
        _FIXED,
        "its address was mapped",
    ),
    _row(
        "change_the_kind",
        LIMITED,
        _never(applications._is_offered, "before.application.kind != wanted.kind"),
        _OFFERED,
        "its kind was changed",
    ),
    _row(
        "check_passwords_without_a_directory",
        LIMITED,
        _always(applications._is_offered, "offer.directory is not None"),
        _OFFERED,
        "it was not offered",
    ),
    _row(
        "write_without_escapes",
        LIMITED,
        editing(writing._toml, "{escaped}", "{value}"),
        _VALUE,
        "a value was changed",
    ),
    _row(
        "write_any_text",
        LIMITED,
        _always(applications._check_peers, "has_plain_peers(wanted)"),
        _VALUE,
        "any text was stored",
    ),
    _row(
        "share_an_address", VALID, _never(applications._check_peers, "ip_network(each) in networks"), _INVALID, _REFUSED
    ),
    _row(
        "write_dotted_keys",
        VALID,
        _always(peers.is_plain_url, 'text.count(".") <= URI_PERIODS_MAX'),
        _INVALID,
        _REFUSED,
    ),
    _row(
        "offer_any_directory",
        VALID,
        _always(editable._offer, "_takes(written, kind, checks_passwords=True)"),
        "passwords_are_offered_only_if_the_directory_can_check_them",
        _REFUSED,
    ),
    _row(
        "fill_the_parts",
        LIMITED,
        _never(revisions.put_rules_part, "not context.is_operator_certificate"),
        "a_console_cannot_fill_the_space_that_other_changes_need",
        "it was stored",
    ),
    _row(
        "fill_the_file",
        VALID,
        _never(applications.change_application, "len(file) > FILE_BYTES_MAX"),
        "the_site_stays_within_its_limits",
        _REFUSED,
    ),
    _row(
        "edit_any_file",
        LIMITED,
        _always(editable.index_of, "_can_be_edited(file, written, editable)"),
        "a_file_that_cannot_be_edited_safely_is_left_to_certificates",
        "the file was edited",
    ),
    _row(
        "overwrite_a_change",
        LIMITED,
        _never(writing.present_file, "replaces != revisions.head_of(reads).revision"),
        "the_second_of_two_operators_is_told",
        "a change was overwritten",
    ),
    _row(
        "replace_a_secret",
        SECRETS,
        _never(applications._check_name, "reads.read_packed(SECRETS, secret.encode()) is not None"),
        _SECRET,
        "a stored secret was replaced",
    ),
    _row(
        "name_a_key",
        SECRETS,
        _never(applications._check_name, "name.startswith(GENERATED)"),
        _SECRET,
        "a key's name was taken",
    ),
    _row(
        "send_a_password_elsewhere",
        SECRETS,
        _always(applications._provide, "set(wanted) <= set(secret.uses)"),
        "a_password_is_sent_only_where_it_was_stored_for",
        "the password went elsewhere",
    ),
    _row(
        "show_any_secret",
        SECRETS,
        editing(
            site_service._secret_set_with,
            "(version, made.at_ms, made.by)",
            "(secret.version, secret.set_ms, secret.set_by)",
        ),
        "a_secret_is_shown_only_to_the_request_that_generated_it",
        "showed the secret",
        "services/test_applications",
    ),
    _row(
        "sign_a_caller_in",
        CALLERS,
        editing(challenges.verify_caller, '_Wanted("",', "_Wanted(command.user_id,"),
        "the_code_that_the_helpdesk_sees_signs_nobody_in",
        "signed the user in",
        "state/test_helpdesk",
    ),
    *(
        _row(f"word_{name}", WORDS, patch, test, "wrongly verified", "state/test_caller_checks")
        for test, patches in {
            "the_word_is_good_once_for_one_check_and_signs_nobody_in": {
                "for_other_staff": _never(caller_checks.finish, "check.by != context.client_short"),
                "without_proof": editing(caller_checks.finish, "check.word and ", ""),
                "twice": editing(caller_checks.finish, "command.user_id, None", "command.user_id, check"),
                "for_a_used_code": _never(caller_checks._with_word, "result.decision is not Decision.ACCEPT"),
            },
            "a_word_ends_with_its_check": {
                "forever": _always(caller_checks._open_check, "context.now_ms < check.until_ms"),
                "guessed": _always(caller_checks.finish, "check.failures + 1 < WORD_TRIES"),
                "after_a_loss": editing(revocation._end_sessions, ", caller_check=None", ""),
            },
        }.items()
        for name, patch in patches.items()
    ),
    _row(
        "demo_in_production",
        "the demo's sign-in runs only on loopback",
        _never(mailbox.mailbox_service, "urlsplit(site.base).hostname not in HOSTS"),
        "the_demo_sign_in_cannot_be_switched_on_in_production",
        "DID NOT RAISE",
        "end_to_end/test_demo_samples",
    ),
    _row(
        "text_a_lost_phone",
        CALLERS,
        editing(challenges.verify_caller, "details.phones_at(context.now_ms)", "details.phones"),
        "a_lost_phone_and_staff_are_not_verified",
        "the lost phone got the code",
        "state/test_helpdesk",
    ),
    *(
        _row(
            f"verify_by_unreviewed_{name}",
            CALLERS,
            patch,
            "after_a_break_in_an_unreviewed_phone_or_app_verifies_no_caller",
            "the intruder is verified",
            "state/test_helpdesk",
        )
        for name, patch in {
            "phone": editing(challenges.verify_caller, "wanted.phones[0].number", '""'),
            "app": editing(challenges._check_approval, "in unreviewed", "in ()"),
        }.items()
    ),
    _row(
        "replace_a_sign_in",
        CALLERS,
        _never(challenges._check_approval, "not latest.apart"),
        "an_approval_needs_the_number_and_yields_to_sign_ins",
        "sign-in was replaced",
        "state/test_helpdesk",
    ),
)

"""Mutants for return URLs, UserInfo, SAML metadata, and changes of the host name."""

from cluster.state.site import applications
from cluster.state.site.commands import SamlChoices
from frontends import web_applications
from frontends.oidc.clients import OidcClient
from frontends.oidc.service import OidcPages
from frontends.oidc.tokens import Tokens
from frontends.saml.options import SamlClientOptions
from tests.mutants.credentials import editing
from tests.mutants.mutant import Mutant, Test
from tools.site import commands, interruptions
from tools.site.applications import _with_first_factor

GUARDS = "a sign-in ends where its application expects it, under the identity that the application knows"
_URLS, _METADATA, _HOST = "oidc/test_return_urls", "saml/test_metadata", "site/test_host_name"
_FLOW = "first_factor/test_flow"
_USERINFO = "oidc/test_ordinary_applications", "userinfo_refuses_a_user_who_has_lost_access", "application was told"

# fmt: off
MUTANTS = tuple(
    Mutant(f"application-{name}", GUARDS, editing(function, old, new), Test(f"tests/{file}.py::test_{test}"), complaint)
    for name, function, old, new, file, test, complaint in (
        ("script-scheme", web_applications.is_return_url, "not _NO_APP.fullmatch(parts.scheme)", "True",
         _URLS, "only_https_loopback_and_the_schemes_of_apps_are_return_urls", "it was accepted"),
        ("scheme-without-pkce", OidcClient.needs_pkce, " or has_own_scheme(uri)", "",
         _URLS, "an_apps_own_scheme_needs_pkce_even_with_a_secret", "it was accepted"),
        ("no-password-by-default", OidcPages._has_first_factor, " or client.options.has_default_first_factor", "",
         _FLOW, "an_application_that_states_nothing_asks_for_the_password", "it was let in"),
        ("default-without-directory", OidcPages.oidc_authorize, "not self._has_directory", "False",
         _FLOW, "without_a_directory_only_an_application_that_states_nothing_is_refused", "it was let in"),
        ("added-without-directory", _with_first_factor, "not has_synchronized_passwords(tables)", "False",
         "first_factor/test_site", "without_a_directory_the_command_requires_the_option", "it was let in"),
        ("userinfo-unchecked", Tokens._stands, "if access.client", "if True or access.client", *_USERINFO),
        ("userinfo-namesake", Tokens._stands, "access.holder, access.generation", "'', 0", *_USERINFO),
        ("guessed-index", SamlClientOptions.reply_url, "len(found) == 1", "found",
         "saml/test_responses", "an_index_is_followed_and_an_ambiguous_request_is_refused", "a response was sent"),
        ("lost-name-id", applications._kept_lines, "return lines", "return b''",
         _METADATA, "both_follow_the_metadata_and_a_later_change_keeps_that", "an option was lost"),
        ("any-attribute", SamlChoices.are_valid, "_ATTRIBUTE_NAME.fullmatch(each)", "True",
         _METADATA, "a_console_changes_no_name_id_and_writes_no_invalid_choice", "it was stored"),
        ("unasked-host-name", commands._confirm, "if yes or not risks", "if True",
         _HOST, "at_a_terminal_each_command_lists_what_is_affected_and_asks", "it was applied"),
        ("new-entity-id", interruptions.with_entity_ids, "_other_entity_ids(before, after)", "{}",
         _HOST, "a_saml_application_keeps_its_entity_id_until_it_names_another", "entity ID has changed"),
    )
)
# fmt: on

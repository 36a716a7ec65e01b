"""Mutants of what the web program claims in tokens, whom it takes an account for, and its limits."""

from typing import Any

import pytest
from uvicorn.protocols.http.httptools_impl import HttpToolsProtocol

from cluster.state.users import identities
from frontends.oidc import acr, asked
from frontends.oidc.service import OidcPages
from frontends.sign_in.browser import WebSignIns
from frontends.sign_in.questions import SignInResult
from frontends.web import look, second_factor
from frontends.web_server import connections, guard
from frontends.web_server.connections import Connection
from tests.mutants.mutant import Mutant, Patch, Test
from tests.raft.remedies import nothing, replacing
from watchword import methods

CLAIMS, IDENTITIES = "tests/oidc/test_claims.py", "tests/state/test_identities.py"
TRUE_TOKENS, OWN_FACTOR = "tokens claim only what happened", "a password meets only its own factor"


async def _agree(*_: Any) -> bool:
    return True


def _accept_any_method(_: Any, step: Any, method: str, proved_ms: int = 0) -> SignInResult:
    return SignInResult(True, step.question, step.prompt.shown_s, method, proved_ms=proved_ms)


def _report_a_bypass_as_a_code(patch: pytest.MonkeyPatch) -> None:
    patch.setitem(methods.AMR, methods.BYPASS, "otp")


def _follow_any_binding(patch: pytest.MonkeyPatch) -> None:
    from tests.state import test_identities

    real = identities.user_of
    patch.setattr(test_identities, "user_of", lambda *given: real(*given[:3], "client/radius"))


_ROWS: tuple[tuple[str, str, Patch, str, str], ...] = (
    (
        "let_any_method_earn_phr",
        TRUE_TOKENS,
        replacing(acr, "is_phishing_resistant", lambda _: False),
        f"{CLAIMS}::test_acr_and_amr_follow_the_method",
        "claims more than happened",
    ),
    (
        "serve_the_logo_without_a_sandbox",
        "a logo runs no script",
        replacing(look, "HEADERS", {"content-security-policy": "img-src *"}),
        "tests/web/test_look.py::test_a_browser_shows_the_look_and_runs_no_script_of_the_logo",
        "the logo's script ran",
    ),
    (
        "report_a_bypass_as_a_code",
        TRUE_TOKENS,
        _report_a_bypass_as_a_code,
        f"{CLAIMS}::test_acr_and_amr_follow_the_method",
        "claims more than happened",
    ),
    (
        "accept_an_excluded_method",
        TRUE_TOKENS,
        replacing(second_factor, "_accept", _accept_any_method),
        f"{CLAIMS}::test_a_client_limits_the_methods",
        "a method that it excludes",
    ),
    (
        "ignore_the_requested_subject",
        TRUE_TOKENS,
        replacing(asked, "_wanted_subjects", lambda _: set()),
        f"{CLAIMS}::test_a_request_for_one_user_yields_no_other",
        "another user is asked",
    ),
    (
        "ignore_the_requested_permanent_id",
        TRUE_TOKENS,
        replacing(OidcPages, "_is_wanted_user", _agree),
        f"{CLAIMS}::test_a_permanent_id_names_one_user_only",
        "a token for another user",
    ),
    (
        "bind_no_entra_account",
        OWN_FACTOR,
        replacing(WebSignIns, "bind_account", _agree),
        "tests/web/test_entra.py::test_a_reused_name_does_not_get_the_former_holders_factors",
        "another account got in",
    ),
    (
        "bind_a_user_twice",
        OWN_FACTOR,
        replacing(identities, "_is_taken", lambda *_: False),
        f"{IDENTITIES}::test_an_account_and_a_user_are_bound_to_each_other_only",
        "bound_users",
    ),
    (
        "bind_without_a_sign_in",
        OWN_FACTOR,
        replacing(identities, "has_just_signed_in", lambda *_: True),
        f"{IDENTITIES}::test_only_the_client_that_has_just_seen_the_user_binds",
        "bound without a sign-in",
    ),
    (
        "follow_another_clients_binding",
        OWN_FACTOR,
        _follow_any_binding,
        f"{IDENTITIES}::test_another_clients_binding_never_replaces_the_user",
        "factor counts for",
    ),
    (
        "forget_the_permanent_id_at_a_rename",
        OWN_FACTOR,
        replacing(identities, "prepare_rename", nothing),
        f"{IDENTITIES}::test_a_permanent_id_follows_the_user_and_not_the_name",
        "a rename changed the ID",
    ),
    (
        "wait_for_headers_for_ever",
        "idle connections end",
        replacing(Connection, "_start_deadline", nothing),
        "tests/web/test_running.py::test_a_connection_without_a_request_is_closed",
        "the connection stays open",
    ),
    (
        "take_trailers_for_headers",
        "a user can't choose the IP address that rules see",
        replacing(Connection, "on_header", HttpToolsProtocol.on_header),
        "tests/web/test_connections.py::test_a_trailer_is_not_a_header",
        "<host transfer-encoding: 2>",
    ),
    (
        "buffer_any_amount_of_headers",
        "a limit for headers",
        replacing(connections, "INCOMPLETE_BYTES_MAX", 1 << 30),
        "tests/web/test_connections.py::test_unfinished_headers_have_a_limit",
        "the connection stays open",
    ),
    (
        "answer_any_number_of_gets",
        "a limit for GET requests",
        replacing(guard, "GETS_PER_POST", 1_000),
        "tests/web/test_guard.py::test_too_many_gets_are_refused",
        "200 != 429",
    ),
)
MUTANTS = tuple(Mutant(name, guards, patch, Test(test), complaint) for name, guards, patch, test, complaint in _ROWS)

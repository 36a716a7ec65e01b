"""Declares each cause for which a sign-in needs no second factor, and which options of applications lead to one.

To add a cause, add it to CAUSES, give it a label in `frontends/console/exemptions.py`, and describe it in
docs/exemptions.md. A cause that doesn't depend on the user has a function like `exemptions._service_accounts` instead.
"""

from collections.abc import Callable, Mapping
from typing import Final, NamedTuple

from cluster.services.rules import at_gateways
from cluster.services.rules.applications import Application, Options, checks_password
from cluster.state.apply import State
from cluster.state.core.results import BYPASS, REMEMBERED_BROWSER
from cluster.state.rules import requirements
from cluster.state.rules.records import ALLOWED, CONSOLE, PORTAL, REMEMBER, SKIPPED, UNENROLLED
from cluster.state.rules.requirements import Outcome, Requirement
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import OathPin
from cluster.state.sign_in import exemptions
from cluster.state.sign_in.records import BYPASSES
from watchword.gateway_exemptions import EXEMPT_NETWORKS, REMEMBER_CALL_S, REQUIRE_TOKEN, REQUIRE_USER_MATCH

ACTION: Final = "action"
SERVICE_ACCOUNTS: Final = "service_accounts"
OFFLINE: Final = "offline"
SINGLE_SIGN_ON: Final = "single_sign_on"
CODE_ONLY: Final = "code_only"
ANY_APPLICATION: Final = "any_application"
# What a cause means for a sign-in, the most serious first.
ONE_FACTOR: Final = "one_factor"
EARLIER_FACTOR: Final = "earlier_factor"
OTHER_PROOF: Final = "other_proof"
RISKS: Final = (ONE_FACTOR, EARLIER_FACTOR, OTHER_PROOF)
_FALLBACKS: Final = frozenset({Proof.RECOVERY_CODE, Proof.BYPASS})


class Case(NamedTuple):
    """A sign-in after a correct password. `required` is the answer of the function that decides real ones.

    `options` is the application's table in the site file, and `user_id` may be a name that no user has.
    """

    state: State
    now_ms: int
    application: Application
    options: Options
    user_id: str
    has_rule: bool
    in_exempt_network: bool
    required: Requirement

    @property
    def key(self) -> bytes:
        return self.user_id.encode()

    @property
    def admitting_option(self) -> str | None:
        """The gateway's own option by which the password is enough."""
        if self.has_rule:
            return None
        return at_gateways.admitting_option(
            self.state, self.application.exemptions, self.user_id, self.now_ms, in_exempt_network=self.in_exempt_network
        )

    @property
    def methods(self) -> frozenset[Proof]:
        """Those that work here. A blocked user is asked for any method, and is then rejected."""
        is_barred = self.required is requirements.ANY_FACTOR
        return frozenset() if is_barred else self.required.methods


class Cause(NamedTuple):
    """`result`: the result of a rule that grants it, if one does. `event`: see `exemption_report._cause_of`."""

    admits: Callable[[Case], object]
    result: str = ""
    event: str = ""  # empty if the audit trail doesn't record the uses
    until_ms: Callable[[Case], int] = lambda _: 0
    risk: str = ONE_FACTOR


def _bypass_until_ms(case: Case) -> int:
    return bypass.expires_ms if (bypass := case.state.read(BYPASSES, case.key)) else 0


def _remembers_calls(case: Case) -> bool:
    has_phone = not case.methods.isdisjoint({Proof.PHONE_CALL, Proof.APP})
    return bool(case.application.exemptions.remember_call_s) and not case.has_rule and has_phone


def _takes_a_code_alone(case: Case) -> bool:
    settings = case.state.settings
    options = case.options
    own = {PORTAL: settings.self_code_alone, CONSOLE: settings.console_code_alone}
    is_unchecked = not checks_password(options) and options.get("first_factor") != "application"
    is_alone = own.get(case.application.asks.application, is_unchecked) and settings.oath_pin != OathPin.REQUIRED
    return bool(is_alone and case.methods & {Proof.CODE, *_FALLBACKS})


CAUSES: Final[Mapping[str, Cause]] = {
    "skip": Cause(lambda case: case.required.token_id == SKIPPED, ACTION, SKIPPED),
    "allow": Cause(lambda case: case.required.token_id == ALLOWED, UNENROLLED, ALLOWED),
    "enroll": Cause(lambda case: case.required.outcome is Outcome.ENROLL, UNENROLLED, "setup_link_requested"),
    "forward": Cause(lambda case: case.required.outcome is Outcome.FORWARD, UNENROLLED, "forwarded", risk=OTHER_PROOF),
    "remember": Cause(
        lambda case: case.required.remember_ms and case.application.remembers and case.methods - _FALLBACKS,
        REMEMBER,
        REMEMBERED_BROWSER,
        risk=EARLIER_FACTOR,
    ),
    "bypass": Cause(
        lambda case: Proof.BYPASS in case.methods, event=BYPASS, until_ms=_bypass_until_ms, risk=OTHER_PROOF
    ),
    EXEMPT_NETWORKS: Cause(lambda case: case.admitting_option == EXEMPT_NETWORKS, event=exemptions.NETWORK),
    REMEMBER_CALL_S: Cause(_remembers_calls, event=exemptions.REMEMBERED, risk=EARLIER_FACTOR),
    REQUIRE_TOKEN: Cause(lambda case: case.admitting_option == REQUIRE_TOKEN),
    REQUIRE_USER_MATCH: Cause(lambda case: case.admitting_option == REQUIRE_USER_MATCH),
    "on_unavailable": Cause(lambda case: case.options.get("on_unavailable") == "accept"),
    "remember_s": Cause(lambda case: case.options.get("remember_s") and case.methods, risk=EARLIER_FACTOR),
    SINGLE_SIGN_ON: Cause(
        lambda case: case.options.get(SINGLE_SIGN_ON) and case.methods - _FALLBACKS, risk=EARLIER_FACTOR
    ),
    OFFLINE: Cause(lambda case: case.options.get(OFFLINE) and Proof.PASSKEY in case.methods, risk=OTHER_PROOF),
    SERVICE_ACCOUNTS: Cause(lambda _: False),  # they are no users
    CODE_ONLY: Cause(_takes_a_code_alone),
    ANY_APPLICATION: Cause(lambda _: False),  # it has a row for each credential
}


def _options(*, nobody: str, **causes: str) -> dict[str, str | None]:
    return dict.fromkeys(f"permitted_groups {nobody}".split()) | causes


# Every option of each kind of application, with the cause to which it can lead, or None if it exempts nobody.
# An option that only lets a rule apply, such as `trust_address`, exempts nobody by itself.
OPTIONS: Final[Mapping[str, Mapping[str, str | None]]] = {
    "radius": _options(
        password=CODE_ONLY,
        exempt_networks=EXEMPT_NETWORKS,
        remember_call_s=REMEMBER_CALL_S,
        require_token=REQUIRE_TOKEN,
        require_user_match=REQUIRE_USER_MATCH,
        on_unavailable="on_unavailable",
        nobody="""addresses secret nas_identifiers application code_in_password code_digits method_in_password encoding
            change_pin require_message_authenticator timeout_s phones trust_address address_attribute attributes
            groups disconnect_servers""",
    ),
    "ldap": _options(
        service_accounts=SERVICE_ACCOUNTS,
        checked_service_accounts=SERVICE_ACCOUNTS,
        remember_s="remember_s",
        nobody="""addresses port application domain allow_plain code_digits method_in_password referrals phones
            timeout_s connections_max""",
    ),
    "oidc": _options(
        first_factor=CODE_ONLY,
        password_checked=CODE_ONLY,
        single_sign_on=SINGLE_SIGN_ON,
        nobody="""id name redirect_uris secret methods subject passwordless groups token_lifetime_s session_lifetime_s
            post_logout_redirect_uris backchannel_logout_uri""",
    ),
    "saml": _options(
        single_sign_on=SINGLE_SIGN_ON,
        nobody="""name entity_ids acs_urls acs_indexes idp_entity_id first_factor passwordless methods groups name_id
            attributes relay_state session_lifetime_s slo_url""",
    ),
    "plugin": _options(
        first_factor=CODE_ONLY,
        password_checked=CODE_ONLY,
        offline=OFFLINE,
        nobody="""secret networks application trust_address change_pin decode_twice passkey_origins passkey_computers
            static_password""",
    ),
    "entra": _options(
        nobody="""tenant_id client_id application_id cloud people_file only_bound_people application methods proxy
            ca_file timeout_s stand_in"""
    ),
    "program": _options(password_checked=CODE_ONLY, nobody="own_users users_max"),
}

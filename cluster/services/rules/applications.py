"""What a review needs to know about an application. Its table in the site file is unchecked, and may hold anything."""

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from cluster.services.rules import at_gateways
from cluster.services.rules.rule_file import METHODS
from cluster.services.site.file_facts import texts_of
from cluster.state.apply import State
from cluster.state.core.records import NO_ACCESS, AccessContext, PageAccess
from cluster.state.core.rule_index import Verdict
from cluster.state.rules import enforcement, requirements
from cluster.state.rules.records import CONSOLE, OWN_APPLICATIONS, Rule
from cluster.state.rules.requirements import FrontEnd, Requirement
from cluster.state.sessions.records import Proof
from cluster.state.settings.records import OathPin, Settings
from cluster.state.sign_in.records import BYPASSES, PINS
from cluster.state.site.declarations import WITH_SIGN_IN_PAGE, first_factor_of
from cluster.state.users.records import NOBODY, USER_DETAILS
from watchword.gateway_exemptions import NO_EXEMPTIONS, GatewayExemptions
from watchword.methods import standard_name

Options = Mapping[str, Any]
_TYPED: Final = frozenset({Proof.CODE, Proof.RECOVERY_CODE, Proof.BYPASS})
_BY_PHONE: Final = frozenset({Proof.PHONE_CALL, Proof.TEXT_MESSAGE, Proof.APP})


class Offer(NamedTuple):
    """The methods that an application can take, and those of them that depend on the user's PIN."""

    methods: frozenset[Proof]
    only_with_pin: frozenset[Proof] = frozenset()  # the PIN is the first factor there
    not_with_pin: frozenset[Proof] = frozenset()  # it can't ask for the PIN that these would need first


class Application(NamedTuple):
    """It has no name, so that applications which are alike are equal."""

    asks: FrontEnd
    access: AccessContext  # for its own `methods`
    has_address: bool
    remembers: bool
    offer: Offer
    exemptions: GatewayExemptions


def application_of(state: State, name: str, options: Options) -> Application:
    """An application that the site lacks has no options, and may be of any kind."""
    asks = requirements.assumed_front_end(state, name)
    has_password = checks_password(options)
    methods = tuple(METHODS[each] for each in map(standard_name, texts_of(options, "methods")) if each in METHODS)
    return Application(
        asks._replace(
            application=name if name in OWN_APPLICATIONS else "",
            needs_factor=asks.needs_factor or not has_password,
            can_enroll=asks.can_enroll and has_password,
        ),
        PageAccess(methods=methods) if methods else NO_ACCESS,
        has_address(options),
        has_password and options.get("kind") in (None, *WITH_SIGN_IN_PAGE),
        offer_of(asks, options, state.settings),
        at_gateways.exemptions_in(options) if has_password else NO_EXEMPTIONS,
    )


def has_address(options: Options) -> bool:
    """Whether an application can tell the user's IP address."""
    kind = options.get("kind")
    return kind != "ldap" and bool(options.get("trust_address", kind != "plugin"))


def checks_password(options: Options) -> bool:
    """Whether a password counts as checked at an application, which every exemption needs."""
    match options.get("kind"):
        case "radius":
            return bool(options.get("password", "passcode") != "passcode")
        case "program" if options.get("own_users"):
            return False  # it can't ask for an exemption
        case "plugin" | "oidc" | "program":
            return bool(options.get("password_checked")) or first_factor_of(options) == "directory"
    return True


def offer_of(asks: FrontEnd, options: Options, settings: Settings) -> Offer:
    """What an application with these options can take. `tests/sign_in/test_review.py` checks it by real sign-ins."""
    if asks.application == CONSOLE:
        return Offer(frozenset({Proof.PASSKEY, Proof.CODE}))
    kind = options.get("kind")
    has_password = checks_password(options)
    typed = _TYPED if asks.without_passkeys else _TYPED | {Proof.PASSKEY}
    if options.get("phones") in ("none", False) or not (has_password or kind == "radius"):
        return Offer(typed)
    has_prompts = kind != "ldap" and options.get("phones") != "hold"
    phones = _BY_PHONE if has_prompts or not settings.app_number else _BY_PHONE - {Proof.APP}
    if not has_password:
        return Offer(typed | phones, only_with_pin=phones)
    if has_prompts:
        return Offer(typed | phones)
    if kind == "radius" and (options.get("code_in_password", "none") == "none" or options.get("password") == "relay"):
        typed = frozenset({Proof.BYPASS})
    if Proof.CODE not in typed or not options.get("method_in_password"):  # a text message must be asked for
        phones -= {Proof.TEXT_MESSAGE}
    # A PIN that all codes need is typed with the text message's code.
    pin_first = {Proof.APP} if settings.oath_pin == OathPin.REQUIRED else {Proof.APP, Proof.TEXT_MESSAGE}
    return Offer(typed | phones, not_with_pin=frozenset(pin_first))


def methods_for(state: State, application: Application, key: bytes) -> frozenset[Proof]:
    """The methods that the application accepts for this user, whether or not the user has enrolled them."""
    methods, only_with_pin, not_with_pin = application.offer
    if state.read_packed(PINS, key) is None:
        methods -= only_with_pin
    if state.settings.oath_pin == OathPin.REQUIRED or (state.read(USER_DETAILS, key) or NOBODY).pin_mode:
        methods -= not_with_pin
    if Proof.CODE not in methods and (bypass := state.read(BYPASSES, key)) and not bypass.without_code:
        methods -= {Proof.BYPASS}
    return methods


def predict(state: State, application: Application, rule: Rule | None, user_id: str, now_ms: int) -> Requirement:
    """What a user would have to do at the application under the deciding rule, with the methods that work there."""
    asks = application.asks._replace(methods=methods_for(state, application, user_id.encode()))
    narrowed = enforcement.narrow_verdict(Verdict(rule), application.access).rule
    return requirements.requirement_of(state, narrowed, user_id, asks, now_ms)

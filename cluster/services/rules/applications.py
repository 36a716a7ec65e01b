"""What a review needs to know about an application. Its table in the site file is unchecked, and may hold anything."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from cluster.services.rules import at_gateways
from cluster.services.rules.rule_file import METHODS
from cluster.services.site.file_facts import texts_of
from cluster.state.core.context import Reads
from cluster.state.core.records import NO_ACCESS, AccessContext, PageAccess
from cluster.state.rules import requirements
from cluster.state.rules.records import CONSOLE, OWN_APPLICATIONS
from cluster.state.rules.requirements import FrontEnd
from cluster.state.sessions.records import Proof
from cluster.state.site.declarations import WITH_SIGN_IN_PAGE
from watchword.gateway_exemptions import NO_EXEMPTIONS, GatewayExemptions
from watchword.methods import BY_PHONE, standard_name

Options = Mapping[str, Any]


class Application(NamedTuple):
    """It has no name, so that applications which are alike are equal."""

    asks: FrontEnd
    access: AccessContext  # for its own `methods`
    has_address: bool
    remembers: bool
    offers: frozenset[Proof]  # the methods for which it can ask
    exemptions: GatewayExemptions


def application_of(reads: Reads, name: str, options: Options) -> Application:
    """An application that the site lacks has no options, and may be of any kind."""
    asks, has_password = requirements.assumed_front_end(reads, name), checks_password(options)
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
        _offered(name, options),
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
        case "plugin" | "oidc" | "program":
            return bool(options.get("password_checked")) or options.get("first_factor") == "directory"
    return True


def _offered(name: str, options: Options) -> frozenset[Proof]:
    if name == CONSOLE:
        return frozenset({Proof.PASSKEY, Proof.CODE})
    is_code_only = options.get("kind") == "program" and not checks_password(options)
    without_phones = is_code_only or options.get("phones") in ("none", False)
    return frozenset(each for each in METHODS.values() if not (without_phones and each.name in BY_PHONE))

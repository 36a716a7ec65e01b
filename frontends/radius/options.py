"""The options of the RADIUS server's configuration, each with its range. docs/site-reference.md explains them."""

from collections.abc import Collection
from typing import Annotated, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import Secret
from frontends.options import Domain, DomainAliases, Name, PinPrompts, Seconds, Text
from frontends.password.options import LdapTables
from frontends.radius.typed import DEFAULT_ENCODING, CodePlace
from watchword.challenge import Challenge
from watchword.methods import APP, TEXT

SHORT_REQUEST_S_MAX = 30
REQUEST_S_MAX = 120  # allowed only where a phone may ring
RequestSeconds = Annotated[float, Meta(gt=0, le=REQUEST_S_MAX)]
AttributeText = Annotated[str, Meta(min_length=1, max_length=253)]
Values = str | int | tuple[str | int, ...]
Attributes = Annotated[dict[str, Values], Meta(max_length=64)]

PasswordCheck = Literal["passcode", "ldap", "radius", "ignored", "relay"]
Phones = Literal["ask", "hold", "none"]
OnUnavailable = Literal["silent", "reject", "accept"]


class ClientOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[clients]] A RADIUS client: a VPN gateway, a Wi-Fi controller, another RADIUS server."""

    name: Name
    addresses: Annotated[tuple[str, ...], Meta(min_length=1, max_length=256)]
    secret: Secret
    nas_identifiers: Annotated[tuple[AttributeText, ...], Meta(max_length=64)] = ()
    application: Annotated[str, Meta(max_length=128)] = ""
    password: PasswordCheck = "passcode"  # noqa: S105  # the option's word
    code_in_password: CodePlace = "none"  # noqa: S105  # the option's word
    code_digits: Literal[6, 8] = 6
    method_in_password: bool = False
    encoding: Annotated[str, Meta(max_length=32)] = DEFAULT_ENCODING
    change_pin: bool = True
    require_user_match: bool = True
    require_token: bool = True
    require_message_authenticator: bool = True
    timeout_s: RequestSeconds = 10.0
    phones: Phones = "ask"
    exempt_networks: Annotated[tuple[str, ...], Meta(max_length=256)] = ()
    remember_call_s: Annotated[int, Meta(ge=0, le=3600)] = 0
    trust_address: bool = True
    address_attribute: AttributeText = "Calling-Station-Id"
    on_unavailable: OnUnavailable = "silent"
    disconnect_servers: Annotated[tuple[str, ...], Meta(max_length=256)] = ()
    attributes: Attributes = field(default_factory=dict)
    groups: Annotated[dict[str, Attributes], Meta(max_length=1000)] = field(default_factory=dict)


def can_share_address(one: Collection[str], other: Collection[str]) -> bool:
    """Whether two clients with these `nas_identifiers` can be told apart at one address."""
    return bool(one and other) and set(one).isdisjoint(other)


class UpstreamOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[upstream] The RADIUS servers that check passwords for clients with `password = "radius"`."""

    servers: Annotated[tuple[str, ...], Meta(min_length=1, max_length=16)]
    secret: Secret
    require_message_authenticator: bool = True
    attributes: tuple[str, ...] = ()
    timeout_s: Seconds = 2.0


class ForwardOptions(UpstreamOptions, frozen=True, forbid_unknown_fields=True):
    """[forward] The previous RADIUS servers, which decide for the users whom an access rule forwards."""

    unknown_names: bool = False
    wait_for_user: bool = False


class AccountingOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[accounting] The RADIUS servers that store the accounting records of all clients."""

    servers: Annotated[tuple[str, ...], Meta(min_length=1, max_length=16)]
    secret: Secret
    timeout_s: Seconds = 2.0


class Prompts(PinPrompts, frozen=True, forbid_unknown_fields=True):
    """[prompts] The prompts that users see during a sign-in, in their language."""

    password: Text = "Password:"  # noqa: S105  # only EAP-GTC shows it
    calling: Text = "We are calling {where}. Approve there, then press Enter here."
    calling_number: Text = "We are calling {where}. Type {number} and # there, then press Enter here."
    asking: Text = "Approve the sign-in in the Watchword app, then press Enter here."
    asking_number: Text = "Type {number} in your app, then press Enter here."
    still_ringing: Text = "Not yet."  # precedes one of the four prompts above
    texted: Text = "We sent a code to {where}. Code:"
    not_reached: Text = "That did not work."  # precedes the prompt for a code
    expired: Text = "Your password has expired. Change it in the self-service portal, or contact your helpdesk."
    change: Text = "You need to change your password. New password:"
    change_again: Text = "Confirm your new password:"
    change_differs: Text = "The passwords don't match. New password:"
    change_refused: Text = "This password doesn't meet your organization's requirements. New password:"
    change_failed: Text = "Your password was not changed. Sign in again, or contact your helpdesk."
    change_unconfirmed: Text = "We couldn't sign you in. Try your new password first, or contact your helpdesk."

    def prompt_for_challenge(self, challenge: Challenge, *, again: bool) -> str:
        """The prompt while a challenge is open. `again`: the user has already answered this prompt, too early."""
        if challenge.decision != "PENDING":
            return (self.texted if challenge.method == TEXT else self.code).replace("{where}", challenge.where).strip()
        if challenge.method == APP:
            prompt = self.asking_number if challenge.number else self.asking
        else:
            prompt = self.calling_number if challenge.number else self.calling
        prompt = prompt.replace("{where}", challenge.where).replace("{number}", challenge.number)
        return f"{self.still_ringing if again else ''} {prompt}".strip()


class Options(Struct, frozen=True, forbid_unknown_fields=True):
    """The options at the top of the file."""

    listen: Annotated[tuple[str, ...], Meta(min_length=1, max_length=16)]
    profile: str
    state_key: Secret
    clients: Annotated[tuple[ClientOptions, ...], Meta(min_length=1, max_length=1000)]
    challenge_s: Annotated[int, Meta(ge=10, le=600)] = 120
    dictionaries: Annotated[tuple[str, ...], Meta(max_length=64)] = ()
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    domains: Annotated[dict[str, Domain], Meta(max_length=100)] = field(default_factory=dict)
    domain_aliases: DomainAliases = field(default_factory=dict)
    prompts: Prompts = field(default_factory=Prompts)
    ldap: LdapTables = None
    bind_names: Annotated[tuple[Annotated[str, Meta(max_length=1024)], ...], Meta(max_length=64)] = ()
    upstream: UpstreamOptions | None = None
    forward: ForwardOptions | None = None
    accounting: AccountingOptions | None = None

"""The options of `[plugins]`. docs/site-reference.md explains them."""

from typing import Annotated

from msgspec import Meta, Struct, field

from connectors.configuration import Secret
from frontends.options import Domain, DomainAliases, Name, PinPrompts, Text


class PluginPrompts(PinPrompts, frozen=True, forbid_unknown_fields=True):
    """[plugins.prompts] The prompts that plug-ins show to users, in the users' language."""

    calling: Text = "Answer your phone, and press #:"
    number: Text = "Type this number on the phone:"
    asking: Text = "Approve the sign-in in the Watchword app."
    asking_number: Text = "Type this number in your app: {number}"
    texted: Text = "Code from the text message to"
    not_reached: Text = "We couldn't reach you."  # precedes the prompt for a code
    rejected: Text = "That did not work. Wait for the next code, and try again."
    expired: Text = "Your sign-in has expired. Sign in again."


class PluginClientOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[[plugins.clients]] A program with a plug-in: an AD FS farm, a Keycloak server, some PCs."""

    name: Name
    secret: Secret
    networks: Annotated[tuple[str, ...], Meta(min_length=1, max_length=256)]
    application: Annotated[str, Meta(max_length=128)] = ""
    password_checked: bool = False
    trust_address: bool = False
    change_pin: bool = True
    decode_twice: bool | None = None


class PluginsOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[plugins] Programs that ask for a second factor by `/validate/check`."""

    clients: Annotated[tuple[PluginClientOptions, ...], Meta(min_length=1, max_length=1000)]
    domains: Annotated[dict[str, Domain], Meta(max_length=100)] = field(default_factory=dict)
    domain_aliases: DomainAliases = field(default_factory=dict)
    prompts: PluginPrompts = field(default_factory=PluginPrompts)

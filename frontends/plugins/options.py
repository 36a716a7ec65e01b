"""The options of `[plugins]`. docs/site-reference.md explains them."""

from typing import Annotated, Final, Literal

from msgspec import Meta, Struct, field

from connectors.configuration import Secret
from frontends.options import Domain, DomainAliases, Name, PinPrompts, Text
from frontends.password.options import LdapTables
from watchword.challenge import Challenge
from watchword.methods import APP, OATH_TOKEN, TEXT

RELATED_ORIGINS: Final = "/.well-known/webauthn"  # where browsers ask which other sites may use our passkeys
Origin = Annotated[str, Meta(pattern=r"^https://[a-z0-9.-]{1,253}(:[0-9]{1,5})?\Z")]
Computer = Annotated[str, Meta(pattern=r"^[\w*-]{1,15}\Z")]


class PluginPrompts(PinPrompts, frozen=True, forbid_unknown_fields=True):
    """[plugins.prompts] The prompts that plug-ins show to users, in the users' language."""

    calling: Text = "Answer your phone, and follow the instructions:"
    number: Text = "Type this number on the phone:"
    asking: Text = "Approve the sign-in in the Watchword app."
    asking_number: Text = "Type this number in your app: {number}"
    texted: Text = "Code from the text message to"
    or_code: Text = "or enter a code"  # this and the next one name other methods, after one that has begun
    or_choose: Text = "or type {methods}"
    not_reached: Text = "We couldn't reach you."  # precedes the prompt for a code
    rejected: Text = "That did not work. Wait for the next code, and try again."
    expired: Text = "Your sign-in has expired. Sign in again."
    again: Text = "Sign in again."  # after a sign-in was refused, or a Windows logon was declined
    passkey: Text = "Use your passkey or security key."
    passkey_rejected: Text = "We couldn't verify your passkey. Try again, or use another method."
    incorrect: Text = "Your user name or password is incorrect, or there were too many attempts."
    unavailable: Text = "Sign-in is temporarily unavailable. Try again in a minute."
    start_over: Text = "Press Enter to start over."  # follows the reason why a Windows logon can't continue

    def prompt_for_challenge(self, challenge: Challenge) -> str:
        """The prompt while a call or an approval request is open, or after a text message."""
        number = challenge.number
        where = challenge.where
        words = self.words_for(challenge.others)
        offers = [self.or_code] * (OATH_TOKEN in challenge.others) + [self.or_choose] * bool(words)
        others = f" ({', '.join(offers).replace('{methods}', words)})" if offers else ""
        if challenge.method == TEXT:
            return f"{self.texted} {where}{others}:"
        if challenge.method == APP:
            return (self.asking_number if number else self.asking).replace("{number}", number) + others
        return f"{self.calling} {where}" + f". {self.number} {number}" * bool(number) + others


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
    first_factor: Literal["directory"] | None = None
    passkey_origins: Annotated[tuple[Origin, ...], Meta(max_length=16)] = ()
    passkey_computers: Annotated[tuple[Computer, ...], Meta(max_length=256)] = ()
    offline: bool = False
    static_password: Secret | None = None

    def __post_init__(self) -> None:
        if self.password_checked and self.first_factor:
            raise ValueError(f"{self.name} can't have both password_checked and first_factor")
        if self.static_password is not None and self.first_factor:
            raise ValueError(f"{self.name} can't have both static_password and first_factor")
        if self.has_passkeys and not (self.password_checked or self.first_factor):
            raise ValueError(f'passkeys at {self.name} need password_checked or first_factor = "directory"')
        if self.offline and not (self.first_factor and self.passkey_computers):
            raise ValueError(f'offline at {self.name} needs first_factor = "directory" and passkey_computers')

    @property
    def has_passkeys(self) -> bool:
        return bool(self.passkey_origins or self.passkey_computers)


class PluginsOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """[plugins] Programs that ask for a second factor by `/validate/check`."""

    clients: Annotated[tuple[PluginClientOptions, ...], Meta(min_length=1, max_length=1000)]
    domains: Annotated[dict[str, Domain], Meta(max_length=100)] = field(default_factory=dict)
    domain_aliases: DomainAliases = field(default_factory=dict)
    prompts: PluginPrompts = field(default_factory=PluginPrompts)
    ldap: LdapTables = None

    def __post_init__(self) -> None:
        if self.ldap is None and any(each.first_factor for each in self.clients):
            raise ValueError('first_factor = "directory" needs the table [plugins.ldap]')

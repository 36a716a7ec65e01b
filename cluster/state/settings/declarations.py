"""Every setting of the cluster, declared once.

The state, the services, `watchword settings`, the console, the gRPC message `Settings` and docs/settings.md follow from
these declarations. development/where-to-change.md lists the steps for a new one.

The console imports this module, so it must not import the store or any handler.
"""

import re
from collections.abc import Iterator, Mapping
from enum import Enum, StrEnum, auto
from typing import Final, NamedTuple

from cluster.state.core.names import GROUP, LOCATION, SOURCED_GROUPS_BYTES_MAX
from cluster.state.core.records import COMMAND_VERSION_FIRST, REQUEST_IDS_KEPT_MS_MIN, Record
from factors import pin as pins


def said(text: str) -> str:
    """Mark a text of the console for translation, as `frontends.web.languages.said` does."""
    return text


class Group(StrEnum):
    """The sections of the console's settings page, in the order in which they appear."""

    LOCKOUT = said("Lockout")
    PINS = said("PINs")
    SELF_SERVICE = said("Self-service in the portal")
    PHONES = said("Calls and text messages")
    DEVICES = said("Devices")
    APP = said("Passkeys and Watchword app")
    SECURITY = said("Security")
    SERVERS = said("Servers")


class Needs(Enum):
    """What an operator needs to change a setting. The direction of the change makes no difference."""

    SESSION = auto()  # no value makes a sign-in easier, or an attack harder to notice
    PASSKEY = auto()  # some value does, so a console session needs a recent passkey
    CERTIFICATE = auto()  # it decides who gets into the console or the cluster, so the console cannot change it


class Range(NamedTuple):
    """The lowest and the highest allowed value of a numeric setting."""

    least: int
    most: int


class TextForm(NamedTuple):
    """The allowed values of a text setting. `what` describes them in errors and in the reference."""

    bytes_max: int  # in UTF-8
    pattern: re.Pattern[str]
    what: str

    def fits(self, text: str) -> bool:
        return len(text.encode()) <= self.bytes_max and self.pattern.fullmatch(text) is not None


class Declaration(NamedTuple):
    """Everything that is known about one setting."""

    default: int | str  # the value in a record without this field; released logs depend on it, so it never changes
    allowed: Range | TextForm
    group: Group
    needs: Needs
    label: str  # for the console
    hint: str  # for the console, below the label
    meaning: str  # for docs/settings.md, in Markdown
    number: int  # of its field in the gRPC message `Settings`; it never changes, and is never used again
    since: int  # the command version that introduced the setting
    initial: int | str  # the value in new clusters
    risk: str  # if the default is unsafe, what it allows; `initial` is then the safe value
    is_retired: bool = False  # only the safe value can be chosen, and commands, pages and the manual don't show it


_declared: Final[list[Declaration]] = []


def _declare[V: (int, str)](
    default: V,
    allowed: Range | TextForm,
    group: Group,
    needs: Needs,
    label: str,
    *,
    hint: str,
    meaning: str,
    number: int,
    since: int = COMMAND_VERSION_FIRST,
    initial: V | None = None,
    risk: str = "",
) -> V:
    """Record the declaration of the next field of `Settings`, and return the field's default."""
    first = default if initial is None else initial
    _declared.append(Declaration(default, allowed, group, needs, label, hint, meaning, number, since, first, risk))
    return default


def _retire(unsafe: int, needs: Needs, *, number: int, since: int, risk: str) -> int:
    """Declare a switch that only old journals and archives, and a cluster that holds its version, have as `unsafe`."""
    safe = 1 - unsafe
    _declared.append(Declaration(unsafe, SWITCH, Group.SECURITY, needs, "", "", "", number, since, safe, risk, True))
    return unsafe


SWITCH: Final = Range(0, 1)  # off or on
_SECOND: Final = 1_000
_MINUTE: Final = 60 * _SECOND
_HOUR: Final = 60 * _MINUTE
_DAY: Final = 24 * _HOUR
_HOST: Final = r"(?:[a-z0-9](?:[a-z0-9-]*[a-z0-9])?\.)*[a-z0-9](?:[a-z0-9-]*[a-z0-9])?"
_HOST_AND_PORT: Final = rf"{_HOST}(?::[0-9]{{1,5}})?"
_ORIGIN: Final = rf"(?:https://{_HOST}|http://localhost)(?::[0-9]{{1,5}})?"  # browsers trust HTTP only on localhost
_WORDS: Final = {"oath_pin": {0: "off", 1: "required"}, "call_expects": {1: "hash", 2: "digit", 3: "number"}}
_PUSH_SERVICES: Final = "fcm.googleapis.com updates.push.services.mozilla.com push.apple.com notify.windows.com"


class Settings(Record, frozen=True):
    """The replicated settings. Durations are in milliseconds. They are stored by position, so never reorder them."""

    lockout_failures: int = _declare(
        5,
        Range(1, 100),
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Failed attempts before a lockout"),
        hint=said("Used and expired codes count, too. A repeated code counts once."),
        meaning="How many failed sign-ins within `lockout_window_ms` lock a user out. A used code counts as a failure,"
        " except within two minutes of the token's last use. A code that has just expired doesn't count. The same"
        " passcode counts once, however often a program repeats it, and stays refused while its failure counts.",
        number=1,
    )
    lockout_window_ms: int = _declare(
        5 * _MINUTE,
        Range(_SECOND, _DAY),
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Period in which failed attempts are counted"),
        hint=said("A long period also stops attackers who guess slowly."),
        meaning="How long a failure counts at most. With a short window, slow guessing is never locked out.",
        number=2,
        initial=_DAY,  # also locks out an attacker who guesses slowly
    )
    lockout_duration_ms: int = _declare(
        15 * _MINUTE,
        Range(_SECOND, 7 * _DAY),
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Lockout duration"),
        hint=said("The helpdesk can unlock a user earlier."),
        meaning="How long an ordinary lockout lasts. The first long lock lasts twice as long.",
        number=3,
    )
    hotp_look_ahead: int = _declare(
        10,
        Range(0, 100),
        Group.DEVICES,
        Needs.PASSKEY,
        said("Look-ahead window of counter-based tokens"),
        hint=said("How many codes a user may skip between two sign-ins."),
        meaning="How many codes of a counter-based token may be skipped between two sign-ins.",
        number=4,
    )
    hotp_look_behind: int = _declare(
        10,
        Range(0, 100),
        Group.DEVICES,
        Needs.SESSION,
        said("Earlier counter-based codes recognized as used"),
        hint=said("These codes are rejected, and reported as used instead of incorrect."),
        meaning="How many earlier codes of a counter-based token are reported as `REPLAYED` instead of `WRONG`; the"
        " last one always is.",
        number=5,
    )
    totp_window_steps: int = _declare(
        1,
        Range(0, 10),
        Group.DEVICES,
        Needs.PASSKEY,
        said("Time steps accepted before and after the current one"),
        hint=said("More steps tolerate inaccurate clocks, but make guessing easier."),
        meaning="How many time steps before and after the expected one are accepted, for time-based tokens.",
        number=6,
    )
    totp_look_behind_steps: int = _declare(
        5,
        Range(0, 100),
        Group.DEVICES,
        Needs.SESSION,
        said("Earlier time steps recognized as expired"),
        hint=said("These codes are rejected, and reported as expired instead of incorrect."),
        meaning="For how many earlier time steps a code is reported as `TOO_OLD`, or `REPLAYED` if it was used,"
        " instead of `WRONG`.",
        number=7,
    )
    resync_positions: int = _declare(
        1_000,
        Range(1, 10_000),
        Group.DEVICES,
        Needs.PASSKEY,
        said("Search window for resynchronization"),
        hint=said("How many codes are searched when the helpdesk resynchronizes a token."),
        meaning="How many counters ahead, or time steps before and after the current one, `watchword token resync`"
        " searches.",
        number=8,
    )
    tokens_per_user_max: int = _declare(
        10,
        Range(1, 50),
        Group.DEVICES,
        Needs.SESSION,
        said("Maximum devices per user"),
        hint=said("Apps, passkeys and hardware tokens count together."),
        meaning="How many tokens a user may have.",
        number=9,
    )
    request_ids_max: int = _declare(
        1_000_000,
        Range(1_000, 10_000_000),
        Group.SERVERS,
        Needs.SESSION,
        said("Maximum number of stored request IDs"),
        hint=said("When the limit is reached, requests are refused until earlier IDs expire."),
        meaning="How many request IDs the cluster remembers. Beyond half of them, each client has an equal share."
        " Further requests are refused until some expire.",
        number=10,
    )
    request_ids_kept_ms: int = _declare(
        _MINUTE,
        Range(REQUEST_IDS_KEPT_MS_MIN, 10 * _MINUTE),
        Group.SERVERS,
        Needs.SESSION,
        said("Retention of request IDs"),
        hint=said("A request that is repeated within this time counts only once."),
        meaning="At least how long a request ID is remembered. Clients repeat a request for at most 30 s.",
        number=11,
    )
    oath_pin: int = _declare(
        0,
        Range(0, 1),  # an OathPin
        Group.PINS,
        Needs.PASSKEY,
        said("PIN before the code"),
        hint=said("Users enter a PIN before each code. This protects applications that check no password."),
        meaning="Whether users type a PIN before the code ([pins.md](pins.md)).",
        number=12,
    )
    pin_length_min: int = _declare(
        4,
        Range(pins.DIGITS_MIN, pins.DIGITS_MAX),
        Group.PINS,
        Needs.PASSKEY,
        said("Minimum PIN length"),
        hint=said("The number of digits that a new PIN must have."),
        meaning="The minimum number of digits of a PIN.",
        number=13,
    )
    pin_no_repeated: int = _declare(
        1,
        SWITCH,
        Group.PINS,
        Needs.PASSKEY,
        said("Reject repeated digits, such as 1112"),
        hint=said("A new PIN can’t have three equal digits in a row."),
        meaning="Refuse PINs with three equal digits in a row.",
        number=14,
    )
    pin_no_sequential: int = _declare(
        1,
        SWITCH,
        Group.PINS,
        Needs.PASSKEY,
        said("Reject sequences, such as 1234"),
        hint=said("A new PIN can’t have three digits in a row that count up or down."),
        meaning="Refuse PINs with three digits in a row that count up or down.",
        number=15,
    )
    pin_no_phone: int = _declare(
        1,
        SWITCH,
        Group.PINS,
        Needs.PASSKEY,
        said("Reject PINs that are part of the phone number"),
        hint=said("A new PIN is compared with all of the user’s phone numbers."),
        meaning="Refuse PINs that are part of one of the user's phone numbers.",
        number=16,
    )
    pin_history: int = _declare(
        5,
        Range(0, 10),
        Group.PINS,
        Needs.PASSKEY,
        said("Previous PINs that can’t be reused"),
        hint=said("The current PIN counts as one. 0 allows all previous PINs."),
        meaning="How many previous PINs, including the current one, cannot be used again. 0 allows all.",
        number=17,
    )
    pin_max_age_ms: int = _declare(
        0,
        Range(0, 3_650 * _DAY),
        Group.PINS,
        Needs.PASSKEY,
        said("Maximum PIN age (0: no limit)"),
        hint=said("After this time, users must change their PIN when they sign in."),
        meaning="The age at which a PIN must be changed. 0: never.",
        number=18,
    )
    version_rise_held: int = _declare(
        0,
        SWITCH,
        Group.SERVERS,
        Needs.CERTIFICATE,
        said("Keep downgrades possible"),
        hint=said("After an upgrade, new features stay off, so that you can return to the previous release."),
        meaning="Keep the cluster's command version, so that upgraded nodes can be downgraded"
        " ([upgrade.md](upgrade.md)).",
        number=30,
    )
    pin_initial_kept: int = _declare(
        0,
        SWITCH,
        Group.PINS,
        Needs.PASSKEY,
        said("Users may keep their initial PIN"),
        hint=said("Otherwise, users must replace the PIN from the email when they sign in."),
        meaning="Whether users may keep the initial PIN that they received by email. Otherwise they are asked for"
        " another one when they sign in.",
        number=19,
    )
    issuer: str = _declare(
        "Watchword",
        TextForm(64, re.compile(r"[^:]+"), "a text without a colon, and not empty"),  # apps split the label at a colon
        Group.DEVICES,
        Needs.SESSION,
        said("Issuer name in authenticator apps"),
        hint=said("Apps show this name above the code. Accounts that were added earlier keep their name."),
        meaning="The name that authenticator apps show above the codes of new tokens, for example that of your"
        " organization.",
        number=20,
        since=6,
    )
    call_expects: int = _declare(
        1,
        Range(1, 3),  # a challenges.records.Expected
        Group.PHONES,
        Needs.PASSKEY,
        said("Keys that users press in a call"),
        hint=said(
            "Only #, a digit that the call names, or the number on the screen. A voicemail greeting can imitate #"
            " alone."
        ),
        meaning="What a user types on the phone before #: nothing (`hash`), a digit that the greeting names (`digit`),"
        " or the number on the screen (`number`; if the front end can't show one, a digit). A digit or number"
        " stops a voicemail whose greeting has the tone of #.",
        number=40,
        since=6,
        initial=2,
        risk=said("a voicemail greeting with the tone of # can confirm a call"),
    )
    ring_ms: int = _declare(
        25 * _SECOND,
        Range(10 * _SECOND, _MINUTE),
        Group.PHONES,
        Needs.SESSION,
        said("Ring time"),
        hint=said("If the user doesn’t answer in this time, the backup phone is called."),
        meaning="How long a phone rings before the backup phone is called.",
        number=41,
        since=6,
    )
    after_greeting_ms: int = _declare(
        10 * _SECOND,
        Range(5 * _SECOND, 30 * _SECOND),
        Group.PHONES,
        Needs.SESSION,
        said("Wait time after the greeting"),
        hint=said("If the user presses no key in this time, the backup phone is called."),
        meaning="How long a user may do nothing after the greeting before the backup phone is called.",
        number=42,
        since=6,
    )
    text_valid_ms: int = _declare(
        5 * _MINUTE,
        Range(_MINUTE, 9 * _MINUTE),
        Group.PHONES,
        Needs.PASSKEY,
        said("Lifetime of codes in text messages"),
        hint=said("Increase it if text messages arrive late."),
        meaning="How long a code sent by text message is valid.",
        number=43,
        since=6,
    )
    reach_user_hour: int = _declare(
        10,
        Range(1, 1_000),
        Group.PHONES,
        Needs.PASSKEY,
        said("Calls and text messages per user and hour"),
        hint=said("This limits the costs and the disturbance that a stolen password can cause."),
        meaning="How many calls and text messages a user may receive per clock hour.",
        number=44,
        since=6,
    )
    reach_number_hour: int = _declare(
        20,
        Range(1, 10_000),
        Group.PHONES,
        Needs.SESSION,
        said("Calls and text messages per number and hour"),
        hint=said("Increase it if many users share one phone number."),
        meaning="How many calls and text messages a phone number may receive per clock hour. Several users may share a"
        " number.",
        number=45,
        since=6,
    )
    reach_country_hour: int = _declare(
        200,
        Range(1, 1_000_000),
        Group.PHONES,
        Needs.SESSION,
        said("Calls and text messages per foreign country and hour"),
        hint=said("This limits the costs of toll fraud. It doesn’t apply to your home countries."),
        meaning="How many calls and text messages may go per clock hour to a country that was not opened as a home"
        " country.",
        number=46,
        since=6,
    )
    reach_denials: int = _declare(
        3,
        Range(1, 100),
        Group.PHONES,
        Needs.PASSKEY,
        said("Denied calls and requests before a one-hour pause"),
        hint=said("This protects users from a flood of requests. Codes still work during the pause."),
        meaning="After this many denied or ignored calls or approval requests in an hour, a user gets no calls,"
        " approval requests or text messages for an hour. Codes are still accepted. `watchword unlock` ends the"
        " pause.",
        number=47,
        since=6,
    )
    fraud_block_days: int = _declare(
        90,
        Range(1, 3_650),
        Group.PHONES,
        Needs.PASSKEY,
        said("Days that a user is blocked after a fraud report"),
        hint=said("The helpdesk can unblock the user earlier, for example after a password change."),
        meaning="How long a user is blocked after reporting fraud in a call or in the app.",
        number=48,
        since=6,
    )
    self_enrolment: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Enroll with an emailed link"),
        hint=said("Users without a working method get a setup link by email."),
        meaning="Whether users without a working factor get a setup link by email. With the link they may also"
        " set a PIN and get recovery codes, regardless of the other `self_` settings. Users who lack only a"
        " required PIN get a link to set one.",
        number=60,
        since=6,
    )
    self_devices: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Add and remove devices"),
        hint=said("Users manage their own authenticator apps and passkeys."),
        meaning="Whether users add, rename and remove their own authenticator apps and passkeys in the portal.",
        number=61,
        since=6,
    )
    self_recovery_codes: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Create recovery codes"),
        hint=said("Each recovery code allows one sign-in without a device."),
        meaning="Whether users issue recovery codes to themselves.",
        number=62,
        since=6,
    )
    self_pin: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Set and change the PIN"),
        hint=said("A setup link always allows users to set a PIN."),
        meaning="Whether users set and change their own PIN in the portal.",
        number=63,
        since=6,
    )
    self_phones: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Change phone numbers"),
        hint=said("Each new number is verified by a call or a text message."),
        meaning="Whether users change their own phone numbers. Each new number is verified by a call or a text message"
        " before it is used.",
        number=64,
        since=6,
    )
    self_method: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.SESSION,
        said("Choose the default sign-in method"),
        hint=said("Applications such as VPNs try the default method first."),
        meaning="Whether users choose their preferred sign-in method.",
        number=65,
        since=6,
    )
    self_notices: int = _declare(
        1,
        SWITCH,
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Get an email about these changes"),
        hint=said("Users then notice if someone else changes their methods."),
        meaning="Whether users get an email when their devices, phones, PIN or recovery codes are changed in the"
        " portal, or the Watchword app is activated on a phone. Enrolled users also get one when staff or a program"
        " add a token, a phone number, recovery codes or a bypass.",
        number=66,
        since=6,
    )
    self_link_ms: int = _declare(
        7 * _DAY,
        Range(_HOUR, 30 * _DAY),
        Group.SELF_SERVICE,
        Needs.PASSKEY,
        said("Lifetime of setup links"),
        hint=said("After this time, the user needs a new link."),
        meaning="How long an emailed link to the portal is valid after it is sent.",
        number=67,
        since=6,
    )
    self_password_pause_ms: int = _declare(
        _HOUR,
        Range(_MINUTE, _DAY),
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Pause after incorrect directory passwords"),
        hint=said("Make it longer than the period in which your directory counts incorrect passwords."),
        meaning="How long an account's wrong passwords count toward `directory_lockout_threshold` after the latest one."
        " Set it longer than the directory's own lockout observation window.",
        number=68,
        since=6,
    )
    passkey_domain: str = _declare(
        "",
        TextForm(253, re.compile(rf"(?:{_HOST})?"), "a domain in lower case"),
        Group.APP,
        Needs.CERTIFICATE,
        said("Passkey domain"),
        hint=said("Passkeys work only in this domain. Changing it requires deleting all of them."),
        meaning="The domain of all passkeys, for example `mfa.example.org`. It must be that of the portal and of all"
        " other pages that take passkeys, or a domain above it. Without it there are no passkeys. While users"
        " have passkeys, it changes only if all are deleted (`--and-lose-passkeys`).",
        number=69,
        since=6,
    )
    passkey_origins: str = _declare(
        "",
        TextForm(
            1_024,
            re.compile(rf"(?:{_ORIGIN}(?: {_ORIGIN})*)?"),
            "addresses such as https://mfa.example.org, with spaces between them",
        ),
        Group.APP,
        Needs.CERTIFICATE,
        said("Origins that may request passkeys"),
        hint=said("If it is empty, only the passkey domain itself may request passkeys."),
        meaning="The origins that may ask for passkeys, for example `https://portal.mfa.example.org"
        " https://entra.mfa.example.org`. Without it, only `https://` with the domain itself.",
        number=70,
        since=6,
    )
    text_replies: int = _declare(
        0,
        SWITCH,
        Group.PHONES,
        Needs.PASSKEY,
        said("Users may reply to a text message with its code"),
        hint=said("Your SMS provider must deliver replies."),
        meaning="Whether users may reply to a text message with its code, instead of typing it"
        " ([details](phones.md#replies-by-text-message)).",
        number=49,
        since=6,
    )
    app_address: str = _declare(
        "",
        TextForm(253, re.compile(rf"(?:{_ORIGIN})?"), "an address such as https://app.example.org"),
        Group.APP,
        Needs.CERTIFICATE,
        said("URL of the Watchword app"),
        hint=said("Without this URL, users can’t use the Watchword app."),
        meaning="The URL of [the Watchword app](app.md), for example `https://app.example.org`. It must be"
        " `passkey_domain` or below it, and serve nothing else: passkeys that are used there sign in nowhere"
        " else. Without it there is no app.",
        number=80,
        since=6,
    )
    app_number: int = _declare(
        1,
        SWITCH,
        Group.APP,
        Needs.PASSKEY,
        said("Always require number matching"),
        hint=said(
            "If it is off, gateways that can’t show a number can use the app, but one mistaken tap lets an attacker in."
        ),
        meaning="Whether users must type two digits of the sign-in page into the app. On: sign-ins that show no"
        " digits, as at [gateways that can't prompt](radius.md#gateways-that-cant-prompt), can't use the app."
        " Off: users approve these with one tap, and a tap by mistake lets an attacker in. All others still ask"
        " for the digits.",
        number=81,
        since=6,
    )
    app_question_ms: int = _declare(
        _MINUTE,
        Range(30 * _SECOND, 5 * _MINUTE),
        Group.APP,
        Needs.SESSION,
        said("Lifetime of approval requests"),
        hint=said("How long users have to answer in the Watchword app."),
        meaning="How long an approval request in the Watchword app stays open.",
        number=82,
        since=6,
    )
    push_services: str = _declare(
        _PUSH_SERVICES,
        TextForm(
            1_024,
            re.compile(rf"(?:{_HOST_AND_PORT}(?: {_HOST_AND_PORT})*)?"),
            "hosts such as push.example.org, with spaces between them",
        ),
        Group.APP,
        Needs.PASSKEY,
        said("Allowed push services"),
        hint=said("Notifications are sent only to these hosts and their subdomains. Separate them with spaces."),
        meaning="The hosts of the push services that may wake the app, including their subdomains. The phone chooses"
        " its push service, so any host that is not listed is refused.",
        number=83,
        since=6,
        initial=f"{_PUSH_SERVICES} jmt17.google.com",  # used by Chromium outside its stable channel
    )
    console_code_alone: int = _declare(
        0,
        SWITCH,
        Group.SECURITY,
        Needs.CERTIFICATE,
        said("Staff may sign in to the console with only a code"),
        hint=said("Otherwise, staff need a passkey, or a code with their PIN or password."),
        meaning="Whether staff sign in to the console with a code alone. Otherwise they also need their PIN or the"
        " directory's password, or a passkey.",
        number=90,
        since=6,
    )
    former_names_days: int = _declare(
        400,
        Range(0, 3_650),
        Group.SERVERS,
        Needs.PASSKEY,
        said("Days that the names of deleted users are kept"),
        hint=said("Reports and the audit trail show these names. 0 keeps none."),
        meaning="For how many days the names of deleted users are kept, for"
        " [reports](everyday.md#create-reports-for-an-audit) and the"
        " audit trail. 0: not at all.",
        number=91,
        since=6,
    )
    self_code_alone: int = _retire(
        1,
        Needs.CERTIFICATE,
        number=71,
        since=7,
        risk=said("a single guessed or stolen code is enough to add a device in the portal"),
    )
    acr_any_method: int = _retire(
        1,
        Needs.PASSKEY,
        number=110,
        since=7,
        risk=said("OpenID Connect tokens may call a code or a call phishing-resistant"),
    )
    frontends_exempt: int = _retire(
        1,
        Needs.PASSKEY,
        number=120,
        since=7,
        risk=said("every front end can exempt users by network (only those with the role exemptions should)"),
    )
    failure_budget_hour: int = _declare(
        0,
        Range(0, 1_000_000),
        Group.LOCKOUT,
        Needs.CERTIFICATE,
        said("Failed sign-ins without a password per application and hour (0: no limit)"),
        hint=said("Above this number, the application refuses codes from new IP addresses."),
        meaning="How many sign-ins without a password may fail at one application in an hour, for all users together,"
        " before it [refuses codes from new addresses](lockouts.md#the-failure-budget)."
        " 0: no limit.",
        number=72,
        since=7,
        initial=100,
        risk=said("codes can be guessed for any number of users without a password"),
    )
    import_guesses: int = _retire(
        1,
        Needs.PASSKEY,
        number=170,
        since=7,
        risk=said("imports set phone numbers and email addresses from columns that they guess"),
    )
    preferred_location: str = _declare(
        "",
        TextForm(32, re.compile(f"(?:{LOCATION.pattern})?"), "the name of a location"),
        Group.SERVERS,
        Needs.SESSION,
        said("Preferred location of the leader"),
        hint=said("If it is empty, the location with the majority of the nodes is preferred."),
        meaning="The [location](locations.md) to which leadership returns. Empty: the one with the majority of the"
        " nodes, if there is one.",
        number=420,
        since=7,
    )
    lenient_unknown_address: int = _retire(
        1,
        Needs.CERTIFICATE,
        number=500,
        since=8,
        risk=said("users can avoid a rule for their network by hiding their IP address"),
    )
    protected_groups: str = _declare(
        "",
        TextForm(
            SOURCED_GROUPS_BYTES_MAX,
            re.compile(f"(?:{GROUP.pattern}(?:; *{GROUP.pattern})*)?"),
            "groups, such as directory:Domain Admins or local:Board, separated by semicolons",
        ),
        Group.SECURITY,
        Needs.CERTIFICATE,
        said("Groups whose members only operators can change"),
        hint=said("Use it for administrators, whose methods the helpdesk must not reset."),
        meaning="The groups whose members [no helpdesk can change](console.md#limit-a-helpdesk).",
        number=520,
        since=8,
    )
    pages_without_console: int = _retire(
        1,
        Needs.CERTIFICATE,
        number=540,
        since=8,
        risk=said("without console_url, a machine that is given only the portal can take over staff sessions"),
    )
    directory_lockout_threshold: int = _declare(
        3,
        Range(3, 100),
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Account lockout threshold of the directory"),
        hint=said(
            "Enter your directory’s value. Watchword’s pages try fewer passwords, so that they don’t lock accounts."
        ),
        meaning="The number of wrong passwords that lock an account in the directory. All pages together"
        " [try fewer](first-factor.md#prevent-directory-lockouts).",
        number=660,
        since=8,
        initial=5,
    )
    passwords_by_name: int = _declare(
        1,
        SWITCH,
        Group.SECURITY,
        Needs.CERTIFICATE,
        said("The portal and the console accept the password of any account with the user’s name"),
        hint=said("Leave it on only if one directory supplies the users and another checks their passwords."),
        meaning="Whether the portal and the console accept the password of another account than the one from which the"
        " user is synchronized, if it has the same name. That account also gets the user's exempt networks, remembered"
        " call and bypass at RADIUS and the LDAP proxy. This is needed if one directory supplies the users and"
        " another checks their passwords.",
        number=740,
        since=8,
        initial=0,
        risk=said(
            "in the portal and the console, the password of a new account with a user’s name counts for that user"
        ),
    )
    subject_by_name: int = _retire(
        1,
        Needs.PASSKEY,
        number=741,
        since=8,
        risk=said("new OpenID Connect applications may take a user for a former one with the same name"),
    )
    lenient_directory: int = _retire(
        1,
        Needs.CERTIFICATE,
        number=940,
        since=9,
        risk=said("a PIN or a passkey can replace a directory password that was never entered"),
    )
    follow_directory_lockout: int = _declare(
        0,
        SWITCH,
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Follow the lockout policy of Active Directory"),
        hint=said(
            "Each domain’s own threshold and observation window apply, if they are known. Entering a threshold turns"
            " this off."
        ),
        meaning="Whether [password tries](first-factor.md#prevent-directory-lockouts) follow each domain's own policy,"
        " where it is known, instead of `directory_lockout_threshold` and `self_password_pause_ms`. Setting that"
        " threshold turns it off.",
        number=920,
        since=9,
        initial=1,
    )
    access_without_passkey: int = _retire(
        1,
        Needs.CERTIFICATE,
        number=970,
        since=9,
        risk=said("a phished console session can give users access or an exemption, and weaken the lockout"),
    )
    deleted_users_days: int = _declare(
        0,
        Range(0, 365),
        Group.SERVERS,
        Needs.PASSKEY,
        said("Days that deleted users can be restored"),
        hint=said("Their devices and PINs are kept this long. With 0, a deletion is final."),
        meaning="For how many days a deleted user can be [restored](undo.md#restore-deleted-users). A lower value"
        " erases those who were deleted earlier.",
        number=1010,
        since=9,
        initial=30,
    )
    follow_disabled_accounts: int = _retire(
        0,
        Needs.CERTIFICATE,
        number=1160,
        since=10,
        risk=said("a user who was never synchronized can sign in although the directory account is disabled"),
    )
    frontends_open_sessions: int = _retire(
        1,
        Needs.CERTIFICATE,
        number=1220,
        since=11,
        risk=said("every front end can open single sign-on sessions for applications outside the site file"),
    )
    disconnects_max: int = _declare(
        0,
        Range(0, 1_000_000),
        Group.SECURITY,
        Needs.PASSKEY,
        said("Disconnects without an approval, per application in ten minutes"),
        hint=said("This counts users who leave the permitted groups. With 0, only a directory is limited."),
        meaning="How many users who leave an application's permitted groups within ten minutes are"
        " [disconnected without an approval](disconnects.md#approve-many-disconnects). 0: only a directory is limited,"
        " by its `departures_max`.",
        number=1221,
        since=11,
        initial=5,
        risk=said("a mistake in a script or an import can disconnect all users of an application"),
    )
    long_locks: int = _declare(
        0,
        SWITCH,
        Group.LOCKOUT,
        Needs.PASSKEY,
        said("Longer locks after many failed attempts in a row"),
        hint=said("From the 15th failed attempt on, the locks double. Turning this off ends them for all users."),
        meaning="Whether every fifth wrong code or PIN in a row, from the 15th on, starts a [long lock](lockouts.md)"
        " of codes and PINs that lasts twice as long as the last. Turning it off ends these locks at once.",
        number=1460,
        since=12,
        initial=1,
        risk=said("an attacker can go on guessing a user’s codes until one is right"),
    )
    keep_deleted_tokens: int = _declare(
        0,
        SWITCH,
        Group.SERVERS,
        Needs.PASSKEY,
        said("Deleted tokens can be restored"),
        hint=said("They are kept as long as deleted users. Removing a device in the console is final."),
        meaning="Whether a token that a command or a program has deleted can be"
        " [restored](undo.md#restore-deleted-tokens) for `deleted_users_days`. Turning it off erases these tokens.",
        number=1640,
        since=14,
        initial=1,
    )
    mobile_first: int = _declare(
        0,
        SWITCH,
        Group.PHONES,
        Needs.PASSKEY,
        said("Read the directory’s mobile number first"),
        hint=said("Text messages go to the first number. A change takes effect after a day."),
        meaning="Whether a directory without `attributes.phones` [reads `mobile` first](directory.md#phone-numbers),"
        " instead of after `telephoneNumber` and `homePhone`. Text messages go to the first number.",
        number=1780,
        since=14,
        initial=1,
    )

    @property
    def pin_rules(self) -> pins.Rules:
        return pins.Rules(
            self.pin_length_min, bool(self.pin_no_repeated), bool(self.pin_no_sequential), bool(self.pin_no_phone)
        )


DECLARATIONS: Final[Mapping[str, Declaration]] = dict(zip(Settings.__struct_fields__, _declared, strict=True))
# The settings that operators see.
OFFERED: Final = {name: each for name, each in DECLARATIONS.items() if not each.is_retired}
SETTINGS_RANGES: Final = {name: each.allowed for name, each in DECLARATIONS.items() if isinstance(each.allowed, Range)}
SETTINGS_TEXTS: Final = {
    name: each.allowed for name, each in DECLARATIONS.items() if isinstance(each.allowed, TextForm)
}
SETTINGS_SINCE: Final = {name: each.since for name, each in DECLARATIONS.items()}
NEEDING: Final = {
    needs: frozenset(name for name, each in DECLARATIONS.items() if each.needs is needs) for needs in Needs
}


def settings_out_of_range(settings: Settings) -> str | None:
    """Return the name of the first setting whose value is not allowed, or None."""
    for name, (least, most) in SETTINGS_RANGES.items():
        if not least <= getattr(settings, name) <= most:
            return name
    return next((name for name, form in SETTINGS_TEXTS.items() if not form.fits(getattr(settings, name))), None)


def unsafe_settings(settings: Settings, command_version: int) -> Iterator[tuple[str, str]]:
    """Yield the name and a warning for each setting that has its unsafe default and can be changed at this version."""
    for name, declaration in DECLARATIONS.items():
        if declaration.risk and declaration.since <= command_version and getattr(settings, name) == declaration.default:
            yield name, f"{declaration.risk}: run `watchword {remedy_of(name)}` to prevent this"


def remedy_of(name: str) -> str:
    """The command that gives a setting its safe value."""
    declaration = DECLARATIONS[name]
    if declaration.is_retired:
        return "settings set version_rise_held off"
    return f"settings set {name} {word_for(name, declaration.initial)}"


def word_for(name: str, value: int | str) -> str:
    """A value as `watchword settings set` takes it."""
    if name in _WORDS:
        return _WORDS[name][int(value)]
    if DECLARATIONS[name].allowed == SWITCH:
        return "on" if value else "off"
    return str(value)


def is_retired_value(name: str, value: int | str) -> bool:
    """Whether this is the unsafe value of a retired setting."""
    declaration = DECLARATIONS[name]
    return declaration.is_retired and value == declaration.default


def is_choice(name: str) -> bool:
    """Whether the setting's values are words other than on and off. The gRPC API has an enumeration for those."""
    return name in _WORDS

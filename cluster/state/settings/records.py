"""The table of the settings, and the forms in which handlers use them. Settings are declared in `declarations`."""

from enum import IntEnum
from typing import Final, NamedTuple

from cluster.state.core.fates import Kind, Restore
from cluster.state.core.records import COMMAND_VERSION_FIRST
from cluster.state.core.store import Table
from cluster.state.settings.declarations import DECLARATIONS
from cluster.state.settings.declarations import Settings as Settings  # noqa: PLC0414 - exported with its table
from factors.lockout import LockoutPolicy
from factors.otp import HotpWindow, TotpWindow

_LATER_FIELDS: Final = sum(each.since > COMMAND_VERSION_FIRST for each in DECLARATIONS.values())
SETTINGS: Final = Table(
    "settings",
    Settings,
    single=True,
    unpacked=True,
    later_fields=_LATER_FIELDS,
    restore=Restore.KEPT,
    break_in=(Kind.SITE,),
)


class OathPin(IntEnum):
    """Whether a user types a PIN before the code."""

    OFF = 0
    REQUIRED = 1


class PhoneRules(NamedTuple):
    """The settings of calls, text messages and the app. `pause` applies to denied and ignored challenges."""

    call_expects: int
    ring_ms: int
    after_greeting_ms: int
    text_valid_ms: int
    user_hour: int
    number_hour: int
    country_hour: int
    pause: LockoutPolicy
    block_ms: int
    text_replies: bool
    app_number: bool
    app_question_ms: int

    @classmethod
    def from_settings(cls, settings: Settings) -> PhoneRules:
        return cls(
            settings.call_expects,
            settings.ring_ms,
            settings.after_greeting_ms,
            settings.text_valid_ms,
            settings.reach_user_hour,
            settings.reach_number_hour,
            settings.reach_country_hour,
            LockoutPolicy(settings.reach_denials, 3600 * 1000, 3600 * 1000),
            settings.fraud_block_days * 24 * 3600 * 1000,
            bool(settings.text_replies),
            bool(settings.app_number),
            settings.app_question_ms,
        )


class OwnRules(NamedTuple):
    """The settings of self-service in the portal."""

    enrolment: bool
    devices: bool
    recovery_codes: bool
    pin: bool
    phones: bool
    method: bool
    notices: bool
    link_ms: int
    password_pause_ms: int
    console_code_alone: bool
    code_alone: bool

    @classmethod
    def from_settings(cls, settings: Settings) -> OwnRules:
        return cls(
            bool(settings.self_enrolment),
            bool(settings.self_devices),
            bool(settings.self_recovery_codes),
            bool(settings.self_pin),
            bool(settings.self_phones),
            bool(settings.self_method),
            bool(settings.self_notices),
            settings.self_link_ms,
            settings.self_password_pause_ms,
            bool(settings.console_code_alone),
            bool(settings.self_code_alone),
        )


class Rules(NamedTuple):
    """The settings in the form that `factors` takes. They are converted once, not for every command."""

    lockout: LockoutPolicy
    hotp_window: HotpWindow
    totp_window: TotpWindow
    resync_positions: int
    tokens_per_user_max: int
    pin_required: bool
    pin_history: int
    pin_max_age_ms: int
    pin_initial_kept: bool
    phones: PhoneRules
    own: OwnRules
    failure_budget_hour: int
    long_locks: bool

    @classmethod
    def from_settings(cls, settings: Settings) -> Rules:
        return cls(
            LockoutPolicy(settings.lockout_failures, settings.lockout_window_ms, settings.lockout_duration_ms),
            HotpWindow(settings.hotp_look_ahead, settings.hotp_look_behind),
            TotpWindow(settings.totp_window_steps, settings.totp_look_behind_steps),
            settings.resync_positions,
            settings.tokens_per_user_max,
            settings.oath_pin == OathPin.REQUIRED,
            settings.pin_history,
            settings.pin_max_age_ms,
            bool(settings.pin_initial_kept),
            PhoneRules.from_settings(settings),
            OwnRules.from_settings(settings),
            settings.failure_budget_hour,
            bool(settings.long_locks),
        )

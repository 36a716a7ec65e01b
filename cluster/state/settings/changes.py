"""Changes the replicated settings."""

from typing import Final

from msgspec.structs import replace

from cluster.state.core import features
from cluster.state.core.command_registry import handles
from cluster.state.core.context import Context
from cluster.state.core.results import Code, Refused, Result
from cluster.state.core.sourced_groups import is_spelling
from cluster.state.core.store import SINGLE, Transaction
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.declarations import (
    NEEDING,
    SETTINGS_RANGES,
    SETTINGS_TEXTS,
    Needs,
    is_retired_value,
    settings_out_of_range,
)
from cluster.state.settings.records import SETTINGS, Settings
from cluster.state.sign_in import long_locks
from cluster.state.tokens.records import PASSKEYS

PASSKEYS_EXIST: Final = "passkeys_exist"


@handles(SetSettings)
def set_settings(transaction: Transaction, command: SetSettings, context: Context) -> Result:
    """Change the named settings, all or none.

    INVALID_ARGUMENT names the setting that is out of range, or `settings` if a name is unknown or repeated.
    FAILED_PRECONDITION: `passkeys_exist`, because they work only for the current domain; `app_address`, see
    `_is_apart`.
    """
    before = transaction.read(SETTINGS, SINGLE)
    assert before is not None, "every state has settings"
    values = dict(command.values)
    if context.person is not None and not NEEDING[Needs.CERTIFICATE].isdisjoint(values):
        raise Refused(Code.PERMISSION_DENIED, "certificate_needed")
    if not values or len(values) < len(command.values):
        raise Refused(Code.INVALID_ARGUMENT, "settings")
    for name, value in values.items():
        if name not in (SETTINGS_TEXTS if isinstance(value, str) else SETTINGS_RANGES):
            raise Refused(Code.INVALID_ARGUMENT, "settings")
        if is_retired_value(name, value) and context.command_version >= features.RETIRED_SETTINGS:
            raise Refused(Code.INVALID_ARGUMENT, name)
    if before.follow_directory_lockout and "directory_lockout_threshold" in values:
        values.setdefault("follow_directory_lockout", 0)  # otherwise the new threshold would have no effect
    after = replace(before, **values)
    wrong = settings_out_of_range(after)
    if wrong is not None:
        raise Refused(Code.INVALID_ARGUMENT, wrong)
    if not all(
        is_spelling(each.lstrip(" "), context.command_version) for each in after.protected_groups.split(";") if each
    ):
        raise Refused(Code.INVALID_ARGUMENT, "protected_groups")
    if after.app_address and not _is_apart(after):
        raise Refused(Code.FAILED_PRECONDITION, "app_address")
    if after.passkey_domain != before.passkey_domain and transaction.count(PASSKEYS):
        # checked last, so that it is known to be the only obstacle
        raise Refused(Code.FAILED_PRECONDITION, PASSKEYS_EXIST)
    if before.long_locks and not after.long_locks:
        long_locks.end_all(transaction)
    transaction.write(SETTINGS, SINGLE, after)
    events = tuple(context.change_event("settings_changed", f"{name}={values[name]}") for name in sorted(values))
    return Result(Code.OK, events=events)


def _is_apart(settings: Settings) -> bool:
    """Whether passkeys work at the app's URL, and no other page that accepts passkeys has the same origin.

    The app's server is exposed to the internet. What a passkey signs there must not be valid anywhere else.
    """
    host = settings.app_address.partition("://")[2].partition(":")[0]
    domain = settings.passkey_domain
    others = settings.passkey_origins.split() or [f"https://{domain}"]
    is_below = bool(domain) and (host == domain or host.endswith(f".{domain}"))
    return is_below and settings.app_address not in others

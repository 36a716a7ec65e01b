"""Finds the gaps in a user's sign-in methods, which the enrollment pages and the account page point out."""

from dataclasses import dataclass

from watchword.v1.authentication_pb2 import Proof
from watchword.v1.self_service_pb2 import DEVICE_TYPE_PASSKEY, Self


@dataclass(frozen=True, slots=True)
class Advice:
    """What a user's methods are good for.

    - `has_backup`: the user has recovery codes. Two devices count only where recovery codes are not allowed, because
      they are often the same phone.
    - `has_only_one`: the user has at most one method, and could add another.
    - `has_only_passkeys`: the user can't sign in outside a browser, and could add a method that works there.
    - `cannot_return`: none of the user's methods opens this portal, and the user could add one that does.
    """

    has_backup: bool
    has_only_one: bool
    has_only_passkeys: bool
    cannot_return: bool


def advice_for(own: Self, *, phones_open_portal: bool) -> Advice:
    devices = [each for each in own.devices if each.enabled]
    by_phone = sum(each.HasField("app") for each in devices) + bool(own.phone and own.phone_methods)
    direct = [each for each in devices if not each.HasField("app")]
    count = by_phone + len(direct)
    may_add = own.may.devices or own.may.recovery_codes
    only_passkeys = bool(direct) and not by_phone and all(each.type == DEVICE_TYPE_PASSKEY for each in direct)
    return Advice(
        has_backup=bool(own.recovery_codes) or (count > 1 and not own.may.recovery_codes),
        has_only_one=may_add and count < 2 and not own.recovery_codes,
        has_only_passkeys=own.may.devices and only_passkeys,
        cannot_return=may_add and bool(by_phone) and not (direct or own.recovery_codes or phones_open_portal),
    )


def needs_code_first(own: Self) -> bool:
    """Whether an authenticator app is the better choice, because the user has nothing yet that works at a gateway."""
    has_one = bool(own.phone and own.phone_methods) or any(each.type != DEVICE_TYPE_PASSKEY for each in own.devices)
    return own.uses_gateway and own.may.devices and not has_one


def needs_approval(own: Self, *methods: str) -> bool:
    """Whether an access rule would refuse what this session adds for one of the methods."""
    return any(Proof.Value(f"PROOF_{each}") in own.approval_needed_for for each in methods)

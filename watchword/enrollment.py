"""Decides whether a user has enrolled."""

from watchword.v1.administration_pb2 import USER_STATE_ENABLED, User
from watchword.v1.people_pb2 import METHOD_APP, METHOD_OATH_TOKEN, METHOD_PASSKEY, METHOD_UNSPECIFIED


def never_enrolled(user: User) -> bool:
    """Return whether the user may sign in, never had a token, and has no recovery code, bypass or usable phone."""
    has_code_or_block = bool(user.recovery_codes or user.bypass_until_ms or user.HasField("block"))
    person = user.person
    by_device = {METHOD_UNSPECIFIED, METHOD_OATH_TOKEN, METHOD_APP, METHOD_PASSKEY}
    phone_methods = {person.method, *person.allowed.methods, *user.methods} - by_device
    has_usable_phone = bool(person.phone and phone_methods)
    is_new = user.HasField("had_token") and not user.had_token
    return user.state == USER_STATE_ENABLED and is_new and not has_code_or_block and not has_usable_phone

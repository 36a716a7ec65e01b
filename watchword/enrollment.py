"""Decides whether a user has enrolled. Nodes use this, and so do RADIUS servers with nodes of release 0.2.0."""

from watchword.v1.administration_pb2 import USER_STATE_ENABLED, User
from watchword.v1.people_pb2 import METHOD_APP, METHOD_OATH_TOKEN, METHOD_PASSKEY, METHOD_UNSPECIFIED


def never_enrolled(user: User) -> bool:
    """Return whether the user may sign in, never had a token, and has no recovery code, bypass or usable phone.

    A node of release 0.1.0 doesn't report whether the user ever had a token. In that case the result is False.
    """
    has_code_or_block = bool(user.recovery_codes or user.bypass_until_ms or user.HasField("block"))
    person = user.person
    by_device = {METHOD_UNSPECIFIED, METHOD_OATH_TOKEN, METHOD_APP, METHOD_PASSKEY}
    phone_methods = {person.method, *person.allowed.methods, *user.methods} - by_device
    has_usable_phone = bool(person.phone and phone_methods)
    is_new = user.HasField("had_token") and not user.had_token
    return user.state == USER_STATE_ENABLED and is_new and not has_code_or_block and not has_usable_phone

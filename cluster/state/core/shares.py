"""The share of a limit that one client may use, so that no client can use up what the others need."""


def is_within_share(own: int, used: int, limit: int) -> bool:
    """Whether a client that has `own` of the `used` places may take another: up to three times as many as are free.

    So one client gets three quarters, the next one three quarters of the rest, and a client with few is refused last.
    The state's tables use this rule, so it must never change.
    """
    return own < 3 * (limit - used)

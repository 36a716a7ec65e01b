"""Counts the emails of the last day, so that a rollout leaves part of the provider's limit for urgent ones."""

from typing import Final

from msgspec import Struct

HOUR_MS: Final = 3_600_000
ROLLOUT_SHARE: Final = 0.8  # the rest is for codes, security notices and alerts


class Memory(Struct, frozen=True, omit_defaults=True):
    """What the connector stores in the cluster, for `watchword mail status`, the list of problems, and its successor.

    - `trouble`: the mail server's error, or "".
    - `sent`: the number of emails in each hour of the last day, by the hour's beginning. Empty without a daily limit.
    - `is_holding`: invitations wait, because they have had their share of that limit.
    """

    trouble: str
    sent: dict[int, int] = {}
    is_holding: bool = False


def add_to_counts(sent: dict[int, int], more: int, now_ms: int) -> dict[int, int]:
    """Add emails to the present hour, which is always listed, and drop the hours that have ended a day ago."""
    hour = now_ms - now_ms % HOUR_MS
    recent = {each: count for each, count in sent.items() if abs(hour - each) <= 24 * HOUR_MS}
    return recent | {hour: recent.get(hour, 0) + more}


def has_had_its_share(sent: dict[int, int], per_day: int) -> bool:
    return sum(sent.values()) >= ROLLOUT_SHARE * per_day

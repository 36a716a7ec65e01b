"""Remembers answered packets: the response for two minutes, for retransmissions, and the packet's hash for an hour.

Otherwise an attacker could record packets, and replay them after the cluster has forgotten their IDs. Each would count
as a failed attempt, until the user is locked out. A full table forgets its oldest entries early, and refuses nothing.
"""

import mmap
from collections import Counter, OrderedDict
from typing import Final

ANSWER_KEPT_S: Final = 120.0  # longer than gateways retransmit a packet
ANSWERS_MAX: Final = 50_000
MARK_KEPT_MINUTES: Final = 60
MARKS_MAX: Final = 1 << 21  # in 16 MiB: an hour of about 500 packets a second
_BUCKET: Final = 8  # the slots that a packet's mark may have
_HASH_BITS: Final = 40  # a mark has this much of the hash, below its last minute


class Answered:
    """The keys are the packets' hashes, and `now_s` is a clock that never goes back."""

    def __init__(self) -> None:
        self._answers: OrderedDict[bytes, tuple[float, bytes]] = OrderedDict()
        self._marks = memoryview(mmap.mmap(-1, 8 * MARKS_MAX, mmap.MAP_PRIVATE)).cast("Q")  # zeros, until written
        self._marked = Counter[int]()  # by their last minute

    def keep(self, packet_hash: bytes, answer: bytes, now_s: float) -> None:
        self._answers[packet_hash] = now_s + ANSWER_KEPT_S, answer
        bucket, own = self._place_of(packet_hash)
        marks = bucket.tolist()
        last_minute = int(now_s // 60) + MARK_KEPT_MINUTES
        bucket[marks.index(min(marks))] = last_minute << _HASH_BITS | own
        self._marked[last_minute] += 1
        self._forget(now_s)

    def answer_to(self, packet_hash: bytes, now_s: float) -> bytes | None:
        until_s, answer = self._answers.get(packet_hash, (now_s, b""))
        return answer if now_s < until_s else None

    def has_seen(self, packet_hash: bytes, now_s: float) -> bool:
        bucket, own = self._place_of(packet_hash)
        return any(each % (1 << _HASH_BITS) == own and each >> _HASH_BITS >= now_s // 60 for each in bucket)

    def used_ratios(self, now_s: float) -> dict[str, float]:
        self._forget(now_s)
        return {"answers": len(self._answers) / ANSWERS_MAX, "replays": min(1.0, self._marked.total() / MARKS_MAX)}

    def _forget(self, now_s: float) -> None:
        answers = self._answers
        while answers and (len(answers) > ANSWERS_MAX or next(iter(answers.values()))[0] <= now_s):
            answers.popitem(last=False)
        while self._marked and (oldest := next(iter(self._marked))) < now_s // 60:
            del self._marked[oldest]

    def _place_of(self, packet_hash: bytes) -> tuple[memoryview, int]:
        rest, own = divmod(int.from_bytes(packet_hash), 1 << _HASH_BITS)
        start = rest % (MARKS_MAX // _BUCKET) * _BUCKET
        return self._marks[start : start + _BUCKET], own

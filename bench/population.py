"""The users of all benchmarks: their records in the first state, their directory entries, and their HOTP codes."""

import hashlib
import uuid
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import contextmanager

import msgspec

from cluster.state.apply import Record, State
from cluster.state.sign_in.records import PINS, Pin, PinHash
from cluster.state.tokens.records import TOKENS, Token, TokenStatus, TokenType
from cluster.state.users.records import USERS, User
from factors.otp import Algorithm, Otp, code_at

PASSWORD = "a password"  # of all users, in the directory
LEASE = "directory"  # of the connector that synchronizes them
_encode = msgspec.msgpack.Encoder().encode


def user_id(number: int) -> str:
    return f"user{number:06}@example.org"


def display_name(number: int) -> str:
    first = ("Anna", "Ben", "Chloé", "David", "Emre", "Fatima", "Grace")
    last = ("Müller", "Smith", "Dubois", "Yılmaz", "García", "Nowak", "Chen", "Rossi", "Berg", "Novák", "Okafor")
    return f"{first[number % len(first)]} {last[number % len(last)]}-{number % 997}"


def entry_id(number: int) -> str:
    return str(uuid.UUID(bytes=hashlib.sha256(f"entry {number}".encode()).digest()[:16]))


def entry_values(number: int) -> dict[str, str]:
    """The attributes that are synchronized."""
    first, last = display_name(number).split()
    names = {"cn": f"{first} {last}", "givenName": first, "sn": last}
    return names | {"mail": user_id(number), "mobile": f"+4930{1_000_000 + number}", "preferredLanguage": "en"}


def token_id(number: int) -> str:
    return f"{number:016}"


def secret_of(number: int) -> bytes:
    return hashlib.sha256(f"secret {number}".encode()).digest()[:20]


def populated(first: State, users: int, pin: PinHash | None = None, further: Iterable[Record] = ()) -> State:
    """The state with so many additional users, who each have a token and this PIN, and with the further records."""
    at = first.position
    record = b"" if pin is None else _encode(Pin(pin, at.stamp_ms))
    pins = [(PINS.name, user_id(number).encode(), record) for number in range(users if record else 0)]
    return State.load(at, sorted([*first.records(), *users_and_tokens(users, at.stamp_ms), *pins, *further]))


def users_and_tokens(users: int, now_ms: int) -> Iterator[Record]:
    for number in range(users):
        user = User(enabled=True, created_ms=now_ms, token_ids=(token_id(number),))
        token = Token(
            user_id=user_id(number),
            type=TokenType.HOTP,
            status=TokenStatus.ACTIVE,
            algorithm=Algorithm.SHA1,
            digits=6,
            period_s=0,
            secret=secret_of(number),
            created_ms=now_ms,
        )
        yield USERS.name, user_id(number).encode(), _encode(user)
        yield TOKENS.name, token_id(number).encode(), _encode(token)


class LoadUser:
    """A person with a token, who uses each code once."""

    __slots__ = ("_last", "_otp", "counter", "user_id")

    def __init__(self, number: int, counter: int = 0) -> None:
        self.user_id = user_id(number)
        self._otp = Otp(secret_of(number), Algorithm.SHA1, 6)
        self.counter = counter
        self._last = ""

    def next_code(self) -> str:
        """The next code. Equal consecutive codes (one in a million) are skipped, since the cluster rejects a replay."""
        while (code := code_at(self._otp, self.counter)) == self._last:
            self.counter += 1
        self.counter += 1
        self._last = code
        return code


class IdleUsers:
    """People who are not signing in at the moment."""

    def __init__(self, people: int, first: int = 0) -> None:
        self._idle = deque(LoadUser(number) for number in range(first, first + people))

    def take(self) -> LoadUser:
        return self._idle.popleft()

    def put_back(self, person: LoadUser) -> None:
        self._idle.append(person)

    @contextmanager
    def one(self) -> Iterator[LoadUser]:
        """Take a user for one sign-in, whether it succeeds or not."""
        person = self.take()
        try:
            yield person
        finally:
            self.put_back(person)

"""Adds the tokens of a file to the cluster. All tokens are checked before the first is added."""

import functools
import secrets
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, Protocol

from connectors.imports.errors import Problem
from connectors.imports.pace import CHANGED_MAX, Pace, Status, with_retries
from connectors.imports.people.import_run import BATCH_BYTES_MAX, Outcome
from connectors.imports.tokens.assignments import Assignments
from connectors.imports.tokens.found import (
    ALGORITHMS,
    COUNTERS,
    DIGITS,
    PERIODS_S,
    SECRET_BYTES,
    SERIAL,
    TYPES,
    FoundToken,
    without_domain,
)
from watchword.errors import NotFound, WatchwordError
from watchword.names import normalised_name
from watchword.token_calls import TOKENS_MAX, StoredToken
from watchword.v1.administration_pb2 import TOKEN_TYPE_HOTP, TOKEN_TYPE_TOTP, AddTokenRequest, Token
from watchword.v1.settings_pb2 import Settings

RUN_BYTES: Final = 12
OTHER_SETTINGS: Final = (
    "the cluster has this token with {other}, so its codes may be rejected; if the file is right, delete the token "
    "with `watchword token delete`, and import it again"
)
NO_SUCH_USER: Final = (
    "its user does not exist: write the name for signing in, add the user, or take a domain off the names with "
    "--without-domain; for a token in stock, write its serial number in a column serial, and no user"
)
NO_SUCH_LISTED_USER: Final = (
    "its user, in line {line} of the list of users, does not exist: write the name for signing in there, or none for a "
    "token in stock; or add the user, or take a domain off the names with --without-domain"
)
NO_USER: Final = (
    "it has neither a user nor a serial number: write one of these beside its secret, in a column user or serial"
)

Report = Callable[[Problem], None]
Progress = Callable[[str, int, int], None]  # the step, the number of tokens done, and all
ADDED, ASSIGNED, THERE = "added", "assigned", "there already"
Show = Callable[[FoundToken, str], None]
Answers = Sequence[StoredToken | WatchwordError]


class Cluster(Status, Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def get_settings(self) -> Settings: ...

    async def check_tokens(self, tokens: Sequence[AddTokenRequest]) -> Sequence[StoredToken | WatchwordError]: ...

    async def put_tokens(
        self, tokens: Sequence[AddTokenRequest], *, request_id: str
    ) -> Sequence[StoredToken | WatchwordError]: ...


def _no_show(_token: FoundToken, _change: str) -> None:
    """For imports that show nothing."""


async def import_tokens(
    cluster: Cluster,
    found: Iterable[FoundToken | Problem],
    users: Assignments,
    report: Report,
    progress: Progress,
    *,
    partial: bool,
    domain: str = "",
    dry_run: bool = False,
    show: Show = _no_show,
    confirm: Callable[[], bool] = lambda: True,
) -> Outcome:
    """Add tokens, to users or without one. `report` is called for each invalid token.

    `show` is called for each token that the file and the cluster accept, with what happens to it. A token that is in
    the cluster already is no error, so the import can be repeated. `confirm` is called before the first token is added:
    whether to go on. `domain`: see `checked`.

    Raises:
        WatchwordError: the cluster is unavailable, or refuses the caller. Tokens that were added before stay.
    """
    rows = [each if isinstance(each, Problem) else checked(each, users, domain) for each in found]
    for problem in (each for each in rows if isinstance(each, Problem)):
        report(problem)
    valid = [each for each in rows if isinstance(each, FoundToken)]
    tokens = await _addable(cluster, valid, report, progress, show)
    wrong = len(rows) - len(tokens)
    if dry_run or (wrong and not partial) or not confirm():
        return Outcome(len(rows), wrong, 0)
    run = secrets.token_hex(RUN_BYTES)

    async def put(requests: Sequence[AddTokenRequest], number: int) -> Answers:
        return await cluster.put_tokens(requests, request_id=f"{run}.{number}")

    async for token, answer in _each(
        Pace(cluster), _batches(tokens, CHANGED_MAX), put, lambda done: progress("importing", done, len(tokens))
    ):
        if isinstance(answer, WatchwordError):
            report(_refusal(token, answer))
            wrong += 1
    return Outcome(len(rows), wrong, len(rows) - wrong)


async def _addable(
    cluster: Cluster, tokens: Sequence[FoundToken], report: Report, progress: Progress, show: Show
) -> list[FoundToken]:
    """The tokens that the cluster accepts, and whose users will not have too many."""
    most = (await cluster.get_settings()).tokens_per_user_max
    accepted: list[tuple[FoundToken, StoredToken]] = []
    new: Counter[str] = Counter()  # by user

    async def check(requests: Sequence[AddTokenRequest], _number: int) -> Answers:
        return await cluster.check_tokens(requests)

    async for token, answer in _each(
        Pace(cluster), _batches(tokens, TOKENS_MAX), check, lambda done: progress("checking", done, len(tokens))
    ):
        if isinstance(answer, WatchwordError):
            report(_refusal(token, answer))
        elif answer.settings and (other := "; ".join(_differences(token, answer.settings))):
            report(Problem(token.line, OTHER_SETTINGS.format(other=other)))
        else:
            accepted.append((token, answer))
            new[normalised_name(token.user)] += not answer.token_id
    addable = []
    for token, stored in accepted:
        # The cluster checks each token by itself. The file may have several for one user.
        if token.user and not stored.token_id and stored.user_tokens + new[normalised_name(token.user)] > most:
            report(Problem(token.line, f"its user would have more than {most} tokens"))
        else:
            is_free = token.user and stored.settings and not stored.settings.user_id
            show(token, ASSIGNED if is_free else THERE if stored.token_id else ADDED)
            addable.append(token)
    return addable


async def _each(
    pace: Pace,
    batches: Iterable[list[tuple[FoundToken, AddTokenRequest]]],
    call: Callable[[Sequence[AddTokenRequest], int], Awaitable[Answers]],
    progress: Callable[[int], None],
) -> AsyncIterator[tuple[FoundToken, StoredToken | WatchwordError]]:
    """Each token with its answer. The cluster gets them in batches, with pauses for sign-ins."""
    done = 0
    for number, batch in enumerate(batches):
        begun_s = time.monotonic()
        answers = await with_retries(functools.partial(call, [request for _, request in batch], number))
        for (token, _), answer in zip(batch, answers, strict=True):
            yield token, answer
        done += len(batch)
        progress(done)
        await pace.pause(begun_s)


def _batches(tokens: Iterable[FoundToken], most: int) -> Iterator[list[tuple[FoundToken, AddTokenRequest]]]:
    batch: list[tuple[FoundToken, AddTokenRequest]] = []
    size = 0
    for token in tokens:
        request = _request(token)
        size += request.ByteSize()
        if batch and (size > BATCH_BYTES_MAX or len(batch) == most):
            yield batch
            batch, size = [], request.ByteSize()
        batch.append((token, request))
    if batch:
        yield batch


def _request(token: FoundToken) -> AddTokenRequest:
    return AddTokenRequest(
        user_id=token.user,
        type=token.type,
        secret=token.secret,
        algorithm=token.algorithm,
        digits=token.digits,
        period=token.period_s,
        counter=token.counter if token.type == TOKEN_TYPE_HOTP else None,
        last_step=0 if token.last_step is None and token.drift_steps else token.last_step,  # no drift without it
        drift_steps=token.drift_steps,
        serial=token.serial,
    )


def _differences(token: FoundToken, stored: Token) -> Iterator[str]:
    """What the cluster has otherwise, so that it would refuse the token's codes. Its counter may be ahead."""
    if token.type != stored.type:
        yield f"type {_name_of(stored.type, TYPES)} instead of {_name_of(token.type, TYPES)}"
        return
    if token.period_s != stored.period:
        yield f"{stored.period} s instead of {token.period_s} s"
    if token.digits != stored.digits:
        yield f"{stored.digits} digits instead of {token.digits}"
    if token.algorithm != stored.algorithm:
        yield f"{_name_of(stored.algorithm, ALGORITHMS)} instead of {_name_of(token.algorithm, ALGORITHMS)}"
    if token.counter > stored.counter:
        yield f"counter {stored.counter} instead of {token.counter}"


def _name_of(number: int, names: Mapping[str, int]) -> str:
    return next((name.upper() for name, each in names.items() if each == number), "another")


def _refusal(token: FoundToken, error: WatchwordError) -> Problem:
    if isinstance(error, NotFound) and token.user_line:
        return Problem(token.line, NO_SUCH_LISTED_USER.format(line=token.user_line))
    if isinstance(error, NotFound):
        return Problem(token.line, NO_SUCH_USER)
    return Problem(token.line, f"the cluster refuses it: {error}")


def checked(token: FoundToken, users: Assignments, domain: str = "") -> FoundToken | Problem:
    """The token with its user, or a Problem.

    `users` may assign another user than the file does. A token without a user is kept for later, if it has a serial
    number. `domain` is taken off the user's name.
    """
    try:
        user = without_domain(users.user_of(token.serial, token.user), domain)
    except ValueError as error:
        return Problem(token.line, str(error))
    users.compare(token)
    if wrong := "; ".join(_wrong(token, user)):
        return Problem(token.line, wrong)
    return token if user == token.user else replace(token, user=user, user_line=users.line_of(token.serial))


def _wrong(token: FoundToken, user: str) -> Iterator[str]:
    if token.digits not in DIGITS:
        yield f"its codes have {token.digits} digits instead of 6 or 8"
    if token.type == TOKEN_TYPE_TOTP and token.period_s not in PERIODS_S:
        yield f"its codes last {token.period_s} s instead of {PERIODS_S[0]} to {PERIODS_S[-1]} s"
    if token.counter not in COUNTERS:
        yield "its counter is out of range"
    if len(token.secret) not in SECRET_BYTES:
        yield f"its secret has {len(token.secret)} bytes instead of {SECRET_BYTES[0]} to {SECRET_BYTES[-1]}"
    if token.serial.startswith("#"):
        yield "a # is before its serial number; remove the row if it is a comment, and otherwise the #"
    elif token.serial and not SERIAL.fullmatch(token.serial):
        yield "its serial number is longer than 64 characters, or has others than letters, digits and . _ : / -"
    if not user and not token.serial:
        yield NO_USER

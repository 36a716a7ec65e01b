"""Imports the tokens of a file: checks all of them and builds a plan, then adds them in batches."""

import secrets
import time
from collections import Counter
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import partial
from typing import Final, Protocol

from connectors.imports.batching import CHANGED_MAX, batches, with_retries
from connectors.imports.errors import Problem
from connectors.imports.line_lists import WARNING_LINES_MAX, lines_in_words, with_more
from connectors.imports.plan import SKIPPED, UNCHANGED, Confirm, Outcome, Plan, Progress, Report
from connectors.imports.revival import Revival, command_to_revive
from connectors.imports.tokens.assignments import Assigner, Assignments
from connectors.imports.tokens.checks import limit_errors
from connectors.imports.tokens.model import ALGORITHMS, TYPES, FoundToken, LeftBehind, RevokedRow, TokenFile, valid
from connectors.imports.tokens.owners import OwnerCalls, Owners
from connectors.imports.tokens.revoked_rows import DISABLED, DisablingCalls, RevokedRows, list_lookups
from connectors.messages import by_place, joined, labeled, message_of, worded
from connectors.pace import Pace
from watchword.errors import NotFound, WatchwordError
from watchword.names import normalised_name
from watchword.token_calls import TOKENS_MAX, DeletedToken, StoredToken
from watchword.v1.administration_pb2 import TOKEN_STATE_DISABLED, TOKEN_TYPE_HOTP, AddTokenRequest, Token
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.settings_pb2 import Settings

RUN_BYTES: Final = 12
# The values of "change" in the JSON output.
ADDED = "added"
ASSIGNED = "assigned"
ADVANCED = "counter advanced"
CLASSIFIED = "kind recorded"
THERE = "there already"
# Why a row is skipped, by the reason of the cluster's refusal.
ENDED: Final = {
    "SECRET_REVOKED": worded("not imported, because this token was reported lost, deleted or disabled here"),
    "ENDED_BY_STAFF": worded(
        "not imported, because this token was taken from this user here (if another user has it, unassign it first)"
    ),
}
STAYS_DISABLED: Final = worded("this token stays disabled")
UNKNOWN_KIND: Final = by_place(
    "the file doesn’t say which tokens are hardware, so reporting a lost phone disables them too; if all are of one "
    "kind, add --kind hardware or --kind app",
    on_pages=worded(
        "the file doesn’t say which tokens are hardware, so reporting a lost phone disables them too; if all are of "
        "one kind, choose it when you upload the file"
    ),
)
RESTORES: Final = worded(
    "these tokens were deleted from the cluster, and this import adds them again; check that none is lost"
)

Show = Callable[[FoundToken, str], None]
Results = Sequence[StoredToken | WatchwordError]


class Cluster(OwnerCalls, DisablingCalls, Protocol):
    """The methods of `watchword.client.Client` that are used here."""

    async def get_settings(self) -> Settings: ...

    async def get_status(self) -> GetStatusResponse: ...

    async def check_tokens(self, tokens: Sequence[AddTokenRequest]) -> Results: ...

    async def put_tokens(self, tokens: Sequence[AddTokenRequest], *, request_id: str) -> Results: ...


class TokenImport:
    """The import of one file. `domain` is removed from usernames. `plan` is completed by `check`.

    A token that is already in the cluster is not an error, so an interrupted import can be repeated. A row whose secret
    or assignment staff have ended is skipped with a warning, unless `revive` has its user or serial number. Both
    methods raise WatchwordError if the cluster is unavailable or refuses the caller.
    """

    def __init__(
        self,
        file: TokenFile,
        assignments: Assignments,
        report: Report,
        progress: Progress = lambda _step, _done, _total: None,
        domain: str = "",
        *,
        create_users: bool = False,
        revive: Iterable[str] = (),
    ) -> None:
        self._file = file
        self._report: Report = lambda problem: report(_label_problem(problem, file.labels))
        self._domain = domain
        self._revival = Revival(revive)
        self._progress = progress
        assigner = Assigner(assignments)
        self.rows = [
            each if isinstance(each, Problem) else _assign_and_check(each, assigner, domain) for each in file.found
        ]
        self._accepted: list[FoundToken] = []
        self.plan = Plan()
        self.plan.mapping = file.mapping
        self.plan.notes = [*file.notes, *assignments.notes]
        self.plan.warn_of_file(*file.warnings, *assigner.warnings())
        self.plan.notes += _describe_skipped_entries(file)
        phones = [replace(each, user=_without_domain(each.user, domain)) for each in file.phones]
        self._owners = Owners(phones, self.plan, self._report, create=create_users, revival=self._revival)
        self._revoked = RevokedRows(self.plan, self._report)

    @property
    def has_skipped(self) -> bool:
        """Whether the file has entries that are neither imported nor wrong. It is known after `check`."""
        return bool(self._file.left_behind) or SKIPPED in self.plan.counts or bool(self._owners.skipped)

    async def run(
        self, cluster: Cluster, *, partial: bool, confirm: Confirm = lambda _plan: True, show: Show | None = None
    ) -> Outcome:
        """Check all tokens, then add them. If one is wrong, nothing is changed unless `partial` is set."""
        checked = await self.check(cluster, show)
        if (checked.wrong and not partial) or not confirm(self.plan):
            return checked
        run = secrets.token_hex(RUN_BYTES)
        wrong = checked.wrong

        async def put(requests: Sequence[AddTokenRequest], number: int) -> Results:
            return await cluster.put_tokens(requests, request_id=f"{run}.{number}")

        self._owners.failed |= await self._revoked.disable(cluster, run)
        await self._owners.put_users(cluster, run)
        async for token, result in self._results("importing", cluster, self._accepted, put, CHANGED_MAX):
            if isinstance(result, WatchwordError):
                self._report(_refusal(token, result))
                self._owners.failed.add(token.line)
        await self._owners.put_pins(cluster, run)
        wrong += len(self._owners.failed)
        return Outcome(checked.rows, wrong, checked.rows - wrong, checked.skipped)

    async def check(self, cluster: Cluster, show: Show | None = None) -> Outcome:
        """Check all tokens, and change nothing. `show` is called for each valid token, with what would happen to it."""
        await self._check_revoked(cluster, show)
        for row in self.rows:
            if isinstance(row, Problem) and row.line not in self._revoked.lines:
                self._report(row)
        settings = await cluster.get_settings()
        most = settings.tokens_per_user_max
        checked: list[tuple[FoundToken, StoredToken]] = []
        new = Counter[str]()  # by user
        results = self._results(
            "checking", cluster, valid(self.rows), lambda each, _: cluster.check_tokens(each), TOKENS_MAX
        )
        async for token, result in results:
            if isinstance(result, NotFound) and self._owners.create:
                checked.append((token, StoredToken("", 0)))
                new[normalised_name(token.user)] += 1
            elif why := self._why_ended(token, result):
                self.plan.withhold(token.line, token.serial or token.user, why, partial(command_to_revive, "token"))
                self.plan.counts[SKIPPED] += 1
            elif isinstance(result, WatchwordError):
                self._report(_refusal(token, result))
            elif result.settings and (other := joined("; ", _differences(token, result.settings))):
                self._report(Problem(token.line, _other_settings(token, other)))
            else:
                checked.append((token, result))
                new[normalised_name(token.user)] += not result.token_id
        fitting: list[tuple[FoundToken, StoredToken]] = []
        for token, stored in checked:
            # The cluster checks each token alone, but the file may have several for one user.
            if token.user and not stored.token_id and stored.user_tokens + new[normalised_name(token.user)] > most:
                self._report(Problem(token.line, worded("its user would have more than %(most)s tokens", most=most)))
            else:
                fitting.append((token, stored))
        wrong_phones = await self._owners.check(cluster, [token for token, _ in fitting], settings)
        for token, stored in fitting:
            if token.line not in self._owners.refused:
                self._accept(token, stored, show)
        self._revival.covers(*(_without_domain(phone.user, self._domain) for phone in self._file.phones))
        self._revival.check_all_found()
        return self._count_rows(wrong_phones)

    def _count_rows(self, wrong_phones: int) -> Outcome:
        """A row that marks a stored token as revoked counts as imported. Other rows that are left out don't count."""
        file = self._file
        left_behind = {entry.line for entry in file.left_behind}
        problems = {row.line for row in self.rows if isinstance(row, Problem)}
        revoked = self._revoked.lines
        rows = len(self.rows) - self.plan.counts[SKIPPED]
        wrong = rows - len(self._accepted) - len(revoked & problems) + wrong_phones
        rows += len(revoked - problems) + len(file.phones) - self._owners.skipped
        skipped = self.plan.counts[SKIPPED] + self._owners.skipped + len(left_behind - revoked)
        return Outcome(rows, wrong, 0, skipped + file.rows_without_token)

    def _why_ended(self, token: FoundToken, result: StoredToken | WatchwordError) -> str:
        """Why staff have overruled a row, or an empty text."""
        if isinstance(result, WatchwordError):
            return ENDED.get(result.reason, "")
        # While the command version is below 16, the cluster would add a deleted token that can still be restored.
        is_ended = isinstance(result, DeletedToken) and not self._revival.covers(token.serial, token.user)
        return ENDED["SECRET_REVOKED"] if is_ended else ""

    def _accept(self, token: FoundToken, stored: StoredToken, show: Show | None) -> None:
        """Add a valid token to the plan."""
        change = _change_of(token, stored)
        if change == ADDED and token.serial and token.hardware is None and UNKNOWN_KIND not in self.plan.notes:
            self.plan.notes.append(UNKNOWN_KIND)
        if isinstance(stored, DeletedToken):
            self.plan.warn(token.line, RESTORES)
        if stored.settings and stored.settings.state == TOKEN_STATE_DISABLED:
            self.plan.withhold(token.line, stored.token_id, STAYS_DISABLED, "watchword token enable {}".format)
        kind = "added again after deletion" if isinstance(stored, DeletedToken) else change
        self.plan.counts[UNCHANGED if change == THERE else kind] += 1
        self._accepted.append(token)
        if show:
            show(token, change)

    async def _check_revoked(self, cluster: Cluster, show: Show | None) -> None:
        """Find the stored tokens that the file marks as no longer valid."""
        entries: list[LeftBehind | RevokedRow] = [row for row in self.rows if isinstance(row, RevokedRow)]
        entries += self._file.left_behind
        tokens = {
            entry.line: replace(entry.token, line=entry.line, user=_without_domain(entry.token.user, self._domain))
            for entry in entries
            if entry.token
        }
        lookups = list(list_lookups(tokens.values()))
        results = self._results("checking", cluster, lookups, lambda each, _: cluster.check_tokens(each), TOKENS_MAX)
        async for lookup, result in results:
            if isinstance(result, StoredToken) and result.settings and self._revoked.add(lookup.line, result) and show:
                show(replace(tokens[lookup.line], period_s=result.settings.period), DISABLED)

    async def _results(
        self,
        step: str,
        cluster: Cluster,
        tokens: Sequence[FoundToken],
        call: Callable[[Sequence[AddTokenRequest], int], Awaitable[Results]],
        batch_size: int,
    ) -> AsyncIterator[tuple[FoundToken, StoredToken | WatchwordError]]:
        """Send tokens in batches, with pauses for sign-ins, and yield each with its result."""
        done = 0
        pace = Pace(cluster)
        all_requests = (_request(token, revive=self._revival.covers(token.serial, token.user)) for token in tokens)
        for number, requests in enumerate(batches(all_requests, AddTokenRequest.ByteSize, batch_size)):
            begun_s = time.monotonic()
            results = await with_retries(partial(call, requests, number))
            for pair in zip(tokens[done : done + len(requests)], results, strict=True):
                yield pair
            done += len(requests)
            self._progress(step, done, len(tokens))
            await pace.pause(begun_s)


def _change_of(token: FoundToken, stored: StoredToken) -> str:
    """What the import does with a valid token."""
    known = stored.settings
    if known is None:
        return THERE if stored.token_id else ADDED
    if token.user and not known.user_id:
        return ASSIGNED
    if stored.advances or (token.type == TOKEN_TYPE_HOTP and token.counter > known.counter):
        return ADVANCED
    known_kind = known.hardware if known.HasField("hardware") else None
    return CLASSIFIED if token.serial and token.hardware not in (None, known_kind) else THERE


def _label_problem(problem: Problem, labels: Mapping[int, str]) -> Problem:
    return replace(problem, what=labeled(labels[problem.line], problem.what)) if problem.line in labels else problem


def _describe_skipped_entries(file: TokenFile) -> list[str]:
    """Return one note for each reason why entries are not imported."""
    lines: dict[str, list[int]] = {}
    for entry in file.left_behind:
        lines.setdefault(entry.why, []).append(entry.line)
    return [
        worded("not imported, %(why)s: %(entries)s", why=why, entries=_entries(found, file.labels))
        for why, found in lines.items()
    ]


def _entries(lines: Sequence[int], labels: Mapping[int, str]) -> str:
    names = (labels.get(line, lines_in_words([line])) for line in lines[:WARNING_LINES_MAX])
    return with_more(joined(", ", names), len(lines) - WARNING_LINES_MAX)


def _assign_and_check(token: FoundToken, assigner: Assigner, domain: str) -> FoundToken | Problem:
    """Return the token with its final user, or a Problem."""
    try:
        assigned = assigner.assign(token)
    except ValueError as error:
        return Problem(token.line, message_of(error))
    if isinstance(assigned, RevokedRow):
        return assigned
    token = replace(assigned, user=_without_domain(assigned.user, domain))
    errors = joined("; ", limit_errors(token))
    return Problem(token.line, errors) if errors else token


def _without_domain(name: str, domain: str) -> str:
    """Return `anna` for `anna@DOMAIN` and `DOMAIN\\anna`. Other domains stay, since their users are other people."""
    if not domain:
        return name
    before, _, short = name.rpartition("\\")
    if before.casefold() == domain.casefold():
        return short
    short, _, behind = name.rpartition("@")
    return short if short and behind.casefold() == domain.casefold() else name


def _request(token: FoundToken, *, revive: bool) -> AddTokenRequest:
    return AddTokenRequest(
        user_id=token.user,
        type=token.type,
        secret=token.secret,
        algorithm=token.algorithm,
        digits=token.digits,
        period=token.period_s,
        counter=token.counter if token.type == TOKEN_TYPE_HOTP else None,
        last_step=0 if token.last_step is None and token.drift_steps else token.last_step,  # a drift needs a last step
        drift_steps=token.drift_steps,
        serial=token.serial,
        pending=token.pending,
        hardware=token.hardware if token.serial else None,
        revive=revive,
    )


def _other_settings(token: FoundToken, other: str) -> str:
    return worded(
        "the cluster has this token with %(other)s, so its codes may be rejected; if the file is right, delete the "
        "token with `watchword token delete`, and run `%(command)s`",
        other=other,
        command=command_to_revive("token", token.serial or token.user),
    )


def _differences(token: FoundToken, stored: Token) -> Iterator[str]:
    """Yield the stored settings with which the cluster would reject the token's codes."""
    if token.type != stored.type:
        yield worded(
            "type %(stored)s instead of %(given)s",
            stored=_name_of(stored.type, TYPES),
            given=_name_of(token.type, TYPES),
        )
        return
    if token.period_s != stored.period:
        yield worded("%(stored)s s instead of %(given)s s", stored=stored.period, given=token.period_s)
    if token.digits != stored.digits:
        yield worded("%(stored)s digits instead of %(given)s", stored=stored.digits, given=token.digits)
    if token.algorithm != stored.algorithm:
        yield worded(
            "%(stored)s instead of %(given)s",
            stored=_name_of(stored.algorithm, ALGORITHMS),
            given=_name_of(token.algorithm, ALGORITHMS),
        )


def _name_of(number: int, names: Mapping[str, int]) -> str:
    return next((name.upper() for name, each in names.items() if each == number), "another")


def _refusal(token: FoundToken, error: WatchwordError) -> Problem:
    if isinstance(error, NotFound):
        where = f", in line {token.user_line} of the list of users," if token.user_line else ""
        what = by_place(
            f"its user{where} does not exist; add the user or use --create-users, correct the name, or"
            " remove a domain with --without-domain; a token in stock needs a serial number and no user",
            on_pages=worded(
                "its user does not exist; add the user, or correct the name; a token in stock needs a serial number "
                "and no user"
            ),
        )
        return Problem(token.line, what)
    return Problem(token.line, worded("the cluster refuses it: %(error)s", error=error))

"""One random history: its site, its model, everything that it has issued, and the comparison of the two."""

import itertools
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from random import Random

from tests.admission.model import Model, Needs, gates_in
from tests.admission.profiles import STAFF
from tests.admission.site import Site
from tests.admission.situations import Situation, find_in_restore
from tests.admission.users import User
from tests.support.end_to_end.running import WAIT_S

SPREADING_S = WAIT_S  # how long agents may take to put a change into effect
USERS_AT_ONCE = 16


class NothingToDraw(Exception):
    """The history has no subject for this draw now."""


class MustWait(Exception):
    """The code is right, but a recovery has invalidated the app's codes for some seconds."""

    def __init__(self, seconds: float) -> None:
        self.seconds = seconds


class Credential:
    """Something that was issued, and that may let its holder in."""

    holder: User | None = None
    method = ""  # as rules name it
    is_on_phone = False  # the report of a lost phone ends it
    ends_with_recovery = False
    is_scarce = False  # an acceptance uses it up, so most checks save it for a later change
    spreads = False  # agents put its changes into effect
    last_reason = ""  # of the cluster's last decision

    def __init__(self, name: str) -> None:
        self.name = name
        self.is_valid = f"{name} is valid"

    @property
    def gates(self) -> list[str]:
        """What is open once it is issued."""
        return [self.is_valid]

    @property
    def applications(self) -> tuple[str, ...]:
        return self.holder.applications if self.holder else ("",)

    def needs_at(self, application: str) -> Needs:
        return [*self.gates, self.holder.needs_at(application, self.method)] if self.holder else self.gates

    def is_private(self, history: History) -> bool:
        """Whether an attempt concerns only its holder, so that other users can be tried at the same time."""
        return False

    def attempt(self, history: History, application: str) -> bool | None:
        """Try to get in. Returns None if it can't be tried now, as when an app's code is used."""
        raise NotImplementedError

    def replay(self, history: History, application: str) -> bool:
        """Try codes that were accepted before. Returns whether one was accepted again."""
        return False


@dataclass(frozen=True)
class Point:
    """A time to restore to, and the number of changes until then."""

    time: str
    changes: int


class History:
    def __init__(self, seed: int, site: Site, release: str = "") -> None:
        self.seed, self.site, self.release = seed, site, release
        self.chance = Random(seed)
        self._check_chance = Random(seed)  # checks depend on timing, and must not change the draws
        self.model = Model()
        self.users: list[User] = []
        self.credentials: list[Credential] = []
        self.points: list[Point] = []
        self.violations: list[str] = []
        self.attempts: Counter[tuple[str, bool]] = Counter()
        self.issued_at: dict[Credential, int] = {}
        self.recoveries: list[int] = []  # the number of changes before each
        self.exposed: set[str] = set()  # the IDs of the tokens that are older than a break-in
        self.situations: Counter[Situation] = Counter()
        self.lost_incarnation = ""  # the one that was in use when the site was last lost
        self.open_copies: set[str] = set()  # the incarnations of copies, until a recovery is told to ignore them
        self.directory = None  # see `draws.directory`
        self._checked = 0
        self._numbers = itertools.count(1)

    def new_name(self, prefix: str) -> str:
        return f"{prefix}{next(self._numbers)}"

    def pick[T](self, candidates: Iterable[T]) -> T:
        if not (candidates := list(candidates)):
            raise NothingToDraw
        return self.chance.choice(candidates)

    def holds(self, *needs: Needs) -> bool:
        return self.model.admits(list(needs)) is True

    def find_users(self, *origins: str) -> list[User]:
        """The users of these origins who exist for certain."""
        return [user for user in self.users if user.origin in origins and self.holds(user.is_known)]

    def find[T: Credential](self, kind: type[T], holder: User | None = None) -> list[T]:
        """The credentials of this kind, whether or not they are valid."""
        return [each for each in self.credentials if isinstance(each, kind) and holder in {None, each.holder}]

    def new_user(self, origin: str, name: str = "") -> User:
        label = self.new_name(origin)
        self.users.append(user := User(name or label, label, origin))
        return user

    def keep[T: Credential](self, credential: T) -> T:
        """Try this credential from now on."""
        self.credentials.append(credential)
        self.issued_at[credential] = len(self.model.changes)
        return credential

    def issue[T: Credential](self, caller: str, credential: T, replaces: Iterable[Credential] = ()) -> T:
        self.keep(credential)
        shut = [each.is_valid for each in replaces if each is not credential]
        self.model.record(caller, f"issues {credential.name}", opens=credential.gates, shuts=shut)
        return credential

    def command(self, *words, by: str = "", opens=(), shuts=(), kind: str = "") -> str:
        """Let an operator run a command, and record its effect. Returns its output."""
        caller = by or self.chance.choice(STAFF)
        output = self.site.run(*words, by=caller)
        self.model.record(caller, " ".join(map(str, words)), opens=opens, shuts=shuts, kind=kind)
        return output

    def mark_point(self) -> None:
        """Note a full second in which nothing has changed."""
        self.site.wait_until_archived()
        time.sleep(1.1 - time.time() % 1)
        moment = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        self.points.append(Point(moment, len(self.model.changes)))

    def record_recovery(self, text: str, point: int | None = None, keeps_codes: bool = False, **more) -> None:
        ended = [each for each in self.credentials if each.ends_with_recovery]
        invalidated = [each.is_valid for each in ended if not (keeps_codes and each.method)]
        point = len(self.model.changes) if point is None else point
        self.situations.update(find_in_restore(self.model, point, self.recoveries, self._list_gates_of_users()))
        self.recoveries.append(len(self.model.changes))
        self.model.record_recovery(text, point, invalidated, **more)
        for user in self.users:
            user.refusals_left = 0  # the restored data may count refusals that were unlocked later

    def _list_gates_of_users(self) -> dict[str, set[str]]:
        """The gates of each user and their credentials, by the gate that says that the user exists."""
        gates = {user.exists: set(user.is_active) for user in self.users}
        for credential in self.credentials:
            if credential.holder in self.users:
                gates[credential.holder.exists].update(credential.gates)
        return gates

    def check_changed(self) -> None:
        """Try the credentials that the changes since the last check concern."""
        changed = self.model.gates_changed_since(self._checked)
        self._checked = len(self.model.changes)
        self.check(lambda each: any(gate in changed for gate in gates_in([*map(each.needs_at, each.applications)])))

    def check(self, is_chosen: Callable[[Credential], bool] = lambda _: True, *, is_last: bool = False) -> None:
        """Try credentials. The last check also waits for the apps, and uses up what is scarce.

        Different users are tried at the same time, since nodes spend much less on calls that they commit together.
        """
        by_name: dict[str, list[Credential]] = defaultdict(list)  # a new user may have the name of a deleted one
        shared = []
        for credential in filter(is_chosen, self.credentials):
            if credential.is_private(self):
                by_name[credential.holder.name].append(credential)
            else:
                shared.append(credential)

        def try_in_turn(credentials: list[Credential]) -> list:
            return [(each, self._find_violation(each, is_last)) for each in credentials]

        with ThreadPoolExecutor(USERS_AT_ONCE) as pool:
            results = [*itertools.chain.from_iterable(pool.map(try_in_turn, by_name.values()))]
        for credential, problem in results + try_in_turn(shared):
            if problem:
                self.report(credential, *problem)

    def _find_violation(self, credential: Credential, is_last: bool) -> tuple[str, str] | None:
        verdicts = {name: self.model.admits(credential.needs_at(name)) for name in credential.applications}
        refusing = [name for name, verdict in verdicts.items() if verdict is False]
        admitting = [name for name, verdict in verdicts.items() if verdict]
        self._check_chance.shuffle(admitting)
        if credential.is_scarce and not is_last and self._check_chance.random() < 0.8:
            admitting = []
        for application in refusing:
            if self._try(credential, application, expected=False, waits=True) is True:
                return "was shut out, but gets in", application
        for application in admitting[:1]:
            if self._try(credential, application, expected=True, waits=is_last) is False:
                return "must get in, but is refused", application
        application = (admitting or credential.applications)[0]
        if credential.replay(self, application):
            return "gets in with a used code", application
        return None

    def _try(self, credential: Credential, application: str, *, expected: bool, waits: bool) -> bool | None:
        deadline = time.monotonic() + SPREADING_S * credential.spreads
        while True:
            try:
                result = credential.attempt(self, application)
            except MustWait as wait:
                if not waits:
                    return None
                time.sleep(wait.seconds)
                waits = False
                deadline = 0
                continue
            if result is None or result == expected or time.monotonic() > deadline:
                break
            time.sleep(0.5)
        if result is not None:
            self.attempts[type(credential).__name__, result] += 1
        return result

    def note_violation(self, title: str, *lines: str) -> None:
        self.violations.append("\n".join([f"seed {self.seed}: {title}", *lines]))
        self.site.log("VIOLATION", self.violations[-1])

    def report(self, credential: Credential, problem: str, application: str) -> None:
        """Note a violation. The model no longer knows this credential's holder, so the history leaves both alone."""
        place = f" at {application}" if application else ""
        changes = self.model.explain(credential.needs_at(application), self.issued_at[credential])
        reason = f" ({credential.last_reason})" if credential.last_reason else ""
        self.note_violation(f"{credential.name} {problem}{place}{reason}", *changes)
        self.credentials.remove(credential)
        if credential.holder in self.users:
            self.users.remove(credential.holder)

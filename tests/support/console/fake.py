"""A substitute for the cluster behind the console, with people who can't sign in for different reasons."""

import json
import secrets
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from connectors.directory.approval import Losses, new_waiting
from connectors.directory.run_state import Memory, pack_memory
from connectors.directory.users import Problem, Trouble
from tests.support.web.in_process import FakeCluster
from watchword import errors
from watchword.health import for_dashboard
from watchword.problems import Answers, critical, warning
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import authentication_pb2 as authentication
from watchword.v1 import codes_pb2 as codes
from watchword.v1 import console_pb2 as console
from watchword.v1 import people_pb2 as people
from watchword.v1 import phones_pb2 as phones
from watchword.v1 import settings_pb2
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.identities_pb2 import DeletedUser
from watchword.v1.problems_pb2 import SiteProblem
from watchword.v1.site_pb2 import GetSiteResponse, ListMachinesResponse

NOW_MS = 1_798_000_000_000
HOUR_MS, MINUTE_MS = 3_600_000, 60_000
CODE = "755224"
VPN = authentication.ClientInfo(application="VPN", address="192.0.2.7")
HELPDESK_MAY = [
    console.REMEDY_UNLOCK,
    console.REMEDY_UNBLOCK,
    console.REMEDY_BYPASS,
    console.REMEDY_SEND_LINK,
    console.REMEDY_DELETE_TOKEN,
    console.REMEDY_DISABLE_TOKEN,
    console.REMEDY_ENABLE_TOKEN,
    console.REMEDY_RESYNC_TOKEN,
    console.REMEDY_CONFIRM_TOKEN,
    console.REMEDY_ASSIGN_TOKEN,
]
ALL_MAY = sorted({*HELPDESK_MAY, *(each for each in console.Remedy.values() if 0 < each < console.REMEDY_RETRY_MAIL)})
MARKUP = '"><script>alert(1)</script><b>&'


def explained(user: str, *hindrances: console.Hindrance, **changes: Any) -> console.ExplainPersonResponse:
    """A person with a phone and a laptop, and what hinders them."""
    found = console.ExplainPersonResponse(hindrances=hindrances, may=HELPDESK_MAY)
    found.user.user_id = user
    found.user.person.mail = f"{user}@example.org"
    found.user.person.phone = "+4930123456"
    found.user.person.group = "Sales"
    found.user.recovery_codes = 7
    found.user.token_count = 2
    for name, value in changes.items():
        setattr(found.user, name, value)
    found.tokens.add(
        token_id="t1",
        name="iPhone",
        type=administration.TOKEN_TYPE_TOTP,
        state=administration.TOKEN_STATE_ACTIVE,
        digits=6,
        last_used_ms=NOW_MS - 15 * MINUTE_MS,
    )
    found.tokens.add(
        token_id="t2",
        name="ThinkPad",
        type=administration.TOKEN_TYPE_PASSKEY,
        state=administration.TOKEN_STATE_DISABLED,
        last_used_ms=NOW_MS - 25 * HOUR_MS,
    )
    found.phones.add(number="+4930123456", country="DE")
    for number, reason in enumerate(("WRONG", "REPLAYED", "ACCEPTED")):
        is_right = reason == "ACCEPTED"
        found.attempts.add(
            at_ms=NOW_MS - number * 17_000 - 60_000,
            decision=authentication.DECISION_ACCEPT if is_right else authentication.DECISION_REJECT,
            reason=authentication.Reason.Value(f"REASON_{reason}"),
            token_id="t1" if is_right else "",
            client=VPN,
        )
    return found


LOCKED = console.Hindrance(
    kind=console.HINDRANCE_KIND_LOCKED,
    total=True,
    since_ms=NOW_MS - MINUTE_MS,
    until_ms=NOW_MS + 14 * MINUTE_MS,
    count=5,
    client=VPN,
    remedies=[console.REMEDY_UNLOCK, console.REMEDY_BYPASS],
)


PROBLEMS = (
    warning("mail_failed", "", count=3, since_ms=NOW_MS - HOUR_MS),
    critical("node_away", "", machine="node-3", since_ms=NOW_MS - 5 * MINUTE_MS),
)


def an_overview() -> console.GetOverviewResponse:
    found = console.GetOverviewResponse(now_ms=NOW_MS, people=812)
    found.problems.extend(for_dashboard(PROBLEMS))
    found.fraud_reports.add(user_id="bert", display_name="Bert Lind", at_ms=NOW_MS - HOUR_MS, client=VPN, blocked=True)
    found.fraud_report_count = 1
    found.states.add(state=console.PERSON_STATE_LOCKED, count=2)
    found.states.add(state=console.PERSON_STATE_NO_FACTOR, count=31)
    found.states.add(state=console.PERSON_STATE_LINK_UNUSED, count=12)
    for ago in reversed(range(48)):
        at = NOW_MS - NOW_MS % HOUR_MS - ago * HOUR_MS
        of_day = at // HOUR_MS % 24
        count = max(2, 240 - 40 * abs(of_day - 9) + 7 * (ago % 5))
        hour = found.hours.add(hour_ms=at, accepted=count, rejected=count // 8)
        hour.reasons.add(reason=authentication.REASON_WRONG, count=count // 12)
        hour.reasons.add(reason=authentication.REASON_REPLAYED, count=count // 30)
        hour.methods.add(method=authentication.PROOF_CODE, count=count // 2)
        hour.methods.add(method=authentication.PROOF_PASSKEY, count=count // 3)
        hour.applications.add(application="VPN", accepted=count // 2, rejected=1)
        hour.applications.add(application="Microsoft", accepted=count // 3, rejected=1)
    found.period.CopyFrom(found.hours[-1])
    return found


@dataclass
class FakeConsoleCluster(FakeCluster):
    """`role`: of everybody who signs in. `people`: by name. `calls` has each change, with what.

    `confirmed`: the proof was more than a code. `fails_once`: raised by the next call with a session.
    """

    role: int = administration.ROLE_HELPDESK
    confirmed: bool = True
    people: dict[str, console.ExplainPersonResponse] = field(default_factory=dict)
    unlisted: set[str] = field(default_factory=set)  # of `people`: those who are not found
    sessions: set[bytes] = field(default_factory=set)
    calls: list[tuple[Any, ...]] = field(default_factory=list)
    fails_once: Exception | None = None
    memory: bytes = b""
    settings: settings_pb2.Settings = field(default_factory=lambda: settings_pb2.Settings(lockout_failures=5))
    session: bytes = b""

    def with_session(self, session: bytes, *, unattended: bool = False) -> FakeConsoleCluster:
        self.session = session
        return self

    def _check(self, *called: Any) -> None:
        if (fails := self.fails_once) is not None:
            self.fails_once = None
            raise fails
        if self.session not in self.sessions:
            raise errors.FailedPrecondition("the session is over", reason="SESSION_OVER")
        if called:
            self.calls.append(called)

    def __getattr__(self, name: str) -> Any:
        """Each change that has no method of its own."""
        if name.startswith("_"):
            raise AttributeError(name)

        async def change(*given: Any, request_id: str = "", **named: Any) -> None:
            self._check(name, *given, *named.values())

        return change

    async def sign_in_staff(self, user_id: str = "", *, passcode: str = "", passkey: str = "", **_: Any) -> Any:
        accepted = json.loads(passkey).get("right", False) if passkey else passcode in self.codes
        if not accepted or not self.role:
            return console.StaffSignInResponse(decision=authentication.DECISION_REJECT, no_role=accepted)
        self.sessions.add(session := secrets.token_bytes(16))
        return console.StaffSignInResponse(
            decision=authentication.DECISION_ACCEPT,
            session=session,
            user_id=user_id or "boss",
            confirmed=self.confirmed,
            role=self.role,  # type: ignore[arg-type]
        )

    async def close_session(self, session: bytes, **_: Any) -> None:
        self.sessions.discard(session)

    async def begin_passkey(self) -> str:
        return json.dumps({"challenge": "AAAA"})

    async def explain_person(self, user: str, **_: Any) -> console.ExplainPersonResponse:
        self._check()
        unknown = console.Hindrance(kind=console.HINDRANCE_KIND_UNKNOWN, total=True)
        return self.people.get(user) or console.ExplainPersonResponse(hindrances=[unknown])

    async def find_people(self, request: console.FindPeopleRequest) -> console.FindPeopleResponse:
        self._check()
        known = sorted(self.people.keys() - self.unlisted)
        names = [name for name in known if request.text.lower() in name.lower()]
        found = console.FindPeopleResponse(total=len(names))
        for name in names[: request.page_size]:
            person = self.people[name].user.person
            states = [console.PERSON_STATE_LOCKED] if LOCKED in self.people[name].hindrances else []
            found.people.add(
                user_id=name,
                mail=person.mail,
                phone=person.phone,
                group=person.group,
                states=states,
                signed_in_ms=NOW_MS,
            )
        return found

    async def get_status(self) -> GetStatusResponse:
        return GetStatusResponse()

    async def get_statuses(self, *, timeout_s: float) -> Answers:
        return {"": await self.get_status()}

    async def list_problems(self, _statuses: Answers) -> list[SiteProblem]:
        return [*PROBLEMS]

    async def get_site(self) -> GetSiteResponse:
        return GetSiteResponse()

    async def list_machines(self) -> ListMachinesResponse:
        return ListMachinesResponse()

    async def get_overview(self, *, since_ms: int = 0) -> console.GetOverviewResponse:
        self._check()
        return an_overview()

    async def list_sign_ins(self, request: console.ListSignInsRequest) -> console.ListSignInsResponse:
        self._check()
        found = console.ListSignInsResponse(coverage=console.TrailCoverage())
        for number, name in enumerate(self.people):
            is_right = number % 3 == 0
            found.sign_ins.add(
                index=number,
                at_ms=NOW_MS - number * 5_000,
                user_id=name,
                application="VPN",
                client="client/vpn",
                decision=authentication.DECISION_ACCEPT if is_right else authentication.DECISION_REJECT,
                reason=authentication.REASON_ACCEPTED if is_right else authentication.REASON_WRONG,
                method=authentication.PROOF_CODE if is_right else authentication.PROOF_UNSPECIFIED,
            )
        return found

    async def list_applications(self) -> dict[str, str]:
        return {}

    async def list_changes(self, request: console.ListChangesRequest) -> console.ListChangesResponse:
        self._check()
        found = console.ListChangesResponse(next_page_token="older")
        found.coverage.gaps.add(until_ms=NOW_MS - HOUR_MS)
        for name in self.people:
            found.changes.add(
                at_ms=NOW_MS, kind="user_unlocked", user_id=name, client="person/boss", address="192.0.2.1"
            )
        return found

    async def get_report(self, request: console.GetReportRequest) -> console.GetReportResponse:
        self._check()
        if self.role == administration.ROLE_HELPDESK:
            raise errors.NotAllowed("operators and auditors")
        found = console.GetReportResponse(columns=["user", "issued_ms", "reason"])
        found.rows.add(cells=["anna", str(NOW_MS), "=1+1"])
        found.rows.add(cells=["0012", str(NOW_MS), "+49 30 123"])
        return found

    async def get_settings(self) -> settings_pb2.Settings:
        self._check()
        return self.settings

    async def get_user(self, user: str) -> administration.GetUserResponse:
        self._check()
        return administration.GetUserResponse(user=self.people[user].user, tokens=self.people[user].tokens)

    async def put_people(self, changes: Sequence[people.PersonChange], **_: Any) -> list[None]:
        self._check("put_people", *(each.person for each in changes))
        return [None] * len(changes)

    async def issue_bypass(self, user: str, reason: str, *, seconds: int, **_: Any) -> codes.IssueBypassResponse:
        self._check("issue_bypass", user, reason, seconds)
        return codes.IssueBypassResponse(passcode="ABCD2345", expires_ms=NOW_MS + seconds * 1000)

    async def list_mail(self, *, failed: bool = False, **_: Any) -> people.ListMailResponse:
        self._check()
        mail = people.Mail(user_id="anna", kind=people.MAIL_KIND_ENROLMENT, created_ms=NOW_MS, attempts=9)
        return people.ListMailResponse(mails=[mail] if failed else [], failed=1)

    async def get_phones(self) -> phones.GetPhonesResponse:
        self._check()
        found = phones.GetPhonesResponse(open=2)
        found.countries.add(country="DE", calls=True, texts=True, home=True)
        found.countries.add(country="FR", calls=True, closed_ms=NOW_MS - HOUR_MS)
        found.reached.add(hour_ms=NOW_MS, country="DE", begun=31, accepted=29, denied=1)
        found.routes.add(connector="voice", name="trunk-1", lines=10)
        found.routes.add(connector="texts", name="provider", error="the account is empty")
        return found

    async def list_deleted_users(self) -> list[DeletedUser]:
        self._check()
        times = {"deleted_ms": 1_790_000_000_000, "until_ms": 1_792_592_000_000}
        return [
            DeletedUser(user_id="ben", permanent_id="01", by_synchronization=True, **times),
            DeletedUser(user_id="carla@example.org", display_name="Carla Rossi", by="person/boss", devices=2, **times),
        ]

    async def select_users(self, selection: int) -> list[str]:
        self._check()
        return ["anna", "kiosk@example.org"]

    async def get_connector(self, name: str) -> people.Connector | None:
        self._check()
        return people.Connector(name=name, memory=self.memory) if self.memory else None


def a_memory() -> bytes:
    """What the directory connector stores while a run waits."""
    waiting = new_waiting(Losses([str(number) for number in range(130)]), NOW_MS)
    memory = Memory(people=812, ended_ms=NOW_MS, waiting=waiting, leaving=("carl", "dora"))
    return pack_memory(memory.with_problems((Problem("CN=Zoe", Trouble.NO_ADDRESS, "mail"),), anew=True))

"""Chooses the trunk and the caller ID for a call, and interprets the trunk's responses."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from math import inf
from typing import Final

from connectors.voice import messages
from connectors.voice.options import AnswerOptions, Options, TrunkOptions
from watchword.v1.challenges_pb2 import (
    OUTCOME_BUSY,
    OUTCOME_INVALID_NUMBER,
    OUTCOME_NO_ANSWER,
    Outcome,
)
from watchword.v1.phones_pb2 import Route

ANONYMOUS: Final = "anonymous"
AVOIDED_S: Final = 60.0
_CAUSE: Final = re.compile(r"Q\.850 *; *cause *= *([0-9]{1,3})", re.IGNORECASE)
# The SIP status that means the same as a cause in the Reason header (ITU-T Q.850). Asterisk, for example, passes on a
# phone's "603 Decline" as "403 Forbidden" with cause 21.
_STATUS_OF_CAUSE: Final = {1: 404, 17: 486, 18: 408, 19: 480, 20: 480, 21: 603, 22: 410, 28: 484}
_NUMBER: Final = re.compile(r"[0-9]{5,}")
# What to tell operators, by the beginning of the server's answer or of the SIP library's error.
_EXPLAINED: Final = {
    "401": "{}: check user, login and password",
    "407": "{}: check user, login and password",
    "421": "{}: try session_timers = true",
    "Protocol error": "the TLS handshake failed: check ca_file, and that the certificate is for {host}",
    "Destination address required": "the host name {host} can't be resolved",
    "Cannot assign requested address": "the host name {host} can't be resolved",
}


@dataclass(eq=False)
class Trunk:
    """A trunk and its status. `calls` counts its current calls. `failed_s` is the monotonic time of its last failure.

    `error` says why it failed, and is empty once it works again. `registration_error` says why its last registration
    failed. `proxy` is the host that gets its requests, if that is not `options.server`.
    """

    options: TrunkOptions
    password: str
    calls: int = 0
    failed_s: float = -inf
    error: str = ""
    registration_error: str = ""
    proxy: str = ""

    @property
    def is_free(self) -> bool:
        return self.calls < self.options.lines

    def fail(self, reason: str, now_s: float) -> None:
        self.error = reason
        self.failed_s = now_s

    def is_avoided(self, now_s: float) -> bool:
        return now_s - self.failed_s < AVOIDED_S or bool(self.registration_error)

    def works(self) -> None:
        self.error = ""
        self.failed_s = -inf

    def try_again(self, now_s: float) -> None:
        """One call finds out whether a trunk that has failed works again. The others avoid it meanwhile."""
        if self.error:
            self.failed_s = now_s

    @property
    def route(self) -> Route:
        """The trunk's status for operators."""
        error = f"not registered: {self.registration_error}" if self.registration_error else self.error
        return Route(name=self.options.server, lines=self.options.lines, error=error)

    def agent(self, caller_id: str = "") -> messages.Agent:
        """The account for calls with this caller id.

        A registered extension calls under its own name, by which the PBX knows it. Other servers expect the caller id,
        unless `from_user` is set.
        """
        options = self.options
        default_user = options.user if options.register else caller_id or options.user or ANONYMOUS
        return messages.Agent(
            user=options.from_user or default_user,
            server=options.server,
            transport=options.transport,
            login=options.login or options.user,
            password=self.password,
            srtp=options.srtp,
            registers=options.register,
            proxy=self.proxy,
            public_address=options.public_address,
            dtmf=options.dtmf,
            session_timers=options.session_timers,
            media_networks=options.media_networks,
        )


def trunks_for(trunks: Sequence[Trunk], country: str, now_s: float) -> list[Trunk]:
    """Return the trunks that serve this country, in the order in which to try them.

    Trunks that failed in the last minute or can't register come last. Apart from that, trunks that list the country
    precede those for all countries, and otherwise the order of the file applies.
    """
    able = [each for each in trunks if not each.options.countries or country in each.options.countries]
    return sorted(able, key=lambda trunk: (trunk.is_avoided(now_s), not trunk.options.countries))


def caller_id_of(options: Options, trunk: Trunk, country: str, application: str) -> str:
    """Choose the caller ID: the application's, or else the country's, or else the trunk's."""
    by_application = {name.casefold(): number for name, number in options.caller_id_by_application.items()}
    return (
        by_application.get(application.casefold())
        or options.caller_id_by_country.get(country)
        or trunk.options.caller_id
    )


def format_for_trunk(to: str, prefix: str) -> tuple[str, str]:
    """Return the number in the trunk's format, and the extension."""
    number, _, extension = to.partition("x")
    return prefix + number.removeprefix("+"), extension


def describe_failure(failure: str, agent: messages.Agent) -> str:
    """Describe a failure for logs and `status`. Long numbers are removed, since they may be phone numbers."""
    plain = _NUMBER.sub("...", "".join(character for character in failure if " " <= character <= "~"))
    words = next((words for start, words in _EXPLAINED.items() if plain.startswith(start)), "{}")
    return words.format(plain, host=(agent.proxy or agent.server).partition(":")[0])


def outcome_of(closed: messages.Closed, answers: AnswerOptions, *, has_rung: bool) -> Outcome.ValueType | None:
    """What a refused call means for the user. Returns None if it means that the trunk does not work.

    Once the phone has rung, only a server error or a lost connection is the trunk's fault. Every other refusal counts
    as a missed call, so that the pause protects a user who declines, however the network reports that.
    """
    cause = _CAUSE.search(closed.reason)
    by_cause = _STATUS_OF_CAUSE.get(int(cause[1]), 0) if cause else 0
    outcome = _find_configured_outcome(closed.status, answers) or _find_configured_outcome(by_cause, answers)
    if outcome is None and has_rung and closed.status // 100 in (4, 6):
        return OUTCOME_NO_ANSWER
    return outcome


def _find_configured_outcome(status: int, answers: AnswerOptions) -> Outcome.ValueType | None:
    if status in answers.busy:
        return OUTCOME_BUSY
    if status in answers.invalid:
        return OUTCOME_INVALID_NUMBER
    return OUTCOME_NO_ANSWER if status in answers.no_answer else None

"""Asks the questions of `setup` at a terminal, or takes the answers from a file."""

import getpass
import sys
from collections.abc import Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any, Final

from agent.machine.interrupts import interruptible
from tools.output import Output
from tools.prompt import is_interactive, typed_line
from watchword.errors import InvalidArgument, WatchwordError
from watchword.text_files import UnusableFile
from watchword.toml_files import options_in

ANSWERS_BYTES_MAX: Final = 64 * 1024
ANSWER_MAX: Final = 1024
# By their keys in the file for --answers. docs/setup.md lists them.
QUESTIONS: Final = {
    "web.name": "Host name for browsers, such as mfa.example.org",
    "web.organization": "Your organization's name",
    "web.host": "How other machines reach this one",
    "web.certificate": "Certificate: a PEM file, acme, or temporary",
    "web.key": "File with its private key",
    "web.acme_directory": "ACME directory (you accept its terms)",
    "web.acme_ca_file": "File with the ACME server's root CA",
    "web.acme_eab_key_id": "Key ID for external account binding",
    "web.acme_eab_key": "Its HMAC key",
    "web.acme_email": "Email address for the ACME account (optional)",
    "web.load_balancer": "IP addresses of a load balancer (optional)",
    "web.machines": "Number of machines (3 tolerate a failure, 1 does not)",
    "web.floating_address": "Floating IP address for browsers (Enter skips)",
    "web.apply_anyway": "Apply it anyway?",
    "directory.domain": "Domain or LDAP URLs (Enter skips)",
    "directory.ca_file": "File with the directory's root CA",
    "directory.account": "Account that reads the directory",
    "directory.password": "Its password",
    "directory.group": "Group whose members get accounts",
    "directory.change_passwords": "Let users change expired passwords when they sign in?",
    "mail.server": "Mail server as HOST or HOST:PORT (Enter skips)",
    "mail.ca_file": "File with the mail server's root CA",
    "mail.allow_plain": "Is it an internal relay that you want to use without TLS?",
    "mail.tenant": "Directory (tenant) ID for OAuth (optional)",
    "mail.client_id": "Application (client) ID",
    "mail.client_secret": "Its client secret",
    "mail.user": "User name there (optional)",
    "mail.password": "Its password",
    "mail.sender": "Sender address",
    "mail.alerts": "Email address for alerts (optional)",
    "mail.welcome": "Send welcome emails to the group now?",
    "gateway.address": "IP addresses of the VPN gateway (Enter skips)",
    "backups.folder": "Folder for backups, best a mounted share (or none)",
    "administrator.user": "Your own user name (Enter skips)",
}
SKIP: Final = "skip"
_YES = {"y", "yes", "true"}
_NO = {"n", "no", "false"}


class Dialog:
    """Without `file`, the questions are asked at the terminal."""

    def __init__(self, output: Output, file: Path | None) -> None:
        if file is None and (output.as_json or not is_interactive()):
            raise InvalidArgument("there is no terminal to ask on", advice="give the answers with --answers FILE")
        self.output = output
        self._file = file
        self._answers = None if file is None else _answers_in(file)
        self._typed: dict[str, str] = {}
        self._latest = ""
        self._is_skippable = self._offers_skip = False

    @property
    def is_asking(self) -> bool:
        return self._answers is None

    def say(self, line: str) -> None:
        self.output.note(line)

    def text(self, key: str, default: str = "", *, required: bool = False) -> str:
        """The answer. A question that is asked again offers the earlier answer, which `-` removes."""
        self._latest = key
        while True:
            if self._answers is not None:
                answer = self._answers.get(key, default).strip()
            else:
                offered = self._typed.get(key, default)
                shown = f" [{offered}{', or - for none' * (not required)}]" if offered else ""
                answer = typed_line(f"  {QUESTIONS[key]}{shown}: ") or offered
                if self._offers_skip and answer.lower() == SKIP:
                    raise _Skipped
                answer = self._typed[key] = "" if answer == "-" else answer
            if len(answer) > ANSWER_MAX or not answer.isprintable():
                self._typed.pop(key, None)
                raise InvalidArgument(f"an answer is one line of up to {ANSWER_MAX} characters", advice="shorten it")
            if answer or not required:
                return answer
            if self._answers is not None:
                raise InvalidArgument("it is missing", advice="add it")

    def ask_first_question(self, key: str) -> str:
        """The answer to a topic's first question. It offers no earlier answer, since Enter skips the topic."""
        self._typed.pop(key, None)
        return self.text(key)

    @interruptible()
    def secret(self, key: str) -> str:
        self._latest = key
        if self._answers is None:
            answer = getpass.getpass(f"  {QUESTIONS[key]}: ", stream=sys.stderr)
        else:
            answer = self._answers.get(key, "")
        if not 0 < len(answer) <= ANSWER_MAX:
            raise InvalidArgument(f"a password has 1 to {ANSWER_MAX} characters", advice="enter it")
        return answer

    def flag(self, key: str) -> bool:
        answer = self.text(key, "no", required=True).lower()
        if answer not in _YES | _NO:
            raise InvalidArgument("this is neither yes nor no", advice="answer with one of them")
        return answer in _YES

    def has(self, key: str) -> bool:
        """Whether the file answers a question that the terminal asks only when it is needed."""
        return self._answers is not None and key in self._answers

    def confirms(self, question: str) -> bool:
        return self._answers is not None or typed_line(f"{question} [Y/n] ").lower() in {"", *_YES}

    def choice(self, question: str, choices: Sequence[str]) -> str:
        """One of the choices, or "" for Enter. With a file, nothing is asked."""
        while self.is_asking and (answer := typed_line(f"{question}: ").lower()):
            if answer in choices:
                return answer
        return ""

    @contextmanager
    def skippable(self, on_skip: Callable[[], object]) -> Iterator[None]:
        """After a wrong answer within the block, the user may leave it."""
        self._is_skippable = True
        try:
            yield
        except _Skipped:
            on_skip()
        finally:
            self._is_skippable = self._offers_skip = False

    async def ask_until_valid[T](self, ask: Callable[[], Awaitable[T]]) -> T:
        """Call `ask`, which asks and tests, until it raises nothing. A wrong answer in a file ends the command."""
        while True:
            try:
                return await ask()
            except WrongAnswer:
                raise
            except WatchwordError as error:
                if self._answers is not None:
                    raise WrongAnswer(f"{self._file}: {self._latest}: {error.message}", advice=error.advice) from error
                self.say(f"That did not work: {error}")
                if self._is_skippable:
                    self._offers_skip = True
                    self.say(f"Try again, or type {SKIP} to leave this topic for later.")


class WrongAnswer(InvalidArgument):
    reason = "WRONG_ANSWER"


class _Skipped(Exception):
    """The user leaves the topic."""


def _answers_in(file: Path) -> Mapping[str, str]:
    try:
        tables: dict[str, Any] = options_in(file, ANSWERS_BYTES_MAX)
    except UnusableFile as error:
        raise WrongAnswer(f"{file}: {error}", advice=error.advice) from error
    answers = {}
    for topic, table in tables.items():
        for name, value in table.items() if isinstance(table, dict) else [("", table)]:
            key = f"{topic}.{name}".rstrip(".")
            if key not in QUESTIONS:
                raise WrongAnswer(f"{file}: there is no question {key[:80]}", advice="docs/setup.md lists them")
            if not isinstance(value, str | (int if key == "web.machines" else bool)):
                raise WrongAnswer(f"{file}: {key} must be a text", advice="put it in quotes")
            answers[key] = str(value)
    return answers

"""Imports one file from the drop folder, which has people or tokens, and writes the report about it."""

import asyncio
import re
from dataclasses import dataclass, field
from pathlib import Path

from connectors.imports.configuration import Configuration
from connectors.imports.errors import FileRefused, Problem
from connectors.imports.people.checkpoint import Checkpoint
from connectors.imports.people.import_run import Outcome, PeopleImport
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in, layout_of_users
from connectors.imports.tokens.files import holds_tokens, read_tokens
from connectors.imports.tokens.import_run import import_tokens
from watchword.client import Client
from watchword.errors import NotAllowed, WatchwordError
from watchword.v1.people_pb2 import HeldLease


def in_configuration(text: str) -> str:
    """Advice on a command's options, as advice on the options in the connector's configuration."""
    # These options are for a person who has looked at one file.
    text = text.replace("say --disable-leavers for all, or --disable-lines for some", "write no in a column enabled")
    text = re.sub("say --disable-lines(?: with all their lines)?", "write no in a column enabled", text)
    text = text.replace("leave them out with --skip-lines", "delete them")
    text = text.replace("--value enabled:=no", '"" = "no" under [values.enabled] in the configuration')
    text = re.sub(r"--value (\w+):WORD=(\w+)", r'WORD = "\2" under [values.\1] in the configuration', text)
    text = re.sub(r"--column (\w+)=HEADING", r'--column \1="HEADING"', text)
    text = re.sub(r'--column (\w+)=("[^"]*") (?=--column)', r"\1 = \2 and ", text)
    text = re.sub(r'--column (\w+)=("[^"]*")', r"\1 = \2 under [columns] in the configuration", text)
    text = text.replace("--column", "[columns] in the configuration")
    return re.sub(r"--([a-z]+)-?([a-z]*)", lambda found: f"the option {'_'.join(filter(None, found.groups()))}", text)


@dataclass(slots=True)
class Report:
    """The text for the person who dropped the file. `good`: all of it was imported.

    `has_questions`: a terminal would have been asked about some rows.
    """

    lines: list[str] = field(default_factory=list)
    good: bool = False
    has_questions: bool = False

    def add_problem(self, problem: Problem) -> None:
        self.lines.append(f"line {problem.line}: {in_configuration(problem.what)}")

    def add_outcome(self, outcome: Outcome) -> None:
        self.good = outcome.wrong == 0
        self.lines.insert(0, f"rows: {outcome.rows}, in the cluster: {outcome.done}, wrong: {outcome.wrong}")


async def import_file(client: Client, configuration: Configuration, path: Path, lease: HeldLease) -> Report:
    """Raises WatchwordError if the import has to be tried again. Nothing is then done twice."""
    report = Report()
    try:
        with SourceFile(path, configuration.options.encoding, configuration.options.country) as source:
            if holds_tokens(source):
                report.add_outcome(await _tokens(client, configuration, source, report))
            else:
                report.add_outcome(await _people(client, configuration, source, path, lease, report))
    except FileRefused as refused:
        report.lines.insert(0, f"nothing was imported: {in_configuration(str(refused))}")
    except NotAllowed:
        report.lines.insert(0, "nothing was imported: for tokens, the connector's certificate needs the role operator")
    except (WatchwordError, OSError):
        raise
    except Exception as error:  # noqa: BLE001 - a defect with one file must not stop the others
        report.lines.insert(0, f"stopped by a defect ({type(error).__name__}); earlier rows may have been imported")
    return report


async def _people(
    client: Client, configuration: Configuration, source: SourceFile, path: Path, lease: HeldLease, report: Report
) -> Outcome:
    work = PeopleImport(source, configuration.reading, report.add_problem, lambda _what, _done: None)
    report.lines += map(in_configuration, (await asyncio.to_thread(lambda: work.table)).doubts_about_form)
    partial = configuration.options.partial
    cluster = str(configuration.profile)  # enough, since a folder belongs to one cluster
    checkpoint = Checkpoint.beside(path, await asyncio.to_thread(work.identity, cluster, partial=partial))
    outcome = await work.run(client, checkpoint, lease, partial=partial)
    report.lines += map(in_configuration, work.notes + work.doubts)
    report.has_questions = bool(work.doubts)
    return outcome


async def _tokens(client: Client, configuration: Configuration, source: SourceFile, report: Report) -> Outcome:
    # In a thread: deriving a key from a password takes a while, and the lease has to be renewed meanwhile.
    found = await asyncio.to_thread(read_tokens, source, configuration.opening)
    report.lines += map(in_configuration, found.doubts + found.questions)
    assigned = Assignments()
    if configuration.users is not None:
        try:
            with SourceFile(configuration.users, configuration.options.encoding) as users:
                assigned = assignments_in(
                    users, layout_of_users(source, configuration.opening.layout), partial=configuration.options.partial
                )
                report.lines += map(in_configuration, [*assigned.doubts, *assigned.questions])
        except FileRefused as refused:
            raise FileRefused(f"{configuration.users.name}, which assigns the tokens to users: {refused}") from None
    partial = configuration.options.partial
    outcome = await import_tokens(
        client,
        found.found,
        assigned,
        report.add_problem,
        lambda _step, _done, _of: None,
        partial=partial,
        domain=configuration.options.without_domain,
    )
    report.lines += map(in_configuration, assigned.findings(source.name))
    report.has_questions = bool(found.questions or assigned.questions or assigned.findings(source.name))
    return outcome

"""Imports one file of users or tokens from the drop folder, and writes the report about it."""

import asyncio
import re
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from connectors.imports.drop_folder.configuration import Configuration
from connectors.imports.drop_folder.folder import Secrets
from connectors.imports.errors import FileRefused, Problem
from connectors.imports.plan import Outcome, Plan
from connectors.imports.proposals import Answers, Unconfirmed, settle
from connectors.imports.tables.source import SourceFile
from connectors.imports.tokens.assignments import Assignments, assignments_in, layout_of_users
from connectors.imports.tokens.import_run import TokenImport
from connectors.imports.tokens.reading import holds_tokens, read_tokens
from connectors.imports.users.checkpoint import Checkpoint
from connectors.imports.users.import_run import UserImport
from connectors.imports.users.mapping import read_users
from watchword.client import Client
from watchword.errors import NotAllowed, WatchwordError
from watchword.v1.people_pb2 import HeldLease


def reword_for_configuration(text: str) -> str:
    """Rewrite advice about command-line options as advice about the connector's configuration."""
    text = text.replace(" or use --create-users", "")
    text = text.replace("add --kind hardware or --kind app", 'set the option tokens.kind to "hardware" or "app"')
    text = text.replace("--value enabled:=no", '"" = "no" under [values.enabled] in the configuration')
    text = re.sub(r"--value (\w+):WORD=(\w+)", r'WORD = "\2" under [values.\1] in the configuration', text)
    text = re.sub(r"--column (\w+)=HEADING", r'--column \1="HEADING"', text)
    text = re.sub(r'--column (\w+)=("[^"]*") (?=--column)', r"\1 = \2 and ", text)
    text = re.sub(r'--column (\w+)=("[^"]*")', r"\1 = \2 under [columns] in the configuration", text)
    text = text.replace("--column", "[columns] in the configuration")
    text = re.sub(r"--(type|interval|digits|algorithm|secrets)\b", r"the option tokens.\1", text)
    return re.sub(
        r"--(?!revive)([a-z]+)-?([a-z]*)", lambda found: f"the option {'_'.join(filter(None, found.groups()))}", text
    )


@dataclass(slots=True)
class Report:
    """The text for the person who dropped the file. `good` is true if no row is wrong, and not all were skipped."""

    lines: list[str] = field(default_factory=list)
    good: bool = False
    has_warnings: bool = False
    secrets: Secrets = Secrets.POSSIBLE

    def add_problem(self, problem: Problem) -> None:
        self.lines.append(f"line {problem.line}: {reword_for_configuration(problem.what)}")

    def add_outcome(self, outcome: Outcome, plan: Plan) -> None:
        self.good = outcome.wrong == 0 and not outcome.has_skipped_all
        self.has_warnings = bool(plan.warnings)
        self.lines.insert(0, f"rows: {outcome.rows}, in the cluster: {outcome.done}, wrong: {outcome.wrong}")
        self.lines += map(reword_for_configuration, plan.notes + plan.warnings)
        if outcome.done and plan.counts:  # a resumed import has no plan
            self.lines.append(plan.summary)


async def import_file(client: Client, configuration: Configuration, path: Path, lease: HeldLease) -> Report:
    """Raises WatchwordError if the import has to be retried. A retry does nothing twice."""
    report = Report()
    try:
        with SourceFile(path, configuration.options.encoding) as source:
            if await asyncio.to_thread(holds_tokens, source):
                await _import_tokens(client, configuration, source, report)
            else:
                await _import_users(client, configuration, source, lease, report)
    except (FileRefused, Unconfirmed) as refused:
        report.lines.insert(0, f"nothing was imported: {reword_for_configuration(str(refused))}")
    except NotAllowed:
        report.lines.insert(0, "nothing was imported: for tokens, the connector's certificate needs the role operator")
    except WatchwordError, OSError:
        raise
    except Exception as error:  # noqa: BLE001 - a bug that one file triggers must not stop the others
        report.lines.insert(0, f"stopped by a bug ({type(error).__name__}); earlier rows may have been imported")
    return report


async def _import_users(
    client: Client, configuration: Configuration, source: SourceFile, lease: HeldLease, report: Report
) -> None:
    users = await settle(partial(read_users, source, configuration.user_mapping))
    work = UserImport(source, users, report.add_problem)
    is_partial = configuration.options.partial
    cluster = str(configuration.profile)  # a folder belongs to one cluster, so this identifies it
    checkpoint = Checkpoint.load_or_create(
        source.path, await asyncio.to_thread(work.identity, cluster, partial=is_partial)
    )
    outcome = await work.run(client, checkpoint, lease, partial=is_partial)
    report.add_outcome(outcome, work.plan)
    report.secrets = Secrets.NONE


async def _import_tokens(client: Client, configuration: Configuration, source: SourceFile, report: Report) -> None:
    options = configuration.options
    mapping = configuration.token_mapping

    def read_assignments(answers: Answers) -> Assignments:
        if configuration.users is None:
            return Assignments()
        try:
            with SourceFile(configuration.users, options.encoding) as users:
                return assignments_in(users, layout_of_users(source, mapping.layout), answers, partial=options.partial)
        except FileRefused as refused:
            raise FileRefused(f"{configuration.users.name}, which assigns the tokens to users: {refused}") from None

    tokens = await settle(lambda answers: read_tokens(source, replace(mapping, answers=answers)))
    work = TokenImport(tokens, await settle(read_assignments), report.add_problem, domain=options.without_domain)
    report.add_outcome(await work.run(client, partial=options.partial), work.plan)
    if report.good and not work.has_skipped:
        report.secrets = Secrets.ALL_IMPORTED
        report.lines.append("the file was deleted, because it has the tokens' secrets")

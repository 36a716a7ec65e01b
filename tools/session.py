"""What all commands share: the options --profile, --json and -v, and a client of the cluster made from them."""

import inspect
import os
import re
import sys
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from glob import escape, glob
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Final

import typer
from typer.core import TyperArgument, TyperCommand, TyperGroup, TyperOption

from tools.output import ExitCode, Output, command_line
from tools.short_names import NOT_LOOKED_UP, ShortNames, complete_names
from tools.words import name_user
from watchword.errors import AlreadyExists, CredentialsError, NotFound, ProfileError
from watchword.profile import Profile, load_profile, profile_file

if TYPE_CHECKING:
    from agent.machine.host import Host
    from watchword.internal_client import InternalClient

PROFILE_VARIABLE = "WATCHWORD_PROFILE"
PROFILE_DEFAULT = Path(".watchword/client.toml")
HELP_OPTIONS: Final = ["-h", "--help"]


_TyperFormatter: Any = typer.Context.formatter_class
_KEYWORD: Final = inspect.Parameter.KEYWORD_ONLY
UNBROKEN_HYPHEN: Final = "\u2011"


class _HelpFormatter(_TyperFormatter):  # type: ignore[misc]
    """Breaks lines between words only; typer would also break them at hyphens, as in the name of a file."""

    def write_text(self, text: str) -> None:
        super().write_text(text.replace("-", UNBROKEN_HYPHEN))

    def write_dl(self, rows: Any, *arguments: Any, **options: Any) -> None:
        unbroken = [tuple(cell.replace("-", UNBROKEN_HYPHEN) for cell in row) for row in rows]
        super().write_dl(unbroken, *arguments, **options)

    def getvalue(self) -> str:
        return str(super().getvalue()).replace(UNBROKEN_HYPHEN, "-")


def format_help_row(parameter: Any, context: Any) -> tuple[str, str] | None:
    """The name and the text of a parameter in the help, without the Python types that typer adds. None if hidden."""
    row = parameter.get_help_record(context)
    if row is None:
        return None
    name, text = row
    if isinstance(parameter, TyperArgument):
        return parameter.display_name_raw, text
    return re.sub(r"<list\[(.*)\]>", r"<\1>", name), text


def list_argument_names(command: Any) -> list[str]:
    """The arguments as they are declared, such as `[USER]…`. typer would add more brackets and dots."""
    return [parameter.display_name_raw for parameter in command.params if isinstance(parameter, TyperArgument)]


class _Help:
    """Help whose lines break only between words."""

    def get_help(self, ctx: Any) -> str:
        ctx.formatter_class = _HelpFormatter
        return str(super().get_help(ctx))  # type: ignore[misc]


class Command(_Help, TyperCommand):
    """A subclass may group the options in its help: `option_groups` has headings, each with its options."""

    option_groups: ClassVar[Mapping[str, str]] = {}

    def collect_usage_pieces(self, ctx: Any) -> list[str]:  # noqa: ARG002
        return ["[OPTIONS]", *list_argument_names(self)]

    def format_options(self, ctx: Any, formatter: Any) -> None:
        headings = {option: heading for heading, options in self.option_groups.items() for option in options.split()}
        sections: dict[str, list[tuple[str, str]]] = {
            each: [] for each in ("Arguments", *self.option_groups, "Options")
        }
        for parameter in self.get_params(ctx):
            if row := format_help_row(parameter, ctx):
                sections[
                    headings.get(parameter.opts[0], "Options") if isinstance(parameter, TyperOption) else "Arguments"
                ] += [row]
        for heading, rows in sections.items():
            if rows:
                with formatter.section(heading):
                    formatter.write_dl(rows)


class _Decision(Command):
    """A command whose exit code 0 grants access, so that showing its help must exit with a usage error.

    Scripts pass on whatever was typed as the user name, which may be `-h`.
    """

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)
        except typer.Exit as help_shown:
            raise typer.Exit(ExitCode.WRONG_USE) from help_shown


class CommandGroup(_Help, TyperGroup):
    """A group of commands, such as `watchword user`. `watchword user help add` is `watchword help user add`."""

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        if args[0] != "help" or "help" in self.commands:
            return super().resolve_command(ctx, args)
        context = ctx
        if words := [word for word in args[1:] if not word.startswith("-")]:
            name, found, _ = super().resolve_command(ctx, words)
            context = typer.Context(found, info_name=name, parent=ctx)  # type: ignore[arg-type]
        print(context.get_help())
        raise typer.Exit


ProfileOption = Annotated[
    Path | None,
    typer.Option(
        "--profile",
        metavar="FILE",
        help=f"The connection profile. Default: ${PROFILE_VARIABLE}, or else {PROFILE_DEFAULT} here or in ~.",
        show_default=False,
    ),
]
JsonOption = Annotated[bool, typer.Option("--json", help="Print the result or error as one JSON object.")]
VerboseOption = Annotated[bool, typer.Option("-v", "--verbose", help="Print a traceback with errors.")]
EndpointOption = Annotated[
    str | None, typer.Option("--endpoint", metavar="HOST:PORT", help="Connect only to this node.", show_default=False)
]
WideOption = Annotated[bool, typer.Option("--wide", help="Show all columns, even if the terminal is too narrow.")]


@dataclass(frozen=True, slots=True)
class Common:
    """The shared options that have been read so far."""

    profile: Path | None = None
    as_json: bool = False
    verbose: bool = False

    def then(self, profile: Path | None, as_json: bool, verbose: bool) -> Common:
        """Merge in the options of the next subcommand. The last profile wins."""
        return Common(profile or self.profile, as_json or self.as_json, verbose or self.verbose)


class Session:
    """One run of one command: its output, and clients of the cluster that the profile names."""

    def __init__(self, common: Common, *, wide: bool = False) -> None:
        self.output = Output(common.as_json, common.verbose, wide)
        self._profile = common.profile

    def named_profile(self) -> Path | None:
        """The profile that --profile or the environment names."""
        named = self._profile or os.environ.get(PROFILE_VARIABLE)
        return profile_file(Path(named)) if named else None

    def profile(self) -> Profile:
        """On a node's machine, this also takes the addresses that the node knows, and repairs root's own profile."""
        from agent.machine.host import this_host
        from watchword.lookups import lookups

        path = self.named_profile() or _checked_owner(_default_profile())
        host = this_host()
        if host.container and path == host.profile and not os.path.exists(path):
            advice = "the container's log says what it is waiting for"
            raise ProfileError("there is no profile, because this container's node has not served yet", advice=advice)
        for directory in (path.parent, host.node, host.agent):
            lookups.load(directory)
        if (
            path.absolute() == host.profile
            and all(map(os.path.exists, (host.config, path.with_name("root.pem"))))
            and _needs_repair(host)
        ):
            from agent.machine.own_profiles import repair_before_use

            repair_before_use(host)
        return load_profile(path)

    def command_line(self, *words: str) -> str:
        """A next command to paste into a shell, with the profile that this command was given."""
        return command_line(*words, profile=self._profile)

    def arguments(self, *words: str) -> list[str]:
        """The arguments for another process of this program, with the profile that this command was given."""
        return [*words, *(("--profile", str(self._profile)) if self._profile else ())]

    def client(self, *, endpoint: str | None = None, timeout_s: float | None = None) -> InternalClient:
        from tools.retrying import Retrying
        from watchword.client import TIMEOUT_S
        from watchword.internal_client import InternalClient

        profile = self.profile() if endpoint is None else self.profile().at(endpoint)
        timeout_s = TIMEOUT_S if timeout_s is None else timeout_s
        return InternalClient(
            profile, timeout_s=timeout_s, sleep=Retrying(timeout_s, is_shown=not self.output.as_json).sleep
        )


def _needs_repair(host: Host) -> bool:
    """Whether the profile needs a repair. Checking first spares most commands the import of a node's code."""
    from watchword.credentials import load_credentials

    try:
        load_credentials(load_profile(host.profile), datetime.now(UTC))
    except CredentialsError as error:
        if error.expired:
            return True
    return host.outdated_mark.exists()


def _default_profile() -> Path:
    """Return the profile in the current directory, or else the one in the home directory."""
    at_home = Path(os.path.expanduser("~")) / PROFILE_DEFAULT
    if not any(map(os.path.exists, (at_home, PROFILE_DEFAULT))) and glob(f"{escape(str(at_home.parent))}.before-*"):
        advice = "continue with `watchword restore` or `watchword join`, or name one with --profile FILE"
        raise ProfileError("there is no profile, because this machine has left its cluster", advice=advice)
    return at_home if at_home.exists() and not PROFILE_DEFAULT.exists() else PROFILE_DEFAULT


def _checked_owner(path: Path) -> Path:
    """The path of the default profile, if it belongs to this user or to root.

    In a directory such as /tmp, another user could otherwise leave a profile that names a server of their own.

    Raises:
        ProfileError: it belongs to another user.
    """
    trusted = {0, os.geteuid(), int(os.environ.get("SUDO_UID", "0"))}
    try:
        is_trusted = all(not each.exists() or each.stat().st_uid in trusted for each in (path, path.parent))
    except OSError as error:
        raise ProfileError(
            f"the profile {path} cannot be read ({error.strerror})", advice="name a profile with --profile FILE"
        ) from error
    if not is_trusted:
        raise ProfileError(
            f"the profile {path} belongs to another user", advice=f"to use it all the same, add --profile {path}"
        )
    return path


def paragraphs(text: str) -> str:
    """A docstring as typer's help: paragraphs are wrapped to the terminal, and indented lines keep their shape."""
    parts = (
        f"\b\n{part.rstrip()}" if part.startswith(" ") else " ".join(part.split())
        for part in text.strip().split("\n\n")
    )
    return "\n\n".join(parts)


def group(name: str, help: str) -> typer.Typer:  # noqa: A002  # typer's word
    """A group of commands, which takes the shared options before their names too. Without a command it prints help."""
    app = typer.Typer(name=name, help=paragraphs(help), add_completion=False, rich_markup_mode=None, cls=CommandGroup)

    @app.callback(invoke_without_command=True)
    def callback(
        context: typer.Context,
        profile: ProfileOption = None,
        as_json: JsonOption = False,
        verbose: VerboseOption = False,
    ) -> None:
        begin_group(context, profile, as_json, verbose)

    return app


def begin_group(context: typer.Context, profile: Path | None, as_json: bool, verbose: bool) -> None:
    """Keep the options that stand before a command's name; print help if there is no command."""
    before = context.obj if isinstance(context.obj, Common) else Common()
    context.obj = before.then(profile, as_json, verbose)
    if context.invoked_subcommand is None:
        if context.obj.as_json:
            context.fail("Missing command.")  # a program expects JSON, and not help
        print(context.get_help())


def command[Function: Callable[..., Any]](
    app: typer.Typer,
    name: str,
    *,
    has_table: bool = False,
    is_decision: bool = False,
    hidden: bool = False,
    short_names: ShortNames = "confirm",
    cls: type[Command] = Command,
) -> Callable[[Function], Function]:
    """Register a function or coroutine function as the command `name` of `app`.

    The function receives a session and its own options, and returns the exit code. The shared options are added, plus
    --wide if `has_table`. `tools.main` prints any exception. `is_decision` means that exit code 0 grants access, so
    only the function's own result may exit with 0 or 1. `short_names` applies to the parameter `user`, unless the
    command is a decision: "accept" suits commands that only read, and "never" those for users who don't exist.
    """

    def register(function: Function) -> Function:
        if any(each.name == name for each in app.registered_commands):
            return function  # groups are kept in their modules, and a process may build its commands more than once

        def run(context: typer.Context, **given: Any) -> None:
            before = context.obj if isinstance(context.obj, Common) else Common()
            common = before.then(given.pop("profile"), given.pop("as_json"), given.pop("verbose"))
            session = Session(common, wide=given.pop("wide", False))
            names: list[str] | None = []
            if (user := given.get("user")) and not is_decision:
                names = complete_names(
                    [user] if isinstance(user, str) else user, short_names, session.client, session.output
                )
                if names is not None:
                    given["user"] = names[0] if isinstance(user, str) else names
            try:
                code = function(session, **given)
                if inspect.iscoroutine(code):
                    import asyncio

                    code = asyncio.run(code)
                sys.stdout.flush()
                # A change fails unless a user has the exact name, but a search would simply find nothing.
                if names is None and short_names == "accept":
                    print(NOT_LOOKED_UP, file=sys.stderr)
            except BrokenPipeError:
                # The reader, such as `head`, has exited. Python would fail at shutdown if it still had output to flush.
                os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
                code = ExitCode.UNEXPECTED if is_decision else ExitCode.OUTPUT_CLOSED
            except (NotFound, AlreadyExists) as error:
                if error.reason in {"NO_SUCH_USER", "USER_EXISTS"} and isinstance(given.get("user"), str):
                    name_user(error, given["user"])
                raise
            raise typer.Exit(int(code))

        own = list(inspect.signature(function, eval_str=True).parameters.values())[1:]
        wide = [inspect.Parameter("wide", _KEYWORD, default=False, annotation=WideOption)] if has_table else []
        parameters = [
            inspect.Parameter("context", _KEYWORD, annotation=typer.Context),
            *(parameter.replace(kind=_KEYWORD) for parameter in own),
            *wide,
            inspect.Parameter("profile", _KEYWORD, default=None, annotation=ProfileOption),
            inspect.Parameter("as_json", _KEYWORD, default=False, annotation=JsonOption),
            inspect.Parameter("verbose", _KEYWORD, default=False, annotation=VerboseOption),
        ]
        run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
        run.__annotations__ = {parameter.name: parameter.annotation for parameter in parameters}
        kind = _Decision if is_decision else cls
        app.command(name, help=paragraphs(inspect.getdoc(function) or ""), cls=kind, hidden=hidden)(run)
        return function

    return register

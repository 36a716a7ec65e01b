"""The `watchword` command: parses the command line, runs the command, and maps errors to messages and exit codes.

Modules are imported when a command needs them, so that `verify` and `--help` start at once.
"""

import faulthandler
import gc
import importlib
import os
import re
import sys
from collections.abc import Collection, Sequence
from copy import copy
from io import TextIOWrapper
from typing import Annotated, Any, Final, NoReturn

import typer
from typer.exceptions import TyperException

from agent.machine.resolver import shorten_resolver_timeout
from tools.output import ExitCode, Output
from tools.session import (
    HELP_OPTIONS,
    CommandGroup,
    JsonOption,
    ProfileOption,
    Session,
    VerboseOption,
    begin_group,
    command,
    list_argument_names,
)
from watchword.transport.choice import mark_as_own_process
from watchword.version import __version__

HELP = """Watchword: multi-factor authentication on your own servers.

\b
First steps:
  watchword up --web --phones  try it: start a demo on this machine
  watchword user add alice     add a user, in a second terminal
  watchword token add alice    scan the QR code with a phone
  watchword verify alice       type the code that the phone shows
  watchword setup              install it for production, as root
"""
MORE = "`watchword help` lists all commands, their common options and the exit codes. For one command, add -h."

EXIT_CODES = """Exit codes: 0 success, or accepted; 1 rejected, or refused by the cluster; 2 usage error, or permission
denied; 3 no response from the cluster; 4 unexpected error."""

# The garbage collector's threshold. With Python's default, collections during imports took a tenth of the run time of a
# short command.
NEW_OBJECTS = 20_000
# httpx and structlog import these if they can, for a command line and for colored tracebacks that no program here uses.
# For each request, httpx would also search the disk for sniffio, which it needs only without asyncio.
UNUSED_MODULES: Final = ("httpx._main", "rich.console", "rich.pretty", "sniffio")

HOW: Final = "see --help for usage"
# Synonyms that users type, with the commands to suggest for them.
OTHER_WORDS: Final = {
    **dict.fromkeys(("remove", "rm", "del"), ("delete", "revoke", "remove")),
    **dict.fromkeys(("new", "create"), ("add", "create", "new")),
    **dict.fromkeys(("edit", "change", "modify", "update"), ("set",)),
    **dict.fromkeys(("find", "ls", "search"), ("list", "search")),
    **dict.fromkeys(("log", "logs", "audit"), ("events",)),
    **dict.fromkeys(("snapshot", "snapshots"), ("backup create",)),
    **dict.fromkeys(("rehearse", "rehearsal"), ("restore --trial",)),
    "lock": ("block",),
}
OWN: Final = {"help", "version"}
# The modules that define commands, each with its top-level command names.
MODULES: Final = {
    "up": {"up"},
    "install.commands": {"setup", "join", "restart", "drain", "leave", "kit"},
    "nodes.commands": {"init", "node", "serve"},
    "failover.commands": {"failover", "rejoin"},
    "restore.commands": {"restore"},
    "cluster.status": {"status"},
    "cluster.break_in": {"break-in"},
    "cluster.problems": {"acknowledge"},
    "users.users": {"user", "unlock"},
    "users.enrollment": {"user"},
    "users.groups": {"group"},
    "users.staff": {"user"},
    "users.identities": {"user"},
    "users.passwordless": {"user", "token"},
    "users.reports": {"report"},
    "users.deleted_users": {"user"},
    "users.imports": {"user", "connector"},
    "users.token_imports": {"token"},
    "users.token_exports": {"token"},
    "users.tokens": {"token"},
    "users.deleted_tokens": {"token"},
    "users.codes": {"pin", "bypass", "token", "user"},
    "cluster.clients": {"client"},
    "cluster.api_keys": {"api-key"},
    "cluster.leases": {"lease"},
    "users.verify": {"verify"},
    "cluster.settings": {"settings"},
    "audit.events": {"events"},
    "cluster.keys": {"key"},
    "authority.commands": {"authority"},
    "backup.commands": {"backup"},
    "backup.archives": {"archive"},
    "drill.commands": {"drill"},
    "radius": {"radius"},
    "ldap": {"ldap"},
    "web.commands": {"web"},
    "connectors": {"connector"},
    "alerts": {"alerts", "connector"},
    "users.directory": {"directory"},
    "users.mail": {"mail", "connector"},
    "users.phones": {"phones", "user", "connector"},
    "backup.exports": {"export"},
    "site.commands": {"site"},
    "site.rules": {"rules"},
    "site.secrets": {"secret"},
    "site.applications": {"application"},
    "site.machines": {"machine"},
    "agent": {"agent"},
    "container.commands": {"container"},
    "nodes.diagnose": {"config", "diagnose"},
    "support.commands": {"support-bundle"},
}
WORDS: Final = frozenset().union(*MODULES.values(), OWN)

# In the order in which help lists the commands.
SECTIONS: Final = {
    "Install": ("up", "setup", "join", "machine", "restart", "drain", "leave"),
    "Users": ("user", "group", "token", "pin", "unlock", "bypass", "verify", "export"),
    "Configure": ("application", "rules", "settings", "site", "secret", "directory", "mail", "phones"),
    "Monitor": ("status", "acknowledge", "alerts", "events", "report"),
    "Backup and restore": ("backup", "archive", "restore", "drill", "kit", "failover", "rejoin", "break-in"),
    "Keys and certificates": ("api-key", "client", "key", "authority"),
    "Advanced: single nodes (`setup` and `join` manage them for you)": ("init", "node", "config", "diagnose", "lease"),
    "Advanced: programs that run as services": ("serve", "agent", "container", "connector", "radius", "ldap", "web"),
    "Help": ("help", "version", "support-bundle"),
}
# `--help` has only these, so that it fits on one screen. `watchword help` has all.
EVERYDAY: Final = frozenset(
    {"up", "setup", "join", "user", "group", "token", "unlock", "bypass", "application", "rules", "settings", "site"}
    | {"status", "events", "backup", "restore", "drill"}
)


class Commands(CommandGroup):
    """The top-level group, which lists its commands in sections."""

    describes_all = False

    def format_options(self, ctx: Any, formatter: Any) -> None:
        (super().format_options if self.describes_all else self.format_commands)(ctx, formatter)

    def format_commands(self, ctx: Any, formatter: Any) -> None:  # noqa: ARG002  # typer's signature
        described = self.commands.keys() & (self.commands if self.describes_all else EVERYDAY)
        width = max(map(len, described), default=0)
        for section, names in SECTIONS.items():
            if known := [name for name in names if name in described]:
                with formatter.section(section):
                    texts = (self.commands[each].get_short_help_str(formatter.width) for each in known)
                    formatter.write_dl([(f"{name:<{width}}", text) for name, text in zip(known, texts, strict=True)])


def application(words: Collection[str] = ()) -> typer.Typer:
    """Build the commands that `words` may refer to, or all of them. Importing all is slower than most commands."""
    app = typer.Typer(
        name="watchword",
        help=HELP,
        epilog=MORE,
        cls=Commands,
        rich_markup_mode=None,
        context_settings={"help_option_names": HELP_OPTIONS},
    )
    app.callback(invoke_without_command=True)(outermost)
    known = WORDS.intersection(words) - {"help"}
    for name, first_words in MODULES.items():
        if not known or first_words & known:
            importlib.import_module(f"tools.{name}").register(app)
    command(app, "help")(help_)
    command(app, "version")(version)
    return app


def narrow(app: typer.Typer, words: list[str]) -> None:
    """If the words begin with a group and one of its commands, leave out the others, which take time to build."""
    for added in app.registered_groups:
        group = added.typer_instance
        if group and (
            asked := [each for each in group.registered_commands if [group.info.name, each.name] == words[:2]]
        ):
            added.typer_instance = copy(group)
            added.typer_instance.registered_commands = asked


def outermost(
    context: typer.Context,
    profile: ProfileOption = None,
    as_json: JsonOption = False,
    verbose: VerboseOption = False,
    shows_version: Annotated[bool, typer.Option("--version", help="Print the version.")] = False,
) -> None:
    if shows_version:
        Output(as_json).answer({"version": __version__}, __version__)
        raise typer.Exit
    begin_group(context, profile, as_json, verbose)


def help_(
    _session: Session,
    words: Annotated[
        list[str] | None, typer.Argument(metavar="[COMMAND]", help="Such as: user add", show_default=False)
    ] = None,
) -> int:
    """Show help for a command, such as `watchword help user add`."""
    shown: Any = typer.main.get_command(application(words or ()))
    shown.describes_all = True
    shown.epilog = EXIT_CODES
    context = typer.Context(shown, info_name="watchword", help_option_names=HELP_OPTIONS)
    for word in words or ():
        if not isinstance(shown, CommandGroup):
            break  # an argument of the command
        _, shown, _ = shown.resolve_command(context, [word])
        context = typer.Context(shown, info_name=word, parent=context)
    print(context.get_help())
    return ExitCode.OK


def version(session: Session) -> int:
    """Print the version.

    With --json: {"version"}
    """
    session.output.answer({"version": __version__}, __version__)
    return ExitCode.OK


def wrong_use(error: TyperException) -> tuple[str, str]:
    """Return the message and advice for a usage error. Arguments are omitted, since one may be a passcode."""
    message = error.format_message()
    context: Any = getattr(error, "ctx", None)
    if "unexpected extra argument" in message:
        if re.search(r"[( ][–—]\w", message):
            return ("an option begins with a typographic dash"), "write two hyphens before it"
        return too_many_arguments(context), HOW
    option: Any = getattr(error, "param", None)
    if context is not None and message.startswith("Missing option"):
        example = ", such as a ticket number" if option.name == "reason" else ""
        placeholder = option.metavar or option.display_type(context)
        return f"{option.opts[0]} is missing", f"add {option.opts[0]} {placeholder}{example}"
    if context is not None and message.startswith("Missing argument"):
        choices = " ".join(message.partition("Choose from:")[2].split())
        return f"{option.display_name_raw} is missing", f"choose one of {choices}" if choices else HOW
    if option is not None:
        return describe_wrong_value(option.opts[0] if option.opts[0].startswith("-") else "the value", message)
    like = getattr(error, "possibilities", None) or commands_like(message, context)
    return without_arguments(message), f"did you mean {like[0]}? {HOW}" if like else HOW


def describe_wrong_value(name: str, message: str) -> tuple[str, str]:
    """Return the message and advice for a value that typer has refused."""
    if match := re.search(r", '(.*)' is not one of (.+)", message, re.DOTALL):
        return f"{name} can't be {match[1]}", f"choose one of {match[2].replace("'", '').rstrip('.')}"
    if match := re.search(r"(greater|less) than or equal to (\S+)", message):
        return f"{name} must be at {'least' if match[1] == 'greater' else 'most'} {match[2]}", HOW
    if "valid integer" in message:
        return f"{name} must be a whole number", HOW
    return message.replace("Value error, ", "").rstrip("."), HOW


def commands_like(message: str, context: Any) -> list[str]:
    """Suggest commands for an unknown one: synonyms first, then those that it abbreviates, then similar spellings."""
    found = re.match(r"No such command '([a-z-]+)'", message)
    known = getattr(context and context.command, "commands", ())
    same = [each for each in OTHER_WORDS.get(found[1] if found else "", ()) if each.split()[0] in known]
    longer = sorted(each for each in known if found and each.startswith(found[1].removesuffix("s") or found[1]))
    return same or longer or re.findall(r"Did you mean '([a-z-]+)'", message)


def too_many_arguments(context: Any) -> str:
    """Describe the arguments that a command accepts, such as "`user add` takes one USER"."""
    if context is None:
        return "there are more arguments than the command takes"
    names = [re.sub(r"[][]", "", name) for name in list_argument_names(context.command)]
    taken = f"only {' and '.join(names)}" if len(names) > 1 else f"one {names[0]}" if names else "no arguments"
    quoted = (
        "passcode" if {"PASSCODE", "CODE", "CODE2"}.intersection(names) else "name or value" if "USER" in names else ""
    )
    hint = f" (a {quoted} with spaces needs quotes)" if quoted else ""
    return f"`{context.command_path.removeprefix('watchword ')}` takes {taken}{hint}"


def without_arguments(message: str) -> str:
    """Rephrase a message from typer, omitting anything that could be a passcode."""
    if match := re.match(r"No such option: (\S*)", message):
        option = match[1].rstrip(".")
        known_shape = re.fullmatch(r"--[a-z][a-z-]*", option)
        return f"there is no option {option}" if known_shape else "an argument that begins with - needs -- before it"
    if message.startswith("No such command"):
        match = re.match(r"No such command '([a-z-]+)'(\.|$)", message)
        return f"there is no command {match[1]}" if match else "there is no such command"
    return message.rstrip(".?")


def run(arguments: Sequence[str]) -> int:
    """Run one command line and return its exit code. An error is printed in one line."""
    words = arguments[: arguments.index("--")] if "--" in arguments else arguments
    output = Output(as_json="--json" in words, verbose="-v" in words or "--verbose" in words)
    if not output.verbose:
        os.environ.setdefault("GRPC_VERBOSITY", "NONE")  # gRPC would print lines of its own beside the error
    try:
        shown = () if words and words[0] in HELP_OPTIONS else words  # `--help user` lists all commands
        app = application(shown)
        narrow(app, list(shown))
        return int(app(args=list(arguments), prog_name="watchword", standalone_mode=False) or 0)
    except typer.Abort:
        output.note("stopped")
        return ExitCode.INTERRUPTED
    except TyperException as error:
        return output.wrong_use(*wrong_use(error))
    except Exception as error:  # noqa: BLE001  # top-level handler: print one line, never a traceback
        return output.error(error)


def main() -> NoReturn:
    # A fatal signal logs the files and lines of each thread's stack, without any values.
    faulthandler.enable(2)
    shorten_resolver_timeout()
    mark_as_own_process()
    gc.set_threshold(NEW_OBJECTS)
    sys.modules.update(dict.fromkeys(UNUSED_MODULES))  # type: ignore[arg-type]  # None makes an import fail
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, TextIOWrapper):
            # Escape characters that the terminal cannot display, instead of failing.
            stream.reconfigure(errors="backslashreplace")
    code = run(sys.argv[1:])
    gc.freeze()  # otherwise the interpreter searches all objects for garbage several times before it exits
    sys.exit(code)


if __name__ == "__main__":
    main()

"""`watchword alerts …` and `watchword connector alerts`."""

import typer

from tools.connectors import ConfigOption, InsteadOfSiteOption, connectors, missing_library, run_until_stopped
from tools.output import ExitCode
from tools.session import Session, command, group
from tools.site.local import options_file

alerts = group("alerts", "Test the alerts for administrators.")


def register(app: typer.Typer) -> None:
    app.add_typer(alerts)


@command(connectors, "alerts")
async def connector(session: Session, config: ConfigOption) -> ExitCode:
    """Send alerts by email and webhook.

    The agents run this on each machine if the site file has the table [alerts]. It needs a certificate that only
    an agent can provide. docs/monitoring.md has the steps.
    """
    try:
        from connectors.alerts.configuration import load_configuration
        from connectors.alerts.running import run
    except ModuleNotFoundError as error:
        return missing_library(session, error)
    configuration = load_configuration(config)
    return await run_until_stopped(configuration.options.log_level, lambda log: run(configuration, log))


@command(alerts, "test")
async def send_test(session: Session, config: InsteadOfSiteOption = None) -> ExitCode:
    """Send a test alert to the recipients and the webhook.

    Run it as root on a machine of the site. It also calls the heartbeat URL once.

    Exit codes: 1 if any of them fails.

    With --json: {"ok", "channels": [{"channel", "error"}]}
    """
    try:
        from connectors.alerts.configuration import load_configuration
        from connectors.alerts.trial import send_sample
    except ModuleNotFoundError as error:
        return missing_library(session, error)
    async with options_file(session, config, "alerts") as file:
        problems = await send_sample(load_configuration(file))
    is_ok = not any(problems.values())
    rows = [{"channel": name, "error": problem or None} for name, problem in problems.items()]
    lines = (f"{name}: {problem or 'accepted'}" for name, problem in problems.items())
    session.output.answer({"ok": is_ok, "channels": rows}, *lines)
    if problems.get("webhook") == "":
        session.output.note("Look for the message in your channel. Some services accept a format and then drop it.")
    return ExitCode.OK if is_ok else ExitCode.REJECTED

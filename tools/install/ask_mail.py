"""The questions about email and alerts. Each answer is tested against the mail server."""

from typing import Any, Final

from agent.machine.host import Host
from connectors.mail.configuration import is_this_machine, load_configuration
from connectors.mail.delivery import MailServer
from connectors.mail.errors import MailServerUnavailable, NoTls
from connectors.mail.message import parse_address
from tools.install.certificates import chain_in, is_untrusted
from tools.install.dialog import Dialog
from tools.install.draft import Draft
from watchword.errors import InvalidArgument, WatchwordError

TIMEOUT_S: Final = 10.0
MICROSOFT: Final = ".office365.com"  # how the names of Exchange Online's servers end
CHECK_SERVER: Final = "check the name, the port (587, or 25 for a relay) and the firewall"


async def ask_mail(dialog: Dialog, draft: Draft, host: Host) -> None:
    if reached := await dialog.ask_until_valid(lambda: _ask_server(dialog, draft, host)):
        draft.tables["mail"] = await dialog.ask_until_valid(lambda: _ask_account(dialog, draft, host, reached))
        await dialog.ask_until_valid(lambda: _ask_alerts(dialog, draft))
        await ask_welcome(dialog, draft)


async def _ask_server(dialog: Dialog, draft: Draft, host: Host) -> dict[str, Any] | None:
    """The table for a server that answers; None if the topic is skipped."""
    if not (answer := dialog.ask_first_question("mail.server")):
        return None
    name, _, port = answer.rpartition(":") if answer.count(":") == 1 else (answer, "", "587")
    if not port.isdecimal():
        raise InvalidArgument(f"{port} is not a port", advice="enter it like mail.example.org:587")
    tls = "first" if port == "465" else "none" if is_this_machine(name) else "starttls"
    domain = draft.tables.get("web", {}).get("address", "").partition(".")[2].partition(":")[0]
    server = {"host": name, "port": int(port), "tls": tls}
    table = {"sender": f"mfa@{domain or name}", "server": server}
    try:
        await _connect(draft, host, table, CHECK_SERVER)
    except NoTls as error:
        dialog.say("This server offers no TLS. Anyone on the way to it could read setup links and PINs.")
        if not dialog.flag("mail.allow_plain"):
            raise InvalidArgument(error.message, advice="allow email without TLS, or name another server") from error
        server |= {"tls": "none", "allow_plain": True}
        await _connect(draft, host, table, CHECK_SERVER)
    except WatchwordError as error:
        if not is_untrusted(error):
            raise
        dialog.say("This machine does not trust the mail server's certificate.")
        server["ca_file"] = draft.secret("mail-ca", chain_in(dialog.text("mail.ca_file", required=True)))
        await _connect(draft, host, table, "enter the name in its certificate, and the file with its root CA")
    return table


async def _ask_account(dialog: Dialog, draft: Draft, host: Host, reached: dict[str, Any]) -> dict[str, Any]:
    server = dict(reached["server"])
    user = ""
    table: dict[str, Any] = reached | {"server": server}
    if oauth := _ask_oauth(dialog, draft, server["host"]):
        user = dialog.text("mail.user") if dialog.has("mail.user") else ""
        table["sender"] = dialog.text("mail.sender", user or table["sender"], required=True)
        server |= {"user": user or _address(table["sender"]), "oauth": oauth}
        await _connect(draft, host, table, "check the IDs, the secret and the mailbox's permissions (docs/mail.md)")
        return table
    if (dialog.has("mail.user") or "allow_plain" not in server) and (user := dialog.text("mail.user")):
        server |= {"user": user, "password": draft.secret("mail", dialog.secret("mail.password").encode())}
        await _connect(draft, host, table, "check the user name and password, and that the server accepts passwords")
    table["sender"] = dialog.text("mail.sender", user if "@" in user else table["sender"], required=True)
    with draft.options_file(host, "mail", table) as file:
        load_configuration(file)
    return table


def _ask_oauth(dialog: Dialog, draft: Draft, server: str) -> dict[str, str] | None:
    if not server.lower().endswith(MICROSOFT) and not dialog.has("mail.tenant"):
        return None
    dialog.say("Microsoft 365 needs an app registration with access to the sender's mailbox; see docs/mail.md.")
    if not (tenant := dialog.text("mail.tenant")):
        return None
    client_id = dialog.text("mail.client_id", required=True)
    secret = draft.secret("mail-client", dialog.secret("mail.client_secret").encode())
    return {"provider": "microsoft", "tenant": tenant, "client_id": client_id, "client_secret": secret}


async def _ask_alerts(dialog: Dialog, draft: Draft) -> None:
    if answer := dialog.text("mail.alerts"):
        table = draft.tables.get("alerts", {}) | {"to": [_address(answer)]}
        draft.check(alerts=table)
        draft.tables["alerts"] = table


def _address(answer: str) -> str:
    if (address := parse_address(answer)) is None:
        raise InvalidArgument(f"{answer} is not an email address", advice="enter one like it@example.org")
    return address.addr_spec


async def ask_welcome(dialog: Dialog, draft: Draft) -> None:
    async def ask() -> None:
        if dialog.flag("mail.welcome"):
            for item in items:
                item["mail"] = True
        else:
            dialog.say("To send them later, add mail = true to the directory's item with `watchword site edit`.")

    if items := draft.tables.get("directory", {}).get("items"):
        await dialog.ask_until_valid(ask)


async def _connect(draft: Draft, host: Host, table: dict[str, Any], advice: str) -> None:
    """Try the server. `advice` replaces that of the connector, which names options that the user has not seen."""
    with draft.options_file(host, "mail", table | {"server": table["server"] | {"timeout_s": TIMEOUT_S}}) as file:
        server = MailServer(load_configuration(file).server)
        try:
            await server.open()
        except MailServerUnavailable as error:
            error.advice = advice
            raise
        await server.close()

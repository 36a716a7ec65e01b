"""Adds the tables and secrets of `--web` and `--phones` to the site."""

from collections.abc import Callable, Mapping

from frontends.site import reading, services, texts
from tools.site import changes
from watchword.internal_client import InternalClient
from watchword.v1.site_pb2 import GetSiteResponse

SMPP_SECRET = "development-sms"  # noqa: S105 - the name of a secret


async def add_missing(
    client: InternalClient, wanted: reading.Tables, secrets: Mapping[str, Callable[[], bytes]]
) -> None:
    """Store a revision with the tables and applications that are missing, if there are any. Raises WatchwordError.

    `secrets` gives the first value of a secret, in case that revision needs it.
    """
    site = await client.get_site()
    text = site.file.decode(errors="replace")
    tables = reading.parse_site_file(site.file)
    for name, table in wanted.items():
        if name != "applications" and name not in tables:
            text = texts.with_table(text, name, table)
    applications = tables.get("applications", {})
    has_entra = any(each["kind"] == "entra" for each in applications.values())  # a site can have only one
    for name, options in wanted.get("applications", {}).items():
        if name not in applications and not (has_entra and options["kind"] == "entra"):
            text = texts.with_application(text, name, options)
    await store(client, site, text, secrets)


async def store(
    client: InternalClient, site: GetSiteResponse, text: str, secrets: Mapping[str, Callable[[], bytes]]
) -> None:
    """Store the text as the next revision, if it differs. `secrets` is as for `add_missing`. Raises WatchwordError."""
    text = _with_plain_simulator(text)
    if text == site.file.decode(errors="replace"):
        return
    needed = services.needs_of(services.validate_site_file(text.encode()))["uses"].keys()
    stored = {each.name for each in await client.list_secrets()}
    for name in sorted((needed & secrets.keys()) - stored):
        await client.set_secret(name, secrets[name](), 0)
    await changes.activate(client, text, site.revision)


def _with_plain_simulator(text: str) -> str:
    """The simulated SMS center has no TLS. Stored by 0.10.0: a site file that doesn't say so."""
    tables = reading.parse_site_file(text.encode())
    smpp = tables.get("texts", {}).get("smpp", {})
    if smpp.get("password") != f"{reading.PREFIX}{SMPP_SECRET}" or "tls" in smpp:
        return text
    smpp["tls"] = False
    return texts.with_tables(text, tables)

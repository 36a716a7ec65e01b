"""Adds Entra ID accounts to `people_file`, which is a file beside a configuration, or a secret of the site."""

import csv
import io
import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING, Final

from tools.session import Session
from tools.site.local import options_file
from watchword.errors import AlreadyExists
from watchword.paths import exists

if TYPE_CHECKING:
    from frontends.entra.graph import Account

Accounts = Mapping[str, "Account | None"]  # by user
NEW_SECRET: Final = "entra-people"  # noqa: S105 - a name
_USE_IT: Final = f'add people_file = "secret:{NEW_SECRET}" to the application with `watchword site edit`'


def write_file(path: Path, tenant: str, found: Accounts) -> None:
    contents = _merge_bindings(path if exists(path) else None, tenant, found)
    making = path.with_name(f"{path.name}.making")
    with making.open("wb") as file:
        file.write(contents)
        file.flush()
        os.fsync(file.fileno())
    making.replace(path)


async def store_in_site(session: Session, tenant: str, found: Accounts) -> None:
    """Update the secret that the site file names, or create one. The cluster refuses it after a concurrent change."""
    from tools.site import changes

    async with session.client() as client:
        secrets = await client.list_secrets()  # before the contents, so that a change in between is noticed
        used = [each for each in secrets if each.services and any(use.endswith(".people_file") for use in each.uses)]
        if used:
            async with options_file(session, None, "entra") as file:
                path = file.parent / json.loads(file.read_bytes())["entra"]["people_file"]
                before = path.read_bytes()
                after = _merge_bindings(path, tenant, found)
            if after != before:
                await client.set_secret(used[0].name, after, used[0].version)
                await changes.wait_until_applied(client, session.output)
        elif any(each.name == NEW_SECRET for each in secrets):
            raise AlreadyExists(f"the secret {NEW_SECRET} exists, but is not the people_file", advice=_USE_IT)
        else:
            await client.set_secret(NEW_SECRET, _merge_bindings(None, tenant, found), 0)
            session.output.note(f"the accounts are stored, but not in use yet: {_USE_IT}")


def _merge_bindings(present: Path | None, tenant: str, found: Accounts) -> bytes:
    """Return the file's new contents. Existing rows, such as those for guests, are kept."""
    from frontends.entra.users import HEADER, read_bindings

    new = {(tenant.lower(), account.id.lower()): user for user, account in found.items() if account is not None}
    kept = read_bindings(present) if present else {}
    text = io.StringIO()
    writer = csv.writer(text, lineterminator="\n")
    writer.writerow(HEADER)
    writer.writerows((*account, user) for account, user in sorted({**new, **kept}.items()))
    return text.getvalue().encode()

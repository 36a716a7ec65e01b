"""What a plug-in adds to a dialog: the password of a Windows logon, a named user's passkeys, and offline keys."""

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from msgspec.structs import replace as with_fields

from frontends.errors import AmbiguousName
from frontends.password.options import BIND_ATTRIBUTES, LdapTables, tables_of
from frontends.password.own_accounts import OWN_ACCOUNT
from frontends.password.results import RefusedPassword, RightPassword
from frontends.sign_in.browser import WebSignIns
from frontends.sign_in.dialog import SignInDialog
from frontends.sign_in.finishing import ENDED
from frontends.sign_in.passwords import PagePasswords
from frontends.sign_in.sign_in import Proved, SignIn
from watchword.methods import PASSKEY


class Logon(NamedTuple):
    """The user whose password Watchword has checked, for the later requests of that sign-in."""

    user: str
    directory_id: str
    permanent_id: str


class OfflineLogonKey(NamedTuple):
    """What a PC stores for logon without a network. `public_key` is in COSE format; `domain` is the relying party."""

    refill_token: bytes
    credential_id: bytes
    public_key: bytes
    domain: str


class NoOfflineKey(NamedTuple):
    """`is_lasting`: the PC must delete its copy."""

    is_lasting: bool


class Logons:
    """Checks passwords at the directories of the `[ldap]` tables. Raises ConfigurationError.

    Windows logs on the name that was typed, whichever account Watchword finds for it. So an email address is no name
    here, and a name that fits two accounts is refused.
    """

    def __init__(self, ldap: LdapTables, folder: Path, shared: WebSignIns) -> None:
        tables = tuple(with_fields(each, login_attributes=BIND_ATTRIBUTES) for each in tables_of(ldap))
        self._passwords = PagePasswords(tables, folder, shared)
        self._cluster = shared.cluster

    async def check(self, dialog: SignInDialog, password: str) -> tuple[Logon, RightPassword] | None:
        """Check a password, and give the dialog its user if it is correct. Raises NoDecision and WatchwordError."""
        sign_in = dialog.sign_in
        try:
            account = await sign_in.from_directory(self._passwords.directories.look_up(sign_in.user))
        except AmbiguousName as error:
            sign_in.refuse(error.because)
            return None
        if account.is_own and not await self._cluster.is_user_active(account.name):  # its tries may have no limit
            sign_in.refuse(OWN_ACCOUNT, account)
            return None
        found = await self._passwords.check(
            replace(sign_in, user=""), sign_in.user, password, "", familiar=True, logon=True
        )
        if isinstance(found, RefusedPassword) or found.directory_id != account.directory_id:
            return None
        dialog.sign_in = replace(sign_in, user=found.user, proved=Proved.PASSWORD)
        # Windows has an expired password changed after the logon. A user who has no method yet must get there, too.
        strict = dialog.sign_in.without_exemptions()
        if found.expiry and not (await strict.assess(account, after_failure=True)).never_enrolled:
            dialog.sign_in = strict
        return Logon(found.user, found.directory_id, found.permanent_id), account

    async def resume(self, dialog: SignInDialog, logon: Logon) -> bool:
        """Give the dialog its user again, unless the name has passed to another user or account."""
        if not await self._cluster.recheck_first_factor(
            logon.user, logon.permanent_id, logon.directory_id, by_pin=False
        ):
            dialog.sign_in.refuse(ENDED, RightPassword(logon.user, directory_id=logon.directory_id))
            return False
        dialog.sign_in = replace(dialog.sign_in, user=logon.user, proved=Proved.PASSWORD)
        return True

    async def passkey_options(self, sign_in: SignIn) -> str:
        """The WebAuthn options with the user's passkeys, or an empty string if none works here."""
        if PASSKEY not in sign_in.application.methods:
            return ""
        return await self._cluster.begin_users_passkey(sign_in.described)

    async def offline_key(
        self, sign_in: SignIn, token_id: str, refill_token: bytes = b"", *, offered: bool
    ) -> OfflineLogonKey | NoOfflineKey:
        """Without a refill token, the passkey must have just been accepted in this sign-in. Raises WatchwordError."""
        found = await self._cluster.check_offline_key(sign_in.described, token_id, refill_token, offered=offered)
        if not found.refill_token:
            return NoOfflineKey(found.delete)
        return OfflineLogonKey(found.refill_token, found.credential_id, found.public_key, found.domain)

"""The console's state for a staff member between two pages, which is stored in a cookie."""

import msgspec

VISIT_S = 8 * 3600  # the cluster ends the session after this time, or after 15 minutes without use


class ConsoleVisit(msgspec.Struct, frozen=True, array_like=True):
    """A staff member's state, sealed in a cookie that lasts for the browser session.

    - `session`: the cluster's session. `user`: its user. `role`: that user's `administration.Role`.
    - `password_due`: the directory password is required before any other page is shown.
    - `proved_s`: when the user last authenticated, and `by_passkey`: whether that was with a passkey.
    - `access_needs_passkey` and `is_limited`: as the cluster said at the sign-in, so that pages can say so beforehand.
    - `next`: the page to open after authentication. `notice`: the message for the next page.
    - `rejected`: the wrong codes that this browser has sent. It says nothing about any account.
    """

    session: bytes = b""
    user: str = ""
    role: int = 0
    password_due: bool = False
    proved_s: int = 0
    next: str = ""
    notice: str = ""
    by_passkey: bool = False
    access_needs_passkey: bool = False
    is_limited: bool = False
    rejected: int = 0

    def __repr__(self) -> str:
        return "ConsoleVisit()"  # without names and secrets

    def but(self, **changes: object) -> ConsoleVisit:
        return msgspec.structs.replace(self, **changes)

"""The options of `[app]`. docs/site-reference.md explains them."""

from msgspec import Struct


class AppOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """The `[app]` table. `store_app` also allows privacyIDEA Authenticator, whose limits are in docs/app.md."""

    store_app: bool = False

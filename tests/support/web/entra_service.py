"""The service for Microsoft Entra ID in this process."""

import time
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from frontends.web import signing
from tests.support.web.entra import CLIENT, ISSUER, REDIRECT, TENANT, StandIn, claims_by_certificate, form_in
from tests.support.web.in_process import BASE, OTHER_SITE, FakeCluster, Web, web

OPTIONS = f"""
[entra]
tenant_id = "{TENANT}"
client_id = "{CLIENT}"
signing_keys = ["file:entra.pem"]
people_file = "people.csv"
[entra.stand_in]
issuer = "{ISSUER}"
redirect_uri = "{REDIRECT}"
keys_file = "keys.json"
"""
CODE = "755224"
MICROSOFT = StandIn()
KEY_FILE = signing.new_key_file("a test", datetime.now(UTC) - timedelta(days=3))


class FromNow(int):
    """So many seconds from now. The tests may run minutes after their parameters were made."""


@dataclass
class Entra:
    """A web program with `[entra]`, and what Microsoft's page does with it."""

    web: Web
    asked: dict[str, str] = field(default_factory=dict)

    def ask(self, **changes: Any) -> Any:
        if "hint" in changes:
            claims = changes["hint"].items()
            changes["hint"] = {
                name: int(time.time()) + value if isinstance(value, FromNow) else value for name, value in claims
            }
        self.asked = MICROSOFT.form(**changes)
        return self.web.post("/entra/authorize", self.asked, OTHER_SITE)

    def page(self, **changes: Any) -> dict[str, str]:
        """The fields of the page that asks for a code."""
        answer = self.ask(**changes)
        assert answer.status_code == 200, answer.text
        action, fields = form_in(answer.text)
        assert action == "/entra/answer"
        return fields

    def answer(self, page: dict[str, str], **typed: str) -> Any:
        return self.web.post("/entra/answer", {"page": page["page"], **typed})

    def claims(self, token: str) -> dict[str, Any]:
        keys = self.web.client.get("/entra/keys").json()
        return claims_by_certificate(token, keys, f"{BASE}/entra", CLIENT)


def entra(
    directory: Path,
    cluster: FakeCluster | None = None,
    people: str = "",
    options: str = OPTIONS,
    later_s: float = 0,
) -> Entra:
    (directory / "keys.json").write_text(MICROSOFT.key_set())
    (directory / "people.csv").write_text("tenant_id,object_id,user\n" + people)
    (directory / "entra.pem").write_bytes(KEY_FILE)
    (directory / "entra.pem").chmod(0o600)
    return Entra(
        web(directory, options, cluster or FakeCluster(codes={CODE, "287082"}), now_s=lambda: time.time() + later_s)
    )

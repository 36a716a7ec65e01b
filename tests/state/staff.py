"""A state with helpdesk staff and an operator."""

from typing import Final

from cluster.state.core.commands import Command
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Result
from cluster.state.settings.records import Settings
from cluster.state.staff.commands import OpenConsoleByCode, SetUserRole
from tests.support.state.fixtures import CLUSTER_ID, FRONTEND, OPERATOR, Driver, new_state, settings_with

CONSOLE: Final = f"watchword://{CLUSTER_ID}/client/console"
PORTAL: Final = f"watchword://{CLUSTER_ID}/client/portal"
HELPDESK: Final = f"watchword://{CLUSTER_ID}/client/helpdesk"
SECRETS: Final = {name: name.encode() * 5 for name in ("anna", "ben", "olga", "user")}


def person(name: str) -> str:
    return f"watchword://{CLUSTER_ID}/person/{name}"


class Desk(Driver):
    """Anna and Ben are helpdesk, Olga is an operator; all have an app. A code alone is enough."""

    def __init__(self, settings: Settings | None = None) -> None:
        roles = {
            OPERATOR: [Role.OPERATOR],
            FRONTEND: [Role.FRONTEND],
            CONSOLE: [Role.CONSOLE],
            PORTAL: [Role.PORTAL],
            HELPDESK: [Role.HELPDESK],
        }
        super().__init__(new_state(settings or settings_with(console_code_alone=1), roles=roles))
        self.tokens = {}
        for name, secret in SECRETS.items():
            self.add_user(name)
            self.tokens[name] = self.add_totp(name, secret)
        for name, role in (("anna", Role.HELPDESK), ("ben", Role.HELPDESK), ("olga", Role.OPERATOR)):
            assert self.run(SetUserRole(name, role)).code is Code.OK

    def open(self, name: str, client: str = CONSOLE) -> Result:
        self.pass_time(30)  # for another code
        return self.run(OpenConsoleByCode(name, self.totp(secret=SECRETS[name])), client=client)

    def session(self, name: str) -> bytes:
        return bytes.fromhex(self.open(name).token_id)

    def by(self, name: str, command: Command, generated: bytes = b"") -> Code:
        return self.run(command, client=person(name), generated=generated).code

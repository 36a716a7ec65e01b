"""A program with users of its own, at an organization's node."""

from dataclasses import dataclass

import pyotp

from cluster.state.core.owned_names import FIRST_KEY
from cluster.state.members.records import Member
from cluster.state.restored_state import Options, Successor, reincarnate
from tests.support.rules.organization import Organization
from tests.support.services.certificates import Leaf
from tests.support.services.site import CSR, leaf_of
from watchword import TOKEN_TYPE_TOTP, Client
from watchword.v1.administration_pb2 import ROLE_PROGRAM

ADD_OWNER = ("application", "add", "shop", "--program", "--password-checked", "--own-users")


def table_of(name: str, further: str = "") -> str:
    return f'[applications.{name}]\nkind = "program"\npassword_checked = true\nown_users = true\n{further}\n'


@dataclass
class Customer:
    name: str
    token_id: str
    app: pyotp.TOTP
    receipt: str = ""
    recovery_codes: tuple[str, ...] = ()


@dataclass
class Shop:
    org: Organization
    leaf: Leaf
    client: Client

    async def begin_app(self, name: str, receipt: str = "") -> Customer:
        added = await self.client.add_token(name, TOKEN_TYPE_TOTP, pending=True, receipt=receipt)
        return Customer(name, added.token_id, pyotp.parse_uri(added.uri))

    async def sign_up(self, name: str) -> Customer:
        """It doesn't move the time, so the user's next code is that of the following step."""
        await self.client.add_user(name)
        user = await self.begin_app(name)
        user.receipt = await self.client.confirm_token(user.token_id, user.app.at(self.org.node.now_ms // 1000))
        user.recovery_codes = tuple(await self.client.issue_recovery_codes(name, receipt=user.receipt))
        return user

    def code(self, user: Customer) -> str:
        """A code that the user has not used yet."""
        self.org.node.now_ms += 30_000
        return user.app.at(self.org.node.now_ms // 1000)

    async def sign_in(self, user: Customer) -> str:
        """Returns the receipt, which is empty after a rejection."""
        return (await self.client.verify(user.name, self.code(user))).receipt


async def shop_of(org: Organization, application: str = "shop") -> Shop:
    """Issue a certificate to an application that the site file has."""
    leaf = leaf_of(await org.operator.add_client(application, [ROLE_PROGRAM], CSR, application=application))
    return Shop(org, leaf, org.client(leaf))


def owned_records(org: Organization) -> list[tuple[str, bytes, bytes]]:
    """All records that name an owned user."""
    return [record for record in org.node.state.records() if FIRST_KEY in record[1] + record[2]]


def restore(org: Organization) -> None:
    """Replace the node's state by a restore of itself."""
    counter = org.node.state.identity.incarnation_counter + 1
    member = Member("restored", "127.0.0.1:7002", "127.0.0.1:7001")
    successor = Successor(counter, "cd" * 16, "e0" * 16, member, org.node.now_ms)
    org.node.state, _ = reincarnate(org.node.state, successor, Options())

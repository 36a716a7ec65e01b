"""Changes to a user that must end the trust in a browser."""

from tests.support.rules.organization import Organization
from watchword.v1 import administration_pb2 as administration


async def disable(org: Organization) -> None:
    await org.operator.disable_user("anna")
    await org.operator.enable_user("anna")


async def block(org: Organization) -> None:
    await org.operator.block_user("anna", "theft")
    await org.operator.unblock_user("anna")


async def delete_another_device(org: Organization) -> None:
    await org.operator.delete_token((await org.operator.add_token("anna", administration.TOKEN_TYPE_HOTP)).token_id)

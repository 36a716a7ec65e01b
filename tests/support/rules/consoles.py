"""An operator's console session in an `Organization`."""

from watchword.v1.administration_pb2 import ROLE_OPERATOR


async def operator_with_passkey(org):
    await org.add("olga", token=False)
    browser, token_id = await org.add_passkey(await org.session_by_link("olga"))
    await org.operator.set_user_role("olga", ROLE_OPERATOR)
    await org.operator.approve_devices("olga", [token_id])
    return browser


async def console_of(org, browser):
    """A client in a new session with this passkey."""
    console = org.role("console")
    signed = browser.get(await console.begin_passkey())
    org.node.now_ms += 1_000
    return console.with_session((await console.sign_in_staff(passkey=signed)).session)

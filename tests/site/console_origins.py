"""Sites whose console shares the portal's origin, or has its own."""

from watchword.v1.administration_pb2 import ROLE_OPERATOR

WEB, ADMIN = "https://mfa.example.org", "https://admin.mfa.example.org"
SHARED = f'[web]\naddress = "{WEB}"\n'
APART = f'{SHARED}console_url = "{ADMIN}:443"\n'


async def operator_with_passkey(org):
    await org.add("olga", token=False)
    browser, token_id = await org.add_passkey(await org.session_by_link("olga"))
    await org.operator.set_user_role("olga", ROLE_OPERATOR)
    await org.operator.approve_devices("olga", [token_id])
    return browser

"""Demo users for the console of `watchword up --web`: staff, and users with various sign-in problems.

DIR/web/apps.json has the secrets of their authenticator apps. The page /mailbox shows the codes.
"""

import asyncio
import time
from typing import Final

import pyotp

from watchword.access import AccessContext
from watchword.internal_client import InternalClient
from watchword.token_calls import StoredToken
from watchword.v1 import administration_pb2 as administration
from watchword.v1.people_pb2 import METHOD_OATH_TOKEN, PRESENCE_NEW, Person, PersonChange

STAFF: Final = {"helpdesk": administration.ROLE_HELPDESK, "operator": administration.ROLE_OPERATOR}
WITH_APP: Final = (*STAFF, "dora", "emil", "fritz", "hugo", "ida", "jonas", "karla", "lena")
UNCONFIRMED = "nora"
INVITED = "gina"
WITHOUT_MAIL = "max"
NAMES: Final = (*WITH_APP, UNCONFIRMED, INVITED, WITHOUT_MAIL)
NEWCOMER: Final = "alex"  # the demo page enrolls this user
PHONE_USERS: Final = "Phone users"  # a local group; the departments are in the directory
PLUGIN: Final = "dev"  # the key of an application, and the name of its secret
SAMPLE_PLUGIN: Final = "Sample SSH"  # what the demo calls its plug-in
VPN_GROUP: Final = "Remote workers"
VPN_MEMBER = "lena"
VPN_OUTSIDER = "karla"
LOCKED_YESTERDAY: Final = "maria.rossi"  # in the sample history
STEP_S: Final = 30
WRONG_CODES: Final = 5
ADDRESS: Final = "192.0.2.7"


def mail_of(name: str) -> str:
    return "" if name == WITHOUT_MAIL else f"{name}@example.org"


async def prepare_users(client: InternalClient, application: str) -> dict[str, str]:
    """Add the users, with their sign-ins at `application`, and return their authenticator secrets.

    `client` needs the operator and frontend roles.
    """
    users = [
        PersonChange(
            user_id=name,
            presence=PRESENCE_NEW,
            # The directory connector sets this method, and such a change of staff would wait for an approval.
            person=Person(mail=mail_of(name), method=METHOD_OATH_TOKEN if name in STAFF else None),
            welcome=name == INVITED,
        )
        for name in NAMES
    ]
    refusals = await client.put_people(users)
    new = {each.user_id for each, refusal in zip(users, refusals, strict=True) if refusal is None}
    apps = {name: pyotp.TOTP(pyotp.random_base32()) for name in (*WITH_APP, UNCONFIRMED) if name in new}
    tokens = [
        administration.AddTokenRequest(
            user_id=name, type=administration.TOKEN_TYPE_TOTP, secret=app.byte_secret(), pending=name == UNCONFIRMED
        )
        for name, app in apps.items()
    ]
    added = dict(zip(apps, await client.put_tokens(tokens), strict=True))
    await asyncio.gather(
        *(client.set_user_role(name, STAFF[name]) for name in STAFF.keys() & new),
        *(make_trouble(client, application, name, app, added[name]) for name, app in apps.items()),
    )
    return {name: app.secret for name, app in apps.items()}


async def make_trouble(client: InternalClient, application: str, name: str, app: pyotp.TOTP, token: object) -> None:
    """Cause a user's sign-in problem. `lena` stands for a wrong password, which the cluster never sees."""
    now_s = int(time.time())

    async def type_codes(*codes: str) -> None:
        for code in codes:
            await client.verify(name, code, application=application, address=ADDRESS, access=AccessContext(PLUGIN))

    match name:
        case "dora":
            right = {app.at(now_s + STEP_S * steps) for steps in range(-10, 11)}
            await type_codes(*[code for code in map("{:06}".format, range(100)) if code not in right][:WRONG_CODES])
        case "emil":
            await client.disable_user(name)
        case "fritz":
            await client.block_user(name, "reported a call that was somebody else's")
        case "hugo":  # the clock of the phone is slow
            await type_codes(*(app.at(now_s - STEP_S * steps) for steps in (5, 4, 3)))
        case "ida" if isinstance(token, StoredToken):
            await client.disable_token(token.token_id)
        case "jonas":
            await type_codes(app.at(now_s), app.at(now_s))
        case "karla":
            await type_codes(app.at(now_s))

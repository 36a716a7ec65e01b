"""The application of the manual's page, and a user who approves its sign-ins in the app."""

import re

from tests.support.app_phone import Phone
from watchword.client import Client
from watchword.v1 import app_pb2 as app
from watchword.v1 import people_pb2 as people
from watchword.v1.settings_pb2 import Settings

ADD_SHOP = ("application", "add", "shop", "--program", "--password-checked")
ORIGIN = "https://app.example.org"
APP_SETTINGS = Settings(passkey_domain="example.org", passkey_origins="https://example.org", app_address=ORIGIN)


async def add_phone(operator: Client, relay: Client, user: str) -> Phone:
    change = people.PersonChange(user_id=user, person=people.Person(method=people.METHOD_APP))
    assert await operator.put_people([change]) == [None]
    phone = Phone(ORIGIN)
    assert (await phone.activate(relay, (await operator.issue_activation(user)).code)).visit
    return phone


async def approve(phone: Phone, relay: Client, shown: str) -> None:
    """Approve with the number in the text that an example has shown."""
    match = re.fullmatch(r"Approve the request in your app\. Enter the number (\d\d)\.", shown)
    assert match, shown
    (question,) = (await relay.get_questions(phone.visit, ())).questions
    assert await phone.approve(relay, question, match[1]) == app.AnswerResponse.OUTCOME_APPROVED

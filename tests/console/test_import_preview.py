"""What the preview of an import shows, and what the notices and the search of users say."""

import pytest

from tests.support.console.desk import desk, fields_in, text_of
from tests.support.portal.visitor import alert, title
from tests.support.rules.organization import PHONE
from tests.support.state.fixtures import SECRET, hotp
from watchword.v1.administration_pb2 import ROLE_HELPDESK, TOKEN_TYPE_HOTP
from watchword.v1.console_pb2 import REMEDY_RESYNC_TOKEN

__all__ = ["desk"]  # the fixture


async def test_it_shows_only_rows_that_change_with_old_and_new_values(desk):
    for number in range(60):
        await desk.cluster.add(f"same{number}", token=False)
    unchanged = "".join(f"same{number},,\n" for number in range(60))
    preview = await desk.upload(f"user,phone,display name\n{unchanged}anna,+493023125002,\nzoe,,Zo? Roy\n".encode())
    text = text_of(preview)
    assert f"anna changed Phone: {PHONE} → +493023125002" in text
    assert "zoe added Display name: Zo? Roy" in text
    assert ["same1" in text, "lost letter" in text] == [False, True]

    confirmed = fields_in(preview, "/people/import")
    await desk.upload(**confirmed)
    assert alert(await desk.upload(**confirmed)) == "This change has already been saved."


async def test_a_row_of_a_staff_member_is_one_rows_error(desk):
    await desk.operator.set_user_role("anna", ROLE_HELPDESK)
    preview = await desk.upload(b"user,email\nanna,a@example.org\nolga,o@example.org\nbert,bert@example.org\n")
    assert "2 this row changes a staff member" in text_of(preview), alert(preview)
    assert "Rows with errors: 2" in text_of(preview)
    await desk.upload(**fields_in(preview, "/people/import"))
    assert (await desk.operator.get_user("bert")).user.person.mail == "bert@example.org"
    assert not (await desk.operator.get_user("olga")).user.person.mail


async def test_it_warns_of_a_new_user_in_the_way_of_a_deleted_one(desk):
    await desk.operator.delete_user("anna")
    assert "can’t be restored: anna." in text_of(await desk.upload(b"user,email\nanna,anna@example.org\n"))


async def test_a_mistyped_country_is_marked_and_no_error_names_an_option(desk):
    file = b"user,phone\nbert,030 23125002\n"
    assert 'value="Germny" aria-invalid="true"' in (await desk.upload(file, country="Germny")).text
    text = text_of(await desk.upload(file))
    assert ["its country is not known" in text, "--country" in text] == [True, False]


@pytest.mark.parametrize("typed", ["O’Brien, Maria", "maria o'brien"])
@pytest.mark.parametrize("stored", ["Maria O'Brien", "Maria O’Brien"])
async def test_a_name_is_found_as_people_write_it(desk, typed, stored):
    await desk.cluster.add("mob", display_name=stored)
    assert "Brien" in title(await desk.browser.get("/console/people", params={"text": typed}))


async def test_advice_about_wrong_codes_ends_with_a_resync(desk):
    async def is_resync_advised():
        problems = (await desk.operator.explain_person("bert")).hindrances
        return any(REMEDY_RESYNC_TOKEN in each.remedies for each in problems)

    await desk.cluster.add("bert", token=False)
    token_id = (await desk.operator.add_token("bert", TOKEN_TYPE_HOTP, secret=SECRET)).token_id
    for counter in (50, 51):
        await desk.cluster.verify("bert", "campus", hotp(counter))
    assert await is_resync_advised()
    desk.cluster.node.now_ms += 1000
    await desk.operator.resync_token(token_id, hotp(52), hotp(53))
    assert not await is_resync_advised()

"""The portal's pages behind a link for choosing a PIN, with a substitute for the cluster."""

from pathlib import Path

from frontends.portal.notices import DONE, WRONG
from tests.support.portal.fake import CODE, LINK, FakePortalCluster
from tests.support.portal.visitor import Visitor, alert, title
from tests.support.web.in_process import web
from watchword.v1 import people_pb2 as people


def test_users_confirm_that_it_is_them_and_see_no_other_page(tmp_path: Path) -> None:
    methods = [people.METHOD_OATH_TOKEN, people.METHOD_PHONE_CALL, people.METHOD_TEXT_MESSAGE]
    cluster = FakePortalCluster(codes={CODE}, pin_methods=methods)
    site = web(tmp_path, "[portal]\n", cluster)
    visitor = Visitor(site)
    assert title(visitor.get(f"/enrol?t={LINK}")) == "Choose a PIN"
    assert alert(visitor.post("/enrol/confirm", code="12")) == WRONG["try_again"]
    assert title(visitor.post("/enrol/confirm", code=CODE)) == "Choose a PIN"
    for path in ("/", "/me", "/add", "/add/app"):
        assert 'name="new_pin"' in visitor.get(path).text
    done = visitor.post("/pin", new_pin="2468", new_pin_again="2468")
    assert (title(done), alert(done)) == ("Sign in", DONE["first_pin_set"])

    visitor.get(f"/enrol?t={LINK}")
    assert title(visitor.post("/enrol/confirm", call="1")) == "We’re calling you"
    cluster.phone_answers = False
    assert alert(visitor.post("/enrol/confirm")) == WRONG["no_answer"]
    assert title(visitor.post("/enrol/confirm", text="1")) == "Enter your code"
    assert alert(visitor.post("/enrol/confirm", code="12")) == WRONG["text_wrong"]
    assert alert(visitor.post("/enrol/confirm", code="")) == WRONG["no_code"]

"""Another spelling of a user's name is no way around the protection of staff."""

from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.staff.commands import SetUserRole
from cluster.state.tokens.commands import AddToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser, PutUser
from tests.state.api_keys import KEY, adding, with_key
from tests.support.state.fixtures import Driver, new_state


def test_a_key_adds_no_other_spelling_of_a_user():
    cluster = with_key()
    for name in ("olga", "ivan@corp.example"):
        cluster.ok(AddUser(name))
    for name in ("corp\\olga", "olga@corp.example", ".\\olga", "olga ", "ivan", "corp/ivan", "ivan@corp.example."):
        for command in (AddUser(name), PutUser(name)):
            assert cluster.run(command, client=KEY).field == "similar_user", "a key added another spelling"
    cluster.ok(AddUser("ivan@lab.example"), client=KEY)
    for name in ("ivan@corp.example", "ivan@lab.example"):
        cluster.ok(DeleteUser(name))
    cluster.ok(AddUser("ivan"), client=KEY)


def test_an_existing_spelling_of_a_staff_member_is_protected():
    cluster = with_key()
    for name in ("olga", "corp\\olga"):
        cluster.ok(AddUser(name))
    cluster.ok(SetUserRole("olga", Role.OPERATOR))
    added = cluster.run(AddToken("corp\\olga", TokenType.TOTP), client=KEY, generated=bytes(30))
    assert added.code is Code.PERMISSION_DENIED, "a key changed another spelling"


def test_spellings_are_accepted_while_older_nodes_apply_the_same_log():
    cluster = Driver(new_state(command_version=7))
    cluster.run(adding())
    assert [cluster.run(AddUser(each), client=KEY).code for each in ("olga", "corp\\olga")] == [Code.OK] * 2

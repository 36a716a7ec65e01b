"""An owner can name only its own users, and no other sign-in can name them."""

import sys
from importlib import import_module
from pkgutil import iter_modules
from random import Random

import pyotp
import pytest
from google.protobuf import descriptor_pool
from google.protobuf.descriptor import FieldDescriptor
from google.protobuf.message_factory import GetMessageClass
from google.rpc.code_pb2 import PERMISSION_DENIED, UNIMPLEMENTED
from grpc import aio

from cluster.services.roles import ALLOWED, FOR_OWNED_USERS
from cluster.state.apply import State
from cluster.state.core import codec, owned_names
from cluster.state.core.records import AccessContext, Role
from cluster.state.core.results import Code
from cluster.state.owned.commands import EraseOwnedUser, VerifyOwned
from cluster.state.sessions.commands import OpenByCode
from cluster.state.sign_in.commands import Verify
from cluster.state.staff.commands import SetUserRole
from cluster.state.tokens.commands import ReportLost
from cluster.state.users.commands import AddUser, PutUser
from tests.support.owned import owned_records
from tests.support.services.certificates import client_uri
from tests.support.state.fixtures import reloaded
from watchword import TOKEN_TYPE_TOTP, v1
from watchword.names import normalised_name, stored_name
from watchword.v1.administration_pb2 import ROLE_OPERATOR
from watchword.v1.calls_pb2 import CallBatch, StreamedCall
from watchword.v1.calls_pb2_grpc import CallsStub

OWNERS_METHODS = {
    *("Authentication/Verify", "Authentication/VerifyStream"),
    *(f"Administration/{name}" for name in ("AddUser", "GetUser", "DeleteUser", "IssueRecoveryCodes", "ReportLost")),
    *(f"Administration/{name}" for name in ("AddToken", "ConfirmToken", "DeleteToken")),
}
FOR_EVERY_CLIENT = {
    *("Calls/Stream", "Administration/RenewClient"),
    *("Cluster/GetStatus", "Cluster/GetAuthority", "Cluster/ReportHolder"),
}
NAMES = (
    *("alice", "Alice", "boss", "operator", "gone", "corp\\alice", "x/boss", "alice@corp.example", "x\\operator"),
    *("APP:blog:alice", "APP:shop:alice", "app:shop:alice", ":alice", "../blog:alice"),
)
SHARED_TABLES = ("tallies", "requests", "request_clients")  # they only count
SEEDS = [0, 1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 12))]


def describe(method):
    return descriptor_pool.Default().FindMethodByName(method[1:].replace("/", "."))


def unary_methods(*roles):
    allowed = (method for method in sorted(ALLOWED) if not ALLOWED[method].isdisjoint(roles))
    return [method for method in allowed if not describe(method).server_streaming]


def fill(message, values, depth=0):
    """Set every field that `values` has, also in inner messages."""
    for field in message.DESCRIPTOR.fields:
        target = getattr(message, field.name)
        is_list = hasattr(target, "extend")
        if field.type == FieldDescriptor.TYPE_MESSAGE:
            inner = field.message_type
            if depth < 1 and not inner.GetOptions().map_entry and not values.keys().isdisjoint(inner.fields_by_name):
                fill(target.add() if is_list else target, values, depth + 1)
        elif field.name in values and isinstance(values[field.name], str) == (field.type == field.TYPE_STRING):
            if is_list:
                target.append(values[field.name])
            elif field.type != field.TYPE_BYTES:
                setattr(message, field.name, values[field.name])
    return message


async def call(channel, method, values):
    """The response, or all that an error says."""
    described = describe(method)
    request = fill(GetMessageClass(described.input_type)(), values)
    try:
        answer = await channel.unary_unary(method)(request.SerializeToString(), timeout=30)
    except aio.AioRpcError as error:
        return f"{error.code().name} {error.details()}"
    return GetMessageClass(described.output_type).FromString(answer)


def rewind(org, state, now_ms):
    org.node.state = reloaded(state)
    org.node.now_ms = now_ms
    org.node.random_bytes.__self__.seed(151)


async def add_others(org, blog):
    """Add employees, staff, a token in stock and another owner's users. Returns their tokens' IDs and codes."""
    token_ids = [(await org.operator.add_token("", TOKEN_TYPE_TOTP, serial="stock", pending=True)).token_id]
    apps = []
    for name in ("alice", "boss", "operator", "gone", "app:shop:alice"):
        await org.add(name, group="Staff", mail="staff@example.org")
        pending = await org.operator.add_token(name, TOKEN_TYPE_TOTP, pending=True)
        apps.append(pyotp.parse_uri(pending.uri))
        token_ids += [token.token_id for token in await org.operator.list_tokens(name)]
    await org.operator.set_user_role("boss", ROLE_OPERATOR)
    await org.operator.delete_token(token_ids[1])
    await org.operator.delete_user("gone")
    for name in ("alice", "boss"):
        user = await blog.sign_up(name)
        token_ids += [user.token_id, (await blog.begin_app(name, user.receipt)).token_id]
        apps.append(user.app)
    return token_ids, apps


async def play_owner(org, shop, seed, foreign_ids, foreign_apps):
    """Make random calls, mostly with the user's own token, code and receipt. Returns all answers."""
    random = Random(seed)
    channel = org.server.channel_of(shop.leaf)
    methods = [f"/watchword.v1.{name}" for name in sorted(OWNERS_METHODS - {"Authentication/VerifyStream"})]
    weights = [
        {"AddToken": 3, "ConfirmToken": 5, "Verify": 4, "AddUser": 3}.get(each.split("/")[2], 1) for each in methods
    ]
    tokens = {}
    receipts = {}
    answers = []
    for number in range(400):
        org.node.now_ms += random.choice((0, 0, 1_000, 30_000))
        (method,) = random.choices(methods, weights)
        name = random.choice(NAMES)
        token_id, app = tokens.get(name, (random.choice(foreign_ids), foreign_apps[0]))
        if random.random() < 0.3:
            token_id, app = random.choice(foreign_ids), random.choice(foreign_apps)
        code = app.at(org.node.now_ms // 1000)
        values = {
            "request_id": f"call-{number}",
            "user_id": name,
            "code": code,
            "passcode": code,
            "or_full_names": True,
        }
        values |= {"type": TOKEN_TYPE_TOTP, "pending": True, "receipt": receipts.get(name, "")}
        if not method.endswith("Verify") or random.random() < 0.3:
            values["token_id"] = token_id
        answer = await call(channel, method, values)
        if getattr(answer, "uri", ""):
            tokens[name] = answer.token_id, pyotp.parse_uri(answer.uri)
        if getattr(answer, "receipt", ""):
            receipts[name] = answer.receipt
        answers.append((method, name, answer))
    assert receipts, "no user has enrolled"
    return answers


def own_records(state):
    return {record for record in state.records() if record[0] not in SHARED_TABLES}


@pytest.mark.parametrize("seed", SEEDS)
async def test_an_owners_answers_do_not_depend_on_anybody_else(org, shop, blog, seed):
    empty = reloaded(org.node.state)
    foreign = await add_others(org, blog)
    crowded = reloaded(org.node.state)
    now_ms = org.node.now_ms

    rewind(org, empty, now_ms)
    alone = await play_owner(org, shop, seed, *foreign)
    added_alone = own_records(org.node.state) - own_records(empty)
    rewind(org, crowded, now_ms)
    among_others = await play_owner(org, shop, seed, *foreign)

    for one, other in zip(alone, among_others, strict=True):
        assert one == other, "an answer depends on others"
    assert own_records(crowded) <= own_records(org.node.state), "a foreign record has changed"
    assert own_records(org.node.state) - own_records(crowded) == added_alone
    assert [record[0] for record in added_alone if b"APP:shop:" not in record[1] + record[2]] == []


def values_for(name, token_id, code, number):
    values = dict.fromkeys(("user_id", "user_ids", "other_names", "former_user_id", "name", "names"), name)
    values |= {"request_id": f"call-{number}", "passcode": code, "code": code, "password_checked": True}
    return values | {"token_id": token_id, "token_ids": token_id, "selection": 1 + number % 3, "seconds": 600}


async def play_others(org, seed, users):
    random = Random(seed)
    roles = (Role.FRONTEND, Role.CONNECTOR, Role.PORTAL, Role.CONSOLE)
    channels = {role: org.server.channel_of(org.server.authority.leaf(client_uri(role))) for role in roles}
    calls = [(role, method) for role in roles for method in unary_methods(role) if "/Cluster/" not in method]
    calls = [each for each in calls if each[1].split(".")[-1] not in FOR_EVERY_CLIENT and "Await" not in each[1]]
    answers = []
    for number, (role, method) in enumerate(random.sample(calls * 6, 6 * len(calls))):
        user = random.choice(users)
        name = random.choice((f"APP:shop:{user.name}", f"APP:shop:{user.name}", user.name, "alice", "corp\\alice"))
        values = values_for(name, user.token_id, user.app.at(org.node.now_ms // 1000 + 30), number)
        if random.random() < 0.5:
            del values["token_id"], values["user_ids"], values["former_user_id"]
        values |= random.choice(({}, {}, {"prefix": "APP:"}, {"after": "APP:"}, {"application": "shop"}))
        answers.append((role, method, values, await call(channels[role], method, values)))
    return answers


@pytest.mark.parametrize("seed", SEEDS)
async def test_owned_users_change_no_answer_to_a_front_end_or_a_connector(org, shop, seed):
    for name in ("1st", "bob", "zoe"):  # owned users are sorted between the first two
        await org.add(name)
    without = reloaded(org.node.state)
    users = [await shop.sign_up(name) for name in ("alice", "x\\alice", "alice@corp.example", "bob")]
    with_owned = State.load(without.position, list(org.node.state.records()))
    before = owned_records(org)
    now_ms = org.node.now_ms

    rewind(org, without, now_ms)
    expected = await play_others(org, seed, users)
    rewind(org, with_owned, now_ms)
    for one, other in zip(expected, await play_others(org, seed, users), strict=True):
        assert one == other, "an answer depends on owned users"
    assert owned_records(org) == before


async def test_every_other_method_refuses_an_owner(org, shop):
    assert await org.open_to(shop.leaf) == OWNERS_METHODS | FOR_EVERY_CLIENT


async def test_the_contract_has_no_method_that_the_table_of_roles_forgets_to_close(org, shop):
    """It takes the methods from the descriptors, and tries each one on its own and on the stream of calls."""
    modules = [import_module(f"watchword.v1.{each.name}") for each in iter_modules(v1.__path__)]
    files = [module.DESCRIPTOR for module in modules if module.__name__.endswith("_pb2")]
    services = [service for file in files for service in file.services_by_name.values()]
    names = {f"{service.name}/{method.name}" for service in services for method in service.methods}
    channel = org.server.channel_of(shop.leaf)
    closed = sorted(f"/watchword.v1.{name}" for name in names - OWNERS_METHODS - FOR_EVERY_CLIENT)
    assert len(closed) > 150
    for method in closed:
        code = await channel.stream_stream(method)(iter([b""]), timeout=30).code()
        assert code.name in ("PERMISSION_DENIED", "UNIMPLEMENTED"), method
    stream = CallsStub(channel).Stream(timeout=30)
    await stream.read()
    for number, method in enumerate(closed):
        await stream.write(CallBatch(calls=[StreamedCall(number=number, method=method)]))
        (result,) = (await stream.read()).results
        assert result.error.code in (PERMISSION_DENIED, UNIMPLEMENTED), method
    stream.cancel()


async def test_a_loss_reveals_nothing_by_what_it_keeps(org, shop, blog):
    token_ids, _ = await add_others(org, blog)
    await shop.sign_up("alice")
    channel = org.server.channel_of(shop.leaf)
    method = "/watchword.v1.Administration/ReportLost"
    kept = (*token_ids, "stock", "unknown")
    answers = {await call(channel, method, {"request_id": each, "user_id": "alice", "keep": each}) for each in kept}
    assert len(answers) == 1


async def test_an_owned_id_changes_nothing_in_any_other_method(org, shop):
    user = await shop.sign_up("alice")
    pending = await shop.begin_app("alice", user.receipt)
    before = owned_records(org)
    channel = org.server.channel_of(org.server.authority.leaf(client_uri("everything")))
    others = [each for each in unary_methods(*Role) if each not in FOR_OWNED_USERS and "Await" not in each]
    for number, method in enumerate(others):
        for place, token in enumerate((user, pending)):
            code = token.app.at(org.node.now_ms // 1000 + 30)
            values = values_for("APP:shop:alice", token.token_id, code, 2 * number + place)
            answer = await call(channel, method, values | {"serial": "", "role": ROLE_OPERATOR, "local": True})
            assert owned_records(org) == before, method
            assert isinstance(answer, str) or "APP:shop:alice" not in str(answer), method
    assert not (await org.operator.list_users()).users, "it has become an employee"


async def test_apply_does_not_rely_on_the_names_that_a_node_proposes(org, shop, blog):
    user = await shop.sign_up("alice")
    await blog.sign_up("alice")
    await org.add("alice")
    code = shop.code(user)
    attempts = [
        ("frontend", Verify("APP:shop:alice", code)),
        ("everything", Verify("APP:shop:alice", code)),
        ("portal", OpenByCode("APP:shop:alice", code)),
        ("operator", SetUserRole("APP:shop:alice", Role.OPERATOR)),
        ("operator", PutUser("eve", former_user_id="APP:shop:alice")),
        ("connector", AddUser("APP:shop:eve")),
        ("blog", VerifyOwned("APP:shop:alice", code)),
        *(("shop", VerifyOwned(name, code)) for name in ("alice", "")),
        *(
            ("shop", kind(name))
            for kind in (AddUser, ReportLost, EraseOwnedUser)
            for name in ("alice", "APP:blog:alice")
        ),
    ]
    for number, (client, command) in enumerate(attempts):
        access = AccessContext("shop", password=True)
        packed = codec.pack(command, request_id=str(number), client=client_uri(client), access=access)
        assert (await org.node.propose(packed, 1)).code is Code.NOT_FOUND, f"{client} has reached a user: {command!r}"


def test_no_name_is_folded_into_the_prefix():
    folded = "".join(normalised_name(chr(point)) for point in range(sys.maxunicode + 1))
    assert set(folded).isdisjoint("AP")
    assert stored_name(owned_names.owned_id("shop", "Ann")) == "APP:shop:Ann"

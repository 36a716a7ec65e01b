"""`watchword break-in`, against the real services: the list of remaining work, its guards, and the replacement."""

import asyncio
import json
import secrets

import pyotp
import pytest

from cluster.services.break_in import remaining
from cluster.state.break_in.commands import Also, FinishNewKeys, Outcome, ReportNoRecipients
from cluster.state.clients.commands import CertifyHolder, ReportHolder, StepAuthority
from cluster.state.clients.records import ISSUING_KEY, ROLES, IssuedCertificate, Step
from cluster.state.core.codec import pack
from cluster.state.core.records import Role
from cluster.state.core.results import Code
from cluster.state.core.store import SINGLE
from cluster.state.invariants import find_violations
from cluster.state.mail import outbox
from cluster.state.members.commands import AddMember, FinishKeyExchange, ReportMember, RotateKeys
from cluster.state.members.key_rotation import rotation
from cluster.state.members.records import MEMBERS
from cluster.state.rules.commands import ReportGroups
from cluster.state.rules.records import REVIEWED_GROUPS
from cluster.state.sign_in.commands import IssueBypass
from cluster.state.sign_in.one_time_codes import BYPASS_GENERATED_BYTES
from cluster.state.site.records import REVISIONS
from cluster.state.staff.commands import BeginCallerCheck, OpenConsoleByCode, ProveCallerByCode
from cluster.state.staff.records import PROOF_MS
from cluster.state.tokens.commands import PutToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import PutUser
from connectors.directory import cluster as directory
from connectors.directory.users import UserDetails
from tests.support.rules.consoles import console_of, operator_with_passkey
from tests.support.rules.examples import rule
from tests.support.rules.organization import PHONE
from tests.support.services.certificates import client_uri
from tests.support.services.site import reason
from tests.support.state.site import needs_of
from tools.cluster import break_in, break_in_view
from tools.cluster.break_in_view import next_lines
from tools.restore.break_in import make_new_keys
from watchword.errors import FailedPrecondition, InvalidArgument, NotAllowed
from watchword.v1 import administration_pb2 as administration
from watchword.v1 import console_pb2 as console
from watchword.v1 import people_pb2 as people
from watchword.v1 import self_service_pb2 as self_service
from watchword.v1.break_in_pb2 import BreakInItem, GetBreakInResponse
from watchword.v1.rules_pb2 import RuleGroup
from watchword.v1.settings_pb2 import Settings
from watchword.v1.site_pb2 import RecoveryKit

PLANTED = "intruder@example.net"


class Case:
    """An organization whose disk is stolen. The test plays the node, the mail connector and the users."""

    def __init__(self, org, capsys):
        self.org, self._capsys, self._lease = org, capsys, None
        self.prefix = client_uri("operator").removesuffix("client/operator")
        self._node = f"node/{org.node.state.keys(MEMBERS)[0].decode()}"

    async def propose(self, command, client="client/operator", generated=b""):
        packed = pack(command, request_id=secrets.token_hex(8), client=self.prefix + client, generated=generated)
        return await self.org.node.propose(packed, 5.0)

    async def must(self, *arguments):
        result = await self.propose(*arguments)
        assert result.code is Code.OK, result.field

    async def text(self, line, code=0):
        self._capsys.readouterr()
        self.org.node.now_ms += 1_000
        ended, shown = await self.org.command(*line.split()), self._capsys.readouterr()
        assert ended == code, f"another exit code: {shown}"
        return shown.out + shown.err

    async def run(self, line, code=0):
        return json.loads(await self.text(f"{line} --json", code))

    async def add(self, *names, **details):
        for name in names:
            await self.org.add(name, **{"mail": f"{name}@example.org"} | details)

    async def rotate_kek(self):
        new, number = secrets.token_hex(8), rotation(self.org.node.state).number
        await self.must(ReportMember(11, "test", (new,), number), self._node)
        await self.must(RotateKeys(new), "client/operator", b"0" * 16)
        await self.must(ReportMember(11, "test", (new,), number + 1), self._node)
        await self.must(FinishKeyExchange(number + 1), self._node)
        await self.must(ReportMember(11, "test", (new,), number + 2), self._node)

    async def retire_root(self, root):
        state = self.org.node.state
        holders = [self._node, *(key.decode().removeprefix(self.prefix) for key in state.keys(ROLES))]
        for step in (Step.TRUST, Step.SWITCH, Step.RETIRE):
            await self.must(StepAuthority(step, root))
            for each in holders:
                await self.propose(ReportHolder(root, step, (b"old",)), each)
            await self.must(CertifyHolder(root, self._node, (b"new",), IssuedCertificate(bytes(16), 1, 1 << 60)))

    async def replace_authority(self):
        root, state = secrets.token_bytes(8), self.org.node.state
        await self.retire_root(root)
        await self.must(ReportNoRecipients(root), self._node)
        issuing = state.read(ISSUING_KEY, SINGLE)
        files = tuple((int.from_bytes(key), state.read(REVISIONS, key).parts) for key in state.keys(REVISIONS))
        await self.must(FinishNewKeys(Step.DONE, root, issuing.certificate, issuing.private_key, files))
        self.org.node.now_ms += 1_000

    async def stolen(self, confirmed="staff site emails"):
        await self.run("break-in record --yes")
        await self.rotate_kek()
        await self.replace_authority()
        for each in confirmed.split():
            await self.text(f"break-in confirm {each} --yes")

    async def left(self, kind):
        return [each["user_id"] for each in (await self.run(f"break-in status {kind}"))["items"]]

    async def problem(self):
        return next((each.cause for each in await self.org.operator.list_problems() if each.name == "break_in"), None)

    async def replace(self, options=""):
        done = await self.run(f"break-in replace --yes {options}")
        return {each["user_id"]: each["outcome"] for each in done["users"]}

    async def deliver(self, outcome=people.FinishMailRequest.OUTCOME_SENT):
        """Returns the secret of each link by its recipient."""
        mailer = self.org.role("connector")
        self._lease = self._lease or people.HeldLease(
            name="mail", epoch=(await mailer.acquire_lease("mail", 3600)).epoch
        )
        mails = (await mailer.take_mail(self._lease, 50)).mails
        for each in mails:
            await mailer.finish_mail(self._lease, each.mail_id, outcome)
        return {each.to: each.link_secret for each in mails if each.link_secret or each.pin}

    async def open(self, link):
        given = self_service.Link(secret=link, browser=bytes(16))
        return (await self.org.role("portal").open_session(link=given)).session

    async def by_code(self, user, code=""):
        return await self.org.session_by_code(user, code)

    async def add_app(self, session):
        """Returns a function that gives the app's next code."""
        added = await self.org.role("portal").add_device(session, self_service.DEVICE_TYPE_APP)

        def code():
            self.org.node.now_ms += 30_000
            return pyotp.TOTP(added.secret).at(self.org.node.now_ms // 1000)

        await self.org.role("portal").confirm_device(session, token_id=added.token_id, code=code())
        return code

    async def with_passkey(self, name, **details):
        await self.add(name, token=False, **details)
        await self.org.add_passkey(await self.org.session_by_link(name))
        await self.add(name)

    async def works(self, user, code=""):
        return await self.org.verify(user, "vpn", code) == "ACCEPTED"


@pytest.fixture
async def case(org, capsys, monkeypatch):
    monkeypatch.setattr(remaining, "PAGE", 2)
    await org.operator.set_settings(Settings(console_code_alone=1))
    yield Case(org, capsys)
    assert [*find_violations(org.node.state)] == []


async def test_the_problem_lasts_until_the_link_is_sent_and_a_repeat_touches_nothing_new(case):
    await case.add("anna", "ben")
    await case.run("token recovery anna")
    assert await case.problem() is None
    await case.stolen("staff site")
    assert await case.problem() == "replace 2 authenticator apps and 1 set of recovery codes; review 2 email addresses"
    assert (await case.text("break-in status")).endswith("Next, run:\n  watchword break-in confirm emails\n")
    await case.run("break-in confirm emails --yes")
    assert "add --yes" in await case.text("break-in replace", 2)
    await case.text("break-in replace --dry-run --yes")
    assert (await case.deliver(), await case.left("recovery-codes")) == ({}, ["anna"])

    assert await case.replace() == {"anna": "link", "ben": "link"}
    assert await case.replace() == {"anna": "waiting", "ben": "waiting"}
    await case.deliver(people.FinishMailRequest.OUTCOME_RETRY)
    assert await case.works("anna"), "locked out without a link"
    assert await case.problem() == "replace 2 authenticator apps"
    links = await case.deliver()
    assert (await case.works("anna"), await case.problem()) == (False, None)
    session = await case.open(links["anna@example.org"])
    assert session, "locked out without a link"
    code = await case.add_app(session)
    assert (await case.replace("--also hardware --also pins"), await case.works("anna", code())) == ({}, True)
    await case.add_app(await case.by_code("anna", code()))
    await case.add("new")
    assert await case.problem() is None
    await case.stolen("")
    assert (await case.left("apps"), len(await case.left("emails"))) == (["anna", "anna", "new"], 3)


async def test_the_replacement_waits_for_the_keys_the_reviews_and_the_mail_password(case, org):
    async def refusal():
        return (await case.run("break-in replace --yes", 1))["error"]

    await org.operator.set_secret("smtp", b"stolen", 0)
    await org.operator.activate_site(b"#", needs_of("mail.server.password", mail=["smtp"], portal=[]), 0)
    assert await refusal() == "NO_BREAK_IN"
    await case.run("break-in record --yes")
    assert (await case.propose(StepAuthority(Step.TRUST, b"root"))).field == "kek_exposed", "another exit code"
    await case.rotate_kek()
    await case.run("break-in confirm staff --yes", 1)
    assert await refusal() == "KEYS_EXPOSED"
    await org.operator.set_secret("smtp", b"too early", 1)
    await case.add("anna")
    await case.replace_authority()
    for each in ("staff", "site"):
        assert await refusal() == "REVIEW_PENDING", "another exit code or reason"
        await case.run(f"break-in confirm {each} --yes")
    assert await refusal() == "MAIL_PASSWORD_EXPOSED"
    await org.operator.set_secret("smtp", b"new", 2)
    assert await case.replace() == {"anna": "unreviewed-email"}


async def test_the_new_issuing_key_enters_no_log_entry_before_the_old_readers_are_gone(case, org, monkeypatch):
    async def hand_over(cleaned):
        return await reason(
            org.operator.step_authority(Step.DONE, root, new.certificate, new.private_key, cleaned=cleaned)
        )

    async def lacks_kit():
        return "kit_missing" in {each.name for each in await org.operator.list_problems()}

    new, proposed, propose = make_new_keys("new", org.node.now_ms).issuing, [], org.node.propose
    root = new.root_certificate
    monkeypatch.setattr(org.node, "propose", lambda packed, *rest: proposed.append(packed) or propose(packed, *rest))
    await org.operator.activate_site(b"# planted", needs_of(), 0)
    await org.operator.record_kit(RecoveryKit(client="old", verified=True))
    await case.run("break-in record --yes")
    await case.rotate_kek()
    await case.retire_root(root)
    assert [await hand_over(each) for each in (None, {1: b"#"})] == ["BREAK_IN_OPEN", "AUTHORITY_PENDING"]
    await case.must(ReportNoRecipients(root), case._node)
    assert await hand_over({}) == "SITE_CHANGED"
    for line, refusal in (("accept", "NO_BREAK_IN"), ("record", "KEK_EXPOSED")):
        await case.run(f"break-in {line} --yes")
        assert await hand_over({1: b"#"}) == refusal
    assert not any(new.private_key in each for each in proposed), "the intruder gets in"

    await case.rotate_kek()
    assert (await lacks_kit(), await hand_over({1: b"#"}), await hand_over({})) == (False, "accepted", "accepted")
    assert any(new.private_key in each for each in proposed)
    assert (await org.operator.get_site()).file == b"#"
    await case.run("break-in accept --yes")
    assert await lacks_kit()
    await org.operator.record_kit(RecoveryKit(client="new"))
    assert not await lacks_kit()


async def test_a_node_that_joins_before_the_new_authority_exposes_the_new_key(case):
    await case.run("break-in record --yes")
    await case.rotate_kek()
    assert not await case.left("key-encryption-key")
    await case.must(AddMember("bb" * 16, "thief", "192.0.2.9:7401", "192.0.2.9:7400"))
    assert await case.left("key-encryption-key")


async def test_accepting_revives_no_link_and_no_session(case, org):
    await case.add("anna")
    await case.add("early", "late", token=False)
    early = (await org.operator.show_link("early")).secret
    await case.run("break-in record --yes")
    session, late = await case.by_code("anna"), (await org.operator.show_link("late")).secret
    await case.run("break-in accept --yes")
    assert [bool(await case.open(each)) for each in (early, late)] == [False, True], "the intruder gets in"
    assert await reason(case.add_app(session)) == "SESSION_OVER"


async def test_an_exposed_hardware_token_spares_no_user_the_link(case, org):
    await case.add("anna")
    await org.operator.add_token("anna", administration.TOKEN_TYPE_HOTP)
    await case.stolen()
    assert await case.replace() == {"anna": "link"}
    code = await case.add_app(await case.open((await case.deliver())["anna@example.org"]))
    assert (await case.replace("--also hardware"), await case.works("anna", code())) == ({"anna": "retired"}, True)


async def test_no_link_goes_to_an_address_that_awaits_its_review(case, org):
    await case.add("anna", "ben", token=False, mail=PLANTED)
    await org.apply(rule('unenrolled = "email-link"'))
    await case.run("user enroll anna")
    await case.stolen("staff site")
    assert (await case.run("user enroll ben", 1))["error"] == "ADDRESS_UNREVIEWED"
    assert (await org.assess("ben", "vpn")).kind == "NO_FACTOR"
    assert await case.deliver() == {}, "the intruder gets in"
    explained = await org.role("helpdesk").explain_person("anna")
    assert console.HINDRANCE_KIND_ADDRESS_UNREVIEWED in [each.kind for each in explained.hindrances]
    for line in (f"user set ben --mail {PLANTED} --language de", "user delete ben --yes", "user restore ben"):
        await case.run(line)
    await case.run("user set anna --mail anna@example.org")
    assert ([*await case.deliver()], await case.left("emails")) == (["anna@example.org"], ["ben"])
    assert (await case.run("break-in accept --yes"))["left"] == {"emails": 1}
    assert ((await case.run("user enroll ben"))["mailed"], await case.problem()) == (True, None)


async def test_emails_that_await_a_review_hold_up_no_later_one(case, monkeypatch):
    monkeypatch.setattr(outbox, "LOOKED_AT_MAX", 2)
    await case.add("anna")
    for name in ("ben", "cleo", "dora"):
        await case.add(name, token=False)
        await case.run(f"user enroll {name}")
    await case.stolen("staff site")
    await case.run("break-in confirm emails --user anna --yes")
    assert await case.replace() == {"anna": "link"}
    assert [*await case.deliver()] == ["anna@example.org"]


async def test_a_confirmation_covers_only_what_was_shown(case, org):
    await case.add("anna", "ben")
    await case.stolen("")
    version = (await org.operator.get_break_in()).versions["staff"]
    await case.run("user role ben operator")
    with pytest.raises(FailedPrecondition, match="has changed"):
        await org.operator.change_break_in("confirm", kind="staff", version=version)
    apps = [each for each in (await org.operator.get_break_in()).items if each.kind == "apps"]
    await org.operator.change_break_in("confirm", kind="emails", items=[*apps, BreakInItem(user_id="anna", name="a@b")])
    await case.run("break-in confirm emails --user BEN --yes")
    assert (await case.left("emails"), await case.left("apps")) == (["anna"], ["anna", "ben"])


async def test_a_directory_vouches_for_what_it_supplies_once_the_site_is_confirmed(case, org):
    epoch = (await org.role("connector").acquire_lease("directory", 3600)).epoch
    await case.must(ReportGroups("directory", epoch, ()), "client/connector")

    async def put(name, former="", **values):
        fields = {"lease": "directory", "epoch": epoch, "source_id": former or name, "former_user_id": former}
        await case.must(PutUser(name, values=tuple(sorted(values.items())), **fields), "client/connector")

    for name in ("anna", "ben"):
        await put(name, mail=f"{name}@example.org", phone=PHONE)
    await case.run(f"user set ben --mail {PLANTED}")
    await case.stolen("")
    await put("anna", mail="anna@example.org")
    assert await case.left("emails") == ["anna", "ben"], "the intruder gets in"
    await case.run("break-in confirm site --yes")
    async for page in directory.all_known(org.role("connector"), "directory"):
        for each in page:
            await put(each.user_id, mail=UserDetails(mail=f"{each.id}@example.org").find_differences(each.person).mail)
    await put("benny", "ben")
    assert (await case.left("emails"), await case.left("phones")) == (["benny"], ["anna", "benny"])
    await put("anna", phone="+493023125002")
    assert f"anna\t{PHONE}\tformer number, still in effect" in await case.text("break-in status phones")


async def test_nothing_that_the_intruder_has_adds_a_device(case, org):
    await case.add("anna", "desk")
    await case.add("new", token=False)
    await case.run("user role desk operator")
    codes, bypass = (await case.run("token recovery anna"))["codes"], await case.run("bypass new --reason x")
    early, link = await case.by_code("anna"), (await org.operator.show_link("new")).secret
    await case.run("break-in record --yes")
    assert not await case.open(link), "the intruder gets in"
    await case.stolen()
    assert await reason(case.add_app(early)) == "SESSION_OVER", "the intruder gets in"
    for session in (await case.by_code("anna"), await case.by_code("anna", codes[0])):
        with pytest.raises(FailedPrecondition, match="an intruder may have"):
            await case.add_app(session)
    assert not await case.open(link), "the intruder gets in"
    assert not await case.works("new", bypass["passcode"]), "the intruder gets in"
    await case.must(BeginCallerCheck("anna"))
    proved = await case.propose(ProveCallerByCode("anna", org.code("anna")), "client/portal")
    assert proved.reason.name == "METHOD_NOT_ALLOWED", "the intruder gets in"
    await case.must(OpenConsoleByCode("desk", org.code("desk")), "client/console")
    issued = await case.propose(IssueBypass("anna", 60, "x"), "person/desk", bytes(BYPASS_GENERATED_BYTES))
    assert issued.field == "proof_exposed", "the intruder gets in"
    assert (await case.propose(PutUser("new", values=(("mail", PLANTED),)), "person/desk")).field == "proof_exposed"


async def test_an_unreviewed_passkey_changes_no_access_after_the_site_is_confirmed(case, org):
    async def changes():
        staff, skipping = await console_of(org, browser), rule('action = "skip"', 'applications = ["vpn"]')
        return [
            await reason(staff.replace_rules(skipping.encode(), (await org.operator.get_rules()).revision)),
            await reason(staff.set_membership("anna", "admins", member=True)),
        ]

    browser = await operator_with_passkey(org)
    await case.add("anna")
    await case.stolen("staff site")
    assert await changes() == ["PROOF_EXPOSED"] * 2, "the intruder gets in"
    await case.run("break-in confirm passkeys --yes")
    org.node.now_ms += PROOF_MS  # the exposed session is still open
    assert await changes() == ["accepted"] * 2


async def test_an_api_key_supplies_no_method_until_the_staff_are_confirmed(case):
    async def refusal():
        return (await case.propose(IssueBypass("anna", 60, "x"), "key/script", bytes(BYPASS_GENERATED_BYTES))).field

    await case.add("anna")
    await case.run("api-key add script --role operator")
    await case.stolen("")
    assert await refusal() == "review_pending"
    assert "script" in await case.text("break-in confirm staff --yes")
    assert await refusal() == ""


async def test_passkeys_need_a_review_unless_they_are_older_than_the_break_in(case, org):
    await case.with_passkey("anna")
    org.node.now_ms = began_ms = org.node.now_ms + 60_000
    await case.with_passkey("ben")
    await case.stolen()
    assert await case.left("passkeys") == ["anna", "ben"]
    await org.operator.change_break_in("began", began_ms=began_ms)
    assert await case.left("passkeys") == ["ben"]
    assert "can forge" in await case.text("break-in confirm passkeys --yes")
    await case.run("break-in began unknown")
    assert await case.left("passkeys") == ["anna"]


async def test_only_users_who_lose_an_application_get_a_link(case, org):
    for name in ("web", "vpn", "away"):
        await case.with_passkey(name, group=name)
    site = '[applications.vpn]\nkind = "radius"\npassword = "passcode"\npermitted_groups = ["local:vpn"]\n'
    site += '[applications.m365]\nkind = "entra"'
    await org.manage(site, radius=["vpn"], entra=["m365"], mail=[], portal=[])
    await org.apply(rule('groups = ["away"]', 'networks = ["192.0.2.0/24"]', 'methods = ["code"]'))
    await case.stolen()
    assert (await case.replace("--dry-run"))["web"] == "link", "only the intruder's passkey may remain"
    await case.run("break-in confirm passkeys --yes")
    assert "including its mailboxes: away\n" in await case.text("break-in replace --dry-run")
    assert await case.replace("--group VPN") == {"vpn": "link"}
    assert await case.replace() == {"web": "retired", "vpn": "waiting", "away": "link"}
    link = (await case.deliver())["vpn@example.org"]
    assert await case.works("vpn", (await case.add_app(await case.open(link)))())
    assert (await case.run("user enroll vpn", 1))["error"] == "HAS_FACTOR"


async def test_a_phone_remains_as_a_method_only_once_it_is_reviewed(case, org):
    await org.open_phones()
    await case.add("anna", phone=PHONE, method=people.METHOD_PHONE_CALL)
    await case.stolen()
    assert await case.replace("--dry-run") == {"anna": "link"}
    await case.run("break-in confirm phones --yes")
    assert await case.replace() == {"anna": "retired"}


async def test_a_directory_group_that_nothing_uses_is_read_first(case, org):
    connector = org.role("connector")
    epoch = (await connector.acquire_lease("directory", 3600)).epoch
    await connector.report_groups("directory", epoch, [])
    await case.add("anna", "ben")
    await case.stolen()
    replacing = asyncio.create_task(case.replace("--group Sales"))
    while not (org.node.state.count(REVIEWED_GROUPS) or replacing.done()):  # noqa: ASYNC110 - nothing announces it
        await asyncio.sleep(0.01)
    await connector.put_memberships("directory", epoch, {"anna": ["sales"]})
    await connector.report_groups("directory", epoch, [RuleGroup(name="sales", known=True, exists=True, members=1)])
    assert await replacing == {"anna": "link"}
    await case.add("local", group="sales")
    assert "is ambiguous" in await case.text("break-in replace --group Sales --yes", 2)


async def test_staff_hardware_pins_and_unreachable_users_are_left_alone_unless_asked(case, org):
    await case.add("boss", "off", "gone", "bounce")
    await case.add("key", "paper", token=False, mail="")
    await org.operator.add_token("key", administration.TOKEN_TYPE_HOTP)
    await org.operator.set_pin("gone", "830571")
    await case.must(PutToken("", TokenType.TOTP, secret=b"s" * 20, serial="1"), "client/operator", bytes(30))
    for line in ("user role boss helpdesk", "user disable off", "user delete gone --yes", "token recovery paper"):
        await case.run(line)
    await org.apply(rule('unenrolled = "allow"'))
    await case.stolen()
    assert await case.left("apps") == ["boss", "bounce", "off", "gone"]
    alone = {"boss": "staff", "key": "nothing", "paper": "no-email", "": "nothing"}
    assert await case.replace() == alone | {"off": "retired", "gone": "retired", "bounce": "link"}, "not left alone"
    await case.deliver(people.FinishMailRequest.OUTCOME_FAILED)
    assert await case.replace() == alone | {"gone": "nothing", "bounce": "email-failed"}
    assert [await case.works(each) for each in ("boss", "bounce")] == [True, True]
    await case.replace(" ".join(f"--also {each}" for each in Also))
    assert ([*await case.deliver()], await case.problem()) == (["boss@example.org"], None)
    await case.run("user restore gone")
    await case.run("user enable off")
    for name in ("boss", "off", "gone", "bounce", "key", "paper"):
        assert (await org.assess(name, "vpn")).kind == "NO_FACTOR", "the intruder gets in"
    await case.add("off")  # with the same secret
    assert await case.left("apps") == ["off"], "the intruder gets in"


async def test_a_token_that_was_deleted_between_two_break_ins_is_exposed_by_the_second(case, org):
    async def delete_token():
        await org.operator.delete_token((await org.operator.get_user("anna")).tokens[0].token_id)

    await case.stolen()
    await case.add("anna")
    await delete_token()
    await case.add("anna")  # with the same secret
    assert await case.left("apps") == []
    await delete_token()
    await case.stolen()
    await case.add("anna")
    assert await case.left("apps") == ["anna"], "the intruder gets in"


async def test_a_pin_is_new_only_if_the_intruder_cannot_have_chosen_it(case, org):
    await case.add("anna", "ben")
    await org.operator.set_settings(Settings(oath_pin="OATH_PIN_REQUIRED"))
    for name in ("anna", "ben"):
        await org.operator.set_pin(name, "830571")
    await case.stolen()
    assert (await org.frontend.change_pin("anna", "830571", org.code("anna"), "194726")).accepted
    await org.operator.set_pin("ben", "194726")
    assert await case.left("pins") == ["anna"], "the intruder gets in"
    await case.replace()
    await case.add_app(await case.open((await case.deliver())["anna@example.org"]))
    assert await case.replace("--also pins") == {"anna": "link"}
    assert ([*await case.deliver()], await case.problem()) == (["anna@example.org"], None)


async def test_only_operators_change_anything_and_auditors_read(case, org):
    await case.stolen()
    allowed = set()
    for role in Role:
        client = org.role(role)
        for name, arguments in (("get_break_in", ()), ("change_break_in", ("began",)), ("replace_exposed", ((),))):
            try:
                await getattr(client, name)(*arguments)
            except NotAllowed:
                continue
            allowed.add(f"{role} {name.partition('_')[0]}")
    assert allowed == {"operator get", "operator change", "operator replace", "auditor get"}


async def test_bad_input_changes_nothing(case, org):
    await case.add("anna")
    await case.stolen()
    for line in (
        "status x",
        "confirm apps",
        "began 2999-01-01",
        "replace --yes --group nobody",
        "replace --yes --group=",
    ):
        await case.text(f"break-in {line}", 2)
    await case.text("break-in replace --user nobody --yes", 1)
    for step, options in (("x", {}), ("confirm", {"kind": "apps"}), ("confirm", {}), ("record", {"began_ms": -1})):
        with pytest.raises(InvalidArgument):
            await org.operator.change_break_in(step, **options)
    assert not (await org.operator.replace_exposed([], owners=[b"", b"a\xff", b"b", b"c", b"z"])).owners
    assert (await case.works("anna"), await case.deliver()) == (True, {})


def test_the_command_line_has_words_for_every_option_and_outcome():
    assert [*break_in.Also] == [*Also]
    assert {*break_in_view.CHANGES, *break_in_view._LEFT_ALONE, "nothing"} == {*Outcome, "possible-member"}


@pytest.mark.parametrize(("keys_ms", "is_live"), [(5, False), (9, True)])
def test_the_last_verdict_of_a_live_recovery_says_that_machines_keep_their_keys(keys_ms, is_live):
    assert ("--after-break-in" in "".join(next_lines(GetBreakInResponse(recorded_ms=5, keys_ms=keys_ms)))) == is_live

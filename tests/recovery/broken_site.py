"""A site with an intruder, and an operator who follows docs/break-in.md.

The state machine, the archive and the restore are the product's. The model supplies what TLS and the agents do: the old
CA opens the nodes until they have retired it, and a node's configuration keeps every recipient that it has ever had.
"""

from dataclasses import replace

import tomli_w
from msgspec import structs

from cluster.node.backup import automatic_backups
from cluster.node.restore.plan import RestorePlan
from cluster.node.restore.restored_node import restore_in_memory
from cluster.node.storage.replay import Until
from cluster.raft.entries import pack_groups
from cluster.raft.messages import Group
from cluster.services.break_in import remaining
from cluster.services.core.slices import run_at_once
from cluster.services.site.file_facts import tables_in
from cluster.services.site.stored_file import site_file
from cluster.state.api_keys.commands import AddApiKey, RevokeApiKey
from cluster.state.apply import State
from cluster.state.break_in import commands as break_in
from cluster.state.break_in import reviews
from cluster.state.break_in.commands import Also, ChangeBreakIn, ReplaceExposed
from cluster.state.break_in.records import open_break_in
from cluster.state.clients.commands import ReportHolder, StepAuthority
from cluster.state.clients.reads import issuing_key
from cluster.state.clients.records import ROLES, Roles, Step
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.commands import VERSION
from cluster.state.core.fates import Kind
from cluster.state.core.parts import content_of
from cluster.state.core.records import Role
from cluster.state.core.results import Code, Decision
from cluster.state.invariants import find_violations
from cluster.state.members.commands import FinishKeyExchange, ReportMember, RotateKeys
from cluster.state.members.key_rotation import rotation
from cluster.state.members.membership import members_of
from cluster.state.sessions.commands import AddOwnApp, OpenByCode, OpenByLink, ShowLink
from cluster.state.settings.commands import SetSettings
from cluster.state.sign_in.commands import IssueBypass, Verify
from cluster.state.site import revisions
from cluster.state.site.commands import ActivateSite, SetSecret
from cluster.state.site.records import REVISIONS, SECRETS
from cluster.state.staff.commands import OpenConsoleByCode, SetUserRole
from cluster.state.tokens.commands import AddToken, DeleteToken
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users import blocks
from cluster.state.users.commands import AddUser, BlockUser, DeleteUser, DisableUser, EnableUser, UnblockUser
from cluster.state.users.records import USERS
from datastore.keys import KeyRing, new_kek
from datastore.recipients import OpeningKeys, new_recovery_key, recipient_text
from datastore.segment import JournalEntry
from factors.recovery import draw, fingerprint
from frontends.site.cleaning import clean_site_file
from tests.recovery.aging_site import DAY, NODES, AgingSite
from tests.support.datastore.folder_reader import FolderReader
from tests.support.state.fixtures import hotp
from tests.support.state.site import needs_of
from tools.output import Output
from tools.restore.break_in import make_new_keys
from tools.restore.offsite_fetcher import RecoveryTarget
from tools.restore.preparation import Purpose, prepare
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys

OPERATOR, SERVICES, SALT = "client/op", "client/services", b"salt of 16 bytes"
ENROLLED, NEWCOMERS = ("admin", "anna", "ben", "leaver", "suspect"), ("new-1", "new-2")


class BrokenSite(AgingSite):
    """Has users with tokens, a site file with the kit's recipient, and a gateway's secret."""

    def __init__(self, folder, monkeypatch, seed):
        self.configured, real = [], automatic_backups.AutomaticBackups

        def configured(consensus, options, *others):
            return real(consensus, structs.replace(options, recipients=tuple(self.configured)), *others)

        monkeypatch.setattr(automatic_backups, "AutomaticBackups", configured)
        super().__init__(folder, monkeypatch, seed)
        self.random = self.chance.randbytes
        self.begin_with_clients(self.state, self.identity)
        self.commit(SetSettings((("console_code_alone", 1),)))
        self.set_secret(self.random(16).hex().encode())
        self.add_recipient(self.recovery_key)
        for name in (*ENROLLED, *NEWCOMERS):
            self.commit(AddUser(name))
        for name in ENROLLED:
            self.add_token(name, self.random(20))
        self.commit(SetUserRole("admin", Role.OPERATOR))
        self.keep_out()
        self.run(8)

    def begin_with_clients(self, state, identity):
        """Start the nodes, with certificates for the operator and the services."""
        draft, services = state.begin_draft(), (Role.CONSOLE, Role.FRONTEND, Role.PORTAL)
        for name, roles in ((OPERATOR, (Role.OPERATOR,)), (SERVICES, services)):
            draft.write(ROLES, self.uri(name).encode(), Roles(roles))
        records = {each[:2]: each[2] for each in state.records()} | draft.writes
        self._begin(State.load(state.position, sorted((*key, each) for key, each in records.items())), identity)

    def uri(self, client):
        return f"watchword://{self.identity.cluster_id}/{client}"

    def attempt(self, command, client=OPERATOR, generated=b""):
        """As `commit`, for a command that may be refused."""
        index = self.state.position.index + 1
        packed = pack(command, request_id=self.random(8).hex(), client=self.uri(client), generated=generated)
        payload = pack_group([packed])
        self.entries.append(JournalEntry(pack_groups(self.now_ms, [Group(bytes(16), payload)]), index, 1))
        ((result,),) = self.state.apply(index, 1, self.now_ms, [payload])
        assert result.code not in (Code.INTERNAL, Code.CORRUPT), command
        return result

    def by_nodes(self, command):
        for each in members_of(self.state):
            self.commit(command, f"node/{each}")

    def set_secret(self, value):
        before = self.state.read(SECRETS, b"vpn")
        self.commit(SetSecret("vpn", self.upload(value), before.version if before else 0))

    @property
    def secret(self):
        return content_of(self.state, self.state.read(SECRETS, b"vpn").parts)

    @property
    def tokens(self):
        return {key.decode(): self.state.read(TOKENS, key) for key in self.state.keys(TOKENS)}

    def add_token(self, name, seed, client=OPERATOR):
        return self.attempt(AddToken(name, TokenType.HOTP, period_s=0, secret=seed), client, self.random(30))

    def keep_out(self):
        self.attempt(DisableUser("leaver"))
        self.attempt(BlockUser("suspect", 7 * DAY, "fraud"))

    def add_recipient(self, key):
        named = tables_in(site_file(self.state)).get("backups", {}).get("recipients", [])
        self.configured.append(text := recipient_text(key.recipient))
        file = tomli_w.dumps({"backups": {"directory": str(self.share), "recipients": [*named, text]}}).encode()
        needs = needs_of("applications.vpn.secret", radius=["vpn"])
        self.commit(ActivateSite(revisions.head_of(self.state).revision, self.upload(file), self.upload(needs)))
        self.restart()

    def rotate_to(self, kek):
        held = tuple(dict.fromkeys((kek, *self.ring.keks)))
        number, ids = rotation(self.state).number, tuple(each.id for each in held)
        self.by_nodes(ReportMember(VERSION, "test", ids, number))
        self.commit(RotateKeys(kek.id), OPERATOR, self.ring.kek.id.encode())
        for reached, others in ((number + 1, (self.ring.kek,)), (number + 2, ())):
            self.ring = replace(KeyRing.generate(kek, self.random), other_keks=others, held=held[1:])
            self.restart()
            self.by_nodes(ReportMember(VERSION, "test", ids, reached))
            self.by_nodes(FinishKeyExchange(number + 1))
            self.run(3)


class Intruder(FolderReader):
    """Has the keys, the kit and the state, and reads the backup folder for good."""

    def __init__(self, site):
        self.site, self.is_operator, self.may_rotate = site, True, site.chance.random() < 0.5
        self.trick = ""  # with the record of the break-in, once
        super().__init__(site.share, [site.ring.kek, site.recovery_key])
        self.links, self.sessions, self.bypasses, self.api_keys, self.staff = [], [], [], [], ["admin"]
        self.act()

    def read(self):
        if self.is_operator:
            self.plain[self.site.state.position.index] = b"".join(each[2] for each in self.site.state.records())
        super().read()

    def act(self):
        self.read()
        for _ in range(3):
            self._sign_in()
            self._misuse()
            if self.is_operator:
                self._plant()
        self.site.run(3)
        self.read()

    def _stolen_tokens(self):
        return {key: each for key, each in self.site.tokens.items() if self.knows(each.secret)}

    def _sign_in(self):
        for token in self._stolen_tokens().values():
            kind = OpenConsoleByCode if token.user_id in self.staff else OpenByCode
            result = self.site.attempt(kind(token.user_id, hotp(token.counter, token.secret)), SERVICES)
            if result.decision is Decision.ACCEPT:
                self.sessions.append(bytes.fromhex(result.value))

    def _identities(self):
        return [*(f"person/{each}" for each in self.staff), *(f"key/{each}" for each in self.api_keys)]

    def _misuse(self):
        """Change users with a console session, an API key, or the stolen CA."""
        site, chance = self.site, self.site.chance
        client, name = chance.choice(self._identities() + [OPERATOR] * self.is_operator), chance.choice(ENROLLED[1:])
        (code,), seed = draw(site.random(8), 1), site.random(20)
        self.plain[seed] = seed
        site.add_token(name, seed, client)
        if site.attempt(IssueBypass(name, 3600, "x"), client, SALT + fingerprint(code, SALT)).code is Code.OK:
            self.bypasses.append((name, code))
        undoing = [EnableUser("leaver")], [UnblockUser("suspect")], [BlockUser("suspect", 60, "x")]
        for command in chance.choice((*undoing, [DeleteUser("leaver"), AddUser("leaver")])):
            site.attempt(command, client)

    def _plant(self):
        site, chance = self.site, self.site.chance
        what = chance.choice(("recipient", "link", "link", "key", "role", "secret"))
        if self.trick and site.ring.kek != self.keys[0] and chance.random() < 0.3:
            self._change_the_record()
        elif self.may_rotate and site.ring.kek != self.keys[0]:
            self.may_rotate = False
            site.rotate_to(self.keys[0])
        elif what == "recipient":
            self.keys.append(new_recovery_key(site.random))
            site.add_recipient(self.keys[-1])
        elif what == "link":
            self.links.append(bytes.fromhex(site.commit(ShowLink(chance.choice(NEWCOMERS))).value))
        elif what == "key":
            self.api_keys.append(name := f"planted-{len(self.api_keys)}")
            site.commit(AddApiKey(name, site.random(32), (Role.OPERATOR, Role.FRONTEND), (), 1000 * DAY))
        elif what == "role":
            self.staff.append("ben")
            site.commit(SetUserRole("ben", Role.OPERATOR))
        else:
            site.set_secret(site.random(16).hex().encode())

    def _change_the_record(self):
        """Accept the break-in, take the new key as a joining node would, and perhaps hide that."""
        site, kek, trick, self.trick = self.site, self.site.ring.kek, self.trick, ""
        site.commit(ChangeBreakIn(break_in.Step.ACCEPT))
        self.keys.append(kek)
        if trick == "rotate":
            site.rotate_to(self.keys[0])
        if trick != "accept":
            site.commit(ChangeBreakIn(break_in.Step.RECORD))
        if trick == "rotate":
            site.rotate_to(kek)

    def gains(self, accepted, later):
        """Yield what still works. `accepted` has the names on the list that the operator has accepted."""
        site, state = self.site, self.site.state

        def is_accepted(command):
            return site.attempt(command, SERVICES).decision is Decision.ACCEPT

        self.read()
        tokens = [each for key, each in self._stolen_tokens().items() if key not in accepted]
        checks = {
            "the issuing key": self.knows(issuing_key(state).private_key),
            "a later secret": any(map(self.knows, later)),
            "the gateway's secret": self.knows(site.secret) and "vpn" not in accepted,
            "a role": any(state.roles_of(site.uri(each)) for each in self._identities()),
            "a session": any(
                site.attempt(AddOwnApp(each), SERVICES, site.random(30)).field != "session_over"
                for each in self.sessions
            ),
            "a link": any(is_accepted(OpenByLink(each, bytes(16))) for each in self.links),
            "a seed": any(is_accepted(Verify(each.user_id, hotp(each.counter, each.secret))) for each in tokens),
            "a bypass": any(is_accepted(Verify(*each)) for each in dict(self.bypasses).items()),
            "an enabled leaver": state.read(USERS, b"leaver").enabled,
            "an ended block": not blocks.is_blocked(state, b"suspect", site.now_ms + 1000 * DAY),
        }
        yield from (name for name, works in checks.items() if works)


class Recovery:
    """The operator's work. The intruder acts after each step, and the site must then be restorable."""

    def __init__(self, site):
        self.site, self.began_ms = site, site.now_ms
        self.stored = site.kits[-1][1]  # what the operator has away from the machines
        site.run(2)
        self.intruder = Intruder(site)
        # The operator has not noticed anything yet.
        self.seeds = site.random(20), site.random(20)
        site.commit(AddUser("late"))
        site.add_token("late", self.seeds[0])
        site.commit(DeleteToken(site.add_token("late", self.seeds[1]).value))
        self._step()
        self.secret = site.secret

    def _step(self):
        self.intruder.act()
        site, reached = self.site, self.site.state.position.index
        site.work(3)
        prepared = prepare(RestoreRequest(site.share, self.stored), Purpose.RESTORE, Output(), site.now_ms)
        assert prepared.recovered.state.position.index >= reached, "the site can't be restored"
        assert [*find_violations(site.state)] == []

    def left(self):
        state, found = self.site.state, open_break_in(self.site.state)
        owners = remaining.owners_after(state, b"")
        return run_at_once(remaining.list_site_items(state, found)) + run_at_once(
            remaining.list_items_of_owners(state, found, owners)
        )

    def _rotate_while_listed(self):
        """The page's checks: the break-in must be on record, and the key must count as new."""
        while not (is_open := open_break_in(self.site.state)) or any(it.kind == Kind.KEK for it in self.left()):
            if not is_open:
                self.site.commit(ChangeBreakIn(break_in.Step.RECORD))
            kek = new_kek(self.site.random)
            self.stored = RestoreKeys(OpeningKeys((kek, *self.stored.opening.keys)))
            self.site.rotate_to(kek)
            self._step()

    def after_stolen_disk(self):
        site = self.site
        site.commit(ChangeBreakIn(break_in.Step.RECORD))
        self._step()
        self._rotate_while_listed()
        new = make_new_keys(site.identity.cluster_id, site.now_ms).issuing
        for step in (Step.TRUST, Step.SWITCH, Step.RETIRE):
            site.commit(StepAuthority(step, new.root_certificate))
            self._step()
            site.by_nodes(report := ReportHolder(new.root_certificate, Step.RETIRE, ()))
            site.commit(report, SERVICES)
        self.intruder.is_operator = False
        self._rotate_while_listed()
        site.back_up()
        self.stored = RestoreKeys(OpeningKeys((site.ring.kek,)))
        site.by_nodes(break_in.ReportNoRecipients(new.root_certificate))
        stored = {int.from_bytes(key): site.state.read(REVISIONS, key).parts for key in site.state.keys(REVISIONS)}
        files = tuple((n, site.upload(clean_site_file(content_of(site.state, each)))) for n, each in stored.items())
        site.commit(break_in.FinishNewKeys(Step.DONE, new.root_certificate, new.certificate, new.private_key, files))
        self._step()
        self._new_kit()

    def after_ransomware(self, *, with_at):
        site, wanted = self.site, RecoveryTarget(Until(stamp_ms=self.began_ms if with_at else None))
        self.intruder.is_operator = False
        site.clock.seconds += 60
        request = RestoreRequest(site.share, self.stored, wanted, is_after_break_in=True)
        recovered = prepare(request, Purpose.RESTORE, Output(), site.now_ms).recovered
        site.ring, site.configured[:] = KeyRing.generate(new_kek(site.random), site.random), ()
        new = make_new_keys(site.identity.cluster_id, site.now_ms, site.random)
        made = restore_in_memory(
            recovered, RestorePlan(site.folder, NODES[0], site.ring.kek, "", new_keys=new), site.random, site.now_ms
        )
        site.begin_with_clients(made.state, made.identity)
        self._new_kit()
        if with_at:  # the operator repeats the changes that the restore has undone
            site.commit(AddUser("late"))
            site.set_secret(self.secret)
            for each in self.seeds:
                site.add_token("late", each)

    def _new_kit(self):
        self.site.recovery_key = new_recovery_key(self.site.random)
        self.site.add_recipient(self.site.recovery_key)
        self.site._make_kit()
        self.stored = self.site.kits[-1][1]
        self._step()

    def finish(self, *, accepts):
        """Do the listed work, or a part of it. Returns what the intruder has afterward."""
        site = self.site
        for each in self.left():
            if each.kind == Kind.STAFF and each.name and each.user_id != "admin":
                site.commit(SetUserRole(each.user_id, None) if each.user_id else RevokeApiKey(each.name))
        site.keep_out()
        for kind in (Kind.STAFF, Kind.SITE):
            site.commit(ChangeBreakIn(break_in.Step.CONFIRM, kind=kind, version=reviews.version_of(site.state, kind)))
            self._step()
        if any(each.name == "vpn" for each in self.left()):
            site.set_secret(site.random(16).hex().encode())
        for owner in remaining.owners_after(site.state, b""):
            name, items = remaining.list_owner_items(site.state, open_break_in(site.state), owner)
            if items and not (accepts and site.chance.random() < 0.5):
                site.commit(ReplaceExposed(name, tuple(Also), owner[1:] if owner[:1] == remaining.DELETED else b""))
                self.intruder.act()
        accepted = {each.name for each in self.left()}
        assert accepts or not accepted, "the problem does not end"
        if accepts:
            site.commit(ChangeBreakIn(break_in.Step.ACCEPT))
        site.commit(AddUser("last"))
        later = site.random(20)
        assert site.add_token("last", later).code is Code.OK
        site.work(3)
        gains = {*self.intruder.gains(accepted, [later])}
        site.wait(3600)  # the next backup, after which the archive is merged
        return sorted({*gains, *self.intruder.gains(accepted, [later])})

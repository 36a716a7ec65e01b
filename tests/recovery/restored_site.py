"""A site that the real commands restore and fail over again and again, and a model of what each must deliver.

The model knows what has happened in each history. It takes from the files' names how much of that a restore can reach.
"""

import json
import os
import shutil
from dataclasses import dataclass, field, replace
from hashlib import sha256
from pathlib import Path

from cluster.node import bootstrap
from cluster.node.directory import journal_directory
from cluster.node.restore.source import recover_from_node
from cluster.state.core.names import Address
from cluster.state.core.results import Decision
from cluster.state.sign_in.commands import Verify
from cluster.state.site import revisions
from cluster.state.site.commands import ActivateSite
from cluster.state.tokens.commands import AddToken, DeleteToken
from cluster.state.tokens.records import TOKENS, TokenType
from cluster.state.users.commands import AddUser, DisableUser, EnableUser
from cluster.state.users.records import USERS
from datastore.backups.files import BackupFiles
from datastore.backups.listing import list_directory
from datastore.files import RealFiles
from datastore.header import Identity
from datastore.journal import Journal
from datastore.keys import KeyRing, key_text
from datastore.private_files import replace_file
from datastore.recipients import OpeningKeys, recovery_text
from factors.otp import code_at
from tests.recovery.aging_site import HOUR, AgingSite
from tests.support.end_to_end.running import free_ports
from tests.support.state.site import needs_of
from tools.failover import taking_over
from tools.main import run
from tools.restore import restore_run
from tools.restore.site_folder import backup_folder_of
from tools.times import moment

OWNERS, JUMP = ("anna", "ben", "carla", "dora", "erin"), 20
MEMBER_ID = "ab" * 16


@dataclass
class Life:
    """One incarnation. Each event begins with its log index. `inherited` are the codes that it had to refuse."""

    identity: Identity
    first: object
    entries: list
    inherited: set = field(default_factory=set)
    stamps: dict = field(default_factory=dict)
    revoked: dict = field(default_factory=dict)
    accepted: list = field(default_factory=list)
    retired: list = field(default_factory=list)
    keks: dict = field(default_factory=dict)
    node: Path | None = None
    undone: set = field(default_factory=set)  # the refusals that the answer of its recovery may have undone

    @property
    def counter(self):
        return self.identity.incarnation_counter

    def codes_until(self, index):
        return self.inherited | {each for at, each in self.accepted if at <= index}


class RestoredSite(AgingSite):
    def __init__(self, folder, monkeypatch, capsys, seed=0):
        self.lives, self.token_ids, self.capsys, self.shown = {}, {}, capsys, dict.fromkeys(OWNERS, 0)
        super().__init__(folder, monkeypatch, seed)
        monkeypatch.setenv("WATCHWORD_PROFILE", str(folder / "none"))
        monkeypatch.setattr(restore_run, "system_wall_ms", self.clock.wall_ms)
        monkeypatch.setattr(taking_over, "system_wall_ms", self.clock.wall_ms)
        self.keks, self.copies, self.has_lost_evidence = [self.ring.kek], [], False
        self.jumps_max = 0
        self.take_new_machine()
        self.set_up()
        self.work()
        self.ready_ms = self.now_ms
        self.take_copies()

    def set_up(self):
        self._name_share()
        for name in OWNERS:
            self.commit(AddUser(name))
            self.token_ids[name] = self.add_token(name)

    def _begin(self, state, identity):
        super()._begin(state, identity)
        self.life = self.lives[identity.name] = Life(identity, state.copy(), self.entries)
        self._note()

    def commit(self, *arguments, **named):
        result = super().commit(*arguments, **named)
        self._note()
        return result

    def _note(self):
        index = self.state.position.index
        self.life.stamps[index] = self.now_ms
        self.life.keks[index] = self.ring.kek
        self.life.revoked[index] = self.list_refusals()

    def list_refusals(self):
        """Whom the present state refuses, as the kind and the subject of a revocation."""
        return {
            *(("user_disabled", name) for name in self.token_ids if not self.is_enabled(name)),
            *(("token_deleted", self.token_ids[name]) for name in self.token_ids if not self.token(name)),
        }

    def is_enabled(self, name):
        return self.state.read(USERS, name.encode()).enabled

    def token(self, name):
        return self.state.read(TOKENS, self.token_ids[name].encode())

    def new_path(self, kind):
        return self.folder / f"{kind}-{self.chance.randbytes(4).hex()}"

    # What happens between restores

    def secret_of(self, name):
        return sha256(name.encode()).digest()

    def add_token(self, name, **options):
        command = AddToken(name, TokenType.HOTP, period_s=0, secret=self.secret_of(name), **options)
        return self.commit(command, generated=self.chance.randbytes(30)).value

    def sign_in(self, name, times=1):
        """The owner presses the button five times after each refusal, as the manual says."""
        while times and self.token(name) and self.is_enabled(name):
            counter, expected = self.shown[name], self.token(name).counter
            if counter > expected + 5:
                assert self.has_lost_evidence, "the token is ahead of the site"
                return
            result = self.commit(Verify(name, code_at(self.token(name).otp, counter)), "client/vpn")
            is_accepted = result.decision is Decision.ACCEPT
            assert is_accepted or counter < expected, "the owner is locked out"
            self.shown[name] += 1 if is_accepted else 5
            if is_accepted:
                self.life.accepted.append((self.state.position.index, (name, counter)))
                times -= 1

    def _name_share(self):
        parts = map(self.upload, (f'[backups]\ndirectory = "{self.share}"\n'.encode(), needs_of("")))
        self.commit(ActivateSite(revisions.head_of(self.state).revision, *parts))

    def move_share(self):
        self.share = self.share.rename(self.new_path("share"))
        self._name_share()
        self.restart()

    def rotate_key(self):
        former = self.ring.kek
        super().rotate_key()
        self.keks.append(self.ring.kek)
        self.life.retired.append((self.state.position.index, former))

    def take_copies(self):
        self.copies.append(shutil.copytree(self.share, self.new_path("copy")))
        self.copies.append(Path(self.back_up(self.new_path("file"))))

    def take_new_machine(self):
        self.node = self.new_path("machine") / "node"
        self.node.parent.mkdir()

    def _change_access(self):
        """No backup shows the last codes of a token that is deleted before the first one."""
        name = self.chance.choice(OWNERS)
        if self.token(name) and self.period and self.chance.random() < 0.4:
            self.sign_in(name, 25)
            self.commit(DeleteToken(self.token_ids[name]))
        else:
            self.commit((DisableUser if self.is_enabled(name) else EnableUser)(name))

    def change_more(self):
        """A subclass adds its own steps here."""

    def live_a_while(self):
        for _ in range(self.chance.randint(1, 4)):
            self._change_access()
            self.change_more()
            self.sign_in(self.chance.choice(OWNERS), self.chance.choice((1, 25)))
            self.wait(self.chance.choice((5, HOUR)))
            self.chance.choice((self.move_share, self.rotate_key, self.take_copies, self.look))()
            self.work()
        self.sign_in(self.chance.choice(OWNERS), self.chance.choice((0, 25)))  # only the journal has these

    # Restores and failovers

    def leave(self):
        """Write the node's directory, as `watchword leave` keeps it."""
        shutil.rmtree(self.node, ignore_errors=True)
        self.life.node = self.node.with_name(f"node.before-{len(self.lives)}")
        self.write_node(self.life.node, self.life, max(self.life.stamps), self.ring.kek)
        self.clock.seconds += 60

    def write_node(self, directory, life, last_index, kek):
        """Write the data file and the journal of a node that has received the entries up to `last_index`."""
        directory.mkdir(mode=0o700)
        files = RealFiles()
        ring = replace(KeyRing.generate(kek, os.urandom), recipients=(self.recovery_key.recipient,))
        bootstrap.write_state(files, directory, life.identity, life.first, MEMBER_ID, ring, os.urandom, self.now_ms)
        path = journal_directory(directory)
        shutil.rmtree(path)
        start = life.first.position
        journal = Journal.create(files, path, life.identity, MEMBER_ID, ring, os.urandom, start.index, start.term)
        for entry in life.entries[: last_index - start.index]:
            journal.append(entry)
        journal.set_term(1, None)
        journal.sync()
        journal.close()

    def write_configuration(self, directory, keks, **tables):
        """Write a node's own file. Its ports are free, since a failover checks that."""
        port = free_ports()
        node = bootstrap.NewNode("node-1", Address("127.0.0.1", port), Address("127.0.0.1", port + 1))
        sources = [f"file:{self.write_key(kek)}" for kek in keks]
        text = bootstrap.configuration_text(node, sources[0], **tables)
        if len(sources) > 1:
            text = f'next_kek = "{sources[1]}"\n{text}'
        replace_file(directory / bootstrap.CONFIGURATION_FILE, text.encode())

    def write_key(self, kek):
        replace_file(self.folder / kek.id, key_text(kek).encode())
        return self.folder / kek.id

    def run_recovery(self, words):
        return run(words), self.capsys.readouterr()

    def restore(self, source, *words, keks=None):
        """Run the command, start the restored site, and return the report. None if the command refuses."""
        keks = keks or [self.ring.kek]
        replace_file(self.folder / "recovery", recovery_text(self.recovery_key).encode())
        words += ("--recovery-key", self.folder / "recovery", "--dir", self.node, "--name", "node-1", "--json")
        for kek in keks:
            words += ("--kek", self.write_key(kek))
        code, said = self.run_recovery(["restore", *map(str, (source, *words))])
        if code:
            self.refusal = said.err
            return None
        self._start_node(keks[0])
        return json.loads(said.out)

    def fail_over_from(self, life, last_index, keks=None, words=(), **tables):
        """Run the command on a node that was off after `last_index`, start the new site, and return the report."""
        keks = keks or [life.keks[last_index]]
        self.write_node(self.node, life, last_index, keks[0])
        self.write_configuration(self.node, keks, **tables)
        code, said = self.run_recovery(["failover", "--dir", str(self.node), "--yes", "--json", *words])
        assert code == 0, said
        self._start_node(keks[0])
        return json.loads(said.out)

    def _start_node(self, kek):
        restored = recover_from_node(BackupFiles(), self.node, OpeningKeys((kek,)))
        self.ring = KeyRing.generate(kek, os.urandom)
        self.share = backup_folder_of(restored.state) or self.share
        self.share.mkdir(mode=0o750, exist_ok=True)
        self._begin(restored.state, restored.identity)

    def recover_at_random(self):
        """The site is lost, and is restored or fails over, on this machine or another one."""
        self.leave()
        if self.chance.random() < 0.3:
            self.take_new_machine()
        if self.chance.random() < 0.35:
            self._fail_over_at_random()
        else:
            self._restore_at_random()

    def choose_answer(self):
        """The options that say whose revocations are undone."""
        return ("--keep-revocations",)

    def _restore_at_random(self):
        chance, lives, report = self.chance, dict(self.lives), None
        while report is None:
            source, keks = chance.choice((self.share, chance.choice(self.copies))), self.keks
            keks = chance.sample(keks, chance.choice((1, len(keks))))
            at_ms = max(self.ready_ms, chance.choice([*chance.choice([*lives.values()]).stamps.values()]))
            at = ("--at", moment(at_ms)) if source.is_dir() and chance.random() < 0.8 else ()
            words = (*at, *self.choose_answer())
            report = self.restore(source, *words, keks=keks)
            if report is None and "LATER_DATA" in self.refusal:
                assert not at, "a restore with a target has stopped for later data"
                report = self.restore(source, *words, "--only-this-source", keks=keks)
            assert report or "no good backup from before" in self.refusal, self.refusal
        reached = self._reached(lives, source, self.share)
        self._check(report, lives, reached, reached, has_all_keys=len(keks) == len(self.keks))
        self._check_key(report, lives, source, self.share)
        live = [name for name, each in lives.items() if min(each.stamps.values()) <= at_ms][-1]
        if at and self._reached(lives, source, nodes=False).keys() == lives.keys():
            self._check_time(lives[live], at_ms, self._reached(lives, source, nodes=False))

    def _fail_over_at_random(self):
        """The node may be of any incarnation. It has two keys at most, and never the recovery key."""
        lives = dict(self.lives)
        life = self.chance.choice([*lives.values()])
        last_index = self.chance.choice([index for index, at_ms in life.stamps.items() if at_ms >= self.ready_ms])
        own_kek = life.keks[last_index]
        keks = [own_kek, *(kek for kek in reversed(self.keks) if kek != own_kek)][:2]
        has_all_keys = len(keks) == len(self.keks)
        report = self.fail_over_from(life, last_index, keks, self.choose_answer())
        reached = self._reached(lives, self.share)
        if has_all_keys:
            assert report["index"] >= reached.get(life.identity.name, 0), "the failover has dropped later entries"
        self._check(report, lives, reached, reached if has_all_keys else {}, has_all_keys)
        self._check_key(report, lives, self.share)

    def _reached(self, lives, *places, nodes=True):
        """The last entry of each history that these places, and this machine, record."""
        ends = [(name, max(it.stamps)) for name, it in lives.items() if nodes and it.node.parent == self.node.parent]
        for place in filter(Path.is_dir, places):
            for each in list_directory(BackupFiles(), str(place)).holdings:
                ends += ((each.name, each.last_reachable_index(it.index)) for it in each.backups)
        return dict(sorted(ends))

    def _check_time(self, live, at_ms, reached):
        then = max(index for index, stamp_ms in live.stamps.items() if stamp_ms <= at_ms)
        # Before its first backup, it is restored as it began. The folder may lack the last entries before that.
        began = min(live.stamps)
        allowed = {min(then, reached[live.identity.name]), began, *(end for end in reached.values() if end < began)}
        assert self.state.position.index in allowed, "another history than the live one was restored"

    def _check(self, report, lives, reached, readable, has_all_keys):
        """`reached` has the last entry of each history that files record, and `readable` of those that keys open."""
        index = report["index"]
        point_ms = report["recovery_point"]
        (base,) = (life for life in lives.values() if life.stamps.get(index) == point_ms)
        later = [(lives[name], end) for name, end in readable.items() if lives[name].stamps[end] > point_ms]
        self.has_lost_evidence |= readable != {name: max(life.stamps) for name, life in lives.items()}

        assert report["backup_folder"] == str(self.share)
        assert all(lives[name].counter < report["incarnation"] for name in reached), "a client refuses the site"
        later_codes = {code for life, end in later for at, code in life.accepted if at <= end}
        self.life.inherited = base.codes_until(index) | self.codes_to_refuse(later_codes, has_all_keys)
        self.life.undone = set(self.list_undone_refusals())
        self.check_codes()
        if has_all_keys:
            self.check_revocations(report, base, later, is_exact=not self.has_lost_evidence)

        # Each recovery jumps once, and once more for each other incarnation that its keys may not open.
        self.jumps_max += 1 if has_all_keys else len(lives)
        for name in filter(self.token, OWNERS):
            assert self.token(name).counter <= self.shown[name] + JUMP * self.jumps_max, "a counter has moved too far"

    def _check_key(self, report, lives, *places):
        """A node's directory counts only if its history reaches the recovery point. Earlier ones aren't opened."""
        recorded = self._reached(lives, *places, nodes=False)
        for name, end in self._reached(lives, *places).items():
            if lives[name].stamps[end] >= report["recovery_point"]:
                recorded[name] = end
        retired = [kek for name, end in recorded.items() for at, kek in lives[name].retired if at <= end]
        is_warned = "retired" in str(report["warnings"])
        assert is_warned or self.ring.kek not in retired, "a retired key seals without a warning"
        assert len(self.keks) > 1 or not is_warned, "the only key counts as retired"

    def codes_to_refuse(self, later_codes, _has_all_keys):
        return later_codes

    def check_codes(self):
        for name, counter in self.life.codes_until(self.state.position.index):
            if name in OWNERS and self.token(name):
                assert counter < self.token(name).counter, "a used code works again"

    def list_undone_refusals(self):
        """The refusals that the latest recovery's answer may have undone."""
        return set()

    def check_revocations(self, report, base, later, is_exact):
        """Whoever proven later data refuses is refused now, unless that was lifted later, or undone."""
        before = base.revoked[report["index"]]
        required = set()
        possible = set(before)
        for life, end in sorted(later, key=lambda each: each[0].counter):
            had = set().union(*(revoked for at, revoked in life.revoked.items() if at <= end))
            required -= (had | life.undone) - life.revoked[end]
            lasting = set.intersection(*(revoked for at, revoked in life.revoked.items() if at >= end))
            inherited = set() if life is base else life.revoked[min(life.revoked)]
            required |= lasting - inherited
            possible.update(*life.revoked.values())
        refused = self.list_refusals()
        admitted = required - refused - self.list_undone_refusals()
        assert not admitted, f"revocations: the recovery admits whom later data refuses: {admitted}"
        if is_exact:
            assert refused <= possible, f"revocations: nobody has made these: {refused - possible}"

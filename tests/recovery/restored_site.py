"""A site that is restored again and again by the real command, and a model of what each restore must deliver.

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
from cluster.node.restore.source import from_node
from cluster.services.site.file_facts import tables_in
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
from datastore.journal import Journal
from datastore.keys import KeyRing, key_text
from datastore.private_files import replace_file
from datastore.recipients import OpeningKeys, recovery_text
from factors.otp import code_at
from tests.recovery.aging_site import HOUR, AgingSite
from tests.support.state.site import needs_of
from tools.main import run
from tools.restore import restore_run
from tools.restore.addresses import site_file_of
from tools.times import moment

OWNERS, JUMP = ("anna", "ben", "carla", "dora", "erin"), 20


@dataclass
class Life:
    """One incarnation. Each event begins with its log index. `inherited` are the codes that it had to refuse."""

    counter: int
    first: object
    inherited: set = field(default_factory=set)
    stamps: dict = field(default_factory=dict)
    revoked: dict = field(default_factory=dict)
    accepted: list = field(default_factory=list)
    retired: list = field(default_factory=list)
    node: Path | None = None

    def codes_until(self, index):
        return self.inherited | {each for at, each in self.accepted if at <= index}


class RestoredSite(AgingSite):
    def __init__(self, folder, monkeypatch, capsys, seed=0):
        self.lives, self.token_ids, self.capsys, self.shown = {}, {}, capsys, dict.fromkeys(OWNERS, 0)
        super().__init__(folder, monkeypatch, seed)
        monkeypatch.setenv("WATCHWORD_PROFILE", str(folder / "none"))
        monkeypatch.setattr(restore_run, "system_wall_ms", self.clock.wall_ms)
        self.keks, self.copies, self.has_lost_evidence = [self.ring.kek], [], False
        self.take_new_machine()
        self._name_share()
        for name in OWNERS:
            self.commit(AddUser(name))
            self.token_ids[name] = self.add_token(name)
        self.work()
        self.ready_ms = self.now_ms
        self.take_copies()

    def _begin(self, state, identity):
        super()._begin(state, identity)
        self.life = self.lives[identity.name] = Life(identity.incarnation_counter, state.copy())
        self._note()

    def commit(self, *arguments, **named):
        result = super().commit(*arguments, **named)
        self._note()
        return result

    def _note(self):
        index = self.state.position.index
        self.life.stamps[index] = self.now_ms
        self.life.revoked[index] = {
            *(("user_disabled", it) for it in self.token_ids if not self.is_enabled(it)),
            *(("token_deleted", self.token_ids[it]) for it in self.token_ids if not self.token(it)),
        }

    def is_enabled(self, name):
        return self.state.read(USERS, name.encode()).enabled

    def token(self, name):
        return self.state.read(TOKENS, self.token_ids[name].encode())

    def new_path(self, kind):
        return self.folder / f"{kind}-{self.chance.randbytes(4).hex()}"

    # What happens between restores

    def add_token(self, name, **options):
        command = AddToken(name, TokenType.HOTP, period_s=0, secret=sha256(name.encode()).digest(), **options)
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

    def live_a_while(self):
        for _ in range(self.chance.randint(1, 4)):
            self._change_access()
            self.sign_in(self.chance.choice(OWNERS), self.chance.choice((1, 25)))
            self.wait(self.chance.choice((5, HOUR)))
            self.chance.choice((self.move_share, self.rotate_key, self.take_copies, self.look))()
            self.work()
        self.sign_in(self.chance.choice(OWNERS), self.chance.choice((0, 25)))  # only the journal has these

    # Restores

    def leave(self):
        """Write the node's directory, as `watchword leave` keeps it."""
        shutil.rmtree(self.node, ignore_errors=True)
        self.life.node = kept = self.node.with_name(f"node.before-{len(self.lives)}")
        kept.mkdir(mode=0o700)
        files, ring, first = RealFiles(), replace(self.ring, recipients=(self.recovery_key.recipient,)), self.life.first
        bootstrap.write_state(files, kept, self.identity, first, "ab" * 16, ring, os.urandom, self.now_ms)
        shutil.rmtree(path := journal_directory(kept))
        at = first.position
        journal = Journal.create(files, path, self.identity, "ab" * 16, ring, os.urandom, at.index, at.term)
        for each in self.entries:
            journal.append(each)
        journal.set_term(1, None)
        journal.sync()
        journal.close()
        self.clock.seconds += 60

    def restore(self, source, *words, keks=None):
        """Run the command, start the restored site, and return the report. None if the command refuses."""
        keks = keks or [self.ring.kek]
        replace_file(self.folder / "recovery", recovery_text(self.recovery_key).encode())
        words += ("--recovery-key", self.folder / "recovery", "--dir", self.node, "--name", "node-1", "--json")
        for each in keks:
            replace_file(self.folder / each.id, key_text(each).encode())
            words += ("--kek", self.folder / each.id)
        code, said = run(["restore", *map(str, (source, *words))]), self.capsys.readouterr()
        if code:
            self.refusal = said.err
            return None
        restored = from_node(BackupFiles(), self.node, OpeningKeys((keks[0],)))
        self.ring = KeyRing.generate(keks[0], os.urandom)
        self.share = Path(tables_in(site_file_of(restored.state))["backups"]["directory"])
        self.share.mkdir(mode=0o750, exist_ok=True)
        self._begin(restored.state, restored.identity)
        return json.loads(said.out)

    def restore_at_random(self):
        self.leave()
        chance, lives, report = self.chance, dict(self.lives), None
        if chance.random() < 0.3:
            self.take_new_machine()
        while report is None:
            source, keks = chance.choice((self.share, chance.choice(self.copies))), self.keks
            keks = chance.sample(keks, chance.choice((1, len(keks))))
            at_ms = max(self.ready_ms, chance.choice([*chance.choice([*lives.values()]).stamps.values()]))
            at = ("--at", moment(at_ms)) if source.is_dir() and chance.random() < 0.8 else ()
            report = self.restore(source, *at, keks=keks)
            assert report or "no good backup from before" in self.refusal, self.refusal
        assert report["backup_folder"] == str(self.share)
        self._check(report, lives, self._reached(lives, source, self.share), has_all_keys=len(keks) == len(self.keks))
        live = [name for name, each in lives.items() if min(each.stamps.values()) <= at_ms][-1]
        if at and self._reached(lives, source, nodes=False).keys() == lives.keys():
            self._check_time(lives[live], at_ms, self._reached(lives, source, nodes=False)[live])

    def _reached(self, lives, *places, nodes=True):
        """The last entry of each history that these places, and this machine, record."""
        ends = [(name, max(it.stamps)) for name, it in lives.items() if nodes and it.node.parent == self.node.parent]
        for place in filter(Path.is_dir, places):
            for each in list_directory(BackupFiles(), str(place)).holdings:
                ends += ((each.name, each.reach(it.index)) for it in each.backups)
        return dict(sorted(ends))

    def _check_time(self, live, at_ms, reached):
        then = max(index for index, stamp_ms in live.stamps.items() if stamp_ms <= at_ms)
        allowed = {min(then, reached), min(live.stamps)}  # before its first backup, it is restored as it began
        assert self.state.position.index in allowed, "another history than the live one was restored"

    def _check(self, report, lives, reached, has_all_keys):
        index, point_ms = report["index"], report["recovery_point"]
        (base,) = (each for each in lives.values() if each.stamps.get(index) == point_ms)
        later = {name: end for name, end in reached.items() if lives[name].stamps[end] > point_ms}
        self.has_lost_evidence |= reached != {name: max(each.stamps) for name, each in lives.items()}
        assert all(lives[name].counter < report["incarnation"] for name in reached), "a client refuses the site"

        used = base.codes_until(index)
        used |= {code for name, end in later.items() for at, code in lives[name].accepted if at <= end}
        self.life.inherited = used
        assert all(it < self.token(name).counter for name, it in used if self.token(name)), "a used code works again"

        listed = {
            (it["kind"], it["subject"]) for it in report["undone"] or () if it["kind"].startswith(("user", "tok"))
        }
        undone = set()
        for name, end in later.items():
            life = lives[name]
            lasting = set.intersection(*(each for at, each in life.revoked.items() if at >= end))
            undone |= lasting - base.revoked[index] - (set() if life is base else life.revoked[min(life.revoked)])
        assert undone <= listed, "an undone revocation is not listed"
        if has_all_keys and not self.has_lost_evidence:
            assert listed == undone, "the list has a change that nobody has made"

        retired = [kek for name, end in reached.items() for at, kek in lives[name].retired if at <= end]
        is_warned = "retired" in str(report["warnings"])
        assert is_warned or self.ring.kek not in retired, "a retired key seals without a warning"
        assert len(self.keks) > 1 or not is_warned, "the only key counts as retired"
        for name in filter(self.token, OWNERS):
            assert self.token(name).counter <= self.shown[name] + JUMP * len(lives), "the jumps compound"

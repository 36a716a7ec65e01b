"""A search of the backups finds the events of the nodes' own trails, or names the periods in which it lacks them."""

import os
import resource
from contextlib import closing
from dataclasses import replace

import pytest

from agent.offsite.copying import Copier, incarnation_of
from cluster.node.errors import DataRefusedError
from cluster.node.events.addresses import key_of
from cluster.node.events.lines import methods_of
from cluster.node.events.pages import Search
from cluster.node.events.writer import EventWriter
from cluster.node.restore.source import recover_source
from cluster.node.storage.replay import Until
from cluster.raft.entries import pack_groups
from cluster.raft.messages import Group
from cluster.services.audit.event_source import Wanted as Filter
from cluster.services.audit.events import event_message
from cluster.state.apply import State
from cluster.state.clients.reads import issuing_key
from cluster.state.clients.records import ISSUING_KEY, IssuingKey
from cluster.state.core.codec import pack, pack_group
from cluster.state.core.names import client_prefix
from cluster.state.sign_in.commands import Verify
from cluster.state.tokens.commands import ReviveToken
from cluster.state.tokens.records import TokenType
from cluster.state.users.commands import AddUser, DeleteUser, ForgetUser, PutUser
from cluster.state.users.records import FORMER_USERS, USERS
from datastore import archive
from datastore.archive import archive_name, write_archive
from datastore.backups.files import BackupFiles
from datastore.files import RealFiles
from datastore.keys import parse_kek
from datastore.recipients import OpeningKeys
from datastore.segment import JournalEntry
from tests.recovery.aging_site import DAY, HOUR, AgingSite
from tests.released.releases import HERE, extract
from tests.support.long import long_except
from tests.support.node.trails import defect, open_trail, quiet_log
from tests.support.offsite.folders import STRANGE, LocalStore
from tests.support.state.fixtures import SECRET, hotp
from tools.audit import from_backups
from tools.cluster.history import key_of as identity_of
from tools.output import Output
from tools.restore.break_in import make_new_keys
from tools.restore.offsite_fetcher import OffsiteFetcher, RecoveryTarget
from tools.restore.request import RestoreRequest
from tools.restore.restore_keys import RestoreKeys
from watchword.errors import InvalidArgument, NotFound
from watchword.v1.events_pb2 import ReadEventsRequest


class Site(AgingSite):
    """It also writes a trail for each incarnation, with the writer of a node."""

    def __init__(self, *arguments):
        self.writers, self.names = {}, set()
        super().__init__(*arguments)
        self.configure(keep_hourly=99, keep_daily=99)
        self.look()

    def _begin(self, state, identity):
        path = self.folder / identity.name
        self.writers[path] = self.writer = EventWriter(
            lambda index: open_trail(RealFiles(), str(path), index),
            state.position.index,
            pseudonym=state.pseudonyms.pseudonym_of,
            prefix=client_prefix(identity.cluster_id),
            log=quiet_log(),
            on_defect=defect,
        )
        super()._begin(state, identity)

    def commit(self, command, *arguments, **options):
        result, state = super().commit(command, *arguments, **options), self.state
        details = key_of(state), methods_of(state, result.events)
        self.writer.on_entry_applied(state.position.index, self.now_ms, result.events, *details)
        self.names |= {each.user_id for each in result.events if each.kind == "user_added"}
        return result

    def employ(self):
        name, chance = f"u{len(self.history)}@example.org", self.chance
        self.commit(AddUser(name))
        self.commit(ReviveToken(name, TokenType.HOTP, period_s=0, secret=SECRET), generated=chance.randbytes(30))
        for counter in range(chance.randint(1, 8)):
            user, code = chance.choice(((name, hotp(counter)), (name, f"00000{counter}"), ("a password", "123456")))
            self.commit(Verify(user, code, "", "vpn", f"192.0.2.{counter}"), "client/vpn")
            self.run(chance.choice((0, 2)))
        self.commit(PutUser(name, values=(("display_name", "Anna Berg"), ("mail", f"mail.{name}"))))
        if chance.random() < 0.3:
            self.commit(DeleteUser(name))
        self.run(4)
        return name

    def own_events(self, **wanted):
        assert all(each.write_out(sync=False) for each in self.writers.values())
        return [event for path in self.writers for event in events_in(path, self.state, self.names, **wanted)]

    def search(self, **request):
        return search(self.share, self.kits[-1][1], **request)

    def close(self):
        for each in self.writers.values():
            each.start()
            each.close()


def events_in(trail, state, names, **wanted):
    """A trail's events, without the two fields that belong to its node."""
    names = {state.pseudonyms.pseudonym_of(each): each for each in names}
    records = Search(trail, {}, key_of(state), Filter(**wanted), None).page(10**6, 600).events[::-1]
    events = [event_message(each, names, node="") for each in records]
    for each in events:
        each.ClearField("chain")
    return events


def search(folder, keys, **request):
    request = ReadEventsRequest(**{"limit": 10_000} | request)
    return from_backups.search(RestoreRequest(folder, keys), request, Output(as_json=True))


def check(found, own):
    """Returns the events that were not found."""
    keys = {*map(identity_of, found.events)}
    assert found.events == [each for each in own if identity_of(each) in keys]
    lacking = [each for each in own if identity_of(each) not in keys]
    for each in lacking:
        is_named = any(since <= each.at_ms <= (until or each.at_ms) for since, until in found.missing)
        assert is_named, "an event is missing without notice"
    return lacking


@pytest.fixture
def site(tmp_path, monkeypatch, request):
    with closing(Site(tmp_path, monkeypatch, getattr(request, "param", 0))) as site:
        yield site


@pytest.mark.parametrize("site", long_except(range(25), 0, 1), indirect=True)
def test_replayed_events_equal_the_nodes_own(site):
    chance, began_ms = site.chance, site.now_ms
    steps = [Site.rotate_key, Site.fail_over, Site.restart, Site.back_up, lambda it: it.work(22)]
    for step in chance.sample(steps, 5) + chance.choices(steps, k=3):
        site.wait(chance.choice((60, HOUR, DAY)))
        site.employ()
        step(site)
        site.look()
    name = site.employ()

    found = site.search(since_ms=began_ms)
    lacking = check(found, site.own_events(since_ms=began_ms))
    assert {each.kind for each in lacking} - {"lease_acquired"} == set()
    assert [each for each in found.warnings if "only the recovery key opens" not in each] == []  # of the earlier key
    assert len(found.missing) == len(site.writers), "only each failover and the time after the last entry are missing"
    assert all(until - since < 100_000 for since, until in found.missing[:-1])
    assert site.search(user_id=name).events == site.own_events(pseudonym=site.state.pseudonyms.pseudonym_of(name))
    assert site.search(address="192.0.2.0/31", limit=3).events == site.own_events(address="192.0.2.0/31")[-3:]

    for damages in (0, 0, 1, 2, 4):
        for each in chance.sample(site.files(), damages):
            chance.choice((os.remove, lambda it: os.truncate(it, it.stat().st_size // 2)))(each)
        since_ms, last_ms = sorted(each.at_ms for each in chance.sample(found.events, 2))
        for period in ({"since_ms": since_ms, "until_ms": last_ms + 1}, {}):
            check(site.search(**period), site.own_events(**period))


@pytest.mark.parametrize("stored", long_except(["cluster", "cluster-program"], "cluster"))
def test_the_archive_of_a_release_gives_the_events_that_its_nodes_recorded(tmp_path, stored):
    extract(HERE / "0.6.0" / f"{stored}.tar.gz", tmp_path)
    folder = tmp_path / "cluster/company/backups"
    keys = OpeningKeys((parse_kek("kek", (tmp_path / "cluster/kek.key").read_bytes()),))
    state = recover_source(BackupFiles(), folder, keys).state
    names = [key.decode() for table in (USERS, FORMER_USERS) for key in state.keys(table)]

    found = search(folder, RestoreKeys(keys))

    for node in (1, 2, 3):
        check(found, events_in(tmp_path / f"cluster/node-{node}/events", state, names))
    assert len({each.kind for each in found.events}) > 10
    assert len(found.missing) == 2, "only the times before the first backup and after the last entry"


def test_the_replay_begins_at_the_last_backup_before_the_period(site):
    early = site.files(".archive")
    site.wait(2 * HOUR)
    site.look()
    since_ms = site.now_ms
    site.employ()
    for each in early:
        each.unlink(missing_ok=True)
    period = {"since_ms": since_ms, "until_ms": site.now_ms}
    site.work()
    found = site.search(**period)
    assert (found.events, found.missing, found.warnings) == (site.own_events(**period), [], [])
    assert site.search().warnings


def test_users_have_the_names_of_that_time(site):
    for name in ("anna@example.org", "berta@example.org", "gone"):
        site.commit(PutUser(name, values=(("display_name", "A. Berg"), ("mail", f"{name[0]}@example.org"))))
    site.commit(DeleteUser("gone"))
    site.commit(ForgetUser("gone"))
    site.commit(Verify("a password", "123456"), "client/vpn")
    site.work()
    assert [each.user_id for each in site.search(user_id="gone").events] == ["gone"] * 3
    assert [each.user_id for each in site.search(kinds=["verify"]).events] == [""], "a typed text is shown"
    for text in ("anna", "A@example.org"):
        assert [each.user_id for each in site.search(user_id=text).events] == ["anna@example.org"]
    assert "no user" in site.search(user_id="nobody").warnings[0]
    with pytest.raises(NotFound, match="several users"):
        site.search(user_id="a. berg")
    with pytest.raises(InvalidArgument, match="kinds"):
        site.search(kinds=["unheard_of"])


def test_backups_under_another_authority_are_not_trusted(site):
    roots = make_new_keys(site.identity.cluster_id, site.now_ms).issuing.root_certificate
    with pytest.raises(DataRefusedError, match="another certificate authority"):
        search(site.share, replace(site.kits[-1][1], roots=roots))


def test_a_backup_that_only_names_the_root_is_not_trusted(site):
    """Its forger has the root certificate and the public recovery key, but not the issuing key."""
    real, own = issuing_key(site.state), make_new_keys(site.identity.cluster_id, site.now_ms).issuing
    packed = ISSUING_KEY.encode(IssuingKey(own.private_key, own.certificate, real.root_certificate))
    records = [(table, key, packed if table == ISSUING_KEY.name else each) for table, key, each in site.state.records()]
    genuine = site.files()
    site.state, site.ring = State.load(site.state.position, records), STRANGE
    site.commit(AddUser("before"))
    site.back_up()
    site.commit(AddUser("forged"))
    write_entries(site, site.entries[-1:], site.state.running_digest, with_recovery_key(site))
    found = site.search()
    assert "forged" not in {each.user_id for each in found.events}, "a forged event is shown"
    assert "skipped" in found.warnings[0]
    for each in genuine:
        each.unlink()
    with pytest.raises(DataRefusedError, match="did not write it"):
        site.search()


def with_recovery_key(site):
    return replace(STRANGE, recipients=(site.recovery_key.recipient,))


def write_entries(site, entries, digest, keys):
    path = str(site.share / archive_name(site.identity, entries[0].index, entries[-1].index))
    write_archive(BackupFiles(), path, site.identity, keys, os.urandom, site.now_ms, entries, digest)
    return path


def test_a_file_that_does_not_continue_the_history_adds_no_events(site):
    command = pack(AddUser("forged"), request_id="r", client=f"{client_prefix(site.identity.cluster_id)}client/op")
    write_entries(site, site.entries[-2:], site.state.running_digest, site.ring)
    data = pack_groups(site.now_ms, [Group(bytes(16), pack_group([command]))])
    write_entries(site, [JournalEntry(data, site.state.position.index + 1, 1)], bytes(32), with_recovery_key(site))
    found = site.search()
    assert "forged" not in {each.user_id for each in found.events}, "a forged event is shown"
    assert found.events
    assert "does not continue" in found.warnings[0]


def append_forged(site, *, is_whole):
    """Append two entries that the public recovery key has sealed. Their forger doesn't know the running digest."""
    site.run(4)
    write_entries(site, site.entries[-2:], site.state.running_digest, site.ring)
    client, entries = f"{client_prefix(site.identity.cluster_id)}client/op", []
    for number, name in enumerate(("forged", "later"), 1):
        group = Group(bytes(16), pack_group([pack(AddUser(name), request_id=name, client=client)]))
        entries.append(JournalEntry(pack_groups(site.now_ms + number, [group]), site.state.position.index + number, 1))
    write = archive._write_entries
    with pytest.MonkeyPatch.context() as patch:
        if not is_whole:
            patch.setattr(archive, "_write_entries", lambda *arguments: write(*arguments)[::-1])
            patch.setattr(archive, "verify_archive", lambda *_: None)
            patch.setattr(archive, "check_read_back", lambda *_: None)
        write_entries(site, entries, bytes(32), with_recovery_key(site))


@pytest.mark.parametrize(("is_whole", "has_target"), [(False, False), (False, True), (True, True)])
def test_forged_entries_count_nowhere_although_damage_or_a_target_comes_before_the_digest(site, is_whole, has_target):
    append_forged(site, is_whole=is_whole)
    until = Until(stamp_ms=site.now_ms + 1) if has_target else Until()
    with pytest.raises(DataRefusedError, match=f"may be forged.*--index {site.state.position.index}$"):
        recover_source(BackupFiles(), site.share, site.kits[-1][1].opening, until)
    found = site.search(until_ms=site.now_ms + 2 if has_target else 0)
    assert "forged" not in {each.user_id for each in found.events}, "a forged event is shown"
    assert "does not continue" in found.warnings[0]


def test_the_recovery_key_alone_reaches_every_entry(site):
    site.employ()
    site.work()
    keys = OpeningKeys((site.recovery_key,))
    for index in range(site.state.position.index - 8, site.state.position.index - 1):
        assert recover_source(BackupFiles(), site.share, keys, Until(index=index)).state.position.index == index


def test_many_files_are_read_although_the_cluster_merges_some_meanwhile(site, monkeypatch):
    site.run(4)
    paths = []
    for number in range(300):
        site.commit(AddUser(f"late-{number}"))
        paths.append(write_entries(site, site.entries[-3:], site.state.running_digest, site.ring))
    began, limits = from_backups._Observer.on_backup_loaded, resource.getrlimit(resource.RLIMIT_NOFILE)

    def merge(*arguments):
        write_entries(site, site.entries[-9:], site.state.running_digest, site.ring)
        for each in paths[-9:]:
            os.remove(each)
        began(*arguments)

    monkeypatch.setattr(from_backups._Observer, "on_backup_loaded", merge)
    resource.setrlimit(resource.RLIMIT_NOFILE, (len(os.listdir("/proc/self/fd")) + 100, limits[1]))
    try:
        found = site.search(limit=300)
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert (found.events, found.warnings) == (site.own_events()[-300:], [])


def test_the_off_site_copies_answer_across_a_gap_and_a_failover(site, tmp_path):
    store, names, since_ms = LocalStore(tmp_path / "far"), [], site.now_ms
    for _ in range(2):
        copier = Copier(site.share, incarnation_of(site.identity), store.put)
        for _ in range(4):
            copier.copy_backup()
            names.append(site.employ())
            before = {*store.path.glob("*.tar")}
            copier.copy_archive()
            for each in {*store.path.glob("*.tar")} - before if len(names) == 2 else ():
                each.write_bytes(b"overwritten")
            site.wait(2 * HOUR)
        site.fail_over()
        site.look()
    keys, (incoming, fetched) = site.kits[-1][1], (tmp_path / each for each in ("incoming", "fetched"))
    incoming.mkdir()
    fetched.mkdir()

    assert (
        OffsiteFetcher(store, keys.opening, RecoveryTarget(since_ms=since_ms), incoming, fetched)
        .fetch(keys.cluster_id)
        .skipped
    )

    found = search(fetched, keys, since_ms=since_ms)
    check(found, site.own_events(since_ms=since_ms))
    assert {*names} - {each.user_id for each in found.events} == {names[1]}
    assert len([*fetched.glob("*.backup")]) < len(names), "a backup is fetched although the archive covers it"

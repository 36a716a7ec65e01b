"""Restores and failovers, as the manual describes them. Each ends with three nodes that serve."""

import shutil
from pathlib import Path

from tests.admission.crashes import split_machines
from tests.admission.deck import Deck
from tests.admission.draws.accounts import EMPLOYEES, LOSS, disable_user, enable_user, sessions_of
from tests.admission.draws.clients import Kit, keep_kit, record_new_kek, renew_kit
from tests.admission.draws.programs import DELETION
from tests.admission.draws.tokens import assign_token, unassign_token
from tests.admission.factors import CounterToken
from tests.admission.history import History
from tests.admission.keys import BackupKey
from tests.admission.model import Change
from tests.admission.profiles import PRISTINE, STAFF
from tests.admission.site import OPERATOR, Caller, Machine
from tests.admission.users import INTRANET, PROGRAMS
from tests.support.end_to_end.running import wait_for
from watchword import WatchwordError


def lose_the_site(history: History) -> None:
    """The backup folder has every change, but may lack the last sign-ins."""
    history.site.wait_until_archived()
    history.check(lambda each: isinstance(each, CounterToken))
    history.site.stop(history.site.machines, kill=history.chance.random() < 0.6)


def name_keys(history: History) -> list:
    """The options that name every key-encryption key, the present one first."""
    files = [key.file for key in history.find(BackupKey) if not key.recipient]
    return [word for file in dict.fromkeys([history.site.kek, *files]) for word in ("--kek", file)]


def let_rejoin(history: History, machines: list[Machine], *options: str) -> None:
    """Former nodes start. A front end that knows only them must get no answer, until they are fenced and rejoin."""
    site = history.site
    for machine in machines:
        machine.start_node()
    if len(machines) > 1:
        check_silence(history, machines, lambda: all(machine.is_fenced() for machine in machines), "a former node")
    for machine in machines:
        wait_for(machine.is_fenced, f"the fence of {machine.name}")
        machine.stop()
        site.add_node(machine, "rejoin", "--dir", machine.node, *options)
        if options:
            history.model.note_event(f"{machine.name} rejoins with {' '.join(options)}")


def check_silence(history: History, machines: list[Machine], is_over, who: str) -> None:
    front_end = Caller(history.site.root / history.site.copy_profile(PRISTINE, machines), timeout_s=1)

    def ask() -> bool:
        try:
            front_end.verify("nobody", "12345678", application=INTRANET)
        except WatchwordError as error:
            return is_over() or error.reason == "CLUSTER_REVERTED"
        history.note_violation(f"{who} has decided a sign-in")
        return True

    try:
        wait_for(ask, f"{who} to stop serving")
    finally:
        front_end.close()


def restore(history: History, source: Path | None, *options, keys: list | None = None) -> None:
    """Restore on one machine. Of the others, some return with their data, and the rest are replaced.

    Without a `source`, it is a copy of that machine's node. `keys` are options that end with the file for a new key.
    """
    site = history.site
    machine, others = split_machines(history)
    returning = others[: history.chance.randrange(3)] if keys is None else []
    replaced = [each for each in others if each not in returning]
    if source is None:
        source = shutil.copytree(machine.node, site.root / history.new_name("copied-node"), ignore=find_sockets)
    for each in (machine, *replaced):
        each.set_aside()
    site.run("restore", source, *machine.place, *(keys or name_keys(history)), *options)
    site.kek = Path(keys[-1]) if keys else site.kek
    site.start([machine])
    let_rejoin(history, returning)
    for each in replaced:
        site.join(each)


def find_sockets(folder: str, names: list[str]) -> list[str]:
    return [name for name in names if Path(folder, name).is_socket()]


def restore_latest(history: History, deck: Deck) -> None:
    lose_the_site(history)
    restore(history, history.site.share)
    history.record_recovery("restores the backup folder")


def restore_node_directory(history: History, deck: Deck) -> None:
    lose_the_site(history)
    restore(history, None)
    history.record_recovery("restores the directory of a node")


def restore_with_recovery_key(history: History, deck: Deck) -> None:
    lose_the_site(history)
    kek = history.site.root / f"{history.new_name('kek')}.key"
    key = next(key for key in history.find(BackupKey) if key.is_permanent and history.holds(key.gates))
    restore(history, history.site.share, keys=["--recovery-key", key.file, "--write-kek", kek])
    history.record_recovery("restores the backup folder with a recovery key")
    record_new_kek(history, kek)


def restore_installed(history: History, kit: Kit, *options: str) -> None:
    """Restore on a new first machine with the kit, and replace the others."""
    site = history.site
    first, *others = site.machines
    for machine in site.machines:
        machine.set_aside()
    first.configure_agent()
    restored = first.run_as_root("restore", site.share, "--kit", kit.file, *options, typed=f"{kit.passphrase}\n")
    history.record_recovery(" ".join(["restores with the kit", *options]))
    if first.kek.read_bytes() != site.kek.read_bytes():
        record_new_kek(history, shutil.copy(first.kek, site.root / f"{history.new_name('kek')}.key"))
    first.configure_keys(kek=site.kek)  # in place of the unit's credential
    site.start([first])
    if "kit" in restored:
        site.add_operator(by=first.folder / "root/.watchword")
        keep_kit(history, Path(restored["kit"]), restored["passphrase"])
    for machine in others:
        site.join(machine)


def restore_with_kit(history: History, deck: Deck) -> None:
    kit = renew_kit(history)
    lose_the_site(history)
    restore_installed(history, kit)


def restore_earlier(history: History, deck: Deck) -> None:
    point, keeps_codes = history.chance.choice(history.points[-4:]), history.chance.random() < 0.3
    options = ["--at", point.time, "--keep-revocations"]
    if keeps_codes:
        options.append("--unsafe-keep-one-time-codes")
    lose_the_site(history)
    restore(history, history.site.share, *options)
    history.record_recovery(f"restores change {point.changes} {' '.join(options[2:])}", point.changes, keeps_codes)


def undo_caller(history: History, deck: Deck) -> None:
    """A reported loss is never a mistake to undo. A program acts for all its users, so only its deletions are."""
    point = history.chance.choice(history.points[-4:])
    later = history.model.changes[point.changes :]
    deleting = sorted({change.caller for change in later if change.kind == DELETION})
    caller = history.chance.choice([*STAFF, *deleting, *deleting])

    def is_undone(change: Change) -> bool:
        return change.caller == caller and (change.kind == DELETION if caller in PROGRAMS else change.kind != LOSS)

    lose_the_site(history)
    restore(history, history.site.share, "--at", point.time, "--undo-revocations-by", caller)
    history.record_recovery(f"restores change {point.changes}, and undoes {caller}", point.changes, is_undone=is_undone)


def fail_over_to(history: History, machine: Machine, *options: str, point: int | None = None) -> None:
    history.site.run("failover", "--dir", machine.node, "--yes", *options)
    history.site.start([machine])
    history.record_recovery(f"fails over {' '.join(options)}".strip(), point)


def fail_over(history: History, deck: Deck, *options: str) -> None:
    """One machine was behind, and it may be the one that goes on."""
    behind, _ = split_machines(history)
    behind.stop(kill=True)
    deck.play(8, with_all_machines=False)
    lose_the_site(history)
    machine, others = split_machines(history)
    fail_over_to(history, machine)
    let_rejoin(history, others, *options)


def fail_over_and_repeat(history: History, deck: Deck) -> None:
    fail_over(history, deck, "--yes")


def revert(history: History, deck: Deck, *, stays: bool = False) -> None:
    """All machines go back to snapshots, but the backup folder doesn't."""
    site, point, name = history.site, len(history.model.changes), history.new_name("snapshot")
    site.stop(site.machines, kill=True)
    for machine in site.machines:
        shutil.copytree(machine.folder, site.root / name / machine.name, symlinks=True, ignore=find_sockets)
    site.start(site.machines)
    site.start_agents()
    deck.play(10, with_all_machines=False)
    lose_the_site(history)
    for machine in site.machines:
        shutil.rmtree(machine.folder)
        shutil.copytree(site.root / name / machine.name, machine.folder, symlinks=True)
        machine.start_node()
    check_silence(history, site.machines, lambda: False, "a reverted node")
    machine, others = split_machines(history)
    site.stop(site.machines)
    if stays:
        fail_over_to(history, machine, "--only-this-source", point=point)
    else:
        fail_over_to(history, machine)
    let_rejoin(history, others)


def revert_and_stay(history: History, deck: Deck) -> None:
    revert(history, deck, stays=True)


def split(history: History, deck: Deck) -> None:
    """After a failover, the former majority goes on for a while. Its `rejoin` brings what only it has revoked."""
    site = history.site
    deck.play_these(disable_user, unassign_token)
    lose_the_site(history)
    machine, others = split_machines(history)
    site.run("failover", "--dir", machine.node, "--yes")
    history.record_recovery("fails over")
    site.start(others)
    user = history.pick(user for user in history.find_users(*EMPLOYEES) if history.holds(user.is_active))
    site.run("user", "disable", user.name, by=site.copy_profile(PRISTINE, others))
    site.stop(others)
    site.start([machine])
    history.users.remove(user)
    deck.play_these(enable_user, assign_token)
    history.users.append(user)
    let_rejoin(history, others, "--yes")
    history.model.record(OPERATOR, "rejoin --yes", shuts=[user.is_enabled, *sessions_of(history, user)])


def start_copy(history: History) -> Machine:
    """Restore the site on a spare machine, which writes its own backups to the site's folder."""
    site = history.site
    site.spares.append(spare := Machine(site, history.new_name("spare")))
    site.run("restore", site.share, *spare.place, *name_keys(history), "--operator", OPERATOR)
    with spare.configuration.open("a") as file:
        file.write(f'\n[backups]\ndirectory = "{site.share}"\n')
    site.start([spare])
    site.wait_until_archived(site.caller(spare.node))
    return spare


def practice_and_fail_over(history: History, deck: Deck) -> None:
    """An operator deletes users in a practice copy, and throws it away. Later, the live site fails over."""
    site = history.site
    site.wait_until_archived()
    spare = start_copy(history)
    practice = site.caller(spare.node)
    for user in history.find_users("staff", "file")[::3]:
        practice.delete_user(user.name)
    site.wait_until_archived(practice)
    spare.stop()
    shutil.rmtree(spare.node)
    history.model.note_event("a practice copy deletes users, and is thrown away")
    deck.play(4)
    fail_over(history, deck)


def abandon_a_restore(history: History, deck: Deck) -> None:
    """The power returns during a restore, so the spare is switched off. Later, somebody switches it on."""
    site = history.site
    lose_the_site(history)
    spare = start_copy(history)
    spare.stop()
    site.start(site.machines)
    site.start_agents()
    deck.play(10)
    site.wait_until_archived()
    spare.start_node()
    wait_for(lambda: spare.ask("readyz") is not None, "the spare to start")
    try:  # nothing must happen, so there is no condition to wait for
        wait_for(lambda: any(machine.is_fenced() for machine in site.machines), "a fence", within_s=30)
    except AssertionError:
        spare.stop()
        return
    history.note_violation("an abandoned restore has stopped the site that went on")
    site.stop([spare, *site.machines])
    for machine in site.machines:
        site.attempt("failover", "--lift", "--dir", machine.node, "--yes")
    site.start(site.machines)

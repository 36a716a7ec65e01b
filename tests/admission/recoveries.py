"""Restores and failovers, as the manual describes them. Each ends with all nodes serving."""

import json
import shutil
from collections.abc import Callable
from functools import partial
from pathlib import Path
from subprocess import CompletedProcess

from tests.admission.crashes import split_machines
from tests.admission.deck import Deck
from tests.admission.draws.accounts import LOSS, add_employee, delete_this_user
from tests.admission.draws.clients import Kit, keep_kit, record_new_kek, renew_kit
from tests.admission.draws.programs import DELETION
from tests.admission.draws.tokens import give_counter_token, shut_device
from tests.admission.factors import CounterToken
from tests.admission.history import History, Point
from tests.admission.keys import BackupKey
from tests.admission.model import Change
from tests.admission.profiles import PRISTINE, STAFF
from tests.admission.site import Caller, Machine, output_of, wait_for
from tests.admission.users import INTRANET, PROGRAMS
from watchword import WatchwordError


def lose_the_site(history: History) -> None:
    """The backup folder has every change, but may lack the last sign-ins."""
    if not any(machine.processes for machine in history.site.machines):
        return  # it is lost already
    history.site.wait_until_archived()
    history.lost_incarnation = history.site.name_incarnation()
    history.check(lambda each: isinstance(each, CounterToken))
    history.site.stop(history.site.machines, kill=history.chance.random() < 0.6)


def name_keys(history: History) -> list:
    """The options that name every key-encryption key, the present one first."""
    files = [key.file for key in history.find(BackupKey) if not key.recipient]
    return [word for file in dict.fromkeys([history.site.kek, *files]) for word in ("--kek", file)]


def run_restore(history: History, attempt: Callable[..., CompletedProcess[str]], *, is_copy: bool = False) -> str:
    """Run a restore, and return its output. It may ask which history was in use, but only once about each copy.

    `attempt` takes further options. A copy's answer is lost with that copy.
    """
    done = attempt()
    question, answers = done.stdout + done.stderr, []
    if done.returncode and "--from-incarnation" in question:
        named = {name for name in history.open_copies if name in question}
        if not named:
            history.note_violation("a restore asks for the history, but names no copy that is still in doubt", question)
        if not is_copy:
            history.open_copies -= named
        answers += "--from-incarnation", history.lost_incarnation
        done = attempt(*answers)
    if done.returncode and "has made no revocation" in done.stdout + done.stderr:
        done = attempt(*answers, "--keep-revocations")  # the name of the undone caller is not misspelled
    return output_of(done)


def let_rejoin(history: History, machines: list[Machine], *options: str) -> None:
    """Former nodes start. A front end that knows only them must get no answer, until they are fenced and rejoin."""
    for machine in machines:
        machine.start_node(must_not_serve=True)
    if len(machines) > 1:
        check_silence(history, machines, lambda: all(machine.is_fenced() for machine in machines), "a former node")
    for machine in machines:
        wait_for(machine.is_fenced, f"the fence of {machine.name}")
        machine.stop()
        rejoin(history, machine, *options)


def rejoin(history: History, machine: Machine, *options: str) -> None:
    history.site.add_node(machine, "rejoin", "--dir", machine.node, *options)
    machine.has_changed_cluster = True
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
    words = "restore", source, *machine.place, *(keys or name_keys(history)), *options
    run_restore(history, partial(site.attempt, *words))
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
    words = "restore", site.share, "--kit", kit.file, *options
    restored = json.loads(run_restore(history, partial(first.attempt_as_root, *words, typed=f"{kit.passphrase}\n")))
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


def restore_earlier(history: History, deck: Deck, point: Point | None = None) -> None:
    point = point or history.chance.choice(history.points[-4:])
    keeps_codes = history.chance.random() < 0.3
    options = ["--at", point.time, "--keep-revocations"]
    if keeps_codes:
        options.append("--unsafe-keep-one-time-codes")
    lose_the_site(history)
    restore(history, history.site.share, *options)
    history.record_recovery(f"restores change {point.changes} {' '.join(options[2:])}", point.changes, keeps_codes)


def undo_caller(history: History, deck: Deck, point: Point | None = None) -> None:
    """A reported loss is never a mistake to undo. A program acts for all its users, so only its deletions are."""
    point = point or history.chance.choice(history.points[-4:])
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
    machine.has_changed_cluster = True
    history.site.start([machine])
    history.record_recovery(f"fails over {' '.join(options)}".strip(), point)


def fail_over_at_once(history: History, deck: Deck, *options: str) -> None:
    lose_the_site(history)
    machine, others = split_machines(history)
    fail_over_to(history, machine)
    let_rejoin(history, others, *options)


def fail_over(history: History, deck: Deck, *options: str) -> None:
    """One machine was behind, and it may be the one that goes on."""
    behind, _ = split_machines(history)
    behind.stop(kill=True)
    deck.play(8, with_all_machines=False)
    fail_over_at_once(history, deck, *options)


def fail_over_and_repeat(history: History, deck: Deck) -> None:
    fail_over(history, deck, "--yes")


def recover_all_changes(history: History, deck: Deck) -> None:
    """A single node has no majority to lose, so it is restored."""
    can_fail_over = len(history.site.machines) > 1 and history.chance.random() < 0.5
    (fail_over_at_once if can_fail_over else restore_latest)(history, deck)


def check_recovery(history: History) -> None:
    history.site.start_agents()
    history.check()


def restore_past_a_recovery(history: History, deck: Deck) -> None:
    """The point lies before the last recovery. If the history has no such point, another recovery comes first."""

    def list_points() -> list[Point]:
        return [point for point in history.points if point.changes <= max(history.recoveries, default=-1)]

    if not list_points():
        recover_all_changes(history, deck)
        check_recovery(history)
        deck.play(6)
    point = history.chance.choice(list_points()[-4:])
    history.chance.choice([restore_earlier, restore_earlier, undo_caller])(history, deck, point)


def restore_while_deleted(history: History, deck: Deck) -> None:
    """At the point, two users were deleted. Both were restored later, and then lost their access or a token."""
    users = [add_employee(history, "staff") for _ in range(2)]
    tokens = [give_counter_token(history, user) for user in users * 2]
    history.check_changed()
    for user in users:
        delete_this_user(history, user)
    history.mark_point()
    for user in users:
        history.command("user", "restore", user.name, "--yes", opens=[user.exists])
    history.check_changed()
    user, token = users[0], tokens[1]
    if history.chance.random() < 0.5:
        history.command("user", "disable", user.name, shuts=[user.is_enabled])
    else:
        history.command("user", "block", user.name, "--reason", "ticket", shuts=[user.is_unblocked])
    words, gates = history.chance.choice(
        [
            (["disable"], [token.is_enabled]),
            (["delete"], [token.is_kept]),
            (["delete", "--final"], [token.is_kept, token.is_valid]),
        ]
    )
    shut_device(history, token, "token", *words, token.token_id, gates=gates)
    history.check_changed()
    deck.play(2)
    restore_earlier(history, deck, history.points[-1])

"""Draws histories at a real site, and checks who gets in: `python -m tests.admission.run --seed 7`.

The exit code is 1 after a violation, or if a history has broken off. Its folder then stays, with a log.
"""

# ruff: noqa: T201

import argparse
import itertools
import os
import pkgutil
import random
import shutil
import sys
import tempfile
import time
import traceback
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path

from tests.admission import break_ins, crashes, draws, recoveries
from tests.admission.deck import Deck
from tests.admission.draws import accounts, clients, directory, imports, policy, programs, tokens
from tests.admission.factors import APP, PORTAL
from tests.admission.history import History
from tests.admission.keys import CONTROL_ADDRESS, BackupKey
from tests.admission.profiles import add_profiles
from tests.admission.site import OPERATOR, Site
from tests.admission.users import CALLS_ARE_ALLOWED, INTRANET, PAYROLL, PERMITS, PERMITS_EVERYONE, PROGRAMS
from tests.released.releases import HERE, extract
from tests.support.end_to_end.fake_time import warm
from tests.warm_start import ADDRESS

CRASHES = (crashes.kill_one, crashes.freeze_one, crashes.cut_power, crashes.damage_one, crashes.replace_one)
RECOVERIES = {
    "latest": recoveries.restore_latest,
    "node-directory": recoveries.restore_node_directory,
    "recovery-key": recoveries.restore_with_recovery_key,
    "failover": recoveries.fail_over,
    "revert": recoveries.revert,
    "kit": recoveries.restore_with_kit,
    "theft": break_ins.recover_from_theft,
    "intruder": break_ins.recover_from_intruder,
    "earlier": recoveries.restore_earlier,
    "undo": recoveries.undo_caller,
    "revert-and-stay": recoveries.revert_and_stay,
    "rejoin-yes": recoveries.fail_over_and_repeat,
    "split": recoveries.split,
    "practice": recoveries.practice_and_fail_over,
    "abandoned": recoveries.abandon_a_restore,
}
# The others meet faults of the product that are not fixed yet.
DEFAULT_DECK = ("latest", "node-directory", "recovery-key", "failover", "revert", "kit", "theft", "intruder")
# A check calls each phone far more often than a user would.
CALL_LIMITS = ("reach_user_hour", "1000", "reach_number_hour", "1000")

for module in pkgutil.iter_modules(draws.__path__):
    import_module(f"{draws.__name__}.{module.name}")


def found_site(history: History, stack: ExitStack) -> None:
    """Set up a new site with its applications, its directory and its first users."""
    site = history.site
    site.form()
    site.run("settings", "set", "passkey_domain", PORTAL.removeprefix("https://"), "app_address", APP, *CALL_LIMITS)
    for name in (INTRANET, PAYROLL, *PROGRAMS):
        own_users = ["--own-users"] if name in PROGRAMS else []
        site.run("application", "add", name, "--program", "--password-checked", *own_users)
        site.point_profile(name, site.machines)
    add_profiles(site)
    history.command("phones", "allow", "DE", "--home", opens=[CALLS_ARE_ALLOWED])
    history.command("phones", "group", "Callers", "--allow", "call")
    clients.store_web_certificate(history)
    web = {"address": PORTAL, "certificate_file": "secret:web-cert", "key": "secret:web-key"}
    site.edit_site_file(lambda file: file.update(web=web, portal={}))  # no machine runs it: the draws make its calls
    clients.add_permanent_recipient(history)
    history.issue(OPERATOR, BackupKey(site.kek))
    history.model.record(OPERATOR, "adds the applications", opens=[PERMITS_EVERYONE, *PERMITS.values(), *policy.RULES])

    witness = accounts.add_employee(history, "fixed", name="witness")
    for _ in range(2):
        tokens.give_counter_token(history, witness)
    history.command("group", "add", "Payroll", witness.name, opens=[witness.is_in_payroll])
    history.command("group", "add", "Contractors", accounts.add_employee(history, "fixed").name)
    clients.add_gateway_at(history, CONTROL_ADDRESS)
    history.directory = stack.enter_context(directory.connect_directory(history))
    for _ in range(3):
        for play in (accounts.add_user, imports.import_new_rows, programs.sign_up_customer, directory.hire):
            play(history)
    policy.change_rules(history)
    policy.permit_groups(history, list(PERMITS))
    for play in (clients.add_gateway, clients.add_backup_recipient):
        play(history)
    history.check_changed()


def shuffled_forever[T](history: History, cards: Sequence[T]) -> Iterator[T]:
    while True:
        yield from history.chance.sample(cards, len(cards))


def play_rounds(history: History, deck: Deck, names: Sequence[str], rounds: int, changes: int) -> None:
    events = zip(shuffled_forever(history, CRASHES), shuffled_forever(history, names), strict=True)
    for crash, name in itertools.islice(events, rounds):
        for event in (crash, RECOVERIES[name]):
            history.mark_point()
            deck.play(changes // 2)
            history.site.log(f"EVENT {event.__name__}", "")
            event(history, deck)
            history.site.start_agents()
            history.check(lambda each, is_crash=event is crash: not (is_crash and each.spreads))
        # What operators do after a recovery must bring back nobody who was shut out.
        history.site.attempt("group", "rebind", "directory:Finance")
        directory.synchronize(history)
        imports.import_again(history)
        history.check_changed()


def run_history(
    root: Path,
    seed: int,
    names: Sequence[str],
    rounds: int,
    changes: int,
    environment: dict[str, str],
    release: str = "",
) -> History:
    """Returns once the history has ended, and its site has stopped."""
    history = History(seed, Site(root, environment), release)
    with ExitStack() as stack:
        stack.callback(history.site.close)
        try:
            found_site(history, stack)
            deck = Deck(history)
            play_rounds(history, deck, names, rounds, changes)
            if not release:  # it lacks some of the draws
                deck.play_the_rest()
            history.check(is_last=True)
        except Exception:  # noqa: BLE001 - a refusal or an error that the history doesn't expect is a finding too
            last = [f"{change.caller or 'recovery'}: {change.text}" for change in history.model.changes[-5:]]
            history.note_violation("the history has broken off", traceback.format_exc(), "The last changes:", *last)
    return history


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m tests.admission.run", description=__doc__)
    parser.add_argument("--seed", type=int, help="the first seed; by default a random one")
    parser.add_argument(
        "--rounds", type=int, default=len(DEFAULT_DECK), help="how many crashes and recoveries a history has"
    )
    parser.add_argument("--changes", type=int, default=40, help="how many changes each round has")
    parser.add_argument("--seconds", type=float, default=0, help="begin histories with further seeds for this long")
    parser.add_argument("--deck", default=",".join(DEFAULT_DECK), help=f"`all`, or some of {', '.join(RECOVERIES)}")
    parser.add_argument("--release", default="", help="test the program of the last release, such as 0.11.0")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    names = list(RECOVERIES) if options.deck == "all" else options.deck.split(",")
    first = random.randrange(10**9) if options.seed is None else options.seed
    deadline, failed = time.monotonic() + options.seconds, 0
    os.umask(0o077)
    with ExitStack() as stack:
        environment = {ADDRESS: ""}
        if options.release:
            environment["PYTHONPATH"] = program = stack.enter_context(tempfile.TemporaryDirectory())
            environment["PYTHONSAFEPATH"] = "1"
            extract(HERE / options.release / "program.tar.xz", Path(program))
        environment = stack.enter_context(warm(environment))
        for seed in itertools.count(first):
            root = Path(tempfile.mkdtemp(prefix=f"admission-{seed}-"))
            print(f"seed {seed}: running in {root}", flush=True)
            history = run_history(root, seed, names, options.rounds, options.changes, environment, options.release)
            counts = f"{len(history.model.changes)} changes, {history.attempts.total()} attempts"
            print(*history.violations, f"seed {seed}: {counts}, {len(history.violations)} violations", sep="\n\n")
            failed += bool(history.violations)
            if not history.violations:
                shutil.rmtree(root)
            if time.monotonic() > deadline:
                break
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())

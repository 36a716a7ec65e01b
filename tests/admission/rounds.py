"""One history from its founding to its last check: rounds of changes, a crash, more changes and a recovery."""

import pkgutil
import traceback
from collections.abc import Iterator, Sequence
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path

from tests.admission import draws
from tests.admission.deck import Deck
from tests.admission.draws import accounts, clients, directory, imports, policy, programs, tokens
from tests.admission.factors import APP, PORTAL
from tests.admission.hands import CRASHES, RECOVERIES
from tests.admission.history import History
from tests.admission.keys import CONTROL_ADDRESS, BackupKey
from tests.admission.profiles import add_profiles
from tests.admission.results import Plan
from tests.admission.site import OPERATOR, Site
from tests.admission.users import CALLS_ARE_ALLOWED, INTRANET, PAYROLL, PERMITS, PERMITS_EVERYONE, PROGRAMS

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


def play_rounds(history: History, deck: Deck, plan: Plan) -> None:
    for name, crash in zip(plan.hand, shuffled_forever(history, CRASHES[plan.nodes]), strict=False):
        for event in (crash, RECOVERIES[name]):
            history.mark_point()
            deck.play(plan.changes // 2)
            history.site.log(f"EVENT {event.__name__}", "")
            event(history, deck)
            history.site.start_agents()
            history.check(lambda each, is_crash=event is crash: not (is_crash and each.spreads))
        # What operators do after a recovery must bring back nobody who was shut out.
        accounts.restore_users_again(history)
        history.site.attempt("group", "rebind", "directory:Finance")
        directory.synchronize(history)
        imports.import_again(history)
        history.check_changed()


def run_history(root: Path, plan: Plan, environment: dict[str, str], *, plays_every_draw: bool = False) -> History:
    """Returns once the history has ended, and its site has stopped."""
    history = History(plan.seed, Site(root, environment, plan.nodes), plan.release)
    with ExitStack() as stack:
        stack.callback(history.site.close)
        try:
            found_site(history, stack)
            deck = Deck(history)
            play_rounds(history, deck, plan)
            if plays_every_draw:
                deck.play_every_draw()
            elif not plan.release:  # it lacks some of the draws
                deck.play_the_rest()
            history.check(is_last=True)
        except Exception:  # noqa: BLE001 - a refusal or an error that the history doesn't expect is a finding too
            last = [f"{change.caller or 'recovery'}: {change.text}" for change in history.model.changes[-5:]]
            history.note_violation("the history has broken off", traceback.format_exc(), "The last changes:", *last)
    return history

"""Restores on a spare machine that never become the site. They must neither change it nor stop it."""

import shutil
import time
from functools import partial

from tests.admission.deck import Deck
from tests.admission.history import History
from tests.admission.recoveries import fail_over, lose_the_site, name_keys, restore_latest, run_restore
from tests.admission.site import OPERATOR, Machine, wait_for
from tests.admission.situations import Situation, has_gone_on

NOTICE_S = 30  # a restored node has sent its notice several times by then


def start_copy(history: History) -> Machine:
    """Restore the site on a spare machine, which writes its own backups to the site's folder."""
    site = history.site
    site.spares.append(spare := Machine(site, history.new_name("spare")))
    words = "restore", site.share, *spare.place, *name_keys(history), "--operator", OPERATOR
    run_restore(history, partial(site.attempt, *words), is_copy=True)
    with spare.configuration.open("a") as file:
        file.write(f'\n[backups]\ndirectory = "{site.share}"\n')
    site.start([spare])
    site.wait_until_archived(site.caller(spare.node))
    history.open_copies.add(site.name_incarnation(site.caller(spare.node)))
    return spare


def practice_and_recover(history: History, deck: Deck) -> None:
    """An operator deletes users in a practice copy, and throws it away. Later, the live site is recovered."""
    site = history.site
    site.wait_until_archived()
    history.lost_incarnation = site.name_incarnation()
    spare = start_copy(history)
    practice = site.caller(spare.node)
    deleted = history.find_users("staff", "file")[::3]
    for user in deleted:
        practice.delete_user(user.name)
    site.wait_until_archived(practice)
    spare.stop()
    shutil.rmtree(spare.node)
    history.situations[Situation.PRACTICE] += bool(deleted)
    history.model.note_event("a practice copy deletes users, and is thrown away")
    deck.play(4)
    can_fail_over = len(site.machines) > 1 and history.chance.random() < 0.7
    (fail_over if can_fail_over else restore_latest)(history, deck)


def abandon_a_restore(history: History, deck: Deck) -> None:
    """The power returns during a restore, so the spare is switched off. Later, somebody switches it on."""
    site, point = history.site, len(history.model.changes)
    lose_the_site(history)
    spare = start_copy(history)
    spare.stop()
    history.model.note_event("a restore is abandoned")
    site.start(site.machines)
    site.start_agents()
    deck.play(10)
    site.wait_until_archived()
    spare.start_node()
    wait_for(lambda: spare.ask("readyz") is not None, "the spare to start")
    history.situations[Situation.ABANDONED] += has_gone_on(history.model, point)
    if not is_fenced_soon(site.machines):
        spare.stop()
        return
    history.note_violation("an abandoned restore has stopped the site that went on")
    site.stop([spare, *site.machines])
    for machine in site.machines:
        site.attempt("failover", "--lift", "--dir", machine.node, "--yes")
    site.start(site.machines)


def is_fenced_soon(machines: list[Machine]) -> bool:
    """Nothing must happen, so there is no condition to wait for. A fence stays, so one look at the end is enough."""
    time.sleep(NOTICE_S)
    return any(machine.is_fenced() for machine in machines)

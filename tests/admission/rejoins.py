"""Former nodes that rejoin with --yes only after the site has gone on without them."""

from tests.admission.crashes import split_machines
from tests.admission.deck import Deck
from tests.admission.draws.accounts import EMPLOYEES, disable_user, enable_user, sessions_of
from tests.admission.draws.tokens import assign_token, unassign_token
from tests.admission.history import History
from tests.admission.profiles import PRISTINE
from tests.admission.recoveries import (
    check_recovery,
    fail_over_at_once,
    let_rejoin,
    lose_the_site,
    rejoin,
    restore_earlier,
    restore_latest,
    undo_caller,
)
from tests.admission.site import OPERATOR
from tests.admission.situations import Situation, has_gone_on

RECOVERIES = (fail_over_at_once, fail_over_at_once, restore_latest, restore_earlier, undo_caller)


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
    history.situations[Situation.LATE_REJOIN] += has_gone_on(history.model, history.recoveries[-1])
    let_rejoin(history, others, "--yes")
    history.model.record(OPERATOR, "rejoin --yes", shuts=[user.is_enabled, *sessions_of(history, user)])


def rejoin_late(history: History, deck: Deck, recoveries: int = 1) -> None:
    """One machine is off during the recoveries. It has nothing that the site lacks, so it must change nothing."""
    site = history.site
    machines = site.machines
    late = history.chance.choice(machines[1:])  # the first one runs RADIUS
    late.stop(kill=True)
    site.machines = [machine for machine in machines if machine is not late]
    try:
        deck.play(history.chance.choice([0, 4]), with_all_machines=False)
        for _ in range(recoveries):
            recover = history.chance.choice(RECOVERIES)
            recover(history, deck)
            check_recovery(history)
            deck.play_these(enable_user, assign_token)
            deck.play(4, with_all_machines=False)
    finally:
        site.machines = machines
    history.situations[Situation.LATE_REJOIN] += has_gone_on(history.model, history.recoveries[-recoveries])
    if recoveries == 1:
        let_rejoin(history, [late], "--yes")
    else:  # the last recovery doesn't know this node, so it sends it no notice
        rejoin(history, late, "--yes")


def rejoin_after_two_recoveries(history: History, deck: Deck) -> None:
    rejoin_late(history, deck, recoveries=2)

"""All machines go back to snapshots, but the backup folder doesn't. The nodes must hold until a failover."""

import shutil
from pathlib import Path

from tests.admission.crashes import split_machines
from tests.admission.deck import Deck
from tests.admission.history import History
from tests.admission.recoveries import (
    check_recovery,
    check_silence,
    fail_over_to,
    find_sockets,
    let_rejoin,
    lose_the_site,
    recover_all_changes,
)
from tests.admission.situations import Situation, has_gone_on


def take_snapshots(history: History) -> Path:
    site = history.site
    folder = site.root / history.new_name("snapshot")
    site.stop(site.machines, kill=True)
    for machine in site.machines:
        shutil.copytree(machine.folder, folder / machine.name, symlinks=True, ignore=find_sockets)
    return folder


def go_on(history: History, deck: Deck, changes: int) -> None:
    history.site.start(history.site.machines)
    history.site.start_agents()
    deck.play(changes, with_all_machines=False)


def revert_to(history: History, snapshots: Path, point: int, *, stays: bool = False) -> None:
    """`point`: the number of changes that the snapshots have."""
    site = history.site
    lose_the_site(history)
    if any(recovery >= point and has_gone_on(history.model, recovery) for recovery in history.recoveries):
        history.situations[Situation.REVERT_ACROSS] += 1
    for machine in site.machines:
        shutil.rmtree(machine.folder)
        shutil.copytree(snapshots / machine.name, machine.folder, symlinks=True)
        machine.start_node(must_not_serve=True)
    check_silence(history, site.machines, lambda: False, "a reverted node")
    machine, others = split_machines(history)
    site.stop(site.machines)
    if stays:
        fail_over_to(history, machine, "--only-this-source", point=point)
    else:
        fail_over_to(history, machine)
    let_rejoin(history, others)


def revert(history: History, deck: Deck, *, stays: bool = False) -> None:
    snapshots, point = take_snapshots(history), len(history.model.changes)
    go_on(history, deck, 10)
    revert_to(history, snapshots, point, stays=stays)


def revert_and_stay(history: History, deck: Deck) -> None:
    revert(history, deck, stays=True)


def revert_across_a_recovery(history: History, deck: Deck) -> None:
    """If the snapshots have the last entry of their incarnation, only the next one shows that the site went on."""
    point = len(history.model.changes)
    if history.chance.random() < 0.3:
        snapshots = take_snapshots(history)
        go_on(history, deck, 3)
    else:
        lose_the_site(history)
        snapshots = take_snapshots(history)
    recover_all_changes(history, deck)
    check_recovery(history)
    deck.play(8, with_all_machines=False)
    revert_to(history, snapshots, point)

"""The crashes and recoveries that a seed is dealt."""

from collections.abc import Sequence
from random import Random

from tests.admission import break_ins, copies, crashes, recoveries, rejoins, reverts

CRASHES = {
    1: (crashes.cut_power, crashes.shut_down),
    3: (crashes.kill_one, crashes.freeze_one, crashes.cut_power, crashes.damage_one, crashes.replace_one),
}
# Each recovery, with the number of its cards in the deck of a single node. The deck of three nodes has each once.
_CARDS = {
    "latest": (recoveries.restore_latest, 1),
    "node-directory": (recoveries.restore_node_directory, 1),
    "recovery-key": (recoveries.restore_with_recovery_key, 1),
    "kit": (recoveries.restore_with_kit, 1),
    "earlier": (recoveries.restore_earlier, 1),
    "undo": (recoveries.undo_caller, 1),
    "past-recovery": (recoveries.restore_past_a_recovery, 2),
    "deleted-user": (recoveries.restore_while_deleted, 2),
    "failover": (recoveries.fail_over, 0),
    "rejoin-yes": (recoveries.fail_over_and_repeat, 0),
    "split": (rejoins.split, 0),
    "late-rejoin": (rejoins.rejoin_late, 0),
    "later-rejoin": (rejoins.rejoin_after_two_recoveries, 0),
    "revert": (reverts.revert, 1),
    "revert-and-stay": (reverts.revert_and_stay, 1),
    "revert-across": (reverts.revert_across_a_recovery, 2),
    "practice": (copies.practice_and_recover, 2),
    "abandoned": (copies.abandon_a_restore, 2),
    "theft": (break_ins.recover_from_theft, 1),
    "intruder": (break_ins.recover_from_intruder, 1),
}
RECOVERIES = {name: play for name, (play, _) in _CARDS.items()}
DECKS = {1: [name for name, (_, count) in _CARDS.items() for _ in range(count)], 3: list(_CARDS)}


def count_nodes(seed: int) -> int:
    return 3 if seed % 2 else 1


def deal(seed: int, deck: Sequence[str], rounds: int) -> list[str]:
    """Odd seeds take their cards in turn from one pile of shuffled decks, and even seeds from another.

    So a range of seeds plays all cards equally often.
    """
    first = (seed - 1) // 2 * rounds
    hand = []
    for place in range(first, first + rounds):
        number, position = divmod(place, len(deck))
        hand.append(Random(f"{seed % 2} {number}").sample(deck, len(deck))[position])
    return hand

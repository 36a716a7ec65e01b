"""Failures of machines that lose nothing. Each ends with all nodes serving."""

import signal

from tests.admission.deck import Deck
from tests.admission.factors import CounterToken
from tests.admission.history import History
from tests.admission.site import Machine


def split_machines(history: History) -> tuple[Machine, list[Machine]]:
    one, *others = history.chance.sample(history.site.machines, len(history.site.machines))
    return one, others


def kill_one(history: History, deck: Deck) -> None:
    machine, _ = split_machines(history)
    machine.stop(kill=True)
    deck.play(8, with_all_machines=False)
    history.site.start([machine])


def freeze_one(history: History, deck: Deck) -> None:
    machine, _ = split_machines(history)
    machine.send_signal(signal.SIGSTOP)
    history.check(lambda each: isinstance(each, CounterToken))
    deck.play(2, with_all_machines=False)
    machine.send_signal(signal.SIGCONT)
    history.site.start([machine])


def cut_power(history: History, deck: Deck) -> None:
    history.site.stop(history.site.machines, kill=True)
    history.site.start(history.site.machines)


def shut_down(history: History, deck: Deck) -> None:
    history.site.stop(history.site.machines)
    history.site.start(history.site.machines)


def damage_one(history: History, deck: Deck) -> None:
    machine, _ = split_machines(history)
    machine.stop(kill=True)
    for file in (*machine.node.rglob("*.journal"), *machine.node.rglob("mfa.data*")):
        file.write_bytes(b"damaged" * 100)
    deck.play(4, with_all_machines=False)
    history.site.add_node(machine, "node", "recover", "--dir", machine.node)


def replace_one(history: History, deck: Deck) -> None:
    machine, others = split_machines(history)
    history.site.attempt("node", "transfer", others[0].name)
    machine.stop(kill=True)
    machine.set_aside()
    history.site.run("node", "remove", machine.name, "--yes")
    history.site.join(machine)

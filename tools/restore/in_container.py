"""What a container decides for a restore: the node's place and address, and the key that seals it.

The kit reads, and the container's key seals. A container never makes a key, because its next start would lose it.
"""

import os
from dataclasses import replace
from pathlib import Path
from typing import Final

from agent.machine.container import Layout
from agent.machine.host import ContainerHost
from datastore.keys import KeyEncryptionKey, load_kek
from tools.container.layout import node_options
from tools.kek_source import KEK_VARIABLE
from tools.restore.arguments import RestoreArguments
from tools.restore.preparation import PreparedRestore
from tools.restore.restore_keys import RestoreKeys
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.paths import exists

NEW_KEY_STEPS: Final = (
    "run `watchword leave --force` in all containers, create a key with `watchword key new`, store it as kek in their"
    " secret, restart them, and restore with --kit or --kek FORMER_KEY; docs/kubernetes.md has the commands"
)
# These never name `leave`, which someone might then run at the live site.
REHEARSAL_KEY_STEPS: Final = (
    "create a key with `watchword key new`, store it as kek in a secret that only the rehearsal uses, and restart the"
    " rehearsal's container with that secret; don't change the live site's secret"
)
JOINING_ADVICE: Final = (
    "Empty containers now join by themselves. Restart those in which you have run `watchword leave`."
)


def complete_arguments(layout: Layout, arguments: RestoreArguments) -> RestoreArguments:
    """Add what the container knows, unless --dir names another place. Raises InvalidArgument for any other value."""
    if (
        arguments.directory is not None
        and Path(os.path.realpath(arguments.directory)) != layout.config.parent.resolve()
    ):
        return arguments
    # `docker compose run` starts the command in the place of `watchword container`. It then only writes the node.
    has_key = bool(arguments.keks or arguments.recovery_key or os.environ.get(KEK_VARIABLE)) and not arguments.kit
    is_alone = (has_key or bool(arguments.directory)) and not exists(layout.control)
    node = node_options(layout, layout.own).node
    for option, given, required in (
        ("address", arguments.address, node.client),
        ("peer-address", arguments.peer_address, node.peer),
        ("metrics-address", arguments.metrics_address, node.metrics),
        ("name", arguments.name, node.name),
    ):
        if given and given.lower() != str(required).lower():
            if arguments.dry_run and has_key and not arguments.directory:
                return arguments  # it checks a restore for another machine
            raise InvalidArgument(
                f"--{option} must be {required} in this container", field=option, advice="leave it out"
            )
    if arguments.trial:
        if arguments.allowed or len(layout.peers) > 1:
            advice = "start a single container with its own secret, and forward a port instead of using --allow"
            raise InvalidArgument(
                "a rehearsal in a container has no peers, and answers only on loopback", advice=advice
            )
        return arguments
    if arguments.write_kek and not is_alone:
        raise InvalidArgument("a container uses the key in its secret", field="write-kek", advice="leave it out")
    arguments = replace(arguments, name=node.name, address=str(node.client), hosts=(*layout.names, *arguments.hosts))
    return arguments if is_alone else replace(arguments, directory=None, in_container=True)


def load_sealing_key(
    layout: Layout, arguments: RestoreArguments, keys: RestoreKeys, prepared: PreparedRestore
) -> KeyEncryptionKey:
    """Return the container's key. Raises FailedPrecondition if it must not seal the restored site."""
    kek = load_kek(f"file:{layout.kek}")
    later = prepared.later
    is_rehearsal = arguments.trial or ContainerHost.of(layout).is_trial
    if kek.id in later.keys.retired:
        problem = f"this container's key-encryption key {kek.id} was retired"
        advice = REHEARSAL_KEY_STEPS if is_rehearsal else f"put the site's present key back, or {NEW_KEY_STEPS}"
        raise FailedPrecondition(problem, reason="KEY_RETIRED", advice=advice)
    if arguments.trial or arguments.after_break_in:
        # An earlier attempt at this same recovery has used the new key, which doesn't make it an old one.
        attempts = {end.incarnation for end in later.ends if end.is_rekeyed and arguments.after_break_in}
        opens_source = kek.id == keys.opening.keks[0].id
        if opens_source or later.keys.find_holders(kek.id) - attempts:
            what = "a rehearsal" if arguments.trial else "the recovery from a break-in"
            problem = f"{what} needs a key that the old site has never had, but it knew this container's key {kek.id}"
            advice = REHEARSAL_KEY_STEPS if is_rehearsal else NEW_KEY_STEPS
            raise FailedPrecondition(problem, reason="KEY_NOT_NEW", advice=advice)
    return kek

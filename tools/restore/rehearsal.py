"""`watchword restore --kit … --trial`: rehearses a recovery on this machine, beside the live site.

`agent.trial` says how the rehearsal is kept from affecting that site.
"""

import asyncio
import os
import socket
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_network
from typing import Final

from agent.machine import host as hosts
from agent.machine import sealing
from agent.machine.container import PEERS_PORT_OFFSET
from agent.machine.host import Host
from agent.machine.ownership import hand_over
from agent.trial import machine
from cluster.node.bootstrap import NewNode
from cluster.node.clock import system_wall_ms
from cluster.node.restore.plan import RestorePlan
from cluster.state.members.records import Trial
from datastore.keys import key_text, new_kek
from frontends.addresses import parse_network
from frontends.errors import ConfigurationError
from tools.install import nodes, starting
from tools.nodes.joining import options_of
from tools.output import Output
from tools.restore import in_container, rehearsal_record, steps
from tools.restore.arguments import RestoreArguments, RestoreExit
from tools.restore.report_form import Report, print_report
from tools.restore.restore_keys import keys_for_restore
from tools.restore.statements import describe_loss, describe_revocations
from tools.session import Session
from tools.site.check import check_connections
from watchword.errors import InvalidArgument

LOOPBACK: Final = "127.0.0.1"
NETWORKS_MAX: Final = 16  # they become one line of HAProxy's configuration


def rehearse(session: Session, arguments: RestoreArguments) -> int:
    """Restore and start a confined copy of the site, and return the exit code. Raises what `restore` raises."""
    host = hosts.this_host()
    output = session.output
    networks = parse_allowed_networks(arguments.allowed)
    with host.changing():
        host.check_free_for(hosts.REHEARSING)
        keys = keys_for_restore(host, arguments, session)
        if host.is_trial:  # an interrupted trial starts over, so that its record is complete
            machine.erase(host)
        trial = Trial(system_wall_ms(), networks)
        began_s = time.monotonic()
        node = _plan_node(host, arguments)
        prepared = steps.read_source(arguments, keys, host.node, output, trial.began_ms)
        # With a key of its own, the rehearsal's disk opens none of the live site's files.
        options = replace(steps.options_in(arguments), trial=trial)
        kek = (
            in_container.load_sealing_key(host.container, arguments, keys, prepared)
            if host.container
            else new_kek(os.urandom)
        )
        plan = RestorePlan(
            host.node, node, kek, sealing.source_of(host), incarnation=arguments.incarnation, options=options
        )
        now_ms = system_wall_ms()
        restoration, document = steps.build_incarnation(prepared, plan, output, now_ms)
        host.begin(hosts.REHEARSING)
        sealing.store(host, key_text(plan.kek).encode())
        machine.mark(host)
        try:
            steps.write_node(plan, restoration, output, now_ms)
        except BaseException:
            machine.erase(host)
            raise
        output.note("Starting the node and the services.")
        observed = asyncio.run(_start_and_observe(host, node.name, began_s, output))
        host.finish()
    record = rehearsal_record.record_of(trial, document, restoration.state, observed, prepared.failures)
    address = _address_towards(networks[0]) if networks else None
    tasks = rehearsal_record.list_tasks(observed, document, address, in_container=bool(host.container))
    facts = [*rehearsal_record.lines_of(record, describe_loss(document)), *describe_revocations(document)]
    output.answer(document | {"services": observed.running, "join": None, "trial": record})
    print_report(Report(rehearsal_record.describe_result(record), facts, document["warnings"], [*tasks]), output)
    return RestoreExit.OK if record["ok"] else RestoreExit.NOT_GOOD


def _plan_node(host: Host, arguments: RestoreArguments) -> NewNode:
    if not host.container:
        return nodes.plan_node(host, arguments.name or host.name(), LOOPBACK, arguments.location)
    # The container goes on answering the probes at the usual port for metrics, and has no use for that of its peers.
    metrics = f"{LOOPBACK}:{host.port + PEERS_PORT_OFFSET}"
    return options_of(
        host.node, f"{LOOPBACK}:{host.port}", host.name(), None, metrics, location=arguments.location
    ).node


def parse_allowed_networks(allowed: Sequence[str]) -> tuple[str, ...]:
    """Return the values of --allow, normalized. Raises InvalidArgument."""
    try:
        networks = dict.fromkeys(parse_network(each, "--allow") for each in allowed)
    except ConfigurationError as error:
        raise InvalidArgument(error.problem, field="allow", advice=error.advice) from error
    if len(networks) > NETWORKS_MAX:
        advice = "name networks instead of single addresses"
        raise InvalidArgument(f"--allow is given more than {NETWORKS_MAX} times", field="allow", advice=advice)
    if any(network.prefixlen == 0 for network in networks):
        advice = "name only the computers from which you test"
        raise InvalidArgument(
            "a rehearsal has the real signing keys, so it can't answer everyone", field="allow", advice=advice
        )
    return tuple(map(str, networks))


def _address_towards(text: str) -> str:
    """Return this machine's IP address as a network sees it, or a placeholder if there is no route."""
    network = ip_network(text)
    family = socket.AF_INET if network.version == 4 else socket.AF_INET6
    with suppress(OSError), socket.socket(family, socket.SOCK_DGRAM) as probe:
        probe.connect((str(next(iter(network.hosts()))), 9))  # selects a route, and sends nothing
        return str(probe.getsockname()[0])
    return "IP_ADDRESS_OF_THIS_MACHINE"


async def _start_and_observe(host: Host, name: str, began_s: float, output: Output) -> rehearsal_record.Observations:
    """Start the node and the services, and check their connections. This leaves the backup folder alone."""
    hand_over(host.node, host.node.parent)
    await starting.start_node(host, name)
    async with starting.client_of(host) as client:
        starting.start_agent(host, host.address())
        await starting.wait_until_enrolled(host, client, name)
        await starting.services_here(client, name, output)
        seconds = time.monotonic() - began_s
        connections = await check_connections(client)
        return rehearsal_record.Observations(seconds, await client.list_machines(), connections)

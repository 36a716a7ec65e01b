"""Applies a gateway's own exemptions to the cluster's state, for the review and the report of exemptions."""

from collections.abc import Generator, Mapping
from contextlib import suppress
from typing import Any, Final

from cluster.services.rules.traits import is_held_up
from cluster.services.site.file_facts import texts_of
from cluster.services.views import enrollment_status
from cluster.state.apply import State
from cluster.state.core.rule_index import RuleIndex
from cluster.state.rules import requirements
from cluster.state.rules.records import DELETED, MEMBERSHIPS, Rule
from cluster.state.users import resolver
from cluster.state.users.records import USERS
from watchword.gateway_exemptions import (
    EXEMPT_NETWORKS,
    REMEMBER_CALL_S,
    REQUIRE_TOKEN,
    REQUIRE_USER_MATCH,
    GatewayExemptions,
    network_in,
)

STRANGER: Final = "\0stranger"  # stands for the accounts about which the cluster knows nothing


def exemptions_in(options: Mapping[str, Any]) -> GatewayExemptions:
    """Read an application's table, which is unchecked and may hold anything."""
    networks = []
    remember_s = options.get(REMEMBER_CALL_S)
    for text in texts_of(options, EXEMPT_NETWORKS):
        with suppress(ValueError):
            networks.append(network_in(text))
    return GatewayExemptions(
        tuple(networks),
        require_token=options.get(REQUIRE_TOKEN) is not False,
        require_user_match=options.get(REQUIRE_USER_MATCH) is not False,
        remember_call_s=remember_s if isinstance(remember_s, int) else 0,
    )


def as_rule(exemptions: GatewayExemptions) -> Rule:
    """A rule with the exempt networks, from which `edges_of` derives the addresses to examine."""
    return Rule(
        "", networks=tuple((each.network_address.packed, each.prefixlen) for each in exemptions.exempt_networks)
    )


def admitting_option(
    state: State, exemptions: GatewayExemptions, user_id: str, now_ms: int, *, in_exempt_network: bool
) -> str | None:
    """The option by which the password is enough for this name, if no rule matches.

    A gateway first decides by the enrollment status, and then asks the cluster for an exemption by network.
    """
    option = exemptions.depends_on_status and exemptions.option_for(enrollment_status(state, user_id, now_ms))
    if option and not requirements.is_in_doubt(state, resolver.resolve(state, user_id), now_ms):
        return option
    key = user_id.encode()
    if in_exempt_network and state.read_packed(USERS, key) is not None and not is_held_up(state, key, now_ms):
        return EXEMPT_NETWORKS
    return None


def strangers(state: State, *lists: RuleIndex) -> Generator[None, None, set[str]]:
    """A name for each kind of account that is no user's. Rules match such accounts by name or by directory group."""
    named = {each.removeprefix(DELETED).encode() for index in lists for each in index.users.named}
    by_groups: dict[bytes, bytes] = {}
    for piece in filter(None, state.pieces(MEMBERSHIPS)):
        by_groups |= {
            groups: key for key, groups in piece.items() if key not in named and not state.read_packed(USERS, key)
        }
        yield
    return {STRANGER, *(key.decode() for key in (*named, *by_groups.values()) if not state.read_packed(USERS, key))}

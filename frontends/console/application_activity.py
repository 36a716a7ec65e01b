"""Finds out whether an application works: its last sign-in, and the figures for its chart."""

import asyncio
from typing import Any

from frontends.console import charts
from frontends.console.pages import Staff, address
from frontends.console.sign_ins import SIGN_INS
from watchword.v1.authentication_pb2 import DECISION_ACCEPT
from watchword.v1.console_pb2 import ListSignInsRequest


async def activity_of(staff: Staff, name: str, display_name: str, days: int) -> dict[str, Any]:
    """The values for application-activity.html. Sign-ins are recorded under the ID or under the display name."""
    days = days if days in charts.PERIODS else 1
    names = [name, display_name]
    edges = charts.edges_of(days, staff.clock)
    status, figures, found = await asyncio.gather(
        staff.client.get_status(),
        staff.client.get_overview(since_ms=edges[0], applications=names),
        staff.client.list_sign_ins(ListSignInsRequest(applications=names, decision=DECISION_ACCEPT, page_size=1)),
    )
    bars = charts.bars_of(figures, edges, staff.clock, name)
    coverage = found.coverage
    gaps_ms = (each.until_ms or staff.clock.now_ms for each in coverage.gaps)
    return {
        "last": next(iter(found.sign_ins), None),
        "searched_since_ms": max([coverage.searched_since_ms, *gaps_ms]),
        "bars": bars,
        "scale": charts.scale_of(bars),
        "days": days,
        "periods": charts.PERIODS,
        "since_ms": edges[0],
        "sign_ins": address(SIGN_INS, application=name),
        "endpoints": sorted(each.address for each in (status.node, *status.peers)),
    }

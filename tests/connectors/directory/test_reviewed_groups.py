"""A review has a newly picked group read first. With OpenLDAP and the connector's own loop."""

import asyncio
from contextlib import asynccontextmanager, closing, suppress

import pytest

from cluster.services.rules import group_reading
from cluster.state.rules import reviewed_groups
from cluster.state.rules.records import REVIEWED_GROUPS
from connectors.directory import daemon
from connectors.directory.configuration import load_configuration
from tests.support.directory import examples, hidden, openldap
from tests.support.directory.examples import GROUPS, PEOPLE
from tests.support.directory.servers import ldif
from tests.support.rules.directory import Connector
from tests.support.rules.examples import rule
from tests.support.rules.fixtures import org
from tests.support.rules.organization import problems
from tests.support.rules.reviews import changes_in
from watchword.rule_calls import ProposedChange

__all__ = ["org"]  # fixtures


def limiting(name):
    return ProposedChange(permitted_groups={"vpn": [name]})


@asynccontextmanager
async def between_runs(org, connector):
    configuration = load_configuration(connector.file)
    waiting = asyncio.create_task(daemon._follow_new_groups(org.role("connector"), configuration, 600))
    try:
        yield
    finally:
        waiting.cancel()
        with suppress(asyncio.CancelledError):
            await waiting


@pytest.mark.timeout(300)
async def test_a_new_group_is_read_first_and_dropped_later(org, tmp_path, monkeypatch):
    monkeypatch.setattr(daemon, "GROUPS_POLL_S", 0.05)
    groups = {"Remote": "berta", "Late": "anna"}.items()
    entries = (
        *(ldif(each, "organizationalUnit") for each in (PEOPLE, GROUPS)),
        *map(examples.entry, ("anna", "berta")),
        *(ldif(f"cn={name},{GROUPS}", "groupOfNames", member=[f"uid={each},{PEOPLE}"]) for name, each in groups),
    )
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, "".join(entries))) as slapd:
        text = examples.ldap(slapd).partition("[[items]]")[0] + f'[[items]]\nname = "all"\nbase = "{PEOPLE}"'
        connector = hidden.Connector(org, tmp_path, openldap.READER_PASSWORD, text)
        await connector.sync()
        await org.manage(radius=["vpn"])
        async with between_runs(org, connector):
            checked = await org.operator.review_change(limiting("Remote"), reading_s=60)
        assert changes_in(checked) == [("vpn", "access", 1, "anna")], "the group was not read"
        assert (list(checked.warnings), problems(org)) == ([], [])
        assert await connector.members() == {"berta"}

        org.node.now_ms += reviewed_groups.REVIEWED_MS
        await connector.sync(full=False)
        assert not await connector.members(), "the group is still followed"

        await asyncio.to_thread(slapd.close)
        async with between_runs(org, connector):
            checked = await org.operator.review_change(limiting("directory:Late"), reading_s=60)
        assert (changes_in(checked), checked.review.changes[0].unconfirmed) == ([("vpn", "access", 2)], True)


async def test_a_review_waits_while_the_connector_works_and_not_for_one_that_is_away(org, monkeypatch):
    monkeypatch.setattr(group_reading, "WAIT_S", 0.05)
    await org.add("anna")
    await org.add("ben")
    await org.manage(radius=["vpn"])
    connector = await Connector.of(org)
    await connector.store_groups({}, [])
    waits, real = asyncio.Queue(), group_reading.read

    async def counted(*arguments):
        waits.put_nowait(is_working := await real(*arguments))
        return is_working

    monkeypatch.setattr(group_reading, "read", counted)
    review = asyncio.create_task(org.operator.review_change(limiting("directory:Large"), reading_s=60))
    assert (await waits.get(), await waits.get()) == (True, True)
    await connector.store_groups({"anna": ["large"]}, ["large"])
    assert changes_in(await review) == [("vpn", "access", 1, "ben")]

    org.node.now_ms += 3_600_000  # the lease has ended
    checked = await org.operator.review_change(limiting("directory:Other"), reading_s=3_600)
    assert checked.review.changes[0].unconfirmed


async def test_the_groups_of_earlier_reviews_make_room(org, monkeypatch):
    monkeypatch.setattr(group_reading, "WAIT_S", 0)
    await (await Connector.of(org)).store_groups({}, [])
    for letter in "ab":
        names = ", ".join(f'"directory:{letter * 140}{number}"' for number in range(100))
        await org.operator.review_change(ProposedChange(rule(f"groups = [{names}]").encode()), reading_s=1e-9)
        wanted = (await org.role("connector").get_wanted_groups("directory")).names
        assert sum(each[0] == letter for each in wanted) > 90
        assert len(org.node.state.read_packed(REVIEWED_GROUPS, b"")) < 18_000
    monkeypatch.setattr(reviewed_groups, "_REPORT_BYTES_MAX", 1_000)
    assert len((await org.role("connector").get_wanted_groups("directory")).names) < 10, "a report could be too large"

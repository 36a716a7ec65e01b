"""A running proxy with the user alice, her phone, and `ldapsearch` as its client."""

import asyncio
import os
from contextlib import asynccontextmanager

import pytest
import structlog

from connectors.jobs import serve_jobs
from connectors.ldap import Code
from tests.support.api.scripts import client_of
from tests.support.debian_packages import program
from tests.support.end_to_end.running import enrol
from tests.support.ldap_proxy.proxy import running
from tests.support.radius.freeradius import PASSWORD
from watchword.v1.challenges_pb2 import OUTCOME_PRESSED
from watchword.v1.people_pb2 import METHOD_PHONE_CALL, METHOD_TEXT_MESSAGE, Person, PersonChange
from watchword.v1.phones_pb2 import Country

ALICE, OUTSIDE = "uid=alice,dc=example", "uid=outside,ou=guests,dc=example"
REFUSED = Code.INVALID_CREDENTIALS
OWN_PASSWORDS = "access to attrs=userPassword by self write by anonymous auth\naccess to * by * read\n"


def person(name, uid, more=""):
    return f"\ndn: {name}\nobjectClass: inetOrgPerson\nuid: {uid}\ncn: {uid}\nsn: s\nuserPassword: {PASSWORD}\n{more}"


@pytest.fixture
async def operator(server):
    async with client_of(server, "operator") as client:
        await enrol(client, "alice")
        yield client


@pytest.fixture
async def start(slapd, server, operator, node, tmp_path_factory):
    def now_s():
        return node.now_ms / 1000

    async with client_of(server, "frontend") as cluster:
        yield lambda **options: running(tmp_path_factory.mktemp("proxy"), slapd, cluster, now_s, **options)


@pytest.fixture
async def proxy(start):
    async with start() as started:
        yield started


async def ldapsearch(proxy, url, *options):
    process = await asyncio.create_subprocess_exec(
        *(program("ldapsearch", "ldap-utils"), "-H", url, *options, "-LLL", "-E", "pr=2/noprompt", "-b", "dc=example"),
        env=os.environ | {"LDAPTLS_CACERT": str(proxy.ca_file)},
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    output, _ = await process.communicate()
    return process.returncode, output.decode()


@asynccontextmanager
async def telephone(server, operator, *, texts=False):
    """Alice's phone. Yields a queue with a function for each call, which reports how it went, or each text's job."""
    calls = asyncio.Queue()

    async def ring(job, report):
        def with_digit(outcome, digits, detail):
            return report(outcome, job.digit * (outcome == OUTCOME_PRESSED) + digits, detail)

        calls.put_nowait(job if texts else with_digit)
        await asyncio.Event().wait()

    await operator.set_countries([Country(country="DE", calls=True, texts=texts, home=True)])
    person = Person(phone="+493023125001", method=METHOD_TEXT_MESSAGE if texts else METHOD_PHONE_CALL)
    await operator.put_people([PersonChange(user_id="alice", person=person)])
    async with client_of(server, "caller") as caller:
        connector = asyncio.create_task(serve_jobs(caller, "texts" if texts else "voice", ring, structlog.get_logger()))
        while not any(lease.held for lease in (await operator.get_phones()).leases):  # noqa: ASYNC110
            await asyncio.sleep(0.02)
        try:
            yield calls
        finally:
            connector.cancel()
            await asyncio.gather(connector, return_exceptions=True)

"""The connector's process, killed and paused during a run, and the commands of docs/directory.md."""

import asyncio
import shlex
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from connectors.directory.configuration import load_configuration
from tests.support.command_lines import DOCS, commands_of
from tests.support.directory import openldap
from tests.support.directory.servers import ldif
from tests.support.directory.site import Site
from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster, Process
from tests.support.services.certificates import Authority
from watchword.people_calls import CHANGES_MAX

pytestmark = pytest.mark.timeout(240)

EXAMPLES = [(DOCS / "examples" / name).read_text() for name in ("active-directory.toml", "ldap.toml")]
PEOPLE, GROUPS = f"ou=people,{openldap.BASE}", f"ou=groups,{openldap.BASE}"
COUNT = 4 * CHANGES_MAX


@pytest.fixture(scope="module")
def slapd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[openldap.Slapd]:
    people = (
        ldif(
            f"uid=u{n},{PEOPLE}",
            "inetOrgPerson",
            uid=f"u{n}",
            cn="u",
            sn="u",
            mail="u@example.org",
            mobile="0171 1234567",
        )
        for n in range(COUNT)
    )
    entries = [
        ldif(PEOPLE, "organizationalUnit"),
        ldif(GROUPS, "organizationalUnit"),
        ldif(f"cn=administrators,{GROUPS}", "groupOfNames", member=f"uid=u1,{PEOPLE}"),
        *people,
    ]
    slapd = openldap.Slapd(tmp_path_factory.mktemp("slapd"), "".join(entries))
    yield slapd
    slapd.close()


def for_the_test(text: str, slapd: openldap.Slapd, profile: Path) -> str:
    """The page's configuration, with the names of the test's servers and files."""
    for there, here in {
        '"client.toml"': f'"{profile}"',
        '"ldap://ldap1.example.com", "ldap://ldap2.example.com"': f'"{slapd.url}"',
        "ca-of-the-directory.pem": str(slapd.ca_file),
        "dc=example,dc=com": openldap.BASE,
    }.items():
        assert there in text
        text = text.replace(there, here)
    return text


def test_the_manuals_configurations_are_valid(tmp_path: Path) -> None:
    for name in ("password", "ca-of-the-domain.pem", "ca-of-the-directory.pem"):
        (tmp_path / name).touch(0o600)
        (tmp_path / name).write_bytes(b"x" if name == "password" else Authority().certificate_pem)
    kinds = []
    for text in EXAMPLES:
        (tmp_path / "directory.toml").write_text(text)
        kinds.append(load_configuration(tmp_path / "directory.toml").options.directory.kind)
    assert kinds == ["active-directory", "ldap"]


def run(arguments: list[str], directory: Path, cluster: Cluster) -> str:
    profile = {"WATCHWORD_PROFILE": str(cluster.directory / "client.toml")}
    done = subprocess.run(
        [*COMMAND, *arguments], cwd=directory, env=profile, capture_output=True, text=True, timeout=WAIT_S, check=False
    )
    assert (done.returncode, done.stderr) == (0, ""), (arguments, done.stdout, done.stderr)
    return done.stdout


async def stopped_in_the_middle(site: Site, connector: Process, people: int, by: signal.Signals) -> None:
    """Send a signal to the connector when it has added this number of people, and release its lease."""
    async with site.client() as client, asyncio.timeout(WAIT_S):
        while len((await client.list_users(source="directory", page_size=1000)).users) < people:  # noqa: ASYNC110
            await asyncio.sleep(0.01)
        connector.process.send_signal(by)
        assert len(await site.users()) < COUNT, "the run was complete before the signal"
        (lease,) = [each for each in await client.list_leases() if each.name == "directory"]
        await client.release_lease("directory", lease.epoch)


@pytest.mark.long
async def test_a_killed_or_paused_run_loses_and_doubles_nothing(
    cluster: Cluster, slapd: openldap.Slapd, tmp_path: Path
) -> None:
    site = Site(cluster, tmp_path, "directory", openldap.READER_PASSWORD)
    profile = site.written("").read_text().split('"')[1]
    configuration = tmp_path / "directory.toml"
    text = for_the_test(EXAMPLES[1], slapd, Path(profile))
    configuration.write_text(text.replace('name = "everybody else"', 'name = "everybody else"\nmail = true'))

    started: list[Process] = []

    def start() -> Process:
        started.append(Process("connector", "directory", "--config", str(configuration)))
        return started[-1]

    try:
        await stopped_in_the_middle(site, start(), CHANGES_MAX, signal.SIGKILL)
        paused = start()
        await stopped_in_the_middle(site, paused, 2 * CHANGES_MAX, signal.SIGSTOP)
        last = start()
        await asyncio.to_thread(last.says, '"event": "synchronised"')
        paused.process.send_signal(signal.SIGCONT)
        await asyncio.to_thread(paused.says, '"reason": "LEASE_LOST"')
        for each in (last, paused):
            assert await asyncio.to_thread(each.end) == 0
            assert "u1" not in each.output
    finally:
        for each in started:
            each.close()
    users = await site.users()
    assert len(users) == COUNT
    assert [user.user_id for user in users.values() if user.person.group == "administrators"] == ["u1"]
    async with site.client() as client:
        assert (await client.list_mail(page_size=1)).waiting == COUNT - 1, (
            "not one mail for each person, except for the administrators"
        )

    # The page's commands, on a cluster that has all people by now.
    for line in dict.fromkeys((*commands_of("examples/ldap.toml")[1:], *commands_of("directory.md"))):
        words = shlex.split(line.replace("why anna", "why u1"), comments=True)
        if words[1] in {"why", "plan", "sync"} and "--config" not in words:  # this connector is not in a site file
            words += ["--config", "directory.toml"]
        await asyncio.to_thread(run, words, tmp_path, cluster)
    told = await asyncio.to_thread(run, ["directory", "status"], tmp_path, cluster)
    assert f"{COUNT} users" in told

"""One user's password must never be combined with another user's second factor."""

from contextlib import closing
from pathlib import Path

from tests.support.radius.asking import ACCEPT, CHALLENGE, REJECT, STATE, Gateway
from tests.support.radius.in_process import FakeCluster, client, serving, written
from tests.support.radius.openldap import SERVICE_PASSWORD, UMLAUTS, OpenLdap

CODE = "755224"


async def test_a_name_of_two_accounts_needs_our_own_password_check(tmp_path: Path) -> None:
    """thomas@example is the email address of tmeier, and the logon name of thomas with the directory's domain."""
    written(tmp_path / "ldap-password", SERVICE_PASSWORD)
    with closing(OpenLdap(tmp_path)) as ldap:
        table = (
            f'[ldap]\nservers = ["{ldap.tls}"]\nca_file = "{ldap.ca_file}"\nbase = "dc=example"\n'
            'bind_name = "cn=service,dc=example"\npassword = "file:ldap-password"\n'
        )
        for check in ("ignored", "passcode"):
            async with serving(tmp_path, client(f'password = "{check}"') + table, FakeCluster(codes={CODE})) as running:
                with Gateway() as gateway:
                    answer = await gateway.sign_in(running.port, "thomas@example", CODE)
                    assert answer.code == REJECT, "one of two accounts was picked"
                    assert (await gateway.sign_in(running.port, "thomas", CODE)).code != REJECT
        async with serving(tmp_path, client('password = "ldap"') + table, FakeCluster(codes={CODE})) as running:
            with Gateway() as gateway:
                asked = await gateway.sign_in(running.port, "thomas@example", UMLAUTS)
                assert asked.code == CHALLENGE
                assert (await gateway.sign_in(running.port, "thomas@example", CODE, asked[STATE][0])).code == ACCEPT
        assert running.cluster.asked[0][0] == "tmeier"

"""Which of a user's numbers comes first, and the count of users whose text messages miss their mobile phone."""

import asyncio
import json
from contextlib import closing

from cluster.state.genesis import FIRST_SETTINGS
from cluster.state.settings.records import Settings as StoredSettings
from tests.support.directory import examples, openldap
from tests.support.directory.examples import PEOPLE
from tests.support.directory.hidden import Connector
from tests.support.directory.servers import ldif
from tests.support.rules.organization import organization
from watchword.v1.settings_pb2 import Settings

DESK, MOBILE = "+493023125012", "+491713920012"
NUMBERS = {
    "both": {"telephoneNumber": DESK, "mobile": MOBILE},
    "corrected": {"telephoneNumber": DESK, "mobile": MOBILE},
    "extension": {"telephoneNumber": f"{DESK} x12", "mobile": MOBILE},
    "desk": {"telephoneNumber": DESK},
    "mobile": {"mobile": MOBILE},
}


def test_only_new_clusters_read_the_mobile_number_first():
    assert (FIRST_SETTINGS.mobile_first, StoredSettings().mobile_first) == (1, 0)


async def test_without_mobile_first_the_order_stays_until_the_setting_is_changed(tmp_path, capsys):
    entries = ldif(PEOPLE, "organizationalUnit")
    for name, numbers in NUMBERS.items():
        entries += ldif(f"uid={name},{PEOPLE}", "inetOrgPerson", uid=name, cn=name, sn=name, **numbers)
    with closing(await asyncio.to_thread(openldap.Slapd, tmp_path, entries)) as slapd:
        async with organization(tmp_path) as org:
            await org.operator.set_settings(Settings(mobile_first=False))
            text = examples.ldap(slapd).partition("[[items]]")[0] + f'[[items]]\nname = "all"\nbase = "{PEOPLE}"\n'
            connector = Connector(org, tmp_path, openldap.READER_PASSWORD, text)

            async def phone_and_count():
                capsys.readouterr()
                assert await org.command("directory", "status", "--json") == 0
                count = json.loads(capsys.readouterr().out)["texts_elsewhere"]
                return (await org.operator.get_user("both")).user.person.phone, count

            await connector.sync()
            assert await phone_and_count() == (DESK, 2)
            assert await org.command("user", "set", "corrected", "--phone", MOBILE) == 0
            await connector.sync()
            assert await phone_and_count() == (DESK, 1)
            assert await org.command("directory", "status") == 0
            assert "text messages for 1 user don't go to the number in `mobile`" in capsys.readouterr().out

            await org.operator.set_settings(Settings(mobile_first=True))
            await connector.sync(full=False)
            assert await phone_and_count() == (MOBILE, 0)

            text += '[attributes]\nphones = ["telephoneNumber"]\n'
            await Connector(org, tmp_path, openldap.READER_PASSWORD, text).sync()
            assert await phone_and_count() == (DESK, 0)

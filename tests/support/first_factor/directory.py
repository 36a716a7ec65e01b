"""An OpenLDAP server with passwords, and a connector that gives its users to an `Organization`."""

import re
from contextlib import closing
from uuid import NAMESPACE_X500, uuid5

import pytest

from tests.support.radius.openldap import PEOPLE, OpenLdap
from tests.support.rules.directory import Connector


def id_of(name):
    return str(uuid5(NAMESPACE_X500, name))


@pytest.fixture(scope="module")
def ldap(tmp_path_factory):
    people = re.sub(r"dn: uid=(\w+),dc=example\n", lambda found: f"{found[0]}entryUUID: {id_of(found[1])}\n", PEOPLE)
    with closing(OpenLdap(tmp_path_factory.mktemp("ldap"), people)) as server:
        yield server


@pytest.fixture
async def connector(org):
    return await Connector.of(org)


async def passkey_of(org, user):
    """A synchronized user's passkey is linked to the account, as after its first use with the password."""
    device, token_id = await org.add_passkey(await org.session_by_link(user))
    if (await org.operator.get_user(user)).user.source.name:
        await org.operator.link_passkey(token_id)
    return device

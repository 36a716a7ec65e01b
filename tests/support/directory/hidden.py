"""A domain whose permissions a test may change, and a connector that reads it."""

import base64
from contextlib import closing

import pytest

from cluster.services.problems.services import find_state_problems
from connectors.directory.configuration import load_configuration
from connectors.directory.run import synchronise
from tests.support.directory import examples, samba
from tests.support.radius.in_process import written
from watchword.v1.administration_pb2 import USER_STATE_ENABLED

COMPATIBLE = f"CN=Pre-Windows 2000 Compatible Access,CN=Builtin,{samba.BASE}"


def binary(name, attribute, value):
    return f"dn: {name}\nchangetype: modify\nreplace: {attribute}\n{attribute}:: {base64.b64encode(value).decode()}\n"


class Connector:
    departures_max = 100

    def __init__(self, org, folder, password, text):
        self.org, self.file, self.text = org, folder / "directory.toml", text
        written(folder / "password", password)

    async def sync(self, *, full=True, by_names=False):
        self.file.write_text(f'profile = "unused"\ndepartures_max = {self.departures_max}\n{self.text}')
        return await synchronise(
            self.org.role("connector"), load_configuration(self.file), lambda *_: None, full=full, by_names=by_names
        )

    async def enabled(self):
        users = (await self.org.operator.list_users(state=USER_STATE_ENABLED)).users
        return {each.user_id.partition("@")[0] for each in users}

    async def members(self):
        return {name.partition("@")[0] for name in await self.org.role("connector").list_memberships("directory")}

    def status(self):
        return " ".join(each.text for each in find_state_problems(self.org.node.state, self.org.node.now_ms))


@pytest.fixture
def domain(tmp_path):
    with closing(samba.Domain(tmp_path / "dc", examples.domain_entries())) as domain:
        yield domain

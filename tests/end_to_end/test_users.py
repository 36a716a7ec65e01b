"""`watchword user` on a real cluster."""

import json
import subprocess
from collections.abc import Callable

import pytest

from tests.support.end_to_end.running import COMMAND, WAIT_S, Cluster

pytestmark = pytest.mark.timeout(240)


def test_a_user_is_added_with_phone_and_mail_at_once(start: Callable[..., Cluster]) -> None:
    cluster = start("--nodes", "1")

    def watchword(*arguments: str) -> tuple[int, str]:
        command = [*COMMAND, *arguments, "--json", "--profile", str(cluster.directory / "client.toml")]
        done = subprocess.run(command, capture_output=True, text=True, check=False, timeout=WAIT_S)
        return done.returncode, done.stdout or done.stderr

    options = ("--phone", "+49 30 123456", "--mail", "dora@example.org", "--method", "app", "--no-notify")
    code, added = watchword("user", "add", "dora", *options)
    person = json.loads(added)["person"]
    assert (code, person["phone"], person["mail"]) == (0, "+4930123456", "dora@example.org")
    assert (person["method"], person["notify"]) == ("app", False)
    code, refused = watchword("user", "add", "dora", *options)
    assert (code, json.loads(refused)["error"]) == (1, "USER_EXISTS")
    code, refused = watchword("user", "add", "eve", "--phone", "12")
    assert (code, "--phone" in json.loads(refused)["message"]) == (2, True)
    assert json.loads(watchword("user", "list")[1])["users"] == [json.loads(added)]

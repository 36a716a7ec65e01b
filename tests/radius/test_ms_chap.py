"""MS-CHAPv2 with the example of RFC 2759, section 9.2, and RFC 3079, section 3.5.3."""

from pathlib import Path

from tests.radius.ms_chap import hidden_request, microsofts_answer
from tests.support.radius.asking import ACCEPT, REJECT
from tests.support.radius.in_process import FakeCluster, client, serving
from watchword import errors

PROOF = "407A5589115FD0D6209F510FE9C04566932CDA56"
SEND_KEY = bytes.fromhex("8B7CDC149B993A1BA118CB153F56DCCB")
CODE = "clientPass"  # the RFC's password


async def test_the_device_gets_a_proof_and_both_sides_get_keys(tmp_path: Path) -> None:
    async with serving(tmp_path, client(), FakeCluster()) as running:
        for user in ("User", "CORP\\User"):
            running.cluster.codes.add(CODE)
            code, found = await microsofts_answer(hidden_request(user), running.port)
            assert (code, found[26]) == (ACCEPT, b"\x07S=" + PROOF.encode())
            assert found[16][2:19] == b"\x10" + SEND_KEY
            assert found[17][2:3] == b"\x10"
            assert found[16][:2] != found[17][:2], "the salts of a packet differ"
            assert running.cluster.asked[-1][:2] == (user, CODE)


async def test_the_device_is_told_that_the_code_is_wrong(tmp_path: Path) -> None:
    async with serving(tmp_path, client()) as running:
        code, found = await microsofts_answer(hidden_request("User"), running.port)
        assert (code, found[2][:11]) == (REJECT, b"\x07E=691 R=0 ")
        running.cluster.fails = errors.FailedPrecondition("PINs are required", reason="PIN_REQUIRED")
        assert (await microsofts_answer(hidden_request("User"), running.port))[0] == REJECT
    assert "pin_needs_pap" in running.log.getvalue()


async def test_a_hidden_password_is_not_checked(tmp_path: Path) -> None:
    """Only a code can be checked: neither a directory nor the cluster knows the password."""
    async with serving(tmp_path, client('password = "radius"') + UPSTREAM) as running:
        assert (await microsofts_answer(hidden_request("User"), running.port))[0] == REJECT
        assert running.cluster.asked == []


UPSTREAM = '[upstream]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"\n'

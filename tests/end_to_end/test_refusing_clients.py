"""`status` names a program that refuses the nodes, and its advice works."""

import asyncio
import subprocess

import pytest

from tests.end_to_end.restoring import run
from tests.support.end_to_end.running import COMMAND, code, enrol
from watchword.errors import OlderIncarnation
from watchword.internal_client import InternalClient
from watchword.profile import load_profile


@pytest.mark.timeout(300)
async def test_status_names_the_programs_that_have_seen_another_restore(start, tmp_path):
    cluster = start("--nodes", "1")
    seen = {"shop": 2, "rival": 1, "revoked": 2}
    for name, counter in seen.items():
        run(cluster, "client", "add", name, "--role", "frontend", "--out", tmp_path / name)
        (tmp_path / name / "client.incarnation").write_text(f"{counter}-{'f' * 32}\n")

    async def is_refused(name):
        async with InternalClient(load_profile(tmp_path / name / "client.toml"), timeout_s=3) as client:
            with pytest.raises(OlderIncarnation):
                await (client.stream() if name == "rival" else client).verify("nobody", "123456")

    async with cluster.client() as operator:
        await enrol(operator, "anna")
        await operator.revoke_client("revoked")
        await asyncio.gather(*map(is_refused, seen))
        problems = await operator.list_problems()
    assert [each.subject for each in problems if each.name == "client_refuses_nodes"] == ["rival", "shop"]
    words = [*COMMAND, "status", "--profile", cluster.directory / "client.toml"]
    done = await asyncio.to_thread(subprocess.run, words, capture_output=True, text=True)
    printed = " ".join((done.stdout + done.stderr).split())
    assert "client shop refuses all answers, because it has seen another restore (incarnation 2;" in printed
    assert "Healthy" not in printed

    (tmp_path / "shop/client.incarnation").unlink()
    async with InternalClient(load_profile(tmp_path / "shop/client.toml")) as client:
        assert (await client.verify("anna", code(0))).accepted
        assert not (await client.get_status()).refusing_clients, "a front end doesn't learn of other clients"

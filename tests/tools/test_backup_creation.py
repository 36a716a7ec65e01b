"""`watchword backup create` checks keys and recipients before it sends a request."""

import asyncio
import json
import os
from pathlib import Path

import pytest

from datastore.files import RealFiles
from datastore.keys import key_text, new_kek, write_kek_file
from datastore.recipients import OpeningKeys, new_recovery_key
from tests.support.client.fake_cluster import FakeCluster
from tests.support.node.backups import new_ring
from tools.backup import creation
from tools.main import run
from watchword.errors import InvalidArgument
from watchword.internal_client import InternalClient
from watchword.v1 import keys_pb2 as keys

KEK, OTHER = new_ring().kek, new_ring(5).kek


def bytes_of(count: int) -> bytes:
    return bytes(range(count))


def test_a_wrong_key_is_refused_before_a_backup_is_asked_for(
    fake_cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (node,) = fake_cluster.start(1)
    monkeypatch.setenv("WATCHWORD_PROFILE", str(fake_cluster.profile_path()))
    node.answers["GetKeys"] = [keys.GetKeysResponse(keys=keys.KeyStatus(kek_id=KEK.id))]
    write_kek_file(RealFiles(), str(tmp_path / "wrong"), key_text(OTHER))
    target = tmp_path / "it.backup"
    assert run(["backup", "create", str(target), "--kek", str(tmp_path / "wrong"), "--json"]) == 2
    told = json.loads(capsys.readouterr().err)
    assert (told["error"], told["field"]) == ("WRONG_KEY", "kek")
    assert KEK.id in told["message"]
    assert OTHER.id in told["message"]
    assert [name for name, _ in node.requests] == ["GetKeys"], "no request was sent, which the node would have recorded"
    assert not target.exists()


@pytest.mark.parametrize("previous", [False, True])
def test_a_recipient_s_key_or_the_cluster_s_key_is_enough(fake_cluster: FakeCluster, *, previous: bool) -> None:
    (node,) = fake_cluster.start(1)
    status = keys.KeyStatus(kek_id=OTHER.id, previous_kek_id=KEK.id) if previous else keys.KeyStatus(kek_id=KEK.id)
    node.answers["GetKeys"] = [keys.GetKeysResponse(keys=status)]
    recovery = new_recovery_key(bytes_of)

    async def check() -> None:
        async with InternalClient(fake_cluster.profile()) as client:
            await creation.check_keys(client, OpeningKeys((KEK,)))
            await creation.check_keys(client, OpeningKeys((recovery,)))  # it may be one of the site's
            with pytest.raises(InvalidArgument):
                await creation.check_keys(client, OpeningKeys((new_kek(os.urandom),)))

    asyncio.run(check())


def test_an_invalid_recipient_is_refused_with_an_explanation(tmp_path: Path) -> None:
    (tmp_path / "text").write_text("hello")
    for given in ("garbage", str(tmp_path / "text")):
        with pytest.raises(InvalidArgument) as raised:
            creation.load_recipient_texts([given])
        assert "--recipient" in raised.value.message
        assert "recipient:1:" in raised.value.advice
        assert "restore" not in str(raised.value)

"""The recovery kit's file, its warnings, and the sealing of the key-encryption key by a simulated TPM."""

import os
import quopri
import socket
import textwrap
from unittest.mock import AsyncMock

import pytest

from agent.machine import sealing
from agent.machine.host import Host
from cluster.services.problems.site import find_kit_problems
from tests.support.debian_packages import packages, program
from tests.support.end_to_end.running import Process, free_ports, wait_for
from tools.install import kit_file, kits
from tools.nodes import joining
from watchword.errors import FailedPrecondition, InvalidArgument
from watchword.v1.cluster_pb2 import GetStatusResponse
from watchword.v1.site_pb2 import ListMachinesResponse, RecoveryKit

KIT = kit_file.Kit("recovery-kit-1", {"kek.key": b"the secret key"})
PASSPHRASE = "0123-4567-89AB-CDEF-GHJK-MNPQ"


def opened(data, passphrase=PASSPHRASE):
    return kit_file.open_kit("kit", kit_file.body_of("kit", data), passphrase)


def test_a_kit_opens_as_users_store_and_type_it():
    data = kit_file.seal_kit(KIT, PASSPHRASE, os.urandom)
    text = data.decode()
    saved = [data, text.replace("\n", "\r\n").encode("utf-16"), text.replace("\n", " ").encode()]
    assert [opened(each) for each in saved] == [KIT] * 3
    assert opened(data, " ol23 4567 89ab cdef ghjk mnpq") == KIT
    assert b"secret" not in kit_file.body_of("kit", data)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "cp1252", "mac-roman", "utf-16", "utf-16-be", "utf-32"])
@pytest.mark.parametrize("padding", range(3))
def test_a_kit_opens_after_a_trip_through_email(encoding, padding):
    kit = kit_file.Kit("kit", {"kek.key": bytes(2_500 + padding)})
    text = "Grüße\n" + kit_file.seal_kit(kit, PASSPHRASE, os.urandom).decode() + "-- \nSent from my phone\n"
    forms = [
        textwrap.fill(" ".join(text.split()), 72),
        textwrap.fill(text, 17, initial_indent="> > ", subsequent_indent="> > "),
        text.replace("--", "\N{EM DASH}").replace(" ", "\N{NO-BREAK SPACE}"),
        quopri.encodestring(textwrap.indent(text, ">\N{NO-BREAK SPACE}").encode()).decode(),
    ]
    assert [opened(each.encode(encoding)) for each in forms] == [kit] * len(forms)


def test_a_kit_of_this_release_opens():
    stored = b"""-----BEGIN WATCHWORD RECOVERY KIT 1-----
RnbiJQloSxWII0sDO1wbDgXnuxQG5/7xpP5x6tqbHkF9gf5qd3LA76G3KA5GS9Ulu8cNyb96pz5Z
Setx3n19VGMdV0cx2ITsayWtPTb6qdYejA==
-----END WATCHWORD RECOVERY KIT-----
"""
    assert opened(stored) == KIT


def test_a_wrong_passphrase_and_a_cut_file_are_told_apart():
    data = kit_file.seal_kit(KIT, PASSPHRASE, os.urandom)
    for arguments, reason in [((data, PASSPHRASE[1:]), "WRONG_PASSPHRASE"), ((data[:-60],), "NOT_A_KIT")]:
        with pytest.raises(InvalidArgument) as caught:
            opened(*arguments)
        assert caught.value.reason == reason


@pytest.mark.parametrize(
    ("changes", "words"),
    [({}, ""), ({"verified": False}, "not verified"), ({"kek_id": "old"}, "former key"), ({"until_ms": 5}, "expires")],
)
def test_status_says_when_the_kit_needs_attention(changes, words):
    kit = RecoveryKit(**{"kek_id": "now", "until_ms": 10**12, "verified": True} | changes)
    lines = [each.text for each in find_kit_problems(ListMachinesResponse(kit=kit), "now", 0)]
    assert [words in line for line in lines] == [True] * bool(words)


def test_in_a_container_status_says_what_to_do_if_the_new_kit_is_gone():
    machines = ListMachinesResponse(kit=RecoveryKit(kek_id="now", until_ms=10**12))
    for in_container in (False, True):
        (problem,) = find_kit_problems(machines, "now", 0, in_container=in_container)
        assert problem.text.endswith("make another one: watchword kit create") == in_container


def test_a_sealed_key_opens_only_with_its_tpm(new_host, tmp_path, monkeypatch):
    packages("systemd", "libtss2-tcti-swtpm0", "libtss2-esys-3.0.2-0", "libtss2-rc0", "libtss2-mu0")
    host, tpms = new_host(), []

    def use_new_tpm():
        port, state = free_ports(), tmp_path / f"tpm-{len(tpms)}"
        state.mkdir()
        listening = ("--server", f"type=tcp,port={port}", "--ctrl", f"type=tcp,port={port + 1}")
        options = ("--tpm2", "--tpmstate", f"dir={state}", *listening, "--flags", "not-need-init,startup-clear")
        tpms.append(Process("socket", *options, program=(program("swtpm", "swtpm"),)))
        wait_for(lambda: answers(port + 1), "the TPM to listen")
        monkeypatch.setenv("SYSTEMD_TPM2_DEVICE", f"swtpm:host=127.0.0.1,port={port}")

    def answers(port):
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", port)) == 0

    host.etc.mkdir(parents=True)
    try:
        assert not sealing.store(host, b"the first key")
        assert (host.run("setup", "tpm").code, sealing.stored(host)) == (1, b"the first key")
        use_new_tpm()
        assert host.run("setup", "tpm").code == 0
        assert sealing.stored(host) == b"the first key"
        use_new_tpm()  # without the kernel's resource manager, it has room for few operations
        assert sealing.store(host, b"the second key")
        assert sealing.stored(host) == b"the second key"
        assert [each.name for each in host.etc.iterdir() if b" key" in each.read_bytes()] == []
        use_new_tpm()
        with pytest.raises(FailedPrecondition):
            sealing.stored(host)
    finally:
        for each in tpms:
            each.close()


async def test_a_kit_finds_the_root_key_that_init_has_written_and_no_other(tmp_path):
    host = Host(tmp_path)
    host.etc.mkdir(parents=True)
    host.node.parent.mkdir(parents=True)
    options = joining.options_of(host.node, "127.0.0.1:7400", None, None, None)
    cluster = joining.create_first_node(options, joining.KekFile(host.etc / "kek.key", is_new=True), host.etc)
    client = AsyncMock()
    client.get_status.return_value = GetStatusResponse(cluster_id=cluster.identity.cluster_id)
    assert (await kits._find_root_key(client, host)).read_bytes() == cluster.root.key_pem
    client.get_status.return_value = GetStatusResponse(cluster_id="another")
    assert await kits._find_root_key(client, host) is None

"""Wrong options of `init` and `node join` are refused before a file is made or a token used."""

import json
import socket
from pathlib import Path

import pytest

from cluster.node.bootstrap import configuration_text
from cluster.node.certificates.listening_sockets import explain_loopback
from cluster.node.configuration.options import parse_configuration
from cluster.node.diagnosis import Verdict, check_port
from cluster.node.errors import AddressError
from cluster.state.core.names import Address
from tests.support.end_to_end.running import free_ports
from tools.main import run
from tools.nodes.joining import options_of, try_addresses
from watchword.profile import load_profile


def test_a_missing_key_file_is_wrong_use(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    node, kek = tmp_path / "node", tmp_path / "none.key"
    assert run(["init", "--dir", str(node), "--address", "127.0.0.1:7400", "--kek", str(kek), "--json"]) == 2
    told = json.loads(capsys.readouterr().err)
    assert (told["field"], str(kek) in told["message"]) == ("kek", True)
    assert not node.exists()


@pytest.mark.parametrize("option", ["--address", "--peer-address", "--metrics-address"])
def test_an_address_of_another_machine_is_refused(tmp_path: Path, option: str) -> None:
    options = ("--address", "--peer-address", "--metrics-address")
    given = {name: f"127.0.0.1:{port}" for port, name in enumerate(options, free_ports())}

    def attempt() -> None:
        address, peer, metrics = given.values()
        try_addresses(options_of(tmp_path / "node", address, "n", peer, metrics).node)

    with socket.create_server(("127.0.0.4", 0)) as taken:
        for wrong, why in (
            ("192.0.2.1:7400", "cannot assign requested address"),
            (f"127.0.0.4:{taken.getsockname()[1]}", "address already in use"),
        ):
            given[option] = wrong
            with pytest.raises(AddressError) as raised:
                attempt()
            assert f"can't listen on {option} {wrong}: {why}; the token was not used" in str(raised.value)
            assert "--without-address-check" in str(raised.value)


@pytest.mark.parametrize(
    ("address", "peer", "listen"),
    [
        ("vpn-1.example:7400", None, "*"),
        ("192.0.2.1:7400", "192.0.2.1:99", "*"),
        ("192.0.2.1:7400", "198.51.100.1:7401", ""),
        ("127.0.0.2:7400", None, ""),
        ("localhost:7400", None, ""),
        ("[::1]:7400", None, ""),
    ],
)
def test_a_new_node_listens_on_all_addresses_unless_its_own_are_special(
    tmp_path: Path, address: str, peer: str | None, listen: str
) -> None:
    text = configuration_text(options_of(tmp_path, address, "n", peer, None).node, "file:kek")
    loaded = parse_configuration(text, tmp_path / "watchword.toml")
    assert str(loaded.client) == address
    assert loaded.ports["client_address"] == Address(listen or loaded.client.host, 7400)
    assert loaded.ports["peer_address"].host == (listen or loaded.peer.host)


def test_a_name_that_resolves_to_loopback_is_refused_if_the_node_listens_on_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """Debian's installer maps the machine's own name to 127.0.1.1."""
    found = [(socket.AF_INET, socket.SOCK_STREAM, 6, "", ("127.0.1.1", 7400))]
    monkeypatch.setattr(socket, "getaddrinfo", lambda *_: found)
    with pytest.raises(AddressError, match=r"vpn-2 is 127\.0\.1\.1 on this machine.*correct /etc/hosts.*not used"):
        try_addresses(options_of(tmp_path / "node", "vpn-2:7400", "n", "vpn-2b:7401", None).node)
    addresses = ["--address", "vpn-1:7400", "--peer-address", "vpn-1b:7401"]
    assert run(["init", "--dir", str(tmp_path / "node"), "--write-kek", str(tmp_path / "kek"), *addresses]) == 0, (
        "a cluster of one node may use it"
    )
    assert "vpn-1 is 127.0.1.1 on this machine" in capsys.readouterr().err
    warned = check_port("client_address", Address("vpn-1", 7400), running=False)
    assert (warned.verdict, "correct /etc/hosts" in warned.text) == (Verdict.WARN, True)
    assert explain_loopback(Address("localhost", 7400)) is None


@pytest.mark.parametrize("command", [["init"], ["node", "join", "--token", "unused"]], ids=["init", "join"])
@pytest.mark.parametrize("kek", ["", "node/kek.key", "link/kek.key"])
def test_the_key_needs_a_place_outside_of_the_node(tmp_path, capsys, command, kek):
    (tmp_path / "node").mkdir()
    (tmp_path / "link").symlink_to("node")
    place = ["--write-kek", str(tmp_path / kek)] if kek else []
    code = run([*command, "--dir", str(tmp_path / "node"), "--address", "127.0.0.1:7400", *place, "--json"])
    printed = capsys.readouterr()
    assert (code, json.loads(printed.out or printed.err).get("field")) == (2, "write-kek"), "no place was required"
    assert not any((tmp_path / "node").iterdir())


@pytest.mark.parametrize("key_directory", ["", "usb"])
def test_init_leaves_only_the_nodes_own_key_in_its_directory(tmp_path, capsys, key_directory):
    (tmp_path / "usb").mkdir()
    node = tmp_path / "node"
    words = ["init", "--dir", str(node), "--address", "127.0.0.1:7400", "--write-kek", str(tmp_path / "kek"), "--json"]
    assert run([*words, "--key-dir", str(tmp_path / key_directory)] if key_directory else words) == 0
    made = json.loads(capsys.readouterr().out)
    assert [file.name for file in node.rglob("*.key")] == ["node.key"]
    for key in (Path(made["root_key"]), load_profile(made["profile"]).key_file):
        assert (key.parent, key.stat().st_mode & 0o777) == (tmp_path / key_directory, 0o600)


@pytest.mark.parametrize("key_directory", ["node", "missing"])
def test_the_other_keys_need_an_existing_directory_outside_of_the_node(tmp_path, capsys, key_directory):
    (tmp_path / "node").mkdir()
    places = ["--write-kek", str(tmp_path / "kek"), "--key-dir", str(tmp_path / key_directory)]
    code = run(["init", "--dir", str(tmp_path / "node"), "--address", "127.0.0.1:7400", *places])
    assert (code, "--key-dir" in capsys.readouterr().err) == (2, True), "the directory was taken"
    assert [file.name for file in tmp_path.rglob("*")] == ["node"]

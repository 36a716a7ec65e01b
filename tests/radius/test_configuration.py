"""The configuration. Each error is one line, and options that would accept anybody are refused."""

import json
import re
from ipaddress import ip_address, ip_network
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from connectors.configuration import read_secret_bytes
from frontends.errors import ConfigurationError
from frontends.names import full_name
from frontends.password.access import ldap_access
from frontends.password.options import LdapOptions
from frontends.radius.configuration import ClientTable, RadiusClient, load_configuration
from frontends.radius.options import ClientOptions, Options, Prompts, UpstreamOptions
from tests.support.debian_packages import packages
from tests.support.radius import manual
from tests.support.radius.in_process import client, configured
from tests.support.services.certificates import Authority

UPSTREAM = '[upstream]\nservers = ["127.0.0.1:1812"]\nsecret = "file:secret"\n'
LDAP = '[ldap]\nservers = ["ldaps://a"]\n'
LONG = json.dumps(["x" * 250] * 7)
VENDOR = "VENDOR Fortinet 12356\nBEGIN-VENDOR Fortinet\nATTRIBUTE Fortinet-Group-Name 1 string\nEND-VENDOR Fortinet\n"


def refusal(directory: Path, text: str) -> str:
    with pytest.raises(ConfigurationError) as refused:
        configured(directory, text)
    message = str(refused.value)
    assert message.startswith(str(directory / "radius.toml")), message
    assert "\n" not in message
    return message


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("", "clients"),
        (client("time = 3"), "unknown field `time`"),
        (client("timeout_s = 121"), "clients[0].timeout_s: expected `float` <= 120"),
        (client("timeout_s = 60"), "timeout_s: at most 30"),
        (client() + client(), "used twice"),
        (client().replace("127.0.0.1", "127.0.0.1/8"), "has host bits set"),
        (client().replace("[[clients]]", "[clients]"), "in double brackets"),
        (client().replace("file:secret", "secret"), "clients[0].secret"),
        (client().replace("file:secret", "file:nowhere"), "nowhere can't be read"),
        (client().replace("file:secret", "credential:vpn"), "LoadCredential=vpn:FILE"),
        (client('attributes = { Colour = "red" }'), "Colour: this attribute is unknown"),
        (client("attributes = { Filter-Id = 3 }"), "Filter-Id: this is not of the type string"),
        (client('attributes = { Framed-IP-Address = "here" }'), "Framed-IP-Address: this is not of the type"),
        (client(f'attributes = {{ Class = "{"x" * 254}" }}'), "longer than 253 bytes"),
        (client('password = "ldap"'), "needs a table [ldap]"),
        (client('password = "radius"'), "needs a table [upstream]"),
        (client('on_unavailable = "accept"'), "accept anyone who knows a user name"),
        (client("require_user_match = false", 'password = "ignored"') + UPSTREAM, "without any password"),
        (
            client("require_user_match = false", 'password = "ldap"')
            + '[ldap]\nservers = ["ldaps://a"]\nbind_as = "{user}"',
            "needs ldap.name_attribute",
        ),
        (client("require_token = false"), "without any password"),
        (client('code_in_password = "end"'), 'password = "passcode" has none'),
        (client('encoding = "utf-16"'), "there is no text encoding utf-16"),
        (client() + LDAP, "set either bind_name and password, or bind_as"),
        (client() + LDAP + 'bind_name = "cn=a"\npassword = "file:secret"', "ldap.base: missing"),
        (client() + UPSTREAM.replace("127.0.0.1", "localhost"), "localhost:1812 is not an address"),
        (client() + f'[prompts]\ncode = "{"é" * 150}"', "prompts.code: longer than 253 bytes"),
        (client(f"attributes = {{ Filter-Id = {LONG} }}"), "in total"),
        ("clients = 3 3", "not valid TOML"),
    ],
)
def test_each_error_names_the_option(tmp_path: Path, text: str, said: str) -> None:
    assert said in refusal(tmp_path, text)


def test_configurations_that_a_release_took_are_still_taken(tmp_path: Path) -> None:
    """Even where one client matches nobody."""
    groups = 'groups = { Staff = { Class = "a" }, staff = { Class = "b" } }'
    text = (
        client(groups).replace("127.0.0.1", "0.0.0.0").replace("[[clients]]", "[domains]\n'CORP\\' = 'x'\n[[clients]]")
    )
    (found,) = configured(tmp_path, text).clients
    assert {name: value for name, ((_, value),) in found.groups.items()} == {"Staff": b"a", "staff": b"b"}


def test_a_secret_that_others_may_read_or_guess_is_refused(tmp_path: Path) -> None:
    other = tmp_path / "other"
    other.write_text("long enough for a secret")
    other.chmod(0o640)
    text = client().replace("file:secret", "file:other")
    assert "chmod 600" in refusal(tmp_path, text)
    other.chmod(0o600)
    configured(tmp_path, text)
    other.write_text("short")
    assert "16 to 1024 bytes" in refusal(tmp_path, text)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_a_secret_that_windows_saved_is_the_same_secret(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "other").touch(0o600)
    (tmp_path / "other").write_bytes("long enough for a secret\r\n".encode(encoding))
    found = configured(tmp_path, client().replace("file:secret", "file:other")).clients[0]
    assert found.secret == b"long enough for a secret"


def test_secrets_that_systemd_passes_on(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))
    (tmp_path / "vpn").write_text("long enough for a secret\n")
    found = configured(tmp_path, client().replace("file:secret", "credential:vpn")).clients[0]
    assert found.secret == b"long enough for a secret"
    assert "long enough" not in repr(found)
    assert "no credential ../vpn" in refusal(tmp_path, client().replace("file:secret", "credential:../vpn"))


def test_attributes_of_vendors_and_with_tags(tmp_path: Path) -> None:
    (tmp_path / "dictionary.fortinet").write_text(VENDOR)
    attributes = 'Fortinet-Group-Name = "staff", "Tunnel-Type:1" = "VLAN", Class = "0x0102", Filter-Id = ["a", "b"]'
    found = configured(
        tmp_path, f'dictionaries = ["dictionary.fortinet"]\n{client(f"attributes = {{ {attributes} }}")}'
    )
    vendor = (12356).to_bytes(4, "big") + b"\x01\x07staff"
    assert found.clients[0].attributes == (
        (26, vendor),
        (64, b"\x01\0\0\x0d"),
        (25, b"\x01\x02"),
        (11, b"a"),
        (11, b"b"),
    )
    (tmp_path / "dictionary.fortinet").write_text("ATTRIBUTE Colour")
    assert "not a dictionary" in refusal(tmp_path, f'dictionaries = ["dictionary.fortinet"]\n{client()}')


def test_only_a_stored_dictionary_may_be_in_a_code_page(tmp_path: Path) -> None:
    for name in ("dictionary", "dictionary.managed"):
        (tmp_path / name).write_text(f"# für uns\n{VENDOR}", "cp1252")
    rest = client('attributes = { Fortinet-Group-Name = "staff" }')
    assert configured(tmp_path, f'dictionaries = ["dictionary.managed"]\n{rest}').clients[0].attributes
    assert "line 1 is not valid UTF-8" in refusal(tmp_path, f'dictionaries = ["dictionary"]\n{rest}')


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_dictionaries_as_users_save_them(tmp_path: Path, encoding: str) -> None:
    (tmp_path / "more").mkdir()
    (tmp_path / "dictionary").write_text("# für uns\r\n$INCLUDE- none\r\n$INCLUDE more/fortinet\r\n", encoding)
    (tmp_path / "more/fortinet").write_text(VENDOR.replace(" ", "\u00a0"), encoding)
    text = f"""dictionaries = ["dictionary"]\n{client('attributes = { Fortinet-Group-Name = "staff" }')}"""
    assert configured(tmp_path, text).clients[0].attributes == ((26, (12356).to_bytes(4, "big") + b"\x01\x07staff"),)
    (tmp_path / "more/fortinet").write_text("\nATTRIBUTE Colour")
    assert "more/fortinet, line 2: this is not a dictionary" in refusal(tmp_path, text)
    (tmp_path / "more/fortinet").write_text("$INCLUDE ../dictionary")
    assert "files include each other" in refusal(tmp_path, text)


def test_an_attribute_without_its_vendor_is_refused(tmp_path: Path) -> None:
    """Otherwise its number would be that of another attribute: Fortinet-Group-Name would be the User-Name."""
    text = "".join(line for line in VENDOR.splitlines(keepends=True) if "-VENDOR" not in line)
    (tmp_path / "dictionary.fortinet").write_text(text)
    assert "write BEGIN-VENDOR Fortinet" in refusal(tmp_path, f'dictionaries = ["dictionary.fortinet"]\n{client()}')


def test_dictionaries_as_debian_has_them(tmp_path: Path) -> None:
    """dictionary.juniper has a data type in capitals. The file `dictionary` includes all others."""
    packages("freeradius-common")
    attributes = 'attributes = { Juniper-Local-User-Name = "staff" }'
    for name in ("dictionary.juniper", "dictionary"):
        found = configured(tmp_path, f'dictionaries = ["/usr/share/freeradius/{name}"]\n{client(attributes)}')
        assert found.clients[0].attributes == ((26, (2636).to_bytes(4, "big") + b"\x01\x07staff"),)


def test_no_file(tmp_path: Path) -> None:
    with pytest.raises(ConfigurationError, match="--config FILE"):
        load_configuration(tmp_path / "radius.toml")


@given(st.data())
def test_the_client_of_an_address(data: st.DataObject) -> None:
    """The client with the smallest network that contains the address."""
    prefixes = data.draw(st.sets(st.tuples(st.integers(0, 15), st.integers(28, 32)), max_size=8))
    networks = {ip_network((0xC0000200 + address, length), strict=False) for address, length in prefixes}
    clients = {network: RadiusClient(ClientOptions("a", (), "file:a"), (network,), b"") for network in networks}
    table = ClientTable(clients.values())
    host = ip_address(0xC0000200 + data.draw(st.integers(0, 16)))
    around = sorted((network for network in networks if host in network), key=lambda network: network.prefixlen)
    assert table.at(host) == [clients[each] for each in around[-1:]]
    assert table.at(ip_address("2001:db8::1")) == []


def test_an_ipv4_address_in_the_form_of_ipv6(tmp_path: Path) -> None:
    found = configured(tmp_path, client().replace("127.0.0.1", "::ffff:192.0.2.1"))
    assert ClientTable(found.clients).at(ip_address("192.0.2.1")) == [found.clients[0]]


def test_clients_of_ipv6(tmp_path: Path) -> None:
    table = ClientTable(configured(tmp_path, client().replace("127.0.0.1", "2001:db8::/32")).clients)
    assert table.at(ip_address("2001:db8::1")) != []
    assert table.at(ip_address("2001:db9::1")) == []


@pytest.mark.parametrize(
    ("typed", "known_as"),
    [
        ("alice", "alice@corp.example"),
        ("Corp\\alice", "alice@corp.example"),
        ("OTHER\\alice", "OTHER\\alice"),
        ("alice@other.example", "alice@other.example"),
        ("CORP\\", "CORP\\"),
    ],
)
def test_user_names_get_the_configured_domain(typed: str, known_as: str) -> None:
    assert full_name(typed, {"": "corp.example", "corp": "corp.example"}) == known_as
    assert full_name(typed, {}) == typed


def test_the_complete_example_of_the_manual_is_taken(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The example also has every option."""
    monkeypatch.setenv("CREDENTIALS_DIRECTORY", str(tmp_path))
    text = manual.blocks()["complete"]
    for name in re.findall(r"credential:([\w.]+)", text):
        (tmp_path / name).write_text("long enough for a secret")
    (tmp_path / "dictionary.example").write_text(manual.dictionary())
    (tmp_path / "corp-ca.pem").write_bytes(Authority().certificate_pem)
    path = tmp_path / "radius.toml"
    path.write_text(text)
    found = load_configuration(path)
    assert found.options.prompts == Prompts(), "the texts are the defaults"
    assert found.clients[0].groups["administrators"][0] == (25, b"administrators")
    named = {
        *re.findall(r"^(?:# )?(\w+) = ", text, re.MULTILINE),
        *re.findall(r"^\[+(?:clients\.)?(\w+)", text, re.MULTILINE),
    }
    there = {
        name for struct in (Options, ClientOptions, LdapOptions, UpstreamOptions) for name in struct.__struct_fields__
    }
    assert named >= there


def test_an_ldap_ca_file_without_a_certificate_is_refused(tmp_path: Path) -> None:
    (tmp_path / "ca.pem").write_text("none")
    with pytest.raises(ConfigurationError, match=r"ldap\.ca_file: .* can't be used"):
        ldap_access(LdapOptions(servers=("ldaps://127.0.0.1",), bind_as="{user}", ca_file="ca.pem"), tmp_path)


def test_a_secret_with_a_second_line_is_not_to_be_made_anew(tmp_path: Path) -> None:
    (tmp_path / "secret").write_text("a secret of enough bytes\nfor the VPN\n")
    (tmp_path / "secret").chmod(0o600)
    with pytest.raises(ConfigurationError, match="one line: remove the others"):
        read_secret_bytes("file:secret", tmp_path, "secret")

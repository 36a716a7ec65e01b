"""The questions of `setup`: a wrong answer is named and asked again, and nothing is created before the last one."""

import re
import socket
import threading
import tomllib
from contextlib import closing
from pathlib import Path

import pytest

from tests.setup.questions import WEB, complaints
from tests.support.directory.openldap import BASE, READER, READER_PASSWORD, Slapd
from tests.support.services.certificates import Authority
from tools.install import draft
from tools.install.dialog import QUESTIONS

ENTRIES = f"""dn: uid=anna,{BASE}
objectClass: inetOrgPerson
uid: anna
cn: Anna
sn: Example

dn: cn=VPN users,{BASE}
objectClass: groupOfNames
member: uid=anna,{BASE}
"""


@pytest.fixture
def closed():
    with socket.socket() as held:
        held.bind(("127.0.0.1", 0))
        yield held.getsockname()[1]


@pytest.fixture
def mail_port():
    """A mail server that refuses the first login of its life."""

    def serve():
        refusals = [b"535 5.7.8 no\r\n"]
        while True:
            try:
                connection = listener.accept()[0]
            except OSError:
                return
            with connection, connection.makefile("rb") as lines:
                connection.sendall(b"220 here\r\n")
                for line in lines:
                    answers = {b"EHLO": b"250-here\r\n250 AUTH PLAIN\r\n", b"QUIT": b"221 bye\r\n"}
                    login = (refusals.pop() if refusals else b"235 welcome\r\n") if line[:4] == b"AUTH" else None
                    connection.sendall(login or answers.get(line[:4], b"250 fine\r\n"))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield listener.getsockname()[1]
        listener.shutdown(socket.SHUT_RDWR)


def test_wrong_answers_are_named_and_an_interrupted_setup_keeps_the_right_ones(new_host, tmp_path, closed, mail_port):
    (tmp_path / "ldap").mkdir()
    host, slapd = new_host(), Slapd(tmp_path / "ldap", ENTRIES)
    try:
        directory = [f"ldap://127.0.0.1:{closed}", slapd.url, slapd.ca_file, READER, "not-the-password"]
        first = host.run(
            "setup", typed=["192.0.2.1", *WEB, *directory, "", READER_PASSWORD, "VPN usrs", "VPN user", "VPN users"]
        )
        mail = [
            f"127.0.0.1:{closed}",
            f"127.0.0.1:{mail_port}",
            "mfa",
            "wrong",
            "",
            "mail-password",
            "",
            "",
            "perhaps",
            "y",
        ]
        second = host.run("setup", typed=["", *mail, "vpn.example", "192.0.2.10", "/etc", "none", "nobody"])
    finally:
        slapd.close()

    expected = [
        "192.0.2.1 is not a fully qualified host name",
        "no server of the directory can be used",
        f"the directory refuses {READER} with this password",
        f"the directory has no group VPN usrs: similar ones are cn=VPN users,{BASE}",
        "the directory has no group VPN user: similar ones are",
        "does not answer: connection refused: check the name, the port",
        "535",
        "neither yes nor no",
        "vpn.example",
        "outside the folders that this machine allows",
        "no single, enabled user nobody",
    ]
    found = complaints(first) + complaints(second)
    assert len(found) == len(expected), found
    assert [words for words, line in zip(expected, found, strict=True) if words not in line] == [], found
    assert "VPN users has 1 user, such as anna." in first.stderr
    assert "1 of 6" not in second.stderr
    assert (first.code, second.code, host.is_member, host.etc.exists()) == (130, 130, False, False)
    assert not re.search(f"not-the-password|{READER_PASSWORD}|mail-password", first.stderr + second.stderr)
    kept = draft.load(host)
    assert kept.tables["directory"]["items"] == [{"name": "VPN users", "groups": ["VPN users"], "mail": True}]
    assert kept.tables["applications"]["vpn"]["password"] == "ldap"
    assert kept.used_secrets().keys() == {"directory", "directory-ca", "mail", "vpn"}


def test_the_administrator_is_selected_by_an_id_that_survives_a_rename(new_host, tmp_path):
    (tmp_path / "ldap").mkdir()
    host = new_host()
    with closing(Slapd(tmp_path / "ldap", ENTRIES)) as slapd:
        directory = [slapd.url, slapd.ca_file, READER, READER_PASSWORD, "VPN users"]
        host.run("setup", typed=[*WEB, *directory, "", "192.0.2.10", "none", "anna"])
    assert re.fullmatch(r"\(entryUUID=[0-9a-f-]{36}\)", draft.load(host).tables["directory"]["items"][-1]["filter"])


def test_a_floating_address_must_be_unused_and_in_the_subnet(new_host):
    host = new_host()
    done = host.run("setup", typed=[*WEB[:-1], "192.0.2.30/24", "198.51.100.30", "192.0.2.1", "192.0.2.30"])
    said = zip(("not the IPv4 address", "none of this machine's", "another host"), complaints(done), strict=True)
    assert all(words in complaint for words, complaint in said), done.stderr
    assert "let mfa.example.org point only to 192.0.2.30" in done.stderr
    assert draft.load(host).tables["web"]["floating_addresses"] == ["192.0.2.30"]


def test_a_site_with_a_load_balancer_is_not_asked_for_a_floating_address(new_host):
    done = new_host().run("setup", typed=[*WEB[:4], "192.0.2.20", ""])
    assert ("2 of 6" in done.stderr, "Floating" in done.stderr) == (True, False)


def test_a_certificate_must_fit_the_name_and_its_key(new_host, tmp_path):
    authority, host = Authority(), new_host()
    for name, leaf in {"right": authority.leaf(host="*.example.org"), "other": authority.leaf(host="a.test")}.items():
        (tmp_path / f"{name}.pem").write_bytes(leaf.certificate_pem)
        (tmp_path / f"{name}.key").write_bytes(leaf.key_pem)
    files = ["missing.pem", "other.pem", "other.key", "right.pem", "other.key", "right.pem", "right.key"]

    done = host.run("setup", typed=[*WEB[:3], *(tmp_path / each for each in files), "", "", ""])

    missing, other, mismatch = complaints(done)
    assert ("can't be read" in missing, "is for a.test" in other, "does not belong" in mismatch) == (True,) * 3
    assert draft.load(host).secrets["web-key"] == (tmp_path / "right.key").read_bytes()


@pytest.mark.parametrize(
    ("answers", "words"),
    [
        ('[gateway]\naddress = "vpn"', "gateway.address"),
        ('[gateway]\nadress = "192.0.2.1"', "there is no question gateway.adress"),
        ("[gateway]\naddress = 1", "must be a text"),
        ('certificate = "/nowhere"', "web.certificate: /nowhere can't be read"),
    ],
)
def test_a_wrong_answer_in_a_file_ends_setup_before_any_change(new_host, answers, words):
    host = new_host()
    done = host.set_up(answers)
    assert (done.code, words in done.stderr, host.is_member) == (2, True, False), done.stderr


def test_the_manual_names_every_question():
    page = (Path(__file__).parents[2] / "docs/setup.md").read_text()
    example = page.partition("```toml\n")[2].partition("```")[0]
    shown = {f"{topic}.{name}" for topic, table in tomllib.loads(example).items() for name in table}
    assert shown <= QUESTIONS.keys()
    assert [key for key in QUESTIONS.keys() - shown if key.partition(".")[2] not in example] == []

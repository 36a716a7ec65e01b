"""Logins with access tokens, as Microsoft 365 and Google want them, with stand-ins for their servers."""

import json
import re
from collections.abc import Mapping
from email.headerregistry import Address
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat
from joserfc import jwt
from joserfc.jwk import RSAKey

from connectors.errors import ConfigurationError
from connectors.mail.configuration import load_configuration
from connectors.mail.delivery import Delivery, Fate
from connectors.mail.delivery import MailServer as Connection
from connectors.mail.errors import MailServerUnavailable
from connectors.mail.message import compose
from tests.support.mail.stand_ins import MailServer, TokenServer

USER = "watchword@example.org"
MICROSOFT = 'provider = "microsoft"\ntenant = "7a3c"\nclient_id = "app "\nclient_secret = "file:secret"'
REFRESHED = 'provider = "google"\nclient_id = "app"\nclient_secret = "file:secret"\nrefresh_token = "file:refresh"'
ACCOUNT = 'provider = "google"\nservice_account = "file:account.json"'


def private(path: Path, text: str) -> None:
    path.touch(0o600)
    path.write_text(text)


@pytest.fixture
def place(tmp_path: Path) -> Path:
    private(tmp_path / "secret", "the secret\n")
    private(tmp_path / "refresh", "the refresh token\n")
    return tmp_path


def written(place: Path, oauth: str, mail: MailServer | None = None, tokens: TokenServer | None = None) -> Path:
    server = (
        f'host = "127.0.0.1"\nport = {mail.port}\ntls = "first"\nca_file = "{mail.ca_file}"' if mail else 'host = "x"'
    )
    url = f'token_url = "{tokens.url}"\nca_file = "{tokens.ca_file}"' if tokens else ""
    path = place / "mail.toml"
    top = f'profile = "client.toml"\nsender = "{USER}"'
    path.write_text(f'{top}\n[server]\n{server}\nuser = "{USER}"\n[server.oauth]\n{oauth}\n{url}')
    return path


async def send(connection: Connection, place: Path) -> Delivery:
    configuration = load_configuration(place / "mail.toml")
    to = Address("", "anna", "example.org")
    await connection.open()
    message = compose(configuration.sample("new-user", "en"), to, configuration.letterhead, "<a@b>", 0)
    return await connection.send(message, configuration.letterhead.sender, to)


async def test_a_token_is_fetched_once_kept_and_renewed(place: Path) -> None:
    def answer(_form: dict[str, str]) -> tuple[int, Mapping[str, Any]]:
        token = f"token-{len(tokens.asked)}"
        mail.tokens[USER] = token
        return 200, {"token_type": "Bearer", "expires_in": 3599, "access_token": token}

    async with TokenServer(place, answer) as tokens, MailServer(place) as mail:
        server = load_configuration(written(place, MICROSOFT, mail, tokens)).server
        assert server.tokens is not None
        now = 0.0
        server.tokens.monotonic = lambda: now
        for time_s, asked in ((0.0, 1), (3200.0, 1), (3400.0, 2)):
            now = time_s
            for _ in range(2):
                connection = Connection(server)
                assert await send(connection, place) == Delivery(Fate.ACCEPTED)
                await connection.close()
            assert len(tokens.asked) == asked
        assert tokens.asked[0] == {
            "grant_type": "client_credentials",
            "client_id": "app",
            "client_secret": "the secret",
            "scope": "https://outlook.office365.com/.default",
        }
        # A refused token is not used again.
        mail.tokens[USER] = "another"
        with pytest.raises(MailServerUnavailable, match=r"535 5\.7\.3.*permissions for this mailbox") as raised:
            await send(Connection(server), place)
        assert "token-" not in str(raised.value)
        connection = Connection(server)
        assert await send(connection, place) == Delivery(Fate.ACCEPTED)
        await connection.close()
        assert len(tokens.asked) == 3


async def test_google_by_refresh_token_and_by_service_account(place: Path) -> None:
    key = rsa.generate_private_key(65537, 2048)
    pem = key.private_bytes(Encoding.PEM, PrivateFormat.PKCS8, NoEncryption()).decode()
    account = {
        "type": "service_account",
        "client_email": "w@project.example",
        "private_key": pem,
        "private_key_id": "7",
    }
    private(place / "account.json", json.dumps(account))
    good = 200, {"expires_in": "3599", "access_token": "token"}
    async with TokenServer(place, lambda _form: good) as tokens:
        for oauth in (REFRESHED, ACCOUNT):
            access = load_configuration(written(place, oauth, tokens=tokens)).server.tokens
            assert access is not None
            assert await access.current() == "token"
        first, second = tokens.asked
        assert (first["grant_type"], first["refresh_token"]) == ("refresh_token", "the refresh token")
        assert second["grant_type"] == "urn:ietf:params:oauth:grant-type:jwt-bearer"
        signed = jwt.decode(second["assertion"], RSAKey.import_key(pem))
        assert signed.header["kid"] == "7"
        wanted = {"iss": "w@project.example", "sub": USER, "scope": "https://mail.google.com/", "aud": tokens.url}
        assert wanted.items() <= signed.claims.items()
        assert signed.claims["exp"] - signed.claims["iat"] == 3600


@pytest.mark.parametrize(
    ("answer", "message"),
    [
        (
            (
                401,
                {"error": "invalid_client", "error_description": "AADSTS7000222: The secret of app anna has expired."},
            ),
            r"gives no access token \(401, invalid_client, AADSTS7000222\): .*client secret",
        ),
        ((400, {"error": "invalid_grant"}), "create the refresh token or the service account's key again"),
        ((400, {"error": "invalid_grant", "error_description": "Check your iat and exp values"}), "machine's clock"),
        ((200, {"access_token": "a\r\nb"}), r"gives no access token \(200\)"),
        ((200, "<html>Sign in to the proxy, anna</html>"), "something other than a token, such as a web page"),
        ((403, "<html>Blocked for anna</html>"), r"a web page \(403\): .*web filter"),
        ((401, {"error": "invalid_client", "error_description": "AADSTS7000215: anna"}), "not its Secret ID"),
        ((502, {"access_token": ["x"]}), r"gives no access token \(502\): it is not ready"),
    ],
)
async def test_a_refusal_of_the_token_server_is_explained(
    place: Path, answer: tuple[int, Mapping[str, Any]], message: str
) -> None:
    async with TokenServer(place, lambda _form: answer) as tokens:
        server = load_configuration(written(place, MICROSOFT, tokens=tokens)).server
        with pytest.raises(MailServerUnavailable, match=message) as raised:
            await Connection(server).open()
        assert "anna" not in str(raised.value)
    with pytest.raises(MailServerUnavailable, match="does not answer"):
        await Connection(server).open()


async def test_a_server_that_takes_no_passwords_is_recognised(place: Path) -> None:
    refusal = "550 5.7.30 Basic authentication is not supported for Client Submission."
    for methods, replies in (("LOGIN XOAUTH2", {"AUTH": refusal}), ("XOAUTH2", {})):
        async with MailServer(place, methods, **replies) as mail:
            path = written(place, "", mail)
            path.write_text(path.read_text().replace("[server.oauth]", 'password = "file:secret"'))
            with pytest.raises(MailServerUnavailable, match=r"takes no passwords.*set up server\.oauth"):
                await Connection(load_configuration(path).server).open()


@pytest.mark.parametrize(("methods", "cause"), [("GSSAPI NTLM", "only unsupported login"), ("", "offers no login")])
async def test_a_server_that_knows_no_login_with_a_password(place: Path, methods: str, cause: str) -> None:
    async with MailServer(place, methods) as mail:
        path = written(place, "", mail)
        path.write_text(path.read_text().replace("[server.oauth]", 'password = "file:secret"'))
        with pytest.raises(MailServerUnavailable, match=cause):
            await Connection(load_configuration(path).server).open()


@pytest.mark.parametrize(
    ("oauth", "message"),
    [
        ('provider = "microsoft"', "needs tenant, client_id, client_secret, and nothing else"),
        (f'{MICROSOFT}\nrefresh_token = "file:refresh"', "and nothing else"),
        (MICROSOFT.replace("7a3c", "common"), "which is not a specific tenant"),
        ('provider = "google"\nclient_id = "app"', "needs service_account, or client_id, client_secret, refresh_token"),
        (ACCOUNT.replace("account.json", "secret"), "is not a service account's key file"),
        (f'{MICROSOFT}\ntoken_url = "http://example.org"', "token_url"),
        (MICROSOFT.replace("file:secret", "the secret"), "client_secret"),
    ],
)
def test_an_incomplete_configuration_says_what_is_missing(place: Path, oauth: str, message: str) -> None:
    with pytest.raises(ConfigurationError, match=message) as raised:
        load_configuration(written(place, oauth))
    assert "the secret" not in str(raised.value)


@pytest.mark.parametrize(
    ("host", "message"),
    [
        ('"smtp.example.org:587"', "write the port as server.port"),
        ('"smtp.example.org"\nport = 465', 'write tls = "first"'),
    ],
)
def test_a_port_that_does_not_fit(place: Path, host: str, message: str) -> None:
    path = written(place, MICROSOFT)
    path.write_text(re.sub("host = .*", f"host = {host}", path.read_text()))
    with pytest.raises(ConfigurationError, match=message):
        load_configuration(path)


def test_a_word_processors_dash_would_be_another_domain(place: Path) -> None:
    path = written(place, MICROSOFT)
    path.write_text(f'reply_to = "it@it–help.test"\n{path.read_text()}')
    with pytest.raises(ConfigurationError, match="word processor's dash"):
        load_configuration(path)


def test_a_folder_of_templates_that_the_configuration_does_not_name_is_named(place: Path) -> None:
    path = written(place, MICROSOFT)
    assert load_configuration(path).notices == ()
    (place / "templates").mkdir()
    (notice,) = load_configuration(path).notices
    assert notice.endswith('templates is not used: write templates = "templates" at the top of the file')


def test_a_sender_that_servers_refuse_is_refused_at_the_start(place: Path) -> None:
    path = written(place, MICROSOFT)
    for option in ("sender", "reply_to"):
        text = path.read_text()
        path.write_text(
            f'{option} = "Wächter <wächter@example.org>"\n'
            + text.replace("sender", "#" * (option == "sender") + "sender")
        )
        with pytest.raises(ConfigurationError, match=f"{option}: before the @"):
            load_configuration(path)
        path.write_text(text)


def test_what_was_copied_with_a_client_secret_is_named(place: Path) -> None:
    private(place / "secret", " abc8Q~0123456789\n")
    (notice,) = load_configuration(written(place, MICROSOFT)).notices
    assert notice.startswith("server.oauth.client_secret: the secret begins or ends with a space")


@pytest.mark.parametrize(
    ("sender", "cause"),
    [
        ("IT ＜it＠example.org＞", "a full-width form"),
        ("=?UTF-8?Q?B=C3=BCro?= <it@example.org>", "its name is encoded"),
        ("mailto:it@example.org", "mailto: or SMTP:"),
        ("IT &lt;it@example.org&gt;", "HTML's codes"),
        ("it@example.org; help@example.org", "two addresses"),
        ("IT <it@example.org>;", "punctuation after the address"),
        ("it@example.org (IT)", "brackets"),
        ("IT [it@example.org]", "brackets"),
        ("IT it@example.org", "needs < and >"),
        ("IT", "not an email address"),
    ],
)
def test_the_refusal_of_a_sender_names_its_cause(place: Path, sender: str, cause: str) -> None:
    path = written(place, MICROSOFT)
    path.write_text(path.read_text().replace(f'sender = "{USER}"', f'sender = "{sender}"'))
    with pytest.raises(ConfigurationError, match=f"sender: .*{cause}"):
        load_configuration(path)


@pytest.mark.parametrize(
    ("page", "count"), [("", 1), ("/enroll", 1), ("/enrol.", 1), ("/#/enrol", 1), ("/enrol?a=b", 0)]
)
def test_a_link_that_the_portal_would_not_take_is_named(place: Path, page: str, count: int) -> None:
    path = written(place, f'{MICROSOFT}\n[enrolment]\nurl = "https://mfa.example.org{page}"')
    assert ["end with /enrol" in notice for notice in load_configuration(path).notices] == [True] * count

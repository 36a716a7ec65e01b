"""Which refusals concern one mail for good, and which are the server's trouble."""

import pytest

from connectors.mail.refusals import interpret_refusal, login_advice, without_private


@pytest.mark.parametrize(
    ("code", "text"),
    [
        (550, "5.1.1 <relay@example.org>: Recipient address rejected: User unknown in virtual mailbox table"),
        (550, "5.1.10 RESOLVER.ADR.RecipientNotFound; Recipient not found by SMTP address lookup"),
        (550, "5.4.1 Recipient address rejected: Access denied. [AM0.example.org]"),
        (550, "5.1.1 <anna@example.org>: Recipient address rejected: User unknown in relay recipient table"),
        (550, "Unrouteable address"),
        (550, "unknown user"),
        (550, "No such user here"),
        (550, "sorry, no mailbox here by that name. (#5.1.1)"),
        (550, "The email account that you tried to reach does not exist"),
        (550, "<anna@example.org>... User unknown"),
        (550, "Invalid recipient: <anna@example.org>"),
        (550, "5.2.1 This mailbox is disabled"),
    ],
)
def test_an_address_that_does_not_exist_is_final(code: int, text: str) -> None:
    refusal = interpret_refusal(code, text)
    assert refusal.final
    assert "anna" not in refusal.why


@pytest.mark.parametrize(
    ("code", "text", "why"),
    [
        (550, "relay not permitted", "550: it does not relay for this connector"),
        (554, "5.7.1 <anna@example.org>: Relay access denied", "554 5.7.1: it does not relay for this connector"),
        (550, "5.7.54 SMTP; Unable to relay recipient in non-accepted domain", "550 5.7.54: it does not relay"),
        (553, "sorry, that domain isn't in my list of allowed rcpthosts (#5.7.1)", "553 5.7.1: it does not relay"),
        (530, "SMTP authentication is required.", "530: it wants a login"),
        (503, "This mail server requires authentication", "503: it wants a login"),
        (554, "5.2.252 SendAsDenied; w@example.org not allowed to send as", "554 5.2.252: it refuses the sender"),
        (554, "5.2.0 STOREDRV.Submission.Exception:SendAsDeniedException", "554 5.2.0: it refuses the sender"),
        (
            550,
            "Verification failed for <w@x.org>\nThe account or domain may not exist\nSender verify failed",
            "550: it re",
        ),
        (550, "5.1.8 Access denied, bad outbound sender", "550 5.1.8: it refuses the sender"),
        (554, "5.7.1 Service unavailable; client [192.0.2.1] blocked using a list", "554 5.7.1: it blocks"),
        (550, "5.1.90 The daily limit of recipients is reached", "550 5.1.90"),
        (550, "5.1.1 <w@example.org>: Sender address rejected: User unknown", "550 5.1.1: it refuses the sender"),
        (550, "Your account is disabled", "550: it refuses the sender"),
        (550, "Invalid MAIL FROM address", "550: it refuses the sender"),
        (553, "5.1.3 Relaying denied", "553 5.1.3: it does not relay"),
        (550, "Reverse DNS for your IP address not found", "550: it refuses this machine's name or address"),
        (550, "IP address not found in allowed list", "550: it refuses this machine's"),
        (550, "Invalid HELO address", "550: it refuses this machine's"),
        (554, "Message rejected: Email address is not verified.", "554: the sender or this recipient"),
        (430, "4.2.0 STOREDRV; mailbox logon failure", "430 4.2.0: server.user may not use"),
        (550, "5.7.606 Access denied, banned sending IP", "550 5.7.606: it blocks"),
        (550, "5.4.5 Daily user sending limit exceeded", "550 5.4.5: it limits"),
        (554, "5.2.2 mailbox full; STOREDRV.Submission.Exception:QuotaExceededException", "554 5.2.2: the sender's"),
        (552, "5.2.2 Mailbox full", "552 5.2.2"),
        (550, "Requested action not taken: mailbox unavailable", "550"),
        (554, "Transaction failed", "554"),
        (450, "4.2.0 Greylisted", "450 4.2.0: it wants a second try"),
        (550, "5.1.1 Relais non autorise", "550 5.1.1: it does not relay"),
        (550, "Nicht möglich", "550: `watchword mail test` to this address shows the server's message"),
        (451, "4.7.1 unknown user, try again", "451 4.7.1"),
    ],
)
def test_a_servers_trouble_is_no_mails_failure(code: int, text: str, why: str) -> None:
    refusal = interpret_refusal(code, text)
    assert not refusal.final
    assert refusal.why.startswith(why)


def test_the_advice_after_a_refused_login() -> None:
    oauth = "server.oauth instead of server.password"
    assert oauth in login_advice(
        "5.7.30 Basic authentication is not supported for Client Submission.", with_token=False
    )
    assert oauth in login_advice(
        "5.7.139 Authentication unsuccessful, basic authentication is disabled.", with_token=False
    )
    assert "an app password" in login_advice("5.7.9 Application-specific password required.", with_token=False)
    assert oauth in login_advice("5.7.139 User is locked by your security defaults policy.", with_token=False)
    assert "locked or disabled" in login_advice("5.7.8 Account suspended", with_token=False)
    assert "an app password" in login_advice("Please enter your authorization code to login", with_token=False)
    assert "forbids" in login_advice("5.7.139 the request did not meet the criteria", with_token=False)
    disabled = "5.7.139 Authentication unsuccessful, SmtpClientAuthentication is disabled for the Tenant."
    assert "allow authenticated SMTP" in login_advice(disabled, with_token=True)
    assert "permissions" in login_advice("5.7.3 Authentication unsuccessful", with_token=True)
    assert login_advice("5.7.8 wrong", with_token=False).startswith("correct server.user and server.password")


def test_a_server_that_takes_the_password_and_then_no_mail() -> None:
    refusal = interpret_refusal(550, "5.7.30 Basic authentication is not supported for Client Submission.")
    assert (refusal.final, "server.oauth instead" in refusal.why) == (False, True)


@pytest.mark.parametrize("text", ["5.1.1 <it@x.test> is not a valid mailbox", "5.1.1 Absender unbekannt"])
def test_an_unknown_sender_is_no_unknown_recipient(text: str) -> None:
    refusal = interpret_refusal(550, text, "it@x.test")
    assert (refusal.final, refusal.why) == (False, "550 5.1.1: it refuses the sender")


def test_the_words_of_a_server_lack_addresses_and_secrets() -> None:
    assert (
        without_private("5.7.1 <anna@x.test>: Weiterleitung\nverboten, id=AB12CD34")
        == "5.7.1 … Weiterleitung verboten, …"
    )

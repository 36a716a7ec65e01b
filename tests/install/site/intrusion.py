"""A company with 2,000 more users, in which an operator's certificate is stolen while a colleague keeps working."""

import json
from base64 import b32encode
from dataclasses import dataclass
from hashlib import sha256
from typing import Any

import pyotp

from tests.install.gateway import ACCEPTED
from tests.install.machines import DOMAIN
from tests.install.site.company import Company

USERS = 2_000
STOLEN, HONEST, CREATED = "laptop", "colleague", "monitoring"  # the names of clients
PLANTED_ADDRESS = f"intruder@{DOMAIN}"
PLANTED_SECRET = b32encode(b"a planted token's key").decode()[:32]
CAROL = f"carol@{DOMAIN}"  # she gets the planted token


def name_of(number: int) -> str:
    """The user name, which is also the user's email address."""
    return f"user{number}@{DOMAIN}"


def secret_of(number: int) -> str:
    """The secret of the user's authenticator app."""
    return b32encode(sha256(b"%d" % number).digest()[:20]).decode()


WITH_PHONE, WITH_ROLE, WITH_BRIEF_TOKEN, WITH_ADDRESS, WITH_BYPASS = map(name_of, range(1, 6))


@dataclass
class Intrusion:
    """`events` has the kind, the user and the caller of all that the intruder has done."""

    events: list[tuple[str, str | None, str]]

    def check(self, answer: str) -> None:
        """The JSON of a search must list exactly these events."""
        found = [(each["kind"], each["user_id"], each["client"]) for each in json.loads(answer)["events"]]
        assert found == self.events, answer


def intrude(company: Company) -> Intrusion:
    site, first = company.site, company.site.machines[0]

    def run(client: str, command: str) -> Any:
        return json.loads(first.run(f"watchword --profile {client}/client.toml {command} --json"))

    first.write("users.csv", "user,mail\n" + "".join(f"{name_of(n)},{name_of(n)}\n" for n in range(USERS)))
    first.write("tokens.csv", "user,secret\n" + "".join(f"{name_of(n)},{secret_of(n)}\n" for n in range(USERS)))
    first.run("watchword user import users.csv --yes")
    first.run("watchword token import tokens.csv --type totp --interval 30 --secrets base32 --yes")
    first.run("mkdir -m 700 export; watchword key recovery-pair --out export")
    for each in (STOLEN, HONEST):
        first.run(f"watchword client add {each} --role operator --out {each}")

    run(STOLEN, f"token add {CAROL} --type hotp --secret {PLANTED_SECRET}")
    run(STOLEN, f"user set {WITH_PHONE} --phone +4915112345678")
    run(HONEST, f"user set {WITH_PHONE} --language de")
    run(STOLEN, f"user role {WITH_ROLE} helpdesk")
    run(STOLEN, f"client add {CREATED} --role operator --out {CREATED}")
    run(STOLEN, "token export export/tokens --with-secrets --recipient export/recovery.pub")
    brief = run(STOLEN, f"token add {WITH_BRIEF_TOKEN} --type hotp")["token_id"]
    run(HONEST, f"bypass {name_of(6)} --reason ticket-4711")
    assert site.gateway.sign_in("anna", site.anna.code) == ACCEPTED
    run(STOLEN, f"token delete {brief}")
    run(STOLEN, f"user set {WITH_ADDRESS} --mail {PLANTED_ADDRESS}")
    run(CREATED, f"bypass {WITH_BYPASS} --reason ticket-4712")
    assert site.gateway.sign_in("carol", lambda: pyotp.HOTP(PLANTED_SECRET).at(0)) == ACCEPTED

    stolen = f"client/{STOLEN}"
    return Intrusion(
        [
            ("token_added", CAROL, stolen),
            ("user_changed", WITH_PHONE, stolen),
            ("role_set", WITH_ROLE, stolen),
            ("client_added", None, stolen),
            ("tokens_exported", None, stolen),
            ("token_added", WITH_BRIEF_TOKEN, stolen),
            ("token_deleted", WITH_BRIEF_TOKEN, stolen),
            ("user_changed", WITH_ADDRESS, stolen),
            ("bypass_issued", WITH_BYPASS, f"client/{CREATED}"),
            ("verify", CAROL, "service/radius"),
        ]
    )

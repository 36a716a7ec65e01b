"""Passkeys: adding one, signing in by it, preferring it, and the domain to which they all belong."""

import secrets
from typing import Any

import pytest

from cluster.services.tokens.passkeys import origins_of
from cluster.state.settings.records import Settings
from cluster.state.tokens import reads as token_reads
from cluster.state.tokens.records import TokenType
from demo.telephones.passkey import Browser
from tests.services.self_service import CONFIRMED, ORIGIN, People, enrolled, node, people, refused
from tests.support.services.running_server import RunningServer
from watchword.v1 import (
    authentication_pb2,
    authentication_pb2_grpc,
    challenges_pb2,
    challenges_pb2_grpc,
    people_pb2,
    settings_pb2,
)
from watchword.v1 import self_service_pb2 as portal

__all__ = ["node", "people"]  # the fixtures


async def add_passkey(people: People, session: bytes) -> str:
    asked = {"session": session, "type": portal.DEVICE_TYPE_PASSKEY}
    options = (await people.ask(people.portal.AddDevice, portal.AddDeviceRequest, **asked)).passkey_options
    confirm = {"session": session, "passkey": Browser(ORIGIN, secrets.token_bytes(16)).create(options)}
    return str((await people.ask(people.portal.ConfirmDevice, portal.ConfirmDeviceRequest, **confirm)).token_id)


async def test_passkeys(people: People) -> None:
    session, _ = await enrolled(people)
    browser = Browser(ORIGIN)
    asked = {"session": session, "type": portal.DEVICE_TYPE_PASSKEY}
    options = (await people.ask(people.portal.AddDevice, portal.AddDeviceRequest, **asked)).passkey_options
    made = browser.create(options)
    confirm = {"session": session, "passkey": made, "name": "Laptop"}
    done = await people.ask(people.portal.ConfirmDevice, portal.ConfirmDeviceRequest, **confirm)
    assert done.outcome == CONFIRMED
    assert "anna" not in str(browser.handle)

    at_portal = authentication_pb2_grpc.AuthenticationStub(people.server.channel("portal"))
    options = (await people.ask(at_portal.BeginPasskey, authentication_pb2.BeginPasskeyRequest)).options
    assert "anna" not in options
    answer = browser.get(options)
    opened = await people.open(passkey=answer)
    assert (opened.user_id, opened.method, opened.confirmed) == ("anna", authentication_pb2.PROOF_PASSKEY, True)
    assert not (await people.open(passkey=answer)).session  # answered once

    async def verify(user_id: str = "anna", **changed: Any) -> tuple[bool, int]:
        own = Browser(**{**vars(browser), **changed})
        fresh = (await people.ask(people.frontend.BeginPasskey, authentication_pb2.BeginPasskeyRequest)).options
        people.pass_time(0)
        verified = await people.ask(
            people.frontend.Verify, authentication_pb2.VerifyRequest, user_id=user_id, passkey=own.get(fresh)
        )
        return verified.decision == authentication_pb2.DECISION_ACCEPT, verified.method

    assert await verify() == (True, authentication_pb2.PROOF_PASSKEY)
    assert await verify(origin="https://entra.mfa.example.org") == (True, authentication_pb2.PROOF_PASSKEY)
    for wrong in (
        {"origin": "https://evil.mfa.example.org"},
        {"verifies": False},
        {"domain": "example.org"},
        {"handle": b"somebody else's"},
        {"key": Browser(ORIGIN).key},
        {"credential_id": b"unknown"},
        {"user_id": "ben"},
    ):
        assert await verify(**wrong) == (False, 0), wrong
    old = browser.get((await people.ask(at_portal.BeginPasskey, authentication_pb2.BeginPasskeyRequest)).options)
    people.pass_time(6 * 60 + 1)
    assert not (await people.open(passkey=old)).session
    for text in ("no JSON", "[]", "{}", '{"id": 1}', "[" * 9_000):
        assert await refused(people.open(passkey=text)) == "passkey"


async def test_the_domain_stays_while_there_are_passkeys(people: People) -> None:
    session, _ = await enrolled(people)

    async def set_domain(domain: str) -> None:
        settings = {"passkey_domain": domain}
        await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=settings)

    await set_domain("login.example.org")
    await set_domain("mfa.example.org")
    asked = {"session": session, "type": portal.DEVICE_TYPE_PASSKEY}
    options = (await people.ask(people.portal.AddDevice, portal.AddDeviceRequest, **asked)).passkey_options
    confirm = {"session": session, "passkey": Browser(ORIGIN).create(options)}
    token_id = (await people.ask(people.portal.ConfirmDevice, portal.ConfirmDeviceRequest, **confirm)).token_id
    assert await refused(set_domain("login.example.org")) == "PASSKEYS_EXIST"
    await people.ask(people.portal.RemoveDevice, portal.RemoveDeviceRequest, session=session, token_id=token_id)
    await set_domain("login.example.org")


async def test_an_operator_may_change_the_domain_and_lose_the_passkeys(
    people: People, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("cluster.state.tokens.passkeys.DELETED_MAX", 1)  # so that several commands are needed
    sessions = [(await enrolled(people, name))[0] for name in ("anna", "ben")]
    for session in sessions:
        await add_passkey(people, session)

    async def set_domain(**more: str) -> int:
        settings = {"passkey_domain": "example.org", "passkey_origins": "https://mfa.example.org", **more}
        request = settings_pb2.SetSettingsRequest
        done = await people.ask(people.administration.SetSettings, request, settings=settings, lose_passkeys=True)
        return int(done.passkeys_lost)

    async def devices() -> list[int]:
        return [each.type for name in ("anna", "ben") for each in token_reads.list_tokens(people.node.state, name)]

    assert await refused(set_domain(app_address="https://app.example.net")) == "APP_ADDRESS"
    assert len(await devices()) == 4, "the change is not possible, so nothing is lost for it"
    assert await set_domain() == 2
    assert await devices() == [TokenType.TOTP] * 2
    assert await set_domain() == 0


async def test_a_user_may_prefer_a_passkey(people: People, server: RunningServer) -> None:
    session, _ = await enrolled(people)
    begin = challenges_pb2_grpc.ChallengesStub(server.channel("frontend")).Begin
    passkey, code = people_pb2.METHOD_PASSKEY, people_pb2.METHOD_OATH_TOKEN

    async def asked_for(**front_end: bool) -> tuple[int, list[int]]:
        call = {"user_id": "anna", "session": b"s" * 16, **front_end}
        challenge = await people.ask(begin, challenges_pb2.BeginRequest, **call)
        assert challenge.decision == authentication_pb2.DECISION_CHALLENGE
        return challenge.method, list(challenge.others)

    prefer = (people.portal.SetOwnPerson, portal.SetOwnPersonRequest)
    assert await refused(people.ask(*prefer, session=session, method=passkey)) == "method"
    token_id = await add_passkey(people, session)
    assert await asked_for(passkeys=True) == (code, [passkey])
    await people.ask(*prefer, session=session, method=passkey)
    assert ((own := await people.own(session)).method, list(own.methods)) == (passkey, [code, passkey])
    assert await asked_for(passkeys=True) == (passkey, [code])
    assert await asked_for() == (code, [passkey]), "a VPN gateway can't ask for one"
    await people.ask(people.portal.RemoveDevice, portal.RemoveDeviceRequest, session=session, token_id=token_id)
    assert await asked_for(passkeys=True) == (code, [])


async def test_the_default_port_in_an_origin_is_ignored(people: People) -> None:
    session, _ = await enrolled(people)
    settings = {"passkey_origins": f"{ORIGIN}:443"}
    await people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=settings)
    assert await add_passkey(people, session)
    same = {"app_address": ORIGIN}
    asked = people.ask(people.administration.SetSettings, settings_pb2.SetSettingsRequest, settings=same)
    assert await refused(asked) == "APP_ADDRESS"


def test_stored_origins_with_the_default_port_work_but_never_join_the_app_and_the_pages() -> None:
    stored = Settings(passkey_origins="https://a.example:443", app_address="https://b.example:443")
    assert "https://a.example" in origins_of(stored, in_app=False)
    assert "https://b.example" in origins_of(stored, in_app=True)
    for pages, app in ("https://a.example", "https://a.example:443"), ("https://a.example:443", "https://a.example"):
        clash = Settings(passkey_origins=pages, app_address=app)
        assert not origins_of(clash, in_app=True) & origins_of(clash, in_app=False)

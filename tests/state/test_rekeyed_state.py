"""A restore after a break-in leaves the intruder only the keys that others depend on, and lists those."""

import json
from random import Random

import pytest
from msgspec.structs import replace

from cluster.services.break_in import remaining
from cluster.services.core.slices import run_at_once
from cluster.services.problems.destinations import warn_of_unconfirmed
from cluster.services.site.file_facts import facts_of
from cluster.services.site.stored_file import site_file
from cluster.state.api_keys.records import API_KEYS
from cluster.state.app.records import APP_DEVICES
from cluster.state.apply import State
from cluster.state.break_in.records import RECOVERIES, Recovery, open_break_in, tables_of
from cluster.state.break_in.site_secrets import PUBLIC_OPTIONS
from cluster.state.clients.commands import StepAuthority
from cluster.state.clients.records import CONNECTORS, ISSUING_KEY, Connector, IssuingKey, Step
from cluster.state.core.fates import Fate, Kind, Restore, Unlisted
from cluster.state.core.parts import content_of
from cluster.state.core.results import Code
from cluster.state.core.store import REQUEST_KEY, SINGLE, TABLES
from cluster.state.invariants import find_violations
from cluster.state.rekeyed_state import NewKeys, list_signing_key_names, rekey
from cluster.state.site import saml_keys
from cluster.state.site.commands import AcknowledgeProblem, ChangeSamlKey, RecordKit
from cluster.state.site.records import GENERATED, KEPT_SECRETS, NEEDS, SECRETS, Kit
from cluster.state.tokens.records import TOKENS
from cluster.state.users.commands import DeleteUser, RestoreUser
from cluster.state.users.identities import permanent_id
from frontends.site import reading, schema, services
from tests.state.api_keys import adding
from tests.state.app_phones import App
from tests.support.site.documents import WHOLE, changed, file_of, needs
from tests.support.state.fixtures import OPERATOR, Driver, hotp
from tests.support.state.restored import restore
from tests.support.state.site import Site
from tools.restore import addresses, break_in, break_in_report
from watchword.break_in import NOUNS

STOLEN, PLANTED = b"the intruder knows this", "recipient:1:planted"
END = b"-----END CERTIFICATE-----\n"
NEW = NewKeys(
    IssuingKey(b"new", b"new", b"new"), b"n" * 32, lambda name: f"new {name}".encode(), break_in.clean_site_file
)
KEPT_OPEN = "the intruder's key is still stored"

# The generated secrets, without their prefix. One that an application trusts must be in `signing_keys`.
TRUSTED = {"entra-key", "oidc-key", "saml-key.gate"}
INTERNAL = {
    *(
        f"{each}-state"
        for each in ("api", "app", "console", "ldap", "oidc", "plugins", "radius", "saml", "signing", "web")
    ),
    *(f"{host}-{each}" for host in ("app", "console", "web") for each in ("acme", "certificate")),
}
WITH_ACME = changed(
    {
        **{f"{table}.{option}": None for table in ("web", "app") for option in ("certificate_file", "key")},
        "web.acme": {},
        "web.console_url": "https://admin.mfa.example.org",
    }
)


def with_records(driver, *records):
    """Root can write any record."""
    found = {(table, key): packed for table, key, packed in driver.state.records()}
    found |= {(table.name, key): table.encode(record) for table, key, record in records}
    driver.state = State.load(driver.state.position, sorted((*place, packed) for place, packed in found.items()))


def rekeyed(driver):
    site = Site(rekey(restore(driver.state, driver.now_ms).driver.state, NEW))
    assert [*find_violations(site.state)] == []
    return site


def with_operator(after, before):
    roles = TABLES["roles"]
    with_records(after, *((roles, key, before.state.read(roles, key)) for key in before.state.keys(roles)))
    after.pass_time(1)
    return after


def value_of(site, name):
    return content_of(site.state, site.state.read(SECRETS, name.encode()).parts)


@pytest.fixture
def site():
    """Each secret has had two values, and each of two revisions has a planted recipient."""
    site, tables = Site(), changed({"backups.recipients": [PLANTED]}, WITH_ACME)
    for name in needs(tables)["uses"]:
        for version in b"12":
            kind = STOLEN if name.removeprefix(GENERATED) in INTERNAL else b"needed"
            assert site.set_secret(name, kind + bytes([version]) + END).code is Code.OK
    for comment in (b"# first\n", b"# second\n"):
        assert site.activate(comment + file_of(tables), json.dumps(needs(tables)).encode()).code is Code.OK
    return site


def test_a_table_that_relies_on_a_restore_to_empty_it_is_emptied():
    relying = [*tables_of(Fate.ENDED), *tables_of(Fate.SIGNED_OUT)]
    relying += [table for table in TABLES.values() if table.differences is Unlisted.ENDED]
    assert [table.name for table in relying if table.restore not in (Restore.EMPTIED, Restore.CLOSED)] == []


def test_every_kind_of_work_and_every_file_is_classified():
    assert [kind for kind in Kind if tables_of(kind)] == [*Kind] == [*NOUNS]
    assert (schema.FILES - {"key"}) | schema.FOLDERS == PUBLIC_OPTIONS


def test_every_generated_secret_is_classified(site):
    generated = {name.removeprefix(GENERATED) for name in needs(WITH_ACME)["uses"] if name.startswith(GENERATED)}
    assert generated == TRUSTED | INTERNAL
    assert {name.removeprefix(GENERATED) for name in list_signing_key_names(site.state)} == TRUSTED


def test_no_internal_key_stays_anywhere_and_other_secrets_are_unchanged(site):
    site.set_secret(f"{GENERATED}saml-key.later", STOLEN + b" for an application that is added later")
    site.upload(STOLEN + b" as an upload")
    assert site.run(ChangeSamlKey("gate", activate=False), generated=STOLEN + END).code is Code.OK
    assert site.run(StepAuthority(Step.TRUST, STOLEN + b" root")).code is Code.OK
    assert site.run(RecordKit(Kit("kit", "id", STOLEN.decode(), 1, verified=True))).code is Code.OK
    assert site.run(AcknowledgeProblem(STOLEN.decode(), 365)).code is Code.OK
    with_records(
        site,
        (KEPT_SECRETS, b"watchword.web-state", site.state.read(SECRETS, b"watchword.web-state")),
        (ISSUING_KEY, SINGLE, IssuingKey(STOLEN, STOLEN, STOLEN)),
        (CONNECTORS, b"push", Connector(STOLEN)),
    )
    request_key = site.state.read(REQUEST_KEY, SINGLE).key

    after = rekeyed(site)

    assert not after.stores(STOLEN), KEPT_OPEN
    assert not after.stores(request_key), KEPT_OPEN
    for name, uses in needs(WITH_ACME)["uses"].items():
        expected = f"new {name}".encode() if name.removeprefix(GENERATED) in INTERNAL else b"needed2" + END
        assert (value_of(after, name), after.state.read(SECRETS, name.encode()).uses) == (expected, tuple(sorted(uses)))
    assert len(saml_keys.files_in(value_of(after, f"{GENERATED}saml-key.gate"))) == 1


def test_no_revision_sends_data_to_a_destination_that_is_not_confirmed(site):
    after = rekeyed(site)

    assert not after.stores(PLANTED.encode()), "a revert brings the recipient back"
    assert [after.state.read_packed(NEEDS, each) for each in (b"offsite", b"syslog")] == [None, None], "it would run"
    assert [each[:8] for each in after.files().values()] == [b"# first\n", b"# second"]
    for file in after.files().values():
        running = set(services.services_in(services.validate_site_file(file)))
        assert running == set(needs(WITH_ACME)["roles"]) - {"offsite", "syslog"}, "it would run"
        assert [each.subject for each in warn_of_unconfirmed(file)] == ["backups.offsite", "syslog"]
    confirmed = file.replace(b"confirmed = false", b"confirmed = true")
    assert (services.needs_of(services.validate_site_file(confirmed)), warn_of_unconfirmed(confirmed)) == (
        needs(WITH_ACME),
        [],
    )
    assert [each.partition("=")[0] for each in facts_of(file, confirmed).added] == [
        "backups.offsite.url",
        "syslog.server",
    ]


@pytest.mark.parametrize(
    "file",
    [
        'backups = {recipients = ["planted"], offsite = {url = "x", confirmed = true}}\nsyslog.server = "x"',
        'applications = 1\n[backups]\n"recipients" = "planted"\n[backups.offsite]\n[syslog]\nconfirmed = "yes"',
        '[backups]\nrecipients\u00a0= ["planted"]\noffsite = {}\n[syslog]\nserver = "x"',
    ],
)
def test_no_spelling_keeps_a_destination(file):
    tables = reading.parse_site_file(cleaned := break_in.clean_site_file(file.encode()))
    assert b"planted" not in cleaned
    assert (tables["backups"]["offsite"]["confirmed"], tables["syslog"]["confirmed"]) == (False, False)


@pytest.mark.parametrize("file", [b"", b"\xff[", b"backups = 1\nsyslog = []", b"[web]\naddress = 'https://['"])
def test_a_broken_site_file_does_not_prevent_the_restore(file):
    site = Site()
    site.activate(file or b"#")
    assert [*rekeyed(site).files().values()] == [file or b"#"]
    in_force = site_file(site.state)
    assert break_in_report.lines_of(break_in_report.report_of(site.state, in_force, site.now_ms))
    assert addresses.list_address_changes(in_force, "node:7400")


def test_no_machine_client_or_api_key_has_a_role(site):
    agent = site.add_machine("vpn-1")
    assert site.run(adding("script")).code is Code.OK
    after = rekeyed(site).state
    assert all(site.state.roles_of(each) for each in (agent, OPERATOR))
    assert not any(after.roles_of(each) for each in (agent, OPERATOR)), "it has access"
    assert not after.read(API_KEYS, b"script").is_valid(site.now_ms), "it has access"


def test_users_keep_their_permanent_ids_and_devices():
    before = App(deleted_users_days=30)
    before.add_hotp("anna")
    device = before.device("anna").encode()
    subscribed = replace(before.state.read(APP_DEVICES, device), push_address=STOLEN.decode())
    with_records(before, (APP_DEVICES, device, subscribed))
    ids = [permanent_id(before.state, each) for each in ("anna", "ben")]
    assert before.run(DeleteUser("ben")).code is Code.OK

    after = with_operator(rekeyed(before), before)

    assert after.run(RestoreUser("ben")).code is Code.OK
    assert [permanent_id(after.state, each) for each in ("anna", "ben")] == ids, "applications see another user"
    assert after.verify("anna", hotp(20)).reason.name == "ACCEPTED"
    assert after.state.read(APP_DEVICES, device) == replace(subscribed, push_address="")


def test_the_report_lists_every_secret_that_stays(site):
    site.add_machine("dmz-1", "radius")
    site.set_secret("spare", b"x")
    report = break_in_report.report_of(site.state, break_in.clean_site_file(site_file(site.state)), site.now_ms)
    by_kind = {kind: {each.name for each in report.secrets if each.kind == kind} for kind in ("application", "file")}
    assert by_kind == {
        "application": {"vpn", "wiki", "adfs"},
        "file": {"ca.pem", "syslog.pem", "logo.svg", "dictionary", "templates", "prompts", "people"},
    }
    after = rekeyed(site).state
    left = run_at_once(remaining.list_site_items(after, open_break_in(after)))
    staying = {name for name in (*needs(WITH_ACME)["uses"], "spare") if name.removeprefix(GENERATED) not in INTERNAL}
    assert staying == {each.name for each in left if each.kind in (Kind.SECRETS, Kind.SIGNING_KEYS)}
    text = "\n".join((*break_in_report.lines_of(report), *(each.detail for each in left)))
    for expected in (
        "rotate watchword.oidc-key",
        "rotate watchword.entra-key",
        "prepare-key gate",
        "secret remove spare",
        "dmz-1 (only radius)",
        "Removed backup recipients: 1",
        "[backups.offsite] https://s3.example/bucket",
        "frontend (frontend)",
    ):
        assert expected in text


def test_a_secret_stays_on_the_list_while_its_stolen_value_works(site):
    after = with_operator(rekeyed(site), site)

    def is_left(name):
        return name in {
            each.name for each in run_at_once(remaining.list_site_items(after.state, open_break_in(after.state)))
        }

    def stays(name, value):
        assert after.set_secret(name, value).code is Code.OK
        return is_left(name)

    stolen = value_of(after, "vpn")
    assert [stays("vpn", each) for each in (stolen + b"\n", b"other", stolen)] == [True, False, True]
    assert [stays("watchword.oidc-key", each) for each in (b"1", b"2")] == [True, False], "it is off the list"
    assert not stays("logo.svg", stolen)
    for activate in (False, True):
        assert is_left("watchword.saml-key.gate")
        assert after.run(ChangeSamlKey("gate", activate=activate), generated=b"new" + END).code is Code.OK
    assert not is_left("watchword.saml-key.gate")


def test_root_hides_nothing_from_the_list():
    before = App(deleted_users_days=30)
    for user in ("anna", "ben"):
        key = before.add_totp(user, user.encode() * 6).encode()
        forged = replace(before.state.read(TOKENS, key), created_ms=1 << 60)
        review = Recovery(before.now_ms, (key.decode(),))
        with_records(before, (TOKENS, key, forged), (RECOVERIES, user.encode(), review))
    assert before.run(DeleteUser("ben")).code is Code.OK

    after = rekeyed(before).state

    assert run_at_once(remaining.count_items(after, open_break_in(after)))[Kind.APPS] == 2, "it is off the list"


def test_new_keys_are_random():
    one, other = (break_in.make_new_keys("c1" * 16, Driver().now_ms, Random(seed).randbytes) for seed in (1, 2))
    assert one.issuing.root_certificate != other.issuing.root_certificate
    assert len({one.request_key, other.request_key, *(each.value_of("watchword.x") for each in (one, other))}) == 4


def test_the_advice_for_other_addresses_names_what_this_site_has():
    def advice(changes, is_in_subnet=None):
        return " ".join(addresses.list_address_changes(file_of(changed(changes, WHOLE)), "new:7400", is_in_subnet))

    floating = {"web.floating_addresses": ["192.0.2.30"]}
    for expected in ("RADIUS servers in these applications: vpn", "Point app.example.org, mfa.example.org", "new:7400"):
        assert expected in advice({})
    assert "load balancer" in advice({"web.proxies": ["192.0.2.20"]})
    assert "In another subnet, replace web.floating_addresses (192.0.2.30)" in advice(floating, lambda _: True)
    assert "This machine is not in the subnet of 192.0.2.30" in advice(floating, lambda _: False)

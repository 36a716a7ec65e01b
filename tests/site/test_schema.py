"""The site file's tables: every option is classified, and every program accepts what it gets."""

from fnmatch import fnmatchcase
from unittest.mock import Mock

import pytest
import structlog

from cluster.state.site.records import SERVICE_ROLES
from frontends.site import schema, services
from frontends.web_server.running import services_of, site_of
from tests.support.site.documents import (
    EXAMPLE,
    WHOLE,
    changed,
    delivery,
    loaded,
    names_a_file,
    needs,
    options_of,
    plans,
    refusal,
    text_options,
)
from watchword.internal_client import InternalClient

# Options without a pattern that no program uses as a path or a command. Read the loader before you add one.
PLAIN_TEXTS = (
    # Shown to users, or compared with names.
    "organization.name",
    "organization.contact",
    "radius.prompts.*",
    "plugins.prompts.*",
    "*.domain_aliases.[*]",
    "applications.*.application",
    "applications.radius.nas_identifiers",
    "applications.oidc.name",
    "applications.saml.name",
    "applications.entra.client_id",
    "directory.items.name",
    "directory.items.group",
    # Sent to the configured server.
    "alerts.webhook_body",
    "directory.bind_name",
    "directory.base",
    "directory.name_attribute",
    "applications.ldap.service_accounts",
    "applications.ldap.checked_service_accounts",
    "directory.items.base",
    "directory.items.groups",
    "applications.*.groups",
    "*.permitted_groups",
    "directory.items.filter",
    "texts.*http.fields.[*]",
    "texts.*http.unicode_fields.[*]",
    # Parsed as addresses, ports, regular expressions, RADIUS attributes, public keys, or the name of an encoding.
    "nodes.certificate_names",
    "web.floating_addresses",
    "web.proxies",
    "api.networks",
    "applications.ldap.addresses",
    "console.networks",
    "radius.upstream.servers",
    "radius.forward.servers",
    "radius.accounting.servers",
    "applications.radius.addresses",
    "applications.radius.exempt_networks",
    "applications.plugin.networks",
    "calls.trunk.media_networks",
    "calls.trunk.public_address",
    "calls.rtp_ports",
    "texts.*smpp.host",
    "texts.*http.success",
    "texts.*http.failure",
    "radius.upstream.attributes",
    "radius.forward.attributes",
    "applications.radius.address_attribute",
    "applications.radius.attributes.[*]",
    "applications.radius.groups.[*].[*]",
    "backups.recipients",
    "applications.radius.encoding",
    "applications.radius.disconnect_servers",
)
# Paths that the agent gives to no program. It must confine them to locally allowed folders before it does.
UNDELIVERED_PATHS = ("backups.directory",)


def test_every_text_option_is_classified():
    free = {path for path, pattern in text_options() if not pattern and not names_a_file(path, pattern)}
    known = (*PLAIN_TEXTS, *UNDELIVERED_PATHS)
    unknown = sorted(path for path in free if not any(fnmatchcase(path, each) for each in known))
    assert not unknown, f"unclassified options: {unknown}"
    assert [each for each in known if not any(fnmatchcase(path, each) for path in free)] == []


def test_no_program_gets_the_folder_for_backups():
    found = plans(delivery(changed({"backups.directory": "/canary"})))
    assert [name for name, each in found.items() if "/canary" in str(each.files)] == []


def test_every_program_loads_its_files(tmp_path):
    assert WHOLE.keys() == {*schema.TABLES, "directories", "applications"}
    assert {each["kind"] for each in WHOLE["applications"].values()} == schema.APPLICATIONS.keys()
    found = plans(delivery(WHOLE))
    assert {each.command for each in found.values()} == services.OPTIONS.keys() - {services.HAPROXY}
    configurations = {name: loaded(each, tmp_path) for name, each in found.items()}
    assert configurations["radius"].clients[0].secret == b"the-test-value-of-the-secret-vpn"
    assert configurations["directory-emea"].access.password == "the-test-value-of-the-secret-emea"
    assert configurations["push"].access.proxy == "http://proxy.example:3128"
    assert configurations["mail"].enrolment_url == "https://mfa.example.org/enrol"
    for name, expected in (("web", services.PAGES), ("app", ("app",))):
        site = site_of(configurations[name], Mock(InternalClient), structlog.get_logger())
        assert {each.name for each in services_of(configurations[name], site)} == set(expected)


def test_the_short_example_runs(tmp_path):
    found = {name: loaded(each, tmp_path) for name, each in plans(delivery(EXAMPLE.encode())).items()}
    assert found.keys() == {"radius", "directory"}
    assert found["radius"].options.ldap[0].base == "DC=corp,DC=example"


def test_a_global_catalog_is_searched_without_a_base(tmp_path):
    site = changed({"directory.servers": ["ldaps://dc1.corp.example:3269"]})
    assert loaded(plans(delivery(site))["radius"], tmp_path).options.ldap[0].base == ""


@pytest.mark.parametrize(
    ("changes", "place", "fix"),
    [
        ({"mial": {}}, "mial:", "did you mean [mail]?"),
        ({"mail.server.port": "25"}, "mail.server.port:", "without quotes"),
        ({"mail.sender": None}, "mail: object missing required field `sender`", "site-reference.md"),
        ({"web": None}, "web.address:", "add the table [web]"),
        ({"web.address": "https://mfa.example.org/"}, "web.address:", "final slash"),
        ({"directory.password": "hunter2"}, "directory.password:", "watchword secret set"),
        ({"directory.kind": None, "directory.base": "DC=a"}, "directory.kind: missing", "[[directory.items]]"),
        ({"directory.bind_name": "watchword@other.example"}, "directory.base: missing", 'base = "DC='),
        ({"directories.emea.kind": None}, "directories.emea.kind: missing", "[[directories.emea.items]]"),
        ({"directories.emea.password": None}, "directories.emea.password: missing", "add it"),
        ({"directories.emea.items": None, "directories.emea.bind_name": None}, "directories.emea.bind_name", "bind_as"),
        ({"directories.emea.base": None}, "directories.emea.base: missing", 'base = "DC='),
        ({"directories.emea.domains": None}, "directories.emea.domains: missing", "check_passwords = false"),
        ({"directory.domains": ["EMEA.example"]}, "directories.emea.domains: directory also has", "one directory"),
        ({"directories.emea.servers": ["dc1"]}, "directories.emea.servers[0]:", "ldaps://"),
        ({"directories.servers": ["ldaps://dc1"]}, "directories:", "[directories.NAME]"),
        ({"applications.git.domain": "other.example"}, "applications.git.domain:", "`domains`"),
        ({"directory.bind_as": "{user}@corp.example"}, "applications.git:", "no bind_as"),
        ({"ldap.key": "secret:key"}, "applications.git:", "certificate_file and key"),
        ({"applications.vpn.kind": "vpn"}, "applications.vpn.kind:", '"radius"'),
        ({"applications.vpn.addresses": ["gateway"]}, "applications.vpn.addresses:", "192.0.2.0/24"),
        ({"directory": None, "directories": None}, "applications.vpn.password:", "add the table [directory]"),
        (
            {"applications.b": {"kind": "radius", "addresses": ["::ffff:192.0.2.10"], "secret": "secret:b"}},
            "applications.b.addresses:",
            "remove applications.vpn",
        ),
    ],
)
def test_an_error_names_the_table_the_option_and_the_fix(changes, place, fix):
    said = refusal(changed(changes))
    assert said.startswith(place)
    assert fix in said
    assert "hunter2" not in said


PASSWORD_CHECKS = {"directory", "emea", "ca.pem"}
OF_PAGES = {"web.pem", "web-key.pem", "logo.svg"}
SECRETS = {
    "radius": {*PASSWORD_CHECKS, "vpn", "upstream", "accounting", "dictionary", "watchword.radius-state"},
    "ldap": {*PASSWORD_CHECKS, "web.pem", "web-key.pem", "watchword.ldap-state"},
    "portal": {*PASSWORD_CHECKS, *OF_PAGES, "watchword.web-state"},
    "api": {*OF_PAGES, "watchword.api-state"},
    "console": {*PASSWORD_CHECKS, *OF_PAGES, "watchword.console-state"},
    "oidc": {*PASSWORD_CHECKS, *OF_PAGES, "wiki", "watchword.oidc-key", "watchword.oidc-state"},
    "saml": {*PASSWORD_CHECKS, *OF_PAGES, "watchword.saml-key.gate", "watchword.saml-state"},
    "plugins": {*OF_PAGES, "adfs", "watchword.plugins-state"},
    "entra": {*OF_PAGES, "people", "watchword.entra-key", "watchword.signing-state"},
    "app": {"app.pem", "app-key.pem", "logo.svg", "watchword.app-state"},
    "directory": PASSWORD_CHECKS,
    "mail": {"smtp", "templates", "logo.svg", "ca.pem"},
    "texts": {"smpp", "http", "ca.pem"},
    "calls": {"sip", "prompts", "ca.pem"},
    "push": {"ca.pem"},
    "syslog": {"syslog.pem", "syslog-key.pem", "ca.pem"},
    "alerts": {"smtp", "webhook", "beat", "ca.pem"},
    "backups": set(),
    "offsite": {"offsite", "ca.pem"},
}


def test_each_service_gets_only_its_own_secrets():
    asked = needs(WHOLE)["secrets"]
    for service in SERVICE_ROLES:
        assert set(asked[service]) == SECRETS[service], f"{service} asks for other secrets"
        files = [path for each in plans(delivery(WHOLE, [service])).values() for path in each.files if "/" in path]
        assert {path.split("/")[1].removesuffix(".managed") for path in files} == SECRETS[service]


def test_each_service_gets_only_its_own_roles():
    roles = needs(WHOLE)["roles"]
    assert roles["radius"] == ["frontend"], "RADIUS may exempt users without need"
    assert (roles["portal"], roles["console"], roles["backups"]) == (["portal"], ["console"], [])
    assert all(set(roles[each]) <= most for each, most in SERVICE_ROLES.items())
    exempting = needs(changed({"applications.vpn.require_token": False}))["roles"]
    assert exempting == roles | {"radius": ["exemptions", "frontend"]}


def test_a_password_check_with_bind_as_gets_no_account():
    site = changed({"directory.bind_as": "{user}@corp.example", "directories": None, "applications.git": None})
    assert "directory" not in needs(site)["secrets"]["portal"]
    assert "password" not in options_of(plans(delivery(site))["radius"])["ldap"][0]


def test_emails_link_to_the_portals_page_for_enrollment():
    assert options_of(plans(delivery(WHOLE))["mail"])["enrolment"]["url"] == f"{WHOLE['web']['address']}/enrol"

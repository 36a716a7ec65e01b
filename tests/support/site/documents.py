"""Site files for tests, and the steps from a site file to the configurations that the real programs load."""

import copy
import json
from collections.abc import Iterator
from datetime import UTC, datetime
from functools import cache
from importlib import import_module
from pathlib import Path, PurePath

import msgspec
import pytest
import tomli_w
from msgspec import inspect

from agent.plans import plans_of
from agent.program_files import OPTIONS_FILE
from cluster.state.site.declarations import BY_COMMAND
from cluster.state.site.records import SERVICE_ROLES
from connectors.configuration import load_options
from frontends.site import schema, services
from frontends.site.machine_options import MachineOptions
from frontends.site.reading import SiteError, parse_site_file
from frontends.web.signing import new_key_file
from watchword.v1.site_pb2 import Delivery

EXAMPLE = """\
[organization]
name = "Example Ltd"
contact = "Helpdesk, extension 1234"

[web]
address = "https://mfa.example.org"

[directory]                          # once: for sync, RADIUS, portal and console
kind = "active-directory"
servers = ["ldaps://dc1.corp.example", "ldaps://dc2.corp.example"]
bind_name = "watchword@corp.example"
password = "secret:directory"

[[directory.items]]
name = "VPN"
groups = ["VPN users"]

[applications.vpn]
kind = "radius"                      # or oidc, plugin, entra
addresses = ["192.0.2.10"]
secret = "secret:vpn"
password = "ldap"
"""

# It has every table, every kind of application, and every option that names a secret, a file or a folder.
WHOLE = parse_site_file(b"""
organization = {name = "Example Ltd", contact = "Helpdesk", logo = "secret:logo.svg", accent_color = "#7a1f5c"}
proxy = {address = "http://proxy.example:3128"}
nodes = {certificate_names = ["watchword.example.org", "192.0.2.40"]}
web = {address = "https://mfa.example.org", certificate_file = "secret:web.pem", key = "secret:web-key.pem"}
app = {address = "https://app.example.org:8443", certificate_file = "secret:app.pem", key = "secret:app-key.pem"}
portal = {}
console = {}
api = {}
ldap = {}
oidc = {}
saml = {}
plugins = {}
alerts = {to = ["it@example.org"], webhook = "secret:webhook", heartbeat = "secret:beat", ca_file = "secret:ca.pem"}
push = {contact = "mailto:it@example.org", ca_file = "secret:ca.pem"}

[backups]
keep_daily = 3
offsite = {url = "https://s3.example/bucket", account = "id", secret = "secret:offsite", ca_file = "secret:ca.pem"}

[directory]
kind = "active-directory"
servers = ["ldaps://dc1.corp.example", "ldaps://dc2.corp.example"]
bind_name = "watchword@corp.example"
password = "secret:directory"
ca_file = "secret:ca.pem"
items = [{name = "VPN", groups = ["VPN users"]}]

[directories.emea]
kind = "ldap"
servers = ["ldap://ldap.emea.example"]
domains = ["emea.example"]
base = "dc=emea,dc=example"
bind_name = "cn=watchword"
password = "secret:emea"
items = [{name = "All"}]

[radius]
dictionaries = ["secret:dictionary"]
upstream = {servers = ["192.0.2.1:1812"], secret = "secret:upstream"}
accounting = {servers = ["192.0.2.1:1813"], secret = "secret:accounting"}

[mail]
sender = "watchword@example.org"
templates = "secret:templates"
server = {host = "smtp.example.org", user = "watchword", password = "secret:smtp", ca_file = "secret:ca.pem"}

[texts]
sender = "Example"
smpp = {host = "smsc.example", system_id = "id", password = "secret:smpp", ca_file = "secret:ca.pem"}

[[texts.account]]
countries = ["DE"]
sender = "Example"
http = {url = "https://sms.example/send", fields = {text = "{text}", key = "{password}"}, password = "secret:http"}

[calls]
ca_file = "secret:ca.pem"
prompts = "secret:prompts"
caller_id_by_country = {DE = "+4930123456"}
trunk = [{server = "pbx.example", transport = "tls", user = "100", password = "secret:sip"}]

[syslog]
server = "siem.example"
ca_file = "secret:ca.pem"
certificate = "secret:syslog.pem"
key = "secret:syslog-key.pem"

[applications]
vpn = {kind = "radius", addresses = ["192.0.2.10"], secret = "secret:vpn", password = "ldap"}
wiki = {kind = "oidc", redirect_uris = ["https://wiki.example/back"], secret = "secret:wiki"}
gate = {kind = "saml", entity_ids = ["urn:gate"], acs_urls = ["https://gate.example/acs"], first_factor = "directory"}
adfs = {kind = "plugin", networks = ["192.0.2.0/24"], secret = "secret:adfs"}
shop = {kind = "program", password_checked = true}
git = {kind = "ldap", addresses = ["192.0.2.10"]}

[applications.microsoft]
kind = "entra"
tenant_id = "00000000-0000-0000-0000-000000000001"
client_id = "watchword"
people_file = "secret:people"
""")


def changed(changes, tables=WHOLE):
    """A copy with the options at these dotted paths set, or removed for None."""
    tables = copy.deepcopy(tables)
    for path, value in changes.items():
        *above, option = path.split(".")
        table = tables
        for name in above:
            table = table.setdefault(name, {})
            table = table[0] if isinstance(table, list) else table
        if value is None:
            del table[option]
        else:
            table[option] = value
    return tables


def file_of(tables):
    """JSON's escapes keep every text from the repair of TOML."""
    text = tomli_w.dumps(tables)
    return "".join(each if each.isascii() else json.dumps(each)[1:-1] for each in text).encode()


def refusal(site):
    """The error's message and advice."""
    try:
        services.validate_site_file(site if isinstance(site, bytes) else file_of(site))
    except SiteError as error:
        return f"{error.message}; {error.advice}"
    pytest.fail("the site file was accepted")


def needs(tables):
    return services.needs_of(services.validate_site_file(file_of(tables)))


@cache
def _key_and_certificate():
    return new_key_file("Watchword", datetime.now(UTC))


def _value_of(name):
    if name.endswith((".pem", "-key", "-key.gate")):
        whole = _key_and_certificate()
        return whole[whole.index(b"-----BEGIN CERT") :] if name == "ca.pem" else whole
    return {
        "templates": msgspec.msgpack.encode({"en/confirmation.txt": b"Subject: Code\n\n{{ pin }}\n"}),
        "prompts": msgspec.msgpack.encode({"README": b"None yet."}),
        "webhook": b"https://chat.example/hook",
        "beat": b"https://monitor.example/beat",
        "logo.svg": b"<svg></svg>",
        "dictionary": b"ATTRIBUTE Site-Attribute 200 string\n",
        "people": ",".join(import_module("frontends.entra.users").HEADER).encode(),
    }.get(name, f"the-test-value-of-the-secret-{name}".encode())


def delivery(site, allowed=SERVICE_ROLES, **values):
    """What the cluster delivers, except that it has the secrets of all services."""
    file = site if isinstance(site, bytes) else file_of(site)
    names = services.needs_of(services.validate_site_file(file))["uses"]
    secrets = [{"name": each, "value": values.get(each) or _value_of(each)} for each in names]
    return Delivery(revision=1, file=file, services=allowed, secrets=secrets)


def plans(delivered):
    return {each.name: each for each in plans_of(delivered, MachineOptions(), PurePath("kept"))}


def options_of(plan):
    return json.loads(plan.files[OPTIONS_FILE])


def loaded(plan, folder: Path):
    """Write a program's files below `folder`, and load them as the program does. No connection is opened."""
    for name, contents in plan.files.items():
        path = folder / plan.name / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(contents)
        path.chmod(0o600)
    if plan.command == "offsite":
        return load_options(folder / plan.name / OPTIONS_FILE, services.OPTIONS["offsite"], "")
    package = BY_COMMAND[plan.command].package
    return import_module(f"{package}.configuration").load_configuration(folder / plan.name / OPTIONS_FILE)


def text_options() -> Iterator[tuple[str, str]]:
    """The path of each option that can hold a text, and its pattern. `*` stands for the keys of a table."""
    for name, table in schema.TABLES.items():
        yield from _texts_in(inspect.type_info(table), name)
    for name, table in schema.APPLICATIONS.items():
        yield from _texts_in(inspect.type_info(table), f"applications.{name}")


def _texts_in(kind, path):
    if isinstance(kind, inspect.StrType | inspect.AnyType):
        yield path, getattr(kind, "pattern", None) or ""
    elif isinstance(kind, inspect.StructType):
        for each in kind.fields:
            yield from _texts_in(each.type, f"{path}.{each.encode_name}")
    elif isinstance(kind, inspect.UnionType):
        for each in kind.types:
            yield from _texts_in(each, path)
    elif isinstance(kind, inspect.Metadata):
        yield from _texts_in(kind.type, path)
    elif isinstance(kind, inspect.DictType):
        yield from _texts_in(kind.value_type, f"{path}.*")
    elif isinstance(kind, inspect.ListType | inspect.VarTupleType):
        yield from _texts_in(kind.item_type, path)
    else:
        harmless = inspect.IntType | inspect.FloatType | inspect.BoolType | inspect.LiteralType | inspect.NoneType
        assert isinstance(kind, harmless), f"{path}: `reading._resolved` must learn the type {kind}"


def names_a_file(path, pattern):
    return "credential" in pattern or path.rpartition(".")[2] in schema.FILES | schema.FOLDERS

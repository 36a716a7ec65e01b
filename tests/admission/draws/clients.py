"""Changes of certificates, API keys, gateways and backup keys."""

import secrets
import shutil
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

import tomlkit

from tests.admission.deck import draw
from tests.admission.history import History, NothingToDraw
from tests.admission.keys import CONTROL_ADDRESS, ApiKey, BackupKey, Certificate, GatewaySecret, MachineCertificate
from tests.admission.profiles import PAGES, STAFF
from tests.admission.site import OPERATOR
from tests.support.directory.servers import certified
from tests.support.end_to_end.running import wait_for
from watchword.v1 import site_pb2

KIT = "kit"


def pick_valid(history: History, kind: type, is_chosen=lambda _: True):
    return history.pick(each for each in history.find(kind) if is_chosen(each) and history.holds(each.gates))


def find_of_client(history: History, client: str) -> list[str]:
    return [each.is_valid for each in history.find(Certificate) if each.client == client]


@draw(2)
def add_client(history: History) -> Certificate:
    name, caller = history.new_name("client"), history.chance.choice(STAFF)
    history.site.add_client(name, "auditor", by=caller)
    return history.issue(caller, Certificate(name, name))


@draw(prepare=add_client)
def renew_client(history: History) -> None:
    """A copy of the profile gets the new certificate. The former one stays valid."""
    former = pick_valid(history, Certificate, lambda each: each.client.startswith("client"))
    copy = history.site.copy_profile(former.profile, history.site.machines)
    history.site.run("client", "renew", by=copy)
    history.issue(former.client, Certificate(copy, former.client))


@draw(2, prepare=add_client)
def revoke_client(history: History) -> None:
    client = pick_valid(history, Certificate, lambda each: each.client.startswith("client")).client
    history.command("client", "revoke", client, shuts=find_of_client(history, client))


@draw()
def add_client_again(history: History) -> None:
    """The name of a revoked client gets a new certificate. The revoked ones stay revoked."""
    names = dict.fromkeys(each.client for each in history.find(Certificate) if each.client.startswith("client"))
    client = history.pick(name for name in names if all(map(history.model.is_shut, find_of_client(history, name))))
    profile = history.new_name(f"{client}-")
    history.site.run("client", "add", client, "--role", "auditor", "--out", profile, by="desk")
    history.site.point_profile(profile, history.site.machines)
    history.issue("desk", Certificate(profile, client))


@draw(needs_all_machines=True)
def add_program(history: History) -> None:
    name, caller = history.new_name("program"), history.chance.choice(STAFF)
    history.site.run("application", "add", name, "--program", "--password-checked", "--own-users", by=caller)
    history.site.point_profile(name, history.site.machines)
    history.issue(caller, Certificate(name, name))


@draw(needs_all_machines=True, prepare=add_program)
def remove_program(history: History) -> None:
    name = pick_valid(history, Certificate, lambda each: each.client.startswith("program")).client
    history.command("application", "remove", name, "--yes", shuts=find_of_client(history, name))


@draw()
def invite_machine(history: History) -> None:
    """Inviting a machine again ends its earlier certificates."""
    machine, profile = f"dmz-{history.chance.randrange(2)}", history.new_name("invited")
    history.site.run("machine", "invite", machine, "--out", profile, "--services", "portal", by="desk")
    history.site.point_profile(f"{profile}/client", history.site.machines)
    earlier = [each for each in history.find(MachineCertificate) if each.client == machine]
    history.issue("desk", MachineCertificate(f"{profile}/client", machine), replaces=earlier)
    history.command("machine", "set", machine, "--services", "portal", "--location", "dmz")


@draw(prepare=invite_machine)
def remove_machine(history: History) -> None:
    certificate = pick_valid(history, MachineCertificate)
    history.command("machine", "remove", certificate.client, "--yes", shuts=[certificate.is_valid])


@draw()
def revoke_join_code(history: History) -> None:
    made = history.site.answer("machine", "code", "--without-node", by="desk")
    history.command("machine", "revoke-code", made["id"])


@draw(2)
def add_api_key(history: History) -> None:
    name, caller = history.new_name("script"), history.chance.choice(STAFF)
    history.issue(
        caller, ApiKey(name, history.site.answer("api-key", "add", name, "--role", "auditor", by=caller)["key"])
    )


@draw(prepare=add_api_key)
def revoke_api_key(history: History) -> None:
    key = pick_valid(history, ApiKey)
    history.command("api-key", "revoke", key.key_name, shuts=[key.is_valid])


def add_gateway_at(history: History, address: str) -> None:
    name, caller = history.new_name("gateway"), history.chance.choice(STAFF)
    secret = history.site.answer("application", "add", name, "--radius", address, by=caller)["secret"]
    history.issue(caller, GatewaySecret(history.new_name("secret "), name, address, secret))


def pick_gateway(history: History) -> GatewaySecret:
    return pick_valid(history, GatewaySecret, lambda each: each.address != CONTROL_ADDRESS)


def new_gateway_address(history: History) -> str:
    return str(IPv4Address(CONTROL_ADDRESS) + 256 + len(history.issued_at))


@draw(2, needs_all_machines=True)
def add_gateway(history: History) -> None:
    add_gateway_at(history, new_gateway_address(history))


@draw(needs_all_machines=True)
def import_gateway(history: History) -> None:
    """A gateway moves from a hand-written configuration into the site file."""
    name, address, secret = history.new_name("gateway"), new_gateway_address(history), secrets.token_hex(32)
    (file := history.site.root / f"{name}.secret").write_text(secret)
    file.chmod(0o600)
    client = {"name": name, "addresses": [address], "secret": f"file:{file}", "password": "passcode"}
    listen = [f"127.0.0.1:{history.site.machines[0].port}"]
    options = {"listen": listen, "profile": f"{PAGES}/client.toml", "state_key": f"file:{file}", "clients": [client]}
    (history.site.root / "radius.toml").write_text(tomlkit.dumps(options))
    history.site.run("site", "import", "radius.toml", "--yes", by="desk")
    history.issue("desk", GatewaySecret(history.new_name("secret "), name, address, secret))


@draw(needs_all_machines=True, prepare=add_gateway)
def move_gateway(history: History) -> None:
    """The gateway gets another address and secret, by the console's call."""
    former, address, desk = pick_gateway(history), new_gateway_address(history), history.site.caller("desk")
    if name_secret_of(history, former.gateway) != former.gateway:
        raise NothingToDraw  # only the site file can change this one
    application = site_pb2.EditableApplication(kind="radius", peers=[address])
    changed = desk.change_application(former.gateway, application, desk.list_machines().revision, new_secret=True)
    secret = GatewaySecret(history.new_name("secret "), former.gateway, address, changed.secret)
    history.issue("desk", secret, replaces=[former])


@draw(needs_all_machines=True)
def remove_gateway(history: History) -> None:
    secret = pick_gateway(history)
    history.command("application", "remove", secret.gateway, "--yes", shuts=[secret.has_gateway])


def name_secret_of(history: History, gateway: str) -> str:
    document = tomlkit.parse(history.site.run("site", "show"))
    return document["applications"][gateway]["secret"].removeprefix("secret:")


def record_secret(history: History, caller: str, former: GatewaySecret, value: str) -> None:
    secret = GatewaySecret(history.new_name("secret "), former.gateway, former.address, value)
    history.issue(caller, secret, replaces=[former])


@draw(needs_all_machines=True)
def rotate_gateway_secret(history: History) -> None:
    former, caller = pick_gateway(history), history.chance.choice(STAFF)
    answer = history.site.answer("secret", "rotate", name_secret_of(history, former.gateway), by=caller)
    record_secret(history, caller, former, answer["secret"])


@draw(needs_all_machines=True)
def move_gateway_secret(history: History) -> None:
    """The gateway gets a new secret under another name, and the former one is removed."""
    former, caller = pick_gateway(history), history.chance.choice(STAFF)
    former_name, name, value = (
        name_secret_of(history, former.gateway),
        history.new_name("secret"),
        secrets.token_hex(16),
    )
    history.site.run("secret", "set", name, by=caller, typed=f"{value}\n")
    history.site.edit_site_file(
        lambda file: file["applications"][former.gateway].update(secret=f"secret:{name}"), caller
    )
    history.site.run("secret", "remove", former_name, by=caller)
    record_secret(history, caller, former, value)


def new_recovery_key(history: History) -> BackupKey:
    (folder := history.site.root / history.new_name("recovery")).mkdir()
    recipient = history.site.answer("key", "recovery-pair", "--out", folder)["recipient"]
    return BackupKey(folder / "recovery.key", recipient)


@draw(needs_all_machines=True)
def add_backup_recipient(history: History) -> None:
    key, caller = new_recovery_key(history), history.chance.choice(STAFF)
    history.site.edit_site_file(lambda file: file["backups"]["recipients"].append(key.recipient), caller)
    history.issue(caller, key)


def add_permanent_recipient(history: History) -> None:
    """Turn backups on, with the recovery key that restores use."""
    key = new_recovery_key(history)
    key.is_permanent = True

    def edit(file) -> None:
        backups = file.setdefault("backups", {"directory": str(history.site.share)})
        backups["recipients"] = [*backups.get("recipients", []), key.recipient]

    history.site.edit_site_file(edit)
    history.issue(OPERATOR, key)


def store_web_certificate(history: History) -> None:
    certified(history.site.root / "web", "mfa.example.org")
    for name in ("cert", "key"):
        history.site.attempt("secret", "set", f"web-{name}", "--file", f"web/{name}.pem")  # the first doesn't match yet


@dataclass
class Kit:
    file: Path
    passphrase: str
    key: BackupKey


def keep_kit(history: History, file: Path, passphrase: str) -> Kit:
    """Store a new kit away from the machines, and try its recovery key, which replaces the former kit's."""
    site, name = history.site, history.new_name("kit")
    copy = shutil.copy(file, site.root / f"{name}.txt")
    site.run("kit", "open", copy, "--out", name, typed=f"{passphrase}\n")
    earlier = [key for key in history.find(BackupKey) if key.recipient == KIT]
    key = history.issue(OPERATOR, BackupKey(site.root / name / "recovery.key", KIT), replaces=earlier)
    return Kit(copy, passphrase, key)


@draw(needs_all_machines=True)
def renew_kit(history: History) -> Kit:
    """Verifying a kit revokes the certificates of earlier ones."""
    site, machine = history.site, history.site.machines[0]
    if site.kek != machine.kek:
        shutil.copy(site.kek, machine.kek)
    made = machine.run_as_root("kit", "create")
    kit = keep_kit(history, Path(made["file"]), made["passphrase"])
    machine.run_as_root("kit", "verify", kit.file, typed=f"{kit.passphrase}\n")
    site.point_profile(profile := kit.key.file.parent.name, site.machines)
    earlier = [each for each in history.find(Certificate) if each.client == KIT]
    history.issue(OPERATOR, Certificate(profile, KIT), replaces=earlier)
    return kit


@draw(needs_all_machines=True)
def remove_backup_recipient(history: History) -> None:
    key = pick_valid(history, BackupKey, lambda key: key.recipient not in {"", KIT} and not key.is_permanent)
    caller = history.chance.choice(STAFF)
    history.site.edit_site_file(lambda file: file["backups"]["recipients"].remove(key.recipient), caller)
    history.model.record(caller, f"removes the recipient of {key.name}", shuts=[key.is_valid])


def record_new_kek(history: History, file) -> None:
    history.site.kek = file
    history.issue("desk", BackupKey(file), replaces=[key for key in history.find(BackupKey) if not key.recipient])


@draw(needs_all_machines=True)
def rotate_key_encryption_key(history: History) -> None:
    site = history.site
    site.run("key", "new", file := site.root / f"{history.new_name('kek')}.key")
    for machine in site.machines:
        machine.configure_keys(next_kek=file)
    wait_for(lambda: site.attempt("key", "rotate", "--kek", file, by="desk").returncode == 0, "the rotation")
    for machine in site.machines:
        machine.configure_keys(kek=file)
        machine.stop()
        site.start([machine])
    site.start_agents()
    record_new_kek(history, file)

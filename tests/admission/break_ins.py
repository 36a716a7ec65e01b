"""The recoveries after which no former key may work: from a stolen disk, and from an intruder with root."""

import re
import shutil

from tests.admission.deck import Deck
from tests.admission.draws import clients
from tests.admission.draws.directory import synchronize
from tests.admission.factors import AuthenticatorApp, BypassCode, CounterToken, Device, Factor, Pin, RecoveryCodes
from tests.admission.history import History
from tests.admission.keys import ApiKey, BackupKey, Certificate, MachineCertificate
from tests.admission.profiles import add_profiles
from tests.admission.recoveries import lose_the_site, restore_installed
from tests.admission.site import OPERATOR
from tests.admission.situations import Situation
from tests.admission.users import PROGRAMS
from tests.support.end_to_end.running import wait_for

FINGERPRINT = re.compile(r'"fingerprint": "([-0-9a-f]+)"')


def gates_of(history: History, *kinds: type) -> list[str]:
    return [each.is_valid for kind in kinds for each in history.find(kind)]


def replace_authority(history: History, follower: Certificate) -> None:
    """Only the nodes, the agents and one client follow. All other clients are cut off."""
    site = history.site
    site.attempt("authority", "replace", "--wait", "1")
    fingerprint = site.answer("authority", "follow", by=follower.profile)["fingerprint"]

    def replace(*options: str) -> bool:
        logs = [process.output for machine in site.machines for process in machine.processes.values()]
        confirmed = {fingerprint, *(found for log in logs for found in FINGERPRINT.findall(log)[-1:])}
        words = [word for each in confirmed for word in ("--confirm", each)]
        done = site.attempt("authority", "replace", "--wait", "10", *words, *options)
        site.run("authority", "follow", by=follower.profile)
        return done.returncode != 3

    wait_for(replace, "the nodes and agents to follow")
    wait_for(lambda: replace("--yes"), "the new authority")


def recover_from_theft(history: History, deck: Deck) -> None:
    site = history.site
    for machine in dict.fromkeys(each.client for each in history.find(MachineCertificate)):
        site.attempt("machine", "remove", machine, "--yes")
    follower = clients.add_client(history)
    site.run("break-in", "record", "--yes")
    clients.rotate_key_encryption_key(history)
    replace_authority(history, follower)
    recipients = [key.is_valid for key in history.find(BackupKey) if key.recipient]
    sessions = [each.is_valid for each in history.find(Factor) if each.ends_with_recovery and not each.method]
    ended = [*gates_of(history, Certificate, BypassCode), *recipients, *sessions]
    history.recoveries.append(len(history.model.changes))
    history.model.record("recovery", "replaces the authority", shuts=ended, opens=[follower.is_valid])
    finish(history)


def recover_from_intruder(history: History, deck: Deck) -> None:
    kit = clients.renew_kit(history)
    ended = gates_of(history, Certificate, ApiKey, BackupKey)
    lose_the_site(history)
    restore_installed(history, kit, "--after-break-in")
    history.model.record("recovery", "replaces all keys", shuts=ended)
    finish(history)


def finish(history: History) -> None:
    """Add the clients again, and replace the secrets of some users. The others keep theirs."""
    site = history.site
    history.situations[Situation.BREAK_IN] += 1
    history.exposed.update(device.token_id for device in history.find(Device))
    history.points.clear()
    site.close_callers()
    for certificate in history.find(Certificate):
        certificate.trust(history, site.root / OPERATOR / "ca.pem")
    add_profiles(site)
    for name in PROGRAMS:
        shutil.rmtree(site.root / name)
        site.run("client", "add", name, "--application", name)
        site.point_profile(name, site.machines)
    site.start_agents()
    site.limit_services()
    history.directory.restart_connector()
    synchronize(history)
    clients.add_permanent_recipient(history)
    history.check()
    site.run("backup", "create", site.share)  # as the manual says, since the new key opens no earlier file

    for name in ("staff", "site", "emails", "phones", "passkeys"):
        site.run("break-in", "confirm", name, "--yes")
    for secret in site.answer("secret", "list")["secrets"]:
        for _ in range(2 * secret["name"].startswith("watchword.")):
            site.run("secret", "rotate", secret["name"])
    clients.store_web_certificate(history)
    users = history.find_users("staff", "file")[::2]
    exposed = [each for each in history.find(Factor) if each.holder in users]
    kinds = (CounterToken, AuthenticatorApp, RecoveryCodes, Pin)
    held = [each for each in exposed if isinstance(each, kinds) and history.holds(getattr(each, "is_assigned", []))]
    options = [word for user in users for word in ("--user", user.name)]
    options += [word for what in ("hardware", "pins", "unreachable") for word in ("--also", what)]
    history.command("break-in", "replace", *options, "--yes", shuts=[each.is_valid for each in held])
    site.run("break-in", "accept", "--yes")

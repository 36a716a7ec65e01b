"""The package takes over release 0.2.0, as that release's manual installed it. The site is stopped for that."""

import json
import re
import subprocess
from functools import partial

import pytest

from tests.install import bases, domain, packages
from tests.install.gateway import ACCEPTED, Gateway, Token
from tests.install.machines import DOMAIN, Lab, Machine, wait_for
from watchword.version import __version__

RELEASE = "8e650d8d"
INSTALL = """
packages gcc libldap-dev libsasl2-dev python3-dev libldap-common
mkdir /usr/src/watchword && cd /usr/src/watchword && tar xf /run/files/release.tar
sh packaging/install.sh --connectors
systemctl enable watchword-renew.timer
"""
PLACES = "--dir /var/lib/watchword/node --address {0.host}:7400 --name {0.name} --write-kek /etc/watchword/kek.key"
SERVER = f'servers = ["ldaps://dc1.{DOMAIN}"]\nbind_name = "{domain.READER}"'
DIRECTORY = f"""
watchword client add directory --role connector --out directory && cd directory
echo '{domain.PASSWORD}' > password
cat > directory.toml <<END
profile = "client.toml"
[directory]
kind = "active-directory"
{SERVER}
password = "credential:password"
[[items]]
name = "VPN"
groups = ["{domain.GROUP}"]
END
install -m 0600 password /etc/watchword/directory.password
install -d -m 0700 /var/lib/watchword-connector/directory
cp *.toml *.pem *.key /var/lib/watchword-connector/directory
systemctl enable --now watchword-connector@directory
"""
PREPARE_RADIUS = f"""
cd /share && umask 077
watchword client add radius --role frontend --out radius
sed -i 's|^endpoints = .*|endpoints = {json.dumps([f"vpn-{n}.{DOMAIN}:7400" for n in (1, 2, 3)])}|' radius/client.toml
openssl rand -base64 32 > radius/state.key
openssl rand -base64 32 > radius/vpn.secret
echo '{domain.PASSWORD}' > radius/ldap.secret
cat > radius/radius.toml <<END
listen = ["0.0.0.0:1812"]
profile = "client.toml"
state_key = "file:state.key"
[[clients]]
name = "vpn"
addresses = ["{domain.ADDRESS}"]
secret = "file:vpn.secret"
password = "ldap"
[ldap]
{SERVER}
password = "file:ldap.secret"
base = "DC=corp,DC=example"
END
"""
INSTALL_RADIUS = """
cp -a /share/radius .
sed -i 's/"file:/"credential:radius_/g' radius/radius.toml
useradd --system --home-dir /var/lib/watchword-radius --shell /usr/sbin/nologin watchword-radius
install -d -m 0700 /etc/watchword/radius && mv radius/*.secret radius/state.key /etc/watchword/radius
install -d -m 0700 /var/lib/watchword-radius && cp radius/* /var/lib/watchword-radius
chown -R watchword-radius: /var/lib/watchword-radius
systemctl enable --now watchword-radius
"""


def is_healthy(machine: Machine, nodes: int) -> bool:
    done = machine.attempt("watchword status --profile /var/lib/watchword/node/client.toml")
    return done.returncode == 0 and len(re.findall(r"^vpn-\d\s+(?:leader|follower)\s", done.stdout, re.M)) == nodes


def are_active(machine: Machine, units: str) -> bool:
    return set(machine.attempt(f"systemctl is-active {units}").stdout.split()) == {"active"}


@pytest.fixture(scope="module")
def installed(lab: Lab) -> tuple[list[Machine], Gateway]:
    """Three nodes of 0.2.0. The first also has the directory connector; the first two have a RADIUS server."""
    archive = subprocess.run(["git", "archive", RELEASE], cwd=bases.ROOT, capture_output=True, check=True).stdout
    base = bases.layer("release-0.2.0", bases.with_pip(), INSTALL, {"release.tar": archive})
    dc = domain.start(lab)
    first, *others = machines = [domain.member(lab, f"vpn-{number}", number, base) for number in (1, 2, 3)]
    operator = "export WATCHWORD_PROFILE=/var/lib/watchword/node/client.toml\n"
    first.run(f"watchword init {PLACES.format(first)}\nsystemctl enable --now watchword")
    wait_for(lambda: is_healthy(first, 1), "the first node")
    for count, machine in enumerate(others, 2):
        token = json.loads(first.run(f"{operator}watchword node invite --json"))["token"]
        machine.run(f"watchword node join {PLACES.format(machine)}\nsystemctl enable --now watchword", token)
        wait_for(lambda count=count: is_healthy(first, count), f"{machine.name} to join")
    first.run(f"{operator}watchword client add anna --role operator --role frontend --out .watchword")
    first.run(DIRECTORY)
    first.run(PREPARE_RADIUS)
    for machine in machines[:2]:
        machine.run(INSTALL_RADIUS)
    wait_for(lambda: f"bob@{DOMAIN}" in first.run("watchword user list"), "the directory's users")
    secret = (lab.share / "radius/vpn.secret").read_text().strip()
    return machines, Gateway(dc, secret, [each.address for each in machines[:2]])


def test_users_sign_in_after_an_upgrade_of_the_stopped_site(installed: tuple[list[Machine], Gateway]) -> None:
    machines, gateway = installed
    first, package = machines[0], packages.built()
    token = Token(first, "bob")
    assert gateway.sign_in("bob", token.code) == ACCEPTED
    machines[2].run("echo '# changed' >> /etc/systemd/system/watchword-drill.service")
    units = ("watchword watchword-radius watchword-connector@directory", "watchword watchword-radius", "watchword")

    for machine, running in zip(machines, units, strict=True):
        machine.run(f"systemctl stop {running}")
    for machine in machines:
        printed = machine.install(package)
        assert "has taken over" in printed
        assert "did not finish" not in printed, printed
    for machine, running in zip(machines, units, strict=True):
        machine.run(f"systemctl start --no-block {running}")

    wait_for(lambda: is_healthy(first, 3), "the upgraded nodes")
    for machine, running in zip(machines, units, strict=True):
        wait_for(partial(are_active, machine, running), running)
    assert [gateway.sign_in("bob", token.code, [each.address]) for each in machines[:2]] == [ACCEPTED] * 2
    assert "watchword-drill.service was changed by hand" in printed
    assert first.run("watchword status").count(__version__) >= 3


def test_nothing_of_the_old_installation_is_left(installed: tuple[list[Machine], Gateway]) -> None:
    first = installed[0][0]
    owned = {*first.run("dpkg --listfiles watchword").splitlines(), "/opt/watchword/python"}
    assert set(first.run("find /opt/watchword -name __pycache__ -prune -o -print").splitlines()) - owned == set()
    assert first.run("find /etc/systemd/system -name 'watchword*' -xtype l -o -name 'watchword*' -type f") == ""
    assert first.run("systemctl is-enabled watchword watchword-radius watchword-renew.timer").split() == ["enabled"] * 3


def test_root_can_check_configurations_that_name_credentials(installed: tuple[list[Machine], Gateway]) -> None:
    first = installed[0][0]
    first.run("watchword radius --check --config /var/lib/watchword-radius/radius.toml")
    first.run("watchword directory plan --config /var/lib/watchword-connector/directory/directory.toml")


def test_each_connector_has_its_own_user_and_needs_no_password(installed: tuple[list[Machine], Gateway]) -> None:
    first = installed[0][0]
    first.run(f"""
        watchword client add siem --role auditor --out /var/lib/watchword-connector/syslog
        cd /var/lib/watchword-connector/syslog
        printf 'profile = "client.toml"\\nserver = "dc1.{DOMAIN}:6514"\\n' > syslog.toml
        systemctl start watchword-connector@syslog
    """)
    users = first.run("ps -o uid= -p $(systemctl show --value -p MainPID 'watchword-connector@*' | xargs | tr ' ' ,)")
    assert len(set(users.split())) == 2

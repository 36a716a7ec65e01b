"""A machine with HAProxy in front of an installed site, and the profiles of two front ends."""

import re
import shutil

import pytest

from tests.install import bases, domain, packages
from tests.install.gateway import Token
from tests.install.machines import DOMAIN, NETWORK, Machine, wait_for
from tests.install.site import front_end
from tests.install.site.company import Company

BALANCER, ALL_NODES = f"{NETWORK}.40", f"nodes.{DOMAIN}"
ENDPOINTS = {"balanced": BALANCER, "direct": ALL_NODES}  # by the name of the front end, and of its user
HOME = "/root"  # where the commands of a machine run
CODES = 10_000


@pytest.fixture(scope="module")
def balancer(company: Company) -> Machine:
    """The machine with HAProxy. It also runs the front ends, for which it has the package."""
    site, first = company.site, company.site.machines[0]
    machine = domain.member(site.lab, "lb", 40)
    machine.install(packages.built())
    text = (bases.ROOT / "docs/haproxy.cfg").read_text()
    machine.write("/etc/haproxy/haproxy.cfg", re.sub(r"192\.0\.2\.1(\d):7400", rf"{NETWORK}.\1:7400", text))
    machine.run("systemctl restart haproxy")
    shutil.copy(front_end.__file__, machine.path(HOME))
    for each in site.machines:
        site.dc.run(f"samba-tool dns add -U administrator%{domain.PASSWORD} dc1 {DOMAIN} nodes A {each.address}")
    for name, host in ENDPOINTS.items():
        first.run(f"watchword client add {name} --role frontend --out /share/{name}")
        machine.run(
            f"""cp -r /share/{name} .; sed -i 's/^endpoints.*/endpoints = ["{host}:7400"]/' {name}/client.toml"""
        )
        first.run(f"watchword user add {name}@{DOMAIN}")
        token = Token(first, name)
        machine.write(f"{HOME}/{name}/codes", "\n".join(token.code() for _ in range(CODES)))
    return machine


def states(balancer: Machine) -> dict[str, tuple[str, int]]:
    """Each node's state in HAProxy, and how often it has gone down."""
    ask = "import socket as s; c = s.socket(s.AF_UNIX); c.connect('/run/haproxy/admin.sock'); c.send(b'show stat\\n')"
    lines = balancer.run("python3", f"{ask}; print(c.makefile().read())").splitlines()
    rows = [line.split(",") for line in lines if line.startswith("watchword_nodes,node-")]
    return {row[1].replace("node", "vpn"): (row[17], int(row[22])) for row in rows}


def until_all_up(company: Company, balancer: Machine) -> None:
    company.site.settle(3)
    wait_for(lambda: [state for state, _ in states(balancer).values()] == ["UP"] * 3, "three nodes in HAProxy")

"""One machine is restored while the other two are off. They return behind the load balancer, and sign nobody in."""

import time

from cluster.node.histories.pause_watch import LONG_PAUSE_MS
from tests.install.gateway import ACCEPTED, Token
from tests.install.installation import KIT, join_arguments
from tests.install.machines import DOMAIN, Machine, wait_for
from tests.install.site.balancers import BALANCER, balancer, states, until_all_up
from tests.install.site.company import Company
from tests.install.terminal import typed

__all__ = ["balancer"]


def is_accepted(balancer: Machine, host: str, user: str, passcode: str) -> bool:
    """Ask as a new program, which has seen no later incarnation."""
    balancer.run(
        "rm -rf new; cp -r /share/balanced new; rm -f new/client.incarnation;"
        f""" sed -i 's/^endpoints.*/endpoints = ["{host}:7400"]/' new/client.toml"""
    )
    verify = f"watchword verify {user}@{DOMAIN} {passcode} --application vpn --profile new/client.toml"
    return balancer.attempt(verify).returncode == 0


def test_two_former_machines_return_and_accept_no_request(company: Company, balancer: Machine) -> None:
    site, (first, *others) = company.site, company.site.machines
    first.write("site.toml", f'{first.run("watchword site show")}\n[nodes]\ncertificate_names = ["{BALANCER}"]\n')
    first.run("watchword site apply site.toml")
    carol = Token(first, "carol")
    wait_for(lambda: is_accepted(balancer, BALANCER, "carol", carol.code()), "a sign-in through the load balancer")
    first.run("watchword backup create")
    for machine in others:
        machine.kill()
    back_at = time.monotonic() + LONG_PAUSE_MS / 1000
    first.run("watchword leave --force --yes")
    typed(first, f"watchword restore --kit /share/{KIT} /mnt/backups", {"": site.passphrase})
    first.run(f"watchword user disable carol@{DOMAIN}")
    unused = carol.code()
    time.sleep(max(0.0, back_at - time.monotonic()))

    for machine in others:
        machine.start(wait=False)

    def are_fenced() -> bool:
        for machine in others:
            assert states(balancer)[machine.name][0] != "UP"
            assert not is_accepted(balancer, machine.address, "carol", unused)
        assert not is_accepted(balancer, BALANCER, "carol", unused)
        return all(machine.path("/var/lib/watchword/node/fenced").exists() for machine in others)

    wait_for(are_fenced, "the fences", 300)
    for machine in others:
        assert '"serving"' not in machine.run("journalctl --boot --output cat --unit watchword")
        assert site.gateway.sign_in("carol", lambda: unused, [machine.address]) != ACCEPTED
        wait_for(lambda m=machine: "watchword rejoin" in m.attempt("watchword status").stderr, "the advice", pause_s=2)
        machine.run(f"watchword rejoin {join_arguments(first)}")
    until_all_up(company, balancer)
    site.anna = Token(first, "anna")
    assert site.signs_in_everywhere()

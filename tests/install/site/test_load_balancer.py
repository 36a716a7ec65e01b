"""An installed site gets a load balancer, as docs/load-balancer.md describes it. The tests run in order."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.install.machines import DOMAIN, Machine, wait_for
from tests.install.site.balancers import ALL_NODES, BALANCER, ENDPOINTS, HOME, balancer, states, until_all_up
from tests.install.site.company import Company

__all__ = ["balancer"]
NAMES_S = 60
SIGN_INS = 20  # of each front end, during each fault


def results(balancer: Machine, name: str) -> list[str]:
    return balancer.path(f"{HOME}/{name}/results").read_text().splitlines()


def until_more_sign_ins(balancer: Machine) -> None:
    wanted = {name: len(results(balancer, name)) + SIGN_INS for name in ENDPOINTS}
    wait_for(lambda: all(len(results(balancer, name)) >= each for name, each in wanted.items()), "sign-ins", 300)


@contextmanager
def no_sign_in_fails(balancer: Machine) -> Iterator[None]:
    """The front ends keep running afterward."""
    before = {name: len(results(balancer, name)) for name in ENDPOINTS}
    yield
    until_more_sign_ins(balancer)
    for name, count in before.items():
        seconds, outcomes = zip(*(each.split(" ", 1) for each in results(balancer, name)[count:]), strict=True)
        print(f"{name}: {len(seconds)} sign-ins, the slowest in {max(map(float, seconds))} s")  # noqa: T201 - a figure
        assert set(outcomes) == {"accepted"}


def processes(company: Company) -> list[str]:
    return [
        each.run("systemctl show --property Id,MainPID 'watchword*.service' | sort") for each in company.site.machines
    ]


def has_names(balancer: Machine, machine: Machine) -> bool:
    """Whether the node shows a valid certificate for both names. It then refuses the connection, which has none."""
    connect = f"openssl s_client -connect {machine.address}:7400 -alpn h2 -CAfile direct/ca.pem"
    shown = (
        balancer.attempt(f"{connect} {each}") for each in (f"-verify_ip {BALANCER}", f"-verify_hostname {ALL_NODES}")
    )
    return all("Verification: OK" in each.stdout for each in shown)


def test_a_running_site_gets_the_names(company: Company, balancer: Machine) -> None:
    site, first = company.site, company.site.machines[0]
    until_all_up(company, balancer)
    renew = "watchword client renew --profile balanced/client.toml"
    assert "nodes.certificate_names" in " ".join(balancer.attempt(renew).stderr.split())
    assert not any(has_names(balancer, each) for each in site.machines)
    before = processes(company)
    with company.without_a_failed_sign_in() as attempts:
        wait_for(lambda: attempts.count > 2, "sign-ins before the change")
        table = f'[nodes]\ncertificate_names = ["{BALANCER}", "{ALL_NODES}"]\n'
        first.write("site.toml", f"{first.run('watchword site show')}\n{table}")
        began_s = time.monotonic()
        first.run("watchword site apply site.toml")
        wait_for(lambda: all(has_names(balancer, each) for each in site.machines), "the names")
        waited_s, count = time.monotonic() - began_s, attempts.count
        print(f"all nodes had the names after {waited_s:.1f} s")  # noqa: T201 - a figure
        wait_for(lambda: attempts.count > count + 5, "sign-ins after the change")
    assert (waited_s < NAMES_S, processes(company)) == (True, before)
    assert "certificate" not in site.status()
    balancer.run(renew)
    for name in ENDPOINTS:
        balancer.write(f"{HOME}/{name}/results", "")
        balancer.run(
            f"systemd-run --unit {name} --same-dir -p StandardOutput=append:{HOME}/{name}/results"
            f" /opt/watchword/.venv/bin/python front_end.py {name}/client.toml {name}@{DOMAIN} {name}/codes"
        )
    with no_sign_in_fails(balancer):
        until_more_sign_ins(balancer)


def test_each_machine_goes_silent(company: Company, balancer: Machine) -> None:
    """So each front end loses its node at least once, and with it the leader."""
    with no_sign_in_fails(balancer):
        for each in company.site.machines:
            each.run(f"watchword node transfer {each.name}")
            with each.silent():
                wait_for(lambda name=each.name: states(balancer)[name][0] == "DOWN", "HAProxy to notice it")
                until_more_sign_ins(balancer)
            until_all_up(company, balancer)


def test_each_node_is_killed(company: Company, balancer: Machine) -> None:
    """The machine and its services keep running, and systemd starts the node again."""
    with no_sign_in_fails(balancer):
        for each in company.site.machines:
            each.run(f"watchword node transfer {each.name}")
            _, downs = states(balancer)[each.name]
            each.run("systemctl kill --signal KILL watchword")
            wait_for(lambda name=each.name, downs=downs: states(balancer)[name][1] > downs, "HAProxy to notice it")
            until_more_sign_ins(balancer)
            until_all_up(company, balancer)
    assert all(has_names(balancer, each) for each in company.site.machines)

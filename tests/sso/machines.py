"""A load balancer in front of a site's pages, and the loss of the machine that it uses."""

import signal
from contextlib import closing, contextmanager

from tests.support.debian_packages import program
from tests.support.end_to_end.running import Process, free_ports

BALANCER = """
defaults
    timeout connect 5s
    timeout client 300s
    timeout server 300s
    retries 30
    option redispatch 1
listen pages
    bind 127.0.0.1:{port}
    balance first
    default-server maxconn 100 check inter 200ms fall 1 rise 1
"""


@contextmanager
def balancer(file, machines):
    """It sends all connections to the first machine that answers."""
    port = free_ports()
    servers = "".join(f"    server {each.name} 127.0.0.1:{each.web_port}\n" for each in machines)
    file.write_text(BALANCER.format(port=port) + servers)
    with closing(Process("-db", "-f", str(file), program=(program("haproxy", "haproxy"),))):
        yield port


def kill_the_leader_and_the_first_web_service(organization):
    first = organization.site.machines[0]
    assert ["saml_request" in each.agent.output for each in organization.site.machines] == [True, False, False]
    (leader,) = (each["id"] for each in organization.site.run("status")["nodes"] if each["role"] == "leader")
    programs = first.programs()
    first.agent.process.send_signal(signal.SIGSTOP)  # it would start its programs again
    for each in programs:
        each.kill()
    first.agent.end(signal.SIGKILL)
    next(each for each in organization.site.machines if each.name == leader).node.end(signal.SIGKILL)

"""A trial blocks whatever is new. These tests fail then, so that its author decides whether that is right."""

import ast
import re
from importlib import metadata
from pathlib import Path

from agent.trial.launching import LEFT_OUT
from cluster.state.site.declarations import IN_TRIAL, SERVICES
from connectors.ldap import Session
from frontends.site import schema
from tests.support.site.documents import text_options

ROOT = Path(__file__).parents[2]
OPENS_CONNECTIONS = {
    *("connect", "connect_ex", "sock_connect", "open_connection", "open_socket", "create_connection"),
    *("create_datagram_endpoint", "http_client", "secure_channel", "insecure_channel", "sendto", "sendmsg"),
    *("connect_to_directory", "connect_to_graph"),
}
LIVE_ONLY = "only its service, which a trial doesn't run, or a command uses it"
# What becomes of each module's connections in a trial. The agent and the node are not confined by `agent.trial`.
CONNECTIONS = {
    "agent/acme.py": LIVE_ONLY,
    "agent/floating.py": "loopback, and only with a floating address",
    "agent/haproxy_watchdog.py": "only this machine's own address",
    "agent/machine/host.py": "sends nothing",
    "agent/machine/network.py": "only with a floating address",
    "agent/probes.py": "confined",
    "cluster/node/histories/fencing.py": "only after a failover, which a trial refuses",
    "cluster/node/line_server.py": LIVE_ONLY,
    "cluster/node/service_manager.py": "a Unix socket",
    "cluster/node/time_service.py": "only to other members, and a trial has none",
    "cluster/raft/links.py": "only to other members, and a trial has none",
    "cluster/services/core/intake.py": "a Unix socket of its own process",
    "frontends/entra/checks.py": LIVE_ONLY,
    "frontends/entra/graph.py": "confined",
    "frontends/entra/hint_keys.py": "confined",
    "frontends/ldap_proxy/connection.py": "checks passwords, and `requests.in_trial` passes on no change",
    "frontends/oidc/back_channel.py": "confined, and a trial queues no disconnects",
    "frontends/password/directory.py": "checks passwords",
    "frontends/radius/sockets.py": "answers",
    "frontends/radius/upstream_servers.py": "checks passwords; the other servers are LEFT_OUT, or get nothing",
    "frontends/sign_in/binds.py": "checks passwords",
    "watchword/transport/connection.py": "only in users' programs",
    "watchword/transport/grpc_core.py": "to the nodes of the profile, which is the trial's own",
}


def test_each_service_is_classified():
    left_out = {"directory", "mail", "texts", "calls", "push", "syslog", "alerts", "backups", "offsite"}
    assert SERVICES.keys() - IN_TRIAL == left_out


def test_each_option_that_names_a_server_is_classified():
    in_trial = (*(f"{each}." for each in IN_TRIAL), "applications.", "web.", "directory.")
    options = {path for path, _ in text_options() if path.rpartition(".")[2] in schema.DESTINATIONS}
    checks_passwords = {"directory.servers", "radius.upstream.servers"}
    removed = {f"radius.{table}.servers" for table in LEFT_OUT}
    assert {each for each in options if each.startswith(in_trial)} == checks_passwords | removed


def test_each_module_that_opens_connections_is_classified():
    found = set()
    for path in (
        each for name in ("agent", "cluster", "frontends", "watchword") for each in (ROOT / name).rglob("*.py")
    ):
        text = path.read_text()
        if any(f"{each}(" in text for each in OPENS_CONNECTIONS):
            called = (each.func for each in ast.walk(ast.parse(text)) if isinstance(each, ast.Call))
            if {getattr(each, "attr", getattr(each, "id", "")) for each in called} & OPENS_CONNECTIONS:
                found.add(str(path.relative_to(ROOT)))
    assert found == CONNECTIONS.keys()


def test_each_request_to_a_directory_is_classified():
    """The confinement can't see into a connection. So a request that changes something must ask `is_trial`."""
    harmless, refused = {"bind", "search", "find", "close", "take_waited_s"}, {"swap_value"}
    assert {name for name in vars(Session) if not name.startswith("_")} == harmless | refused


def test_no_further_library_opens_connections_outside_of_python():
    """Python's audit hook would not see them. A library that does has the names of such C functions in its file."""
    found = set()
    for name in re.findall(r"^([\w.-]+)==", (ROOT / "requirements.txt").read_text(), re.MULTILINE):
        files = [each for package in metadata.distributions(name=name) for each in package.files if ".so" in each.name]
        if any(re.search(rb"\0(getaddrinfo|sendto|sendmsg|getsockopt)\0", each.read_binary()) for each in files):
            found.add(name)
    unused = {"baresip-python", "cryptography"}  # only for calls; and it doesn't offer those parts of its OpenSSL
    assert found - unused == {"grpcio", "uvloop"}

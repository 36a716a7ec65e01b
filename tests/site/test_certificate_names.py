"""The option `nodes.certificate_names`: what it accepts, when, and what a command says before it removes a name."""

import json

import pytest

from cluster.services.site.node_names import site_names_in
from cluster.state.site.certificate_names import NAMES_MAX
from frontends.site import services
from frontends.site.reading import SiteError
from tests.support.rules.organization import organization
from tools.restore.addresses import list_address_changes
from tools.site import changes
from watchword.errors import InvalidArgument


def file_with(*names):
    return f"[nodes]\ncertificate_names = {json.dumps(names)}\n"


@pytest.fixture
async def org(tmp_path):
    async with organization(tmp_path) as made:
        yield made


def test_names_are_spelled_as_in_certificates():
    file = file_with("LB.example.org", "lb.example.org", "lb", "192.0.2.40", "2001:DB8:0::1").encode()
    services.validate_site_file(file)
    assert site_names_in(file) == ("192.0.2.40", "2001:db8::1", "lb", "lb.example.org")
    assert "load balancer or the DNS records of 192.0.2.40, 2001:db8::1, lb," in str(
        list_address_changes(file, "vpn-1:7400")
    )


@pytest.mark.parametrize(
    "name",
    [
        *("", "*.example.org", "lb.example.org:7400", "lb.example.org.", "https://lb", "lb..org", "-lb", "l b"),
        *("bücher.example", "\u212a.example", "a" * 64, ".".join(["a" * 63] * 4), "watchword://c/client/operator"),
        *("0.0.0.0", "::", "224.0.0.1", "192.0.2.256", "192.0.2.0/24", "[::1]", ":::", "fe80::1%eth0"),
    ],
)
def test_what_is_no_name_of_a_host_is_refused(name):
    with pytest.raises(SiteError, match=r"nodes\.certificate_names: .* is not the DNS name or IP address"):
        services.validate_site_file(file_with("lb.example.org", name).encode())


async def test_the_node_checks_the_names_itself(org):
    many = [f"lb-{number}.example.org" for number in range(NAMES_MAX + 1)]
    for text in (file_with("*.example.org"), file_with(*many), "nodes = 1", "nodes.certificate_names = [1]"):
        with pytest.raises(SiteError, match="nodes"):
            services.validate_site_file(text.encode())
        with pytest.raises(InvalidArgument, match=r"of hosts in nodes\.certificate_names"):
            await org.manage(text)
        assert site_names_in(text.encode()) == ()
    await changes.activate(org.operator, file_with(*many[1:]), 0)


async def test_a_script_removes_a_name_only_with_yes(org, tmp_path, capsys):
    file = tmp_path / "site.toml"
    for names in (("a.example.org",), ("A.example.org", "b.example.org")):
        file.write_text(file_with(*names))
        assert await org.command("site", "apply", str(file)) == 0
    file.write_text(file_with("a.example.org"))
    for words in (("apply", str(file)), ("revert", "1")):
        capsys.readouterr()
        assert await org.command("site", *words) != 0, "a name was removed without a question"
        assert "by these names (see docs/load-balancer.md): b.example.org\n" in capsys.readouterr().out
    assert await org.command("site", "revert", "1", "--yes") == 0
    assert site_names_in((await org.operator.get_site()).file) == ("a.example.org",)

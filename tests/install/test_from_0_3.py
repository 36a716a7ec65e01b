"""A site that the package of 0.3.0 has set up is upgraded while users sign in, and its kit and backups restore."""

import json
import sys
import tempfile
from pathlib import Path

import pytest

from tests.install import bases, domain, packages
from tests.install.gateway import ACCEPTED, REJECTED, Gateway, Token
from tests.install.installation import ANSWERS, KIT, Site
from tests.install.machines import Lab, wait_for
from tests.install.terminal import typed
from watchword.version import __version__

RELEASE = "41912b96"


def released_package() -> Path:
    """The package as that release's own `make deb` builds it."""

    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory() as source:
            bases.call("git", "-C", bases.ROOT, "archive", "--output", f"{source}/.tar", RELEASE)
            bases.call("tar", "-C", source, "-xf", f"{source}/.tar")
            command = (sys.executable, "-m", "tests.install.packages", "--release", "12", "--fast", "--out", folder)
            bases.call("env", "--chdir", source, *command)

    return next(bases.kept("package-0.3.0", build).glob("watchword_0.3.0_*.deb"))


@pytest.fixture(scope="module")
def site(lab: Lab) -> Site:
    (lab.share / "backups").mkdir()
    site = Site(lab, domain.start(lab))
    site.install_new_machines(12, released_package())
    first = site.machines[0]
    answers = ANSWERS | {"mail.welcome": True, "directory.change_passwords": ""}
    first.write("answers.toml", "".join(f"{key} = {json.dumps(each)}\n" for key, each in answers.items() if each))
    made = json.loads(first.run("watchword setup --answers answers.toml --json"))
    site.passphrase = made["passphrase"]
    site.verify_kit()
    site.join(made["join"])
    site.gateway = Gateway(site.dc, made["gateway"]["secret"], [each.address for each in site.machines])
    assert site.signs_in_everywhere()
    return site


@pytest.fixture(scope="module")
def backed_up(site: Site) -> tuple[Token, str]:
    """A token that is in a backup of 0.3.0, and a code that it has used."""
    token = Token(site.machines[0], "bob")
    used = token.code()
    assert site.gateway.sign_in("bob", lambda: used) == ACCEPTED
    site.machines[0].run("watchword backup create /share/0.3.0.backup")
    return token, used


@pytest.mark.usefixtures("backed_up")
def test_no_sign_in_fails_during_the_upgrade(site: Site) -> None:
    package = packages.built()
    with site.gateway.signing_in("anna", site.anna) as answers:
        for machine in site.machines:
            printed = machine.install(package)
            assert "did not finish" not in printed, printed
            count = len(answers)
            wait_for(lambda count=count: len(answers) > count + 4, "more sign-ins")
            assert site.has_pages_everywhere()
        site.settle(3)
    assert set(answers) == {ACCEPTED}, answers
    assert site.status().count(__version__) >= 3
    assert site.signs_in_everywhere()


def test_the_kit_and_a_backup_restore_on_a_new_machine(site: Site, backed_up: tuple[Token, str]) -> None:
    token, used = backed_up
    for machine in site.machines:
        machine.remove()
    site.install_new_machines(12, count=1)
    (first,) = site.machines
    typed(first, f"watchword restore /share/0.3.0.backup --kit /share/{KIT}", {"": site.passphrase})
    assert site.gateway.sign_in("bob", lambda: used, [first.address]) == REJECTED
    for _ in range(20):  # a restore skips the codes that the lost machines may have accepted
        token.code()
    assert site.gateway.sign_in("bob", token.code, [first.address]) == ACCEPTED
    assert site.has_pages_everywhere()

"""Sites that the package of an earlier release has set up."""

import json
import sys
import tempfile
from pathlib import Path

from tests.install import bases, domain
from tests.install.gateway import ACCEPTED, REJECTED, Gateway, Token
from tests.install.installation import ANSWERS, KIT, Site
from tests.install.machines import Lab
from tests.install.terminal import typed

COMMITS = {
    "0.8.0": "d0d92076",  # an older site
    "0.11.0": "877804336",
}


def released_package(version: str, kind: str = "deb") -> Path:
    """The package as that release's own `make deb` builds it, or the file of `make archive`."""

    def build(folder: Path) -> None:
        with tempfile.TemporaryDirectory() as source:
            bases.call("git", "-C", bases.ROOT, "archive", "--output", f"{source}/.tar", COMMITS[version])
            bases.call("tar", "-C", source, "-xf", f"{source}/.tar")
            has_builder = Path(source, "packaging/builder").exists()  # from 0.9.0 on
            builder = ("packaging/builder", kind) if has_builder else ("-m", "tests.install.packages", "--release=12")
            options = ("--fast", "--out", folder)
            bases.call("env", "--chdir", source, sys.executable, *builder, *options)

    return next(bases.kept(f"{kind}-{version}", build).glob(f"watchword_{version}_*"))


def released_site(
    lab: Lab, version: str, other_answers: dict[str, str], in_domain: str = "true", base: bases.Base | None = None
) -> Site:
    """Like `new_site`, but with a file of answers, since the wording of the questions changes between releases."""
    site = Site(lab, domain.start(lab))
    site.dc.run(in_domain)
    site.install_new_machines(12, released_package(version), base=base)
    first = site.machines[0]
    answers = ANSWERS | {"mail.welcome": True, "directory.change_passwords": ""} | other_answers
    first.write("answers.toml", "".join(f"{key} = {json.dumps(each)}\n" for key, each in answers.items() if each))
    made = json.loads(first.run("watchword setup --answers answers.toml --json"))
    site.passphrase = made["passphrase"]
    site.verify_kit()
    site.join(made["join"])
    site.gateway = Gateway(site.dc, made["gateway"]["secret"], [each.address for each in site.machines])
    assert site.signs_in_everywhere()
    return site


class Backup:
    """A backup that holds a token of bob's, and a code that it has used."""

    def __init__(self, site: Site, file: str = "/share/released.backup") -> None:
        self._site, self._file, self.token = site, file, Token(site.machines[0], "bob")
        self._used = self.token.code()
        assert site.gateway.sign_in("bob", lambda: self._used) == ACCEPTED
        site.machines[0].run(f"watchword backup create {file}")

    def check_restore(self, source: str | None = None, base: bases.Base | None = None, jumps: int = 1) -> None:
        """Replaces all machines by a new one with this checkout's package. `source` has arguments of `restore`."""
        site = self._site
        for machine in site.machines:
            machine.remove()
        site.install_new_machines(12, count=1, base=base)
        (first,) = site.machines
        typed(first, f"watchword restore {source or self._file} --kit /share/{KIT}", {"": site.passphrase})
        assert site.gateway.sign_in("bob", lambda: self._used, [first.address]) == REJECTED
        for _ in range(20 * jumps):  # a restore skips the codes that the lost machines may have accepted
            self.token.code()
        assert site.gateway.sign_in("bob", self.token.code, [first.address]) == ACCEPTED
        assert site.has_pages_everywhere()

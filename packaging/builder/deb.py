"""Builds the packages `watchword` and `watchword-voice` for the system that it runs on.

It changes /opt/watchword, so it belongs in a throwaway system that environment.sh has prepared. `make deb` does both.
SOURCE/manual must hold the built documentation site.

    /opt/watchword/.venv/bin/python build.py SOURCE OUT xz|zstd MAINTAINER
"""

import gzip
import hashlib
import importlib.metadata
import json
import os
import platform
import re
import shutil
import subprocess
import sys
import tempfile
from email.utils import formatdate
from pathlib import Path
from typing import Any, Final

HERE: Final = Path(__file__).resolve().parent
ENVIRONMENT: Final = Path("/opt/watchword/.venv")
COMMAND: Final = ENVIRONMENT / "bin/watchword"
PIP: Final = ("/opt/builder/bin/pip", "--quiet", "--disable-pip-version-check", "--no-cache-dir")
# The SIP library contains an old OpenSSL, so only those who make calls should have it.
SIP_LIBRARY: Final = "baresip-python"
COMPLETIONS: Final = {
    "bash": "usr/share/bash-completion/completions/watchword",
    "zsh": "usr/share/zsh/vendor-completions/_watchword",
    "fish": "usr/share/fish/vendor_completions.d/watchword.fish",
}
MANUAL: Final = "usr/share/doc/watchword/manual"
NEEDRESTART: Final = "etc/needrestart/conf.d/watchword.conf"
LICENSE_FILE: Final = re.compile(r"LICEN[CS]E|COPYING|NOTICE", re.IGNORECASE)
NOTICE: Final = re.compile(r"^\W*Copyright (?:\(c\) |© )?(\d{4}\b.*\w.*)", re.IGNORECASE | re.MULTILINE)

Library = importlib.metadata.Distribution


def run(*command: str | Path, **variables: str) -> str:
    environment = {**os.environ, **variables}
    return subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True, env=environment).stdout  # noqa: S603


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(gzip.compress(text.encode(), mtime=0) if file.suffix == ".gz" else text.encode())


def install_server(source: Path, scratch: Path) -> Library:
    run(*PIP, "wheel", "--no-build-isolation", "--no-index", "--no-deps", "--wheel-dir", scratch, source)
    run(*PIP, "--python", sys.executable, "install", "--no-compile", "--no-index", "--no-deps", *scratch.glob("*.whl"))
    importlib.invalidate_caches()
    server = importlib.metadata.distribution("watchword-server")
    code = str(server.locate_file("watchword_server"))
    write(Path(f"{code}.pth"), "watchword_server\n")  # for units that run `python -m tools.NAME`
    run(sys.executable, "-m", "compileall", "-q", "-j0", "--invalidation-mode", "checked-hash", code)
    return server


def add_system_files(root: Path, source: Path) -> None:
    """Add everything of the main package that is outside /opt."""
    (root / "usr/bin").mkdir(parents=True)
    (root / "usr/bin/watchword").symlink_to(COMMAND)
    for unit in (*source.glob("packaging/*.service"), *source.glob("packaging/*.timer")):
        write(root / "usr/lib/systemd/system" / unit.name, unit.read_text())
    for kind in ("sysusers", "tmpfiles"):
        write(root / f"usr/lib/{kind}.d/watchword.conf", (source / f"packaging/watchword.{kind}").read_text())
    write(root / NEEDRESTART, (source / "packaging/watchword.needrestart").read_text())
    write(root / "DEBIAN/conffiles", f"/{NEEDRESTART}\n")
    for script in ("postinst", "prerm", "postrm"):
        write(root / "DEBIAN" / script, (HERE / script).read_text())
    shutil.copytree(source / "manual", root / MANUAL)
    shutil.copytree(source / "docs", root / "usr/share/doc/watchword/docs")  # the files that error messages name
    shutil.copytree(source / "proto", root / "usr/share/doc/watchword/proto")
    page = run(sys.executable, "-B", "-m", "tools.generate_reference.manual_page")
    write(root / "usr/share/man/man1/watchword.1.gz", page)
    for shell, file in COMPLETIONS.items():
        write(root / file, run(COMMAND, _WATCHWORD_COMPLETE=f"source_{shell}").lstrip())


def license_of(library: Library) -> str:
    """The license that a library declares: its SPDX expression if it has one, and otherwise a name."""
    about = library.metadata
    classes = [each.rpartition(" :: ")[2] for each in about.get_all("Classifier", []) if each.startswith("License ::")]
    declared = about.get("License-Expression") or ", ".join(classes) or about.get("License", "").partition("\n")[0]
    if not declared:
        raise SystemExit(f"{library.name} declares no license")
    return declared


def component(library: Library) -> dict[str, Any]:
    """A library as a component of CycloneDX, with the shared libraries that its wheel contains."""
    is_spdx = "License-Expression" in library.metadata
    shared = sorted(file.name for file in library.files or () if file.parts[0].endswith(".libs"))
    return {
        "type": "library",
        "name": library.name,
        "version": library.version,
        "purl": f"pkg:pypi/{re.sub(r'[-_.]+', '-', library.name).lower()}@{library.version}",
        "licenses": [{"expression": license_of(library)} if is_spdx else {"license": {"name": license_of(library)}}],
        "components": [{"type": "file", "name": name} for name in shared],
    }


def manual_component(licenses: Path) -> dict[str, Any]:
    """The documentation site as a component of CycloneDX, with the scripts, styles and icons that it includes."""
    parts = [
        {"type": "library", "name": name, "licenses": [{"expression": expression}]}
        for name, expression in re.findall(r"^([a-z-]+): (\S+)$", licenses.read_text(), re.MULTILINE)
    ]
    return {"type": "data", "name": "manual", "licenses": [{"expression": "Apache-2.0"}], "components": parts}


def copyright_file(libraries: list[Library], *, has_manual: bool) -> str:
    """Watchword's own notice and license, and those of everything that the package bundles."""
    lines = [(HERE / "copyright").read_text()]
    for library in libraries:
        about = [each for each in library.files or () if each.parts[0].endswith(".dist-info")]
        files = [Path(each.locate()) for each in about if LICENSE_FILE.search(str(each))]
        notices = (found for each in files for found in NOTICE.findall(each.read_text(errors="replace")))
        lines += [f"{library.name} {library.version}", f"    License: {license_of(library)}"]
        # The GNU licenses begin with a notice about their own text.
        lines += [f"    Copyright {each}" for each in dict.fromkeys(notices) if "Free Software Foundation" not in each]
        lines += [*(f"    {each}" for each in files), ""]
    if has_manual:
        lines += ["The scripts, styles and icons of the manual", f"    /{MANUAL}/licenses.txt", ""]
    return "\n".join(lines)


def add_documents(root: Path, version: str, maintainer: str, libraries: list[Library]) -> None:
    """Add the list of what the package contains (SBOM), the licenses, and the change log that Debian requires."""
    folder = root / "usr/share/doc" / root.name
    manuals = list(root.glob(f"{MANUAL}/licenses.txt"))
    bill = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {"type": "application", "name": root.name, "version": version}},
        "components": [*map(component, libraries), *map(manual_component, manuals)],
    }
    write(folder / "sbom.cdx.json", json.dumps(bill, indent=2) + "\n")
    write(folder / "copyright", copyright_file(libraries, has_manual=bool(manuals)))
    entry = f"{root.name} ({version}) stable; urgency=medium\n\n  * See /usr/share/doc/watchword/changelog.gz.\n\n"
    write(folder / "changelog.Debian.gz", f"{entry} -- {maintainer}  {formatdate(localtime=True)}\n")


def checksums(root: Path) -> str:
    """The list with which `dpkg --verify` and debsums find changed files."""
    files = (each for each in sorted(root.rglob("*")) if each.is_file() and not each.is_symlink())
    return "".join(
        f"{hashlib.md5(each.read_bytes(), usedforsecurity=False).hexdigest()}  {each.relative_to(root)}\n"
        for each in files
        if each.parent != root / "DEBIAN"
    )


def python_dependency() -> str:
    """The compiled libraries fit only the version of Python that the environment was made with."""
    minor, this = sys.version_info.minor, Path(sys.executable).resolve()
    if this == Path("/usr/bin/python3").resolve():
        return f"python3 (>= 3.{minor}), python3 (<< 3.{minor + 1})"
    if this == Path(f"/usr/bin/python3.{minor}"):
        return this.name
    raise SystemExit(f"a package can't depend on {this}: name one of the system's own with PYTHON=/usr/bin/python3.N")


def pack(root: Path, file: Path, values: dict[str, str], compression: str) -> None:
    write(root / "usr/share/lintian/overrides" / root.name, (HERE / "lintian-overrides").read_text())
    write(root / "DEBIAN/md5sums", checksums(root))
    size_kib = run("du", "--summarize", "--apparent-size", "-k", root).split()[0]
    write(root / "DEBIAN/control", (HERE / f"{root.name}.control").read_text().format(size_kib=size_kib, **values))
    run("chmod", "-R", "u=rwX,go=rX", root)  # whatever the umask of the checkout was
    for script in root.glob("DEBIAN/p*"):
        script.chmod(0o755)
    level = "-z1" if compression == "zstd" else "-z6"
    run("dpkg-deb", "--root-owner-group", f"-Z{compression}", level, "--build", root, file)


def build(source: Path, out: Path, compression: str, maintainer: str, scratch: Path) -> None:
    server = install_server(source, scratch)
    system = platform.freedesktop_os_release()
    release = re.sub(r"[^a-z0-9.]", "", system["ID"] + system.get("VERSION_ID", system.get("VERSION_CODENAME", "")))
    values = {
        # With a tilde, Debian sorts a preliminary version before its release.
        "version": re.sub(r"\.?(dev|a|b|rc)", r"~\1", server.version) + f"-1+{release}",
        "architecture": run("dpkg", "--print-architecture").strip(),
        "maintainer": maintainer,
        "python": python_dependency(),
    }
    main, voice = scratch / "watchword", scratch / "watchword-voice"
    (main / "opt/watchword").mkdir(parents=True)
    run("cp", "--archive", ENVIRONMENT, main / "opt/watchword")
    for record in main.glob("opt/watchword/.venv/lib/*/site-packages/*.dist-info/direct_url.json"):
        record.unlink()  # it names a folder of the build
    add_system_files(main, source)
    write(main / "usr/share/doc/watchword/changelog.gz", (source / "CHANGELOG.md").read_text())
    sip = importlib.metadata.distribution(SIP_LIBRARY)
    for name in {file.parts[0] for file in sip.files or ()} - {".."}:
        place = Path(str(sip.locate_file(name))).relative_to("/")
        (voice / place).parent.mkdir(parents=True, exist_ok=True)
        (main / place).rename(voice / place)
    libraries = sorted(importlib.metadata.distributions(), key=lambda each: each.name.lower())
    for root, contents in ((main, [each for each in libraries if each.name != sip.name]), (voice, [sip])):
        add_documents(root, values["version"], maintainer, contents)
        pack(root, out / f"{root.name}_{server.version}_{release}_{values['architecture']}.deb", values, compression)


if __name__ == "__main__":
    os.umask(0o022)
    with tempfile.TemporaryDirectory() as temporary:
        build(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3], sys.argv[4], Path(temporary))

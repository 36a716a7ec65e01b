"""Lists the software that a tree contains (SBOM), with its licenses."""

import json
import re
from importlib.metadata import Distribution
from pathlib import Path
from typing import Any, Final

from tree import PACKAGING, list_libraries, write

MANUAL: Final = "usr/share/doc/watchword/manual"
LICENSE_FILE: Final = re.compile(r"LICEN[CS]E|COPYING|NOTICE", re.IGNORECASE)
NOTICE: Final = re.compile(r"^\W*Copyright (?:\(c\) |© )?(\d{4}\b.*\w.*)", re.IGNORECASE | re.MULTILINE)


def license_of(library: Distribution) -> str:
    """The license that a library declares: its SPDX expression if it has one, and otherwise a name."""
    about = library.metadata
    classes = [each.rpartition(" :: ")[2] for each in about.get_all("Classifier", []) if each.startswith("License ::")]
    expression, text = ("".join(about.get_all(each, [])) for each in ("License-Expression", "License"))
    declared = expression or ", ".join(classes) or text.partition("\n")[0]
    if not declared:
        raise SystemExit(f"{library.name} declares no license")
    return declared


def component(library: Distribution) -> dict[str, Any]:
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


def copyright_file(root: Path, libraries: list[Distribution], *, has_manual: bool) -> str:
    """Watchword's own notice and license, and those of everything that the package bundles."""
    lines = [(PACKAGING / "deb/copyright").read_text()]
    for library in libraries:
        about = [each for each in library.files or () if each.parts[0].endswith(".dist-info")]
        files = [Path(each.locate()) for each in about if LICENSE_FILE.search(str(each))]
        notices = (found for each in files for found in NOTICE.findall(each.read_text(errors="replace")))
        lines += [f"{library.name} {library.version}", f"    License: {license_of(library)}"]
        # The GNU licenses begin with a notice about their own text.
        lines += [f"    Copyright {each}" for each in dict.fromkeys(notices) if "Free Software Foundation" not in each]
        lines += [*(f"    /{each.relative_to(root)}" for each in files), ""]
    if has_manual:
        lines += ["The scripts, styles and icons of the manual", f"    /{MANUAL}/licenses.txt", ""]
    return "\n".join(lines)


def add_notices(root: Path, version: str) -> None:
    """Write sbom.cdx.json and copyright. `root` is named after its package."""
    libraries = list_libraries(root)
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
    write(folder / "copyright", copyright_file(root, libraries, has_manual=bool(manuals)))

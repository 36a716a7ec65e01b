"""The contributors' list of where to change what names only files and definitions that exist."""

import re
import subprocess
from fnmatch import fnmatchcase
from pathlib import Path

ROOT = Path(__file__).resolve().parents[1]
QUOTED = set(re.findall(r"`([^` ]+)`", (ROOT / "development/where-to-change.md").read_text(encoding="utf-8")))
FOLDERS = [each for each in ROOT.iterdir() if each.is_dir() and each.name[0] not in "._" and each.name != "build"]


def expanded(pattern):
    if found := re.search(r"\{(.*?)\}", pattern):
        return [each for choice in found[1].split(",") for each in expanded(pattern.replace(found[0], choice, 1))]
    return [re.sub("TAG|KIND|…|<.*?>", "*", pattern)]


def test_each_file_exists():
    paths = [f"/{each.relative_to(ROOT)}" for folder in FOLDERS for each in (folder, *folder.rglob("*"))]
    named = (each for text in QUOTED if re.search(r"/|\.(py|md|html|toml|proto|po)$", text) for each in expanded(text))
    patterns = {each: f"*/{each.rstrip('/')}" for each in named if not each.startswith(".venv")}
    exact = {"/".join(parts[at:]) for path in paths for parts in [path.split("/")] for at in range(len(parts))}
    unknown = (each for each in patterns if each.rstrip("/") not in exact)
    missing = [each for each in unknown if not any(fnmatchcase(path, patterns[each]) for path in paths)]
    assert [each for each in missing if not (ROOT / each).exists()] == []


def test_each_name_occurs_in_the_source():
    names = sorted(each for each in QUOTED if re.fullmatch(r"\w+", each))
    command = ["grep", "-rohwF", "--include=*.py", "--include=*.proto", "-f", "-", *FOLDERS]
    found = subprocess.run(command, input="\n".join(names), capture_output=True, text=True, check=True).stdout
    assert set(names) - set(found.split()) == set()

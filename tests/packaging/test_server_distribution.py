"""The server's wheel is complete, and hides no package of another program in the same environment."""

import tomllib
import zipfile
from pathlib import Path

import pytest

from frontends.console import manual
from tests.support.end_to_end.running import Process, free_ports
from tests.support.packaging.environments import ROOT, Environment, repository, run, source_distribution, wheel

FOLDERS = (
    "agent",
    "cluster",
    "connectors",
    "datastore",
    "demo",
    "factors",
    "frontends",
    "languages",
    "proto",
    "tools",
    "watchword",
)
# Files for developers, and those of the client's own distribution. Translations are installed whatever their form.
NOT_INSTALLED = {".md", ".sh", ".pyi", ".toml", ".typed", ""}


@pytest.fixture
def server(tmp_path: Path) -> Path:
    """The server's wheel, built from its source distribution."""
    archive = source_distribution(repository(tmp_path / "checkout"), tmp_path / "archive")
    return wheel(archive, tmp_path / "wheel")


@pytest.fixture
def environment(server: Path, tmp_path: Path) -> Environment:
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    made = Environment(tmp_path / "environment", *project["dependencies"])
    made.install(server)
    return made


@pytest.mark.long
def test_the_wheel_is_complete_and_has_one_package(server: Path) -> None:
    with zipfile.ZipFile(server) as packed:
        names = {name for name in packed.namelist() if ".dist-info/" not in name}
    sources = [path for folder in FOLDERS for path in (ROOT / folder).rglob("*")]
    expected = {
        path
        for path in sources
        if path.is_file() and (path.is_relative_to(ROOT / "languages") or path.suffix not in NOT_INSTALLED | {".pyc"})
    }
    expected |= set((ROOT / "connectors/imports/vocabulary").glob("*.toml"))
    expected.add(ROOT / "tools/generate_reference/site_options.toml")
    expected.remove(ROOT / "proto/requirements.txt")  # only `make proto` needs it
    expected |= set(manual.files().values())
    assert names == {f"watchword_server/{path.relative_to(ROOT)}" for path in expected}


@pytest.mark.long
def test_the_server_runs_beside_an_application_with_packages_of_the_same_names(
    environment: Environment, tmp_path: Path
) -> None:
    for package in ("cluster", "tools"):
        (tmp_path / "application" / package).mkdir(parents=True)
        (tmp_path / "application" / package / "__init__.py").write_text("mine = True")
    application = "import cluster, tools; print(cluster.mine, tools.mine)"
    assert run(environment.python, "-c", application, cwd=tmp_path / "application") == "True True\n"

    program = str(environment.programs / "watchword")
    directory = tmp_path / "cluster"
    up = Process("up", "--nodes=1", f"--dir={directory}", f"--port={free_ports()}", program=[program])
    try:
        up.says("Ready.")
        # It restores a backup of the cluster, and signs a user in at a node that is a further Python process.
        run(program, "drill", "--live", f"--profile={directory / 'client.toml'}", cwd=tmp_path / "application")
    finally:
        up.end()
        up.close()

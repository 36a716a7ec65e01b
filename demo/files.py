"""The files of a development cluster, which `watchword up` makes at its first start.

DIR/development.toml   how many nodes, and the first port
DIR/samples            an empty file, if the cluster began with sample users and history
DIR/client.toml        a connection profile with the roles operator and frontend
DIR/ca.pem developer.pem developer.key   the files that the profile names
DIR/kek.key            the key-encryption key; in production, keep it away from the data
DIR/root.key           the root authority's key; in production, keep it offline
DIR/node-1/ ...        one directory a node: watchword.toml, certificate, data file, journal, log, pid
DIR/agent/             the agent, which runs the services of the site file: agent.toml, certificate, log, pid
DIR/company/           the backups of the demo, their recovery key, and the log of its directory
"""

import contextlib
import os
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import msgspec

from cluster.node import bootstrap
from cluster.node.clock import system_wall_ms
from cluster.node.configuration.options import load_configuration
from cluster.node.errors import ConfigurationError, DirectoryError
from cluster.state.core.records import Role
from datastore.files import Files, write_file
from datastore.keys import KeyRing, key_text, new_kek, write_kek_file
from tools.nodes.development_defaults import NODES, NODES_MAX, PORT, PORT_MAX
from tools.nodes.development_layout import KEK_FILE, LAYOUT_FILE, LOG_FILE, LOOPBACK, PROFILE_FILE, Layout, read_layout
from watchword.errors import ProfileError
from watchword.profile import load_profile

ROOT_KEY_FILE = "root.key"
SAMPLES_FILE = "samples"
COMPANY = "company"
NAME = "localhost"  # of the pages
CLIENT_NAME = "developer"
FIRST_NODE = "node-1"


@dataclass(frozen=True, slots=True)
class DevelopmentDirectory:
    """The directory of a development cluster."""

    path: Path
    layout: Layout

    @property
    def profile(self) -> Path:
        return self.path / PROFILE_FILE

    @property
    def has_samples(self) -> bool:
        return (self.path / SAMPLES_FILE).exists()

    def configurations(self) -> dict[str, Path]:
        """The configuration file of each node that has one, by the node's name."""
        files = {node.name: self.path / node.name / bootstrap.CONFIGURATION_FILE for node in self.layout.all_nodes()}
        return {name: file for name, file in files.items() if file.exists()}


def open_or_make(
    files: Files,
    path: Path,
    nodes: int | None,
    port: int | None,
    *,
    samples: bool = False,
    check_ports: Callable[[Layout], None] = lambda _layout: None,
) -> DevelopmentDirectory:
    """Open the cluster in `path`, or make one. Options that contradict an existing cluster are refused.

    With `samples`, a new cluster gets sample users and history. An existing one never does.

    Raises:
        ConfigurationError: an option contradicts the existing cluster, or is out of range.
        AddressError: a port of the new cluster is in use; nothing was made.
        DirectoryError: the directory has files of something else.
        DatastoreError: a file could not be written.
    """
    path = path.absolute()
    if not (path / LAYOUT_FILE).exists() and _has_only_a_node(path):
        _adopt(files, path)
    if (path / LAYOUT_FILE).exists():
        files.check_directory(str(path))
        return DevelopmentDirectory(path, _check_layout(read_layout(path / LAYOUT_FILE), nodes, port, path))
    if path.is_symlink() or (path.exists() and not path.is_dir()):
        raise DirectoryError(f"{path} is not a directory; name another one with --dir DIR")
    if path.exists() and any(path.iterdir()):
        raise DirectoryError(f"{path} has files, but no development cluster; name an empty directory with --dir DIR")
    layout = Layout(nodes or NODES, port or PORT)
    if not 1 <= layout.nodes <= NODES_MAX or not 1 <= layout.port <= PORT_MAX:
        raise ConfigurationError(f"--nodes must be 1 to {NODES_MAX}, and --port at most {PORT_MAX}; choose others")
    check_ports(layout)
    _make(files, path, layout, samples=samples)
    return DevelopmentDirectory(path, layout)


def _has_only_a_node(path: Path) -> bool:
    """Whether the directory is as `watchword restore --dir DIR/node-1` leaves an empty one."""
    if not os.path.exists(path / FIRST_NODE / bootstrap.CONFIGURATION_FILE):
        return False
    return {each.name for each in path.iterdir()} <= {FIRST_NODE, KEK_FILE, PROFILE_FILE}


def _adopt(files: Files, path: Path) -> None:
    """Write the profile and the layout for a restored node. Raises ConfigurationError or DirectoryError."""
    node = load_configuration(path / FIRST_NODE / bootstrap.CONFIGURATION_FILE)
    if node.client.host not in {LOOPBACK, "localhost"} or node.client.port > PORT_MAX:
        raise ConfigurationError(
            f"{node.path}: client_address {node.client} is not that of a development cluster; use `watchword serve`"
        )
    layout = Layout(1, node.client.port)
    if not (path / PROFILE_FILE).exists():
        try:
            operator = load_profile(path / FIRST_NODE / PROFILE_FILE)
        except ProfileError as error:
            raise DirectoryError(
                f"{path} has a node, but no operator's profile; restore it again with --operator {CLIENT_NAME}"
            ) from error
        own = (operator.certificate_file, operator.key_file)
        for file in own:  # the node's directory is deleted before the next restore
            write_file(files, path / file.name, file.read_bytes())
        text = profile_text(path, layout, own[0].name, own[1].name, has_kek=(path / KEK_FILE).exists())
        write_file(files, path / PROFILE_FILE, text.encode())
    write_file(files, path / bootstrap.CA_FILE, (path / FIRST_NODE / bootstrap.CA_FILE).read_bytes())
    write_file(files, path / LAYOUT_FILE, f"nodes = 1\nport = {layout.port}\n".encode())


def _check_layout(layout: Layout, nodes: int | None, port: int | None, path: Path) -> Layout:
    for option, wanted, there in (("--nodes", nodes, layout.nodes), ("--port", port, layout.port)):
        if wanted is not None and wanted != there:
            raise ConfigurationError(
                f"the cluster in {path} has {option} {there}, not {wanted}; leave the option out,"
                " or name another directory with --dir DIR"
            )
    return layout


def _make(files: Files, path: Path, layout: Layout, *, samples: bool) -> None:
    """Make all files in a temporary directory and rename it, so that there is never half a cluster."""
    making = path.with_name(f"{path.name}.making-{os.getpid()}")
    files.make_directory(str(making))
    now_ms = system_wall_ms()
    kek = new_kek(os.urandom)
    write_kek_file(files, str(making / KEK_FILE), key_text(kek))
    cluster = bootstrap.new_cluster(
        layout.all_nodes(), {CLIENT_NAME: (Role.OPERATOR, Role.FRONTEND)}, os.urandom, now_ms
    )
    past = None
    if samples:
        from demo.samples.month import record_month

        past = record_month(cluster.state, now_ms, NAME, f"https://{NAME}:{layout.web_port}", os.urandom)
        cluster = replace(cluster, state=past.final_state())
        write_file(files, making / SAMPLES_FILE, b"")
    write_file(files, making / ROOT_KEY_FILE, cluster.root.key_pem)
    write_file(files, making / bootstrap.CA_FILE, cluster.root.chain_pem)
    certificate, key = bootstrap.write_client_files(files, making, cluster, CLIENT_NAME, now_ms)
    for member_id, node in cluster.members.items():
        directory = making / node.name
        keys = KeyRing.generate(kek, os.urandom)
        bootstrap.write_first_files(files, directory, cluster, member_id, keys, os.urandom, now_ms)
        if past:
            past.write_trail(files, directory, member_id)
        text = bootstrap.configuration_text(node, f"file:../{KEK_FILE}", log={"file": LOG_FILE})
        write_file(files, directory / bootstrap.CONFIGURATION_FILE, text.encode())
    profile = profile_text(path, layout, certificate, key)
    write_file(files, making / PROFILE_FILE, profile.encode())
    write_file(files, making / LAYOUT_FILE, f"nodes = {layout.nodes}\nport = {layout.port}\n".encode())
    with contextlib.suppress(FileNotFoundError):
        path.rmdir()  # an empty directory may be there
    bootstrap.rename_into_place(files, making, path)


def profile_text(path: Path, layout: Layout, certificate: str, key: str, *, has_kek: bool = True) -> str:
    """`client.toml`. Its paths are absolute, so that programs find the files from any directory."""
    endpoints = ", ".join(f'"{node.client}"' for node in layout.all_nodes())
    names = {
        "ca_file": bootstrap.CA_FILE,
        "certificate_file": certificate,
        "key_file": key,
        **({"kek_file": KEK_FILE} if has_kek else {}),
    }
    lines = [f"{field} = {msgspec.json.encode(str(path / name)).decode()}" for field, name in names.items()]
    return "\n".join([f"endpoints = [{endpoints}]", *lines]) + "\n"

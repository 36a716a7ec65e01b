"""`watchword container`: the entry point of the image."""

import os
from pathlib import Path
from typing import Annotated, Final

import typer

from agent.machine.container import CONTAINER_DATA, CONTAINER_RUNTIME, layout_in
from tools.session import Session, command

_WEB_TLS_HELP: Final = (
    "A folder with tls.crt and tls.key. The first peer keeps them in the secrets web-certificate and web-key."
)
_WAIT_HELP: Final = (
    "If true, stay up and not ready when the secret is unusable, or the node refuses its files or was removed."
)


def register(app: typer.Typer) -> None:
    command(app, "container")(container)


def _option(variable: str, metavar: str, text: str) -> typer.models.OptionInfo:
    option: typer.models.OptionInfo = typer.Option(
        envvar=variable, show_envvar=False, metavar=metavar, help=f"{text} Variable: {variable}."
    )
    return option


def container(
    session: Session,
    peers: Annotated[
        str,
        _option("WATCHWORD_PEERS", "LIST", "All containers as HOST or HOST:PORT, with commas; the same list in each."),
    ],
    host: Annotated[
        str, _option("WATCHWORD_HOST", "HOST", "Which peer this is. Default: the one that has this container's name.")
    ] = "",
    secret_file: Annotated[
        Path, _option("WATCHWORD_SECRET_FILE", "FILE", "The secret that the peers share: 32 characters or more.")
    ] = Path("/run/secrets/watchword/join-secret"),
    kek_file: Annotated[Path, _option("WATCHWORD_KEK_FILE", "FILE", "The key-encryption key.")] = Path(
        "/run/secrets/watchword/kek"
    ),
    next_kek_file: Annotated[
        Path | None, _option("WATCHWORD_NEXT_KEK_FILE", "FILE", "A second key-encryption key, during a rotation.")
    ] = None,
    data: Annotated[Path, _option("WATCHWORD_DATA", "DIR", "This container's own volume.")] = CONTAINER_DATA,
    backups: Annotated[
        Path | None, _option("WATCHWORD_BACKUPS", "DIR", "The volume for backups. A new cluster turns them on.")
    ] = None,
    runtime: Annotated[
        Path, _option("WATCHWORD_RUNTIME", "DIR", "A directory in memory, for keys and the operator's profile.")
    ] = CONTAINER_RUNTIME,
    certificate_names: Annotated[
        str, _option("WATCHWORD_CERTIFICATE_NAMES", "LIST", "Further names for the certificates of new nodes.")
    ] = "",
    create_cluster: Annotated[
        bool, _option("WATCHWORD_CREATE_CLUSTER", "", "If false, empty containers only join, or wait for a restore.")
    ] = True,
    web_tls_dir: Annotated[Path | None, _option("WATCHWORD_WEB_TLS_DIR", "DIR", _WEB_TLS_HELP)] = None,
    ipv6: Annotated[
        bool, _option("WATCHWORD_IPV6", "", "If true, RADIUS, the LDAP proxy and the web pages listen on IPv6 too.")
    ] = False,
    wait_for_repair: Annotated[bool, _option("WATCHWORD_WAIT_FOR_REPAIR", "", _WAIT_HELP)] = False,
) -> int:
    """Run a node and its agent in a container, until SIGTERM.

    With an empty volume, the container joins the cluster of its peers, and replaces its own former node if that is
    offline. The first peer creates a cluster only if all peers answer that they are empty, and there are no backups.
    It also runs the nightly drill. docs/containers.md has more.

    With --wait-for-repair, `watchword leave` and `watchword restore` can run in a container whose node can't start. It
    reads its secret again while it waits, so a corrected key needs no restart.

    Exit codes: those of `watchword serve`; with --wait-for-repair, never 5 or 7.
    """
    import asyncio

    from cluster.node.errors import NodeError
    from datastore.errors import DatastoreError
    from tools.container.mounted_secret import SecretFiles
    from tools.container.running import run
    from tools.nodes.errors import print_node_error

    given = {"PEERS": peers, "HOST": host, "DATA": data, "RUNTIME": runtime, "BACKUPS": backups or ""}
    given["CERTIFICATE_NAMES"] = certificate_names
    given["WEB_TLS_DIR"] = web_tls_dir or ""
    given["IPV6"] = "true" if ipv6 else "false"
    variables = {f"WATCHWORD_{name}": str(value) for name, value in given.items()}
    layout = layout_in(variables)
    os.environ.update(variables)  # its children must know their container too
    secret_files = SecretFiles(secret_file, kek_file, next_kek_file)
    try:
        return asyncio.run(run(layout, secret_files, may_found=create_cluster, waits_for_repair=wait_for_repair))
    except (NodeError, DatastoreError) as error:
        return print_node_error(error, session.output)

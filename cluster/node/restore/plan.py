"""The plan of a restore: the node to create."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from cluster.node import bootstrap
from cluster.state.rekeyed_state import NewKeys
from cluster.state.restored_state import Options
from datastore.keys import KeyEncryptionKey


@dataclass(frozen=True, slots=True)
class RestorePlan:
    """The node to create.

    - `directory` is absolute, and empty or missing.
    - `kek_spec` is the key's name in the configuration.
    - `seals_key`: the node's private key is encrypted from the beginning, and not only once the node runs.
    - `operator` is the client that gets a new certificate and a profile in the directory.
    - `incarnation` is the lowest number that the new incarnation may have.
    - `tables` are further options of the configuration.
    - `inherited_backups` is the text of the file with the former node's table [backups].
    - `new_keys` replace the keys that an intruder has.
    """

    directory: Path
    node: bootstrap.NewNode
    kek: KeyEncryptionKey
    kek_spec: str
    seals_key: bool = False
    operator: str | None = None
    incarnation: int = 0
    options: Options = field(default_factory=Options)
    tables: Mapping[str, Mapping[str, str | int]] | None = None
    new_keys: NewKeys | None = None
    inherited_backups: str = ""

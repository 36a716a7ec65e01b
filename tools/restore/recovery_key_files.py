"""Files that only the recovery key opens. Its public half is no secret, so anybody may have sealed such a file."""

import os
from collections.abc import Iterable
from contextlib import suppress
from typing import Final

from cluster.node.errors import DataRefusedError
from datastore.backups.files import BackupFiles
from datastore.errors import DatastoreError
from datastore.header import header_of
from datastore.recipients import OpeningKeys
from tools.output import Output
from tools.prompt import ask_to_confirm, is_interactive

NAMES_SHOWN: Final = 3


class SkippingFiles(BackupFiles):
    """Lists a folder without these files, for `--recovery-key-files skip`.

    A header may lie, so read the other files without the recovery key.
    """

    def __init__(self, named: str | None, keys: OpeningKeys) -> None:
        super().__init__(named)
        self._keys = keys
        self.skipped = set[str]()

    def list(self, directory: str) -> list[str]:
        names = super().list(directory)
        for name in names:
            with suppress(DatastoreError):
                key_ids = header_of(self, os.path.join(directory, name)).kek_ids
                opening_ids = set(key_ids) & set(self._keys.ids)
                if opening_ids and opening_ids.isdisjoint(kek.id for kek in self._keys.keks):
                    self.skipped.add(name)
        return [name for name in names if name not in self.skipped]


def warn_of_recovery_key_files(used: Iterable[str], keys: OpeningKeys, files: BackupFiles) -> list[str]:
    """Warn of such files that were skipped, or that are among the paths `used` for the result.

    A restore that has only a recovery key gets no warning.
    """
    if isinstance(files, SkippingFiles) and files.skipped:
        return [f"files that only the recovery key opens were skipped: {_join_names(files.skipped)}"]
    if not keys.keks or not (unproven := keys.opened_by_recovery_key.intersection(used)):
        return []
    advice = (
        "that is expected only if you replaced the key-encryption key between the dates of the kit and of the files;"
        " otherwise restore or search with --recovery-key-files skip"
    )
    return [f"files that only the recovery key opens are needed, and may be forged: {_join_names(unproven)}; {advice}"]


def ask_at_terminal(warning: str, output: Output) -> None:
    """Ask whether to use these files, if there is a terminal. Raises DataRefusedError if the operator declines."""
    if is_interactive():
        output.note(f"warning: {warning}")
        if not ask_to_confirm("Use these files?", yes=False):
            raise DataRefusedError("nothing was restored; use a newer kit, or add --recovery-key-files skip")


def _join_names(paths: Iterable[str]) -> str:
    names = sorted(map(os.path.basename, paths))
    shown = ", ".join(names[:NAMES_SHOWN])
    return f"{shown} and {len(names) - NAMES_SHOWN:,} more" if len(names) > NAMES_SHOWN else shown

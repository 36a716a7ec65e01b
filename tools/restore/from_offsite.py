"""Gives `restore --kit` a folder with the off-site copies that it needs."""

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from pathlib import Path

from agent.machine.host import Host
from agent.offsite.access import StoreFailed
from agent.offsite.patience import RESTORE_S, Patience
from cluster.node.errors import DataRefusedError
from datastore.recipients import OpeningKeys
from tools.install import kit_offsite
from tools.install.kit_file import Kit
from tools.output import Output
from tools.restore.offsite_fetcher import FetchResult, OffsiteFetcher, RecoveryTarget
from watchword.errors import InvalidArgument


@contextmanager
def fetch_to_folder(
    host: Host, kit: Kit, keys: OpeningKeys, wanted: RecoveryTarget, output: Output
) -> Iterator[tuple[Path, FetchResult]]:
    """Yield a temporary folder of authentic copies. Raises NodeError, DatastoreError and WatchwordError."""
    if (reader := kit_offsite.reader_in(kit)) is None:
        advice = "name the backups, as in `watchword restore FOLDER` or `watchword drill --from FOLDER`"
        raise InvalidArgument("this kit has no account for off-site copies", advice=advice)
    url = reader.access.options.url
    output.note(f"Fetching the copies from {url}.")
    host.use_scratch()
    with tempfile.TemporaryDirectory(prefix="watchword-restore-") as target:
        with kit_offsite.store_of(reader, host) as store:
            waiting = f"The storage is unavailable. Each request is repeated for {RESTORE_S:.0f} seconds."
            store.patience = Patience(RESTORE_S, cache(lambda: output.note(waiting)))
            incoming = store.new_folder()
            try:
                result = OffsiteFetcher(store, keys, wanted, incoming, Path(target)).fetch(reader.cluster_id)
            except StoreFailed as error:
                advice = "try again; --stored-before TIME leaves out unreadable files that an intruder has added"
                raise DataRefusedError(f"{url} can't be read ({error.explained()}); {advice}") from error
            except OSError as error:
                raise DataRefusedError(f"the copies can't be saved ({error.strerror}); set TMPDIR") from error
            finally:
                shutil.rmtree(incoming, ignore_errors=True)
                if store.lacks_versions:
                    output.note("warning: this storage can't list all versions, so only the current files were read")
        yield Path(target), result

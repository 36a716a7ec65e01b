"""Prepares a container's files. `agent.machine.container` says where they are."""

import contextlib
import os
import shutil
import stat
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Final

import tomli
import tomli_w

from agent.directory import IN_MEMORY, OPTIONS_FILE, file_system_of
from agent.machine.container import Layout, name_of
from agent.machine.host import ContainerHost
from agent.program_files import HAPROXY_PATH
from cluster.state.core.names import Address
from datastore.private_files import replace_file
from tools.nodes.joining import Options, options_of
from watchword.errors import InvalidArgument
from watchword.paths import exists

SECRET_FILE_BYTES_MAX: Final = 4096
SECRET_CHARACTERS_MIN: Final = 32


def node_options(layout: Layout, peer: Address) -> Options:
    return options_of(layout.config.parent, str(peer), name_of(peer), None, None, layout.names)


def read_secret(file: Path, variable: str) -> bytes:
    """The contents of a file of the platform, whatever its owner and mode. Raises InvalidArgument."""
    advice = f"mount the secret there so that user {os.geteuid()} can read it, or set {variable}"
    try:
        with file.open("rb") as opened:
            contents = opened.read(SECRET_FILE_BYTES_MAX + 1)
    except OSError as error:
        raise InvalidArgument(f"{file} can't be read ({error.strerror})", advice=advice) from error
    if not SECRET_CHARACTERS_MIN <= len(contents.strip()) <= len(contents) <= SECRET_FILE_BYTES_MAX:
        what = f"{file} must have {SECRET_CHARACTERS_MIN} to {SECRET_FILE_BYTES_MAX} characters"
        raise InvalidArgument(what, advice="create it as docs/containers.md describes")
    return contents


def prepare(layout: Layout, copy_keys: Callable[[], None]) -> None:
    """Make the directories private, and call `copy_keys` before any command can run. Raises InvalidArgument."""
    if file_system_of(layout.runtime.parent) not in IN_MEMORY:
        what = f"{layout.runtime} is not in memory, and the key must not reach a disk"
        raise InvalidArgument(what, advice="name a directory below a tmpfs in WATCHWORD_RUNTIME")
    try:
        for directory in (layout.home, layout.runtime):
            directory.mkdir(mode=0o700, exist_ok=True)
            _make_private(directory)
        for directory in (layout.control, layout.operator, layout.scratch):
            shutil.rmtree(directory, ignore_errors=True)
        copy_keys()
        for directory in (layout.agent, layout.scratch, layout.control):  # commands wait for the last one
            directory.mkdir(mode=0o700, exist_ok=True)
    except OSError as error:
        advice = f"mount a volume that user {os.geteuid()} can write to"
        raise InvalidArgument(f"{error.filename} can't be used ({error.strerror})", advice=advice) from error
    if layout.backups is not None and not ContainerHost.of(layout).is_trial:
        with contextlib.suppress(OSError):  # `watchword status` names a folder that the node cannot use
            (layout.backups / "watchword").mkdir(mode=0o700, exist_ok=True)
        _remove_group_write(layout.backups)


def _remove_group_write(volume: Path) -> None:
    """Undo `fsGroup` on the shared volume, since a node refuses a backup folder that others can write to.

    The volume's top keeps its mode, by which Kubernetes sees that it need not change the modes again.
    """
    with contextlib.suppress(OSError):
        for _, folders, files, parent in os.fwalk(volume.resolve()):
            for name in (*folders, *files):
                with contextlib.suppress(OSError):  # it is a link, belongs to another user, or has just been removed
                    _clear_mode(parent, name, stat.S_IWGRP)


def _clear_mode(parent: int, name: str, bits: int) -> None:
    """Follow no link, since the volume's group can replace the name by one at any moment."""
    file = os.open(name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK, dir_fd=parent)
    try:
        if (mode := stat.S_IMODE(os.fstat(file).st_mode)) & bits:
            os.fchmod(file, mode & ~bits)
    finally:
        os.close(file)


def _make_private(directory: Path) -> None:
    """Undo what Kubernetes does for `fsGroup`, which lets a group read and write everything on a volume."""
    # A folder that can't be listed is not open to the group.
    below = [parent / name for parent, folders, files in directory.walk() for name in (*folders, *files)]
    for path in (directory, *below):
        mode = path.lstat().st_mode
        if not stat.S_ISLNK(mode) and stat.S_IMODE(mode) & ~stat.S_IRWXU:
            path.chmod(mode & stat.S_IRWXU)


def follow_environment(layout: Layout) -> None:
    """Write what the environment determines into the options of node and agent. Other options stay as they are."""
    next_kek = f"file:{layout.next_kek}" if exists(layout.next_kek) else ""
    _update(layout.config, {"kek": f"file:{layout.kek}", "next_kek": next_kek}, {})
    folders = [str(layout.backups)] if layout.backups else []
    defaults = {"host": layout.own.host, "haproxy": exists(Path(HAPROXY_PATH))}
    layout.agent.mkdir(mode=0o700, exist_ok=True)
    _update(layout.agent / OPTIONS_FILE, {"backup_folders": folders}, defaults)


def _update(file: Path, options: Mapping[str, object], defaults: Mapping[str, object]) -> None:
    try:
        before = tomli.loads(file.read_text()) if exists(file) else {}
    except ValueError:
        return  # the program that reads the file says what is wrong with it
    if (after := {**defaults, **before, **options}) != before:
        replace_file(file, tomli_w.dumps(after).encode())


def may_have_backups(layout: Layout) -> bool:
    """Whether the volume for backups has any file, or cannot be read."""
    if layout.backups is None:
        return False
    errors: list[OSError] = []
    for _, folders, files in os.walk(layout.backups, onerror=errors.append):
        folders[:] = [each for each in folders if each != "lost+found"]
        if files:
            return True
    return bool(errors)

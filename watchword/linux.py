"""System calls that the module `os` lacks in portable builds of Python, such as conda-forge's."""

import ctypes
import os
from typing import Final

_MFD_CLOEXEC: Final = 1
_SYS_PIDFD_OPEN: Final = 434  # the C library has a function for it only from glibc 2.36 on


def memfd_create(name: str) -> int:
    """Open a new file that exists only in memory. Raises OSError."""
    return _check_descriptor(ctypes.CDLL(None, use_errno=True).memfd_create(os.fsencode(name), _MFD_CLOEXEC))


def pidfd_open(pid: int) -> int:
    """Open a descriptor that becomes readable when the process ends. Raises ProcessLookupError and OSError."""
    return _check_descriptor(ctypes.CDLL(None, use_errno=True).syscall(*map(ctypes.c_long, (_SYS_PIDFD_OPEN, pid, 0))))


def _check_descriptor(descriptor: int) -> int:
    if descriptor < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return descriptor

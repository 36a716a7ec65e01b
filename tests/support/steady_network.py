"""Runs a program that can't watch the network interfaces: `python steady_network.py PROGRAM ARGUMENT…`.

Whenever an interface or an address appears or disappears, Chromium cancels its requests with ERR_NETWORK_CHANGED, even
those to loopback. Tests with network namespaces cause such changes while browser tests run. Chromium has no option
against this, but it assumes a steady network if it gets no routing socket.
"""

import ctypes
import errno
import os
import socket
import sys

# From seccomp.h.
ALLOW, FAIL_WITH, EQUALS = 0x7FFF0000, 0x00050000, 4


class Comparison(ctypes.Structure):
    _fields_ = (("argument", ctypes.c_uint), ("operator", ctypes.c_int), ("values", ctypes.c_uint64 * 2))


if __name__ == "__main__":
    library = ctypes.CDLL("libseccomp.so.2")
    library.seccomp_init.restype = ctypes.c_void_p
    rules = ctypes.c_void_p(library.seccomp_init(ALLOW))
    call = library.seccomp_syscall_resolve_name(b"socket")
    routing = (Comparison * 2)((0, EQUALS, (socket.AF_NETLINK,)), (2, EQUALS, (socket.NETLINK_ROUTE,)))
    assert library.seccomp_rule_add_array(rules, FAIL_WITH | errno.EAFNOSUPPORT, call, len(routing), routing) == 0
    assert library.seccomp_load(rules) == 0
    os.execv(sys.argv[1], sys.argv[1:])

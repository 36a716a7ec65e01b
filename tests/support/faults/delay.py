"""Delays each packet of a packet filter's queue (NFQUEUE) by a random time: `delay.py LEAST_MS MOST_MS`.

Uses the kernel's netlink protocol (`linux/netfilter/nfnetlink_queue.h`) directly, so nothing has to be compiled. Prints
`ready` when it has begun, and runs until it is killed.
"""

import heapq
import random
import select
import socket
import struct
import sys
import time

NETLINK_NETFILTER = 12
QUEUE_SUBSYSTEM = 3 << 8
PACKET, VERDICT, CONFIG = QUEUE_SUBSYSTEM, QUEUE_SUBSYSTEM | 1, QUEUE_SUBSYSTEM | 2
NLM_F_REQUEST = 1
CONFIG_COMMAND, CONFIG_PARAMETERS, CONFIG_LENGTH = 1, 2, 3
BIND, COPY_META = 1, 1
PACKET_HEADER, VERDICT_HEADER = 1, 2
ACCEPT = 1
QUEUE = 1
WAITING_MAX = 20_000


def message(kind: int, attribute: int, contents: bytes) -> bytes:
    body = struct.pack("!BBH", socket.AF_UNSPEC, 0, QUEUE)
    body += struct.pack("=HH", 4 + len(contents), attribute) + contents + bytes(-len(contents) % 4)
    return struct.pack("=IHHII", 16 + len(body), kind, NLM_F_REQUEST, 0, 0) + body


def packet_ids(datagram: bytes) -> list[int]:
    """The ids of the packets that a datagram from the kernel announces."""
    found = []
    while len(datagram) >= 16:
        length, kind = struct.unpack_from("=IH", datagram)
        at = 20
        while kind == PACKET and at + 4 <= length:
            size, attribute = struct.unpack_from("=HH", datagram, at)
            if attribute & 0x3FFF == PACKET_HEADER:
                found.append(struct.unpack_from("!I", datagram, at + 4)[0])
            at += size + -size % 4
        datagram = datagram[length + -length % 4 :]
    return found


def main(least_ms: int, most_ms: int) -> None:
    kernel = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
    kernel.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 8 << 20)
    kernel.bind((0, 0))
    kernel.send(message(CONFIG, CONFIG_COMMAND, struct.pack("!BBH", BIND, 0, 0)))
    kernel.send(message(CONFIG, CONFIG_PARAMETERS, struct.pack("!IB", 0, COPY_META)))
    kernel.send(message(CONFIG, CONFIG_LENGTH, struct.pack("!I", WAITING_MAX)))
    sys.stdout.write("ready\n")
    sys.stdout.flush()
    waiting: list[tuple[float, int]] = []
    while True:
        wait_s = max(0.0, waiting[0][0] - time.monotonic()) if waiting else None
        if select.select([kernel], [], [], wait_s)[0]:
            now = time.monotonic()
            for packet in packet_ids(kernel.recv(1 << 16)):
                heapq.heappush(waiting, (now + random.uniform(least_ms, most_ms) / 1000, packet))
        while waiting and waiting[0][0] <= time.monotonic():
            kernel.send(message(VERDICT, VERDICT_HEADER, struct.pack("!II", ACCEPT, heapq.heappop(waiting)[1])))


if __name__ == "__main__":
    main(int(sys.argv[1]), int(sys.argv[2]))

"""Stand-ins for a name server, a domain controller and an upstream RADIUS server: `servers.py FOLDER NAME`.

The file FOLDER/NAME.KIND says how one fails: "silent", "errors", or the seconds before each answer. Each request and
each wrong password is a line in FOLDER/requests.
"""

import asyncio
import json
import socket
import ssl
import sys
from contextlib import closing, suppress
from pathlib import Path

import dns.message
import dns.rcode
import dns.rdatatype
import dns.rrset
from pyrad.packet import AuthPacket

from connectors.ldap import Code
from demo.directory.server import FRAME_BYTES_MAX, LdapServer
from frontends.ldap_proxy import frames
from tests.support.radius.asking import ACCEPT, REJECT, SECRET

DOMAIN, BASE, PASSWORD = "corp.example", "dc=corp,dc=example", "correct horse"
USERS = [f"user{number}" for number in range(9)]
SILENT_PORT = 9000  # accepts connections, and never answers


def note(*words):
    with Path(sys.argv[1], "requests").open("a") as file:
        file.write(" ".join((sys.argv[2], *words)) + "\n")


async def fault_of(kind):
    """Waits if the server is slow, and returns its fault."""
    note(kind)
    fault = Path(sys.argv[1], f"{sys.argv[2]}.{kind}").read_text()  # noqa: ASYNC240 - a few bytes
    with suppress(ValueError):
        await asyncio.sleep(float(fault))
    return fault


def answer_dns(data, *, fails):
    query = dns.message.from_wire(data)
    reply, question = dns.message.make_response(query, recursion_available=True), query.question[0]
    address = json.loads(Path(sys.argv[1], "records").read_text()).get(question.name.to_text().lower())
    if fails or not address:
        reply.set_rcode(dns.rcode.SERVFAIL if fails else dns.rcode.NXDOMAIN)
    elif question.rdtype == dns.rdatatype.A:
        reply.answer.append(dns.rrset.from_text(question.name, 0, "IN", "A", address))
    return reply.to_wire()


def answer_radius(data, *, fails):
    """RADIUS has no error responses, so a failing server signs with a wrong secret."""
    request = AuthPacket(secret=SECRET.encode(), packet=data, dict=None)
    reply, password = request.CreateReply(message_authenticator=True), request.PwDecrypt(request[2][0])
    reply.code = ACCEPT if fails or password == PASSWORD else REJECT
    if fails:
        reply.secret = b"another"
    elif password != PASSWORD:
        note("rejected", password)
    return reply.ReplyPacket()


async def serve_datagrams(kind, port, answer):
    async def respond(data, sender):
        if (fault := await fault_of(kind)) != "silent":
            listening.sendto(answer(data, fails=fault == "errors"), sender)

    with socket.socket(type=socket.SOCK_DGRAM) as listening:
        listening.bind(("", port))
        listening.setblocking(False)
        async with asyncio.TaskGroup() as tasks:
            while True:
                tasks.create_task(respond(*await asyncio.get_running_loop().sock_recvfrom(listening, 4096)))


class Directory(LdapServer):
    async def serve(self, reader, writer):
        data, is_bound = b"", False
        with closing(writer), suppress(OSError):
            while received := await reader.read(FRAME_BYTES_MAX):
                data += received
                while end := frames.frame_end(data, 0, FRAME_BYTES_MAX):
                    request, data = frames.message_of(data[:end]), data[end:]
                    if request.tag not in frames.RESPONSES:
                        return
                    if (fault := await fault_of("ldap")) == "errors":
                        writer.write(frames.response_frame(request, Code.UNAVAILABLE))
                    elif fault != "silent":
                        answer, is_bound = self._answer(request, is_bound)
                        writer.write(answer)

    def _bind(self, body):
        if (result := super()._bind(body))[0] == Code.INVALID_CREDENTIALS:
            note("rejected", frames.elements(body)[2][1].decode())
        return result


async def main():
    entries = {"": {"objectClass": ["top"], "namingContexts": [BASE]}, BASE: {"objectClass": ["domain"]}}
    entries[f"cn=reader,{BASE}"] = {"objectClass": ["applicationProcess"]}
    for number, user in enumerate(USERS):
        unique = f"00000000-0000-4000-8000-{number:012}"
        entries[f"uid={user},{BASE}"] = {
            "objectClass": ["person", "inetOrgPerson"],
            "uid": [user],
            "entryUUID": [unique],
        }
    tls, held = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH), []
    tls.load_cert_chain(Path(sys.argv[1], f"{sys.argv[2]}.pem"))
    await asyncio.start_server(Directory(entries, PASSWORD).serve, port=636, ssl=tls)
    await asyncio.start_server(lambda *streams: held.append(streams) or note("silent"), port=SILENT_PORT)
    asyncio.get_running_loop().call_later(0.1, note, "ready")
    await asyncio.gather(serve_datagrams("dns", 53, answer_dns), serve_datagrams("radius", 1812, answer_radius))


if __name__ == "__main__":
    asyncio.run(main())

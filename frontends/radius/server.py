"""Receives RADIUS packets over UDP, and answers each valid request once, with limits on work and memory.

The server remembers its answers only to save work, such as a second password check. If a client repeats a packet, here
or at another server, it gets the same decision because the cluster remembers the request id.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv6Address, ip_address
from typing import Protocol

from structlog.typing import FilteringBoundLogger

from frontends.addresses import Host, ip_address_in
from frontends.errors import NoDecision
from frontends.radius import packets
from frontends.radius.accounting import Accounting
from frontends.radius.answered import Answered
from frontends.radius.answers import Accepted, Answer, Challenged, Rejected
from frontends.radius.attribute_encryption import Encryption, encrypt_attributes
from frontends.radius.configuration import ClientTable, Configuration, RadiusClient
from frontends.radius.discards import DiscardLog
from frontends.radius.errors import Discarded, StateTooLarge
from frontends.radius.packets import Code, Request, Type
from frontends.radius.sockets import Sender
from frontends.radius.typed import name_of
from frontends.radius.user_address import user_address
from frontends.sign_in.admission import WAIT_S, Arrival, FrontEndAdmission, TurnedAway
from watchword.errors import WatchwordError
from watchword.v1.cluster_pb2 import FrontEndLoad

IN_FLIGHT_MAX = 1_024  # Status-Server and accounting. Admission limits the sign-ins.
# Work begins only within this share of a client's `timeout_s`. A later step needs just one call.
NEW_SHARE = 0.4
BEGUN_SHARE = 0.8
WAIT_S_MIN = 1.0
DRAIN_LOOK_S = 0.1
# These acceptances are not in the cluster's audit trail, so they are logged as warnings.
WITHOUT_CODE = frozenset({"unavailable", "unknown_user", "no_token_yet"})


class RequestHandler(Protocol):
    """Decides on requests. The implementation is `frontends.radius.sign_in.AccessRequests`."""

    async def answer(self, request: Request, client: RadiusClient, request_id: str) -> Answer: ...

    async def serves(self) -> bool: ...

    def has_begun(self, request: Request, client: RadiusClient) -> bool: ...

    @property
    def admission(self) -> FrontEndAdmission: ...

    @property
    def held(self) -> int:
        """The number of requests that wait for a phone."""
        ...


SENDERS_MAX = 8  # the number of senders that get the response to one packet


class Server:
    """Handles the packets of all sockets."""

    def __init__(
        self,
        configuration: Configuration,
        sign_in: RequestHandler,
        log: FilteringBoundLogger,
        record: Callable[[Accepted, Request, RadiusClient], Awaitable[Answer]] | None = None,
    ) -> None:
        """`record` has the last word on an acceptance for a client that takes disconnects."""
        self._record = record
        self._clients = ClientTable(configuration.clients)
        self._encryptions = configuration.encryptions
        self._sign_in = sign_in
        self._accounting = Accounting(configuration, log)
        self._log = log
        self._discards = DiscardLog(log)
        self._stopping = False
        self._names = configuration.attribute_names
        self._named: dict[tuple[str, str], set[str]] = {}
        self._without_address: set[str] = set()
        # By the packets' hashes:
        self._in_progress: dict[bytes, set[Sender]] = {}
        self._answered = Answered()
        self._others = 0  # the requests in progress that are no sign-ins
        self._tasks: set[asyncio.Task[None]] = set()

    def load(self) -> FrontEndLoad:
        load = self._sign_in.admission.load()
        load.used_ratios.update(self._answered.used_ratios(asyncio.get_running_loop().time()))
        load.used_ratios["other_requests"] = self._others / IN_FLIGHT_MAX
        return load

    def receive(self, data: bytes, sender: Sender) -> None:
        host = ip_address(sender.address[0])
        if isinstance(host, IPv6Address) and host.ipv4_mapped:
            host = host.ipv4_mapped
        clients = self._clients.at(host)
        try:
            if not clients:
                raise Discarded("no client has this address")  # noqa: TRY301  # logged in one place
            data = packets.extract_packet(data)
            identifier = packets.nas_identifier(data)
            if listed := [each for each in clients if each.has_identifier(identifier)]:
                clients = listed
                self._take(data, listed[0], host, sender)
            else:
                self._take_unlisted(data, clients, host, sender)
        except Discarded as why:
            self._discards.add(str(why), _names_of(clients), sender.address[0])

    def _take_unlisted(self, data: bytes, clients: Sequence[RadiusClient], host: Host, sender: Sender) -> None:
        """Reject a sign-in whose NAS-Identifier no client has. Status-Server and accounting need no identifier."""
        client, request = _read_by_any(data, clients)
        if request.code != Code.ACCESS_REQUEST:
            self._take(data, client, host, sender)
            return
        sender.answer(packets.reply(request, Code.ACCESS_REJECT))  # some gateways accept users if they get no answer
        raise Discarded("unlisted NAS-Identifier" if request.value(Type.NAS_IDENTIFIER) else "no NAS-Identifier")

    def _take(self, data: bytes, client: RadiusClient, host: Host, sender: Sender) -> None:
        packet_hash = packets.fingerprint(data, host)
        if (senders := self._in_progress.get(packet_hash)) is not None:
            if len(senders) < SENDERS_MAX:
                senders.add(sender)
            return
        now = asyncio.get_running_loop().time()
        if (answer := self._answered.answer_to(packet_hash, now)) is not None:
            sender.answer(answer)
            return
        if self._stopping:
            raise Discarded("stopping")
        request = packets.read(data, client.secret, required=client.options.require_message_authenticator)
        if request.code != Code.ACCESS_REQUEST:
            if self._others >= IN_FLIGHT_MAX:
                raise Discarded("too many requests in progress")
            self._others += 1
        elif self._answered.has_seen(packet_hash, now):
            if (answer := _without_decision(request, client)) is not None:
                sender.answer(answer)
            raise Discarded("a replay of an earlier packet")
        request = replace(request, arrived=now - sender.waited_s, source=host.packed)
        self._in_progress[packet_hash] = {sender}
        task = asyncio.get_running_loop().create_task(self._serve(request, client, packet_hash, sender.address))
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _serve(self, request: Request, client: RadiusClient, packet_hash: bytes, addr: tuple[str, int]) -> None:
        data: bytes | None = None
        try:
            if request.code == Code.STATUS_SERVER:
                data = await self._answer_status(request, client)
            elif request.code == Code.ACCOUNTING_REQUEST:
                data = await self._accounting.answer(request, client)
            elif data := await self._answer_in_turn(request, client, packets.request_id(packet_hash, addr[1])):
                self._answered.keep(packet_hash, data, asyncio.get_running_loop().time())
        except TurnedAway:
            data = _without_decision(request, client)
        except Discarded as why:
            self._discards.add(str(why), client.options.name, addr[0])
        finally:
            self._others -= request.code != Code.ACCESS_REQUEST
            senders = self._in_progress.pop(packet_hash)
        if data is not None:
            for sender in senders:
                sender.answer(data)

    async def _answer_status(self, request: Request, client: RadiusClient) -> bytes | None:
        """Answer Status-Server only if an Access-Request would be answered now, so that clients fail over."""
        serves = client.options.on_unavailable != "silent" or await self._sign_in.serves()
        return packets.reply(request, Code.ACCESS_ACCEPT) if serves else None

    async def _answer_in_turn(self, request: Request, client: RadiusClient, request_id: str) -> bytes | None:
        """Raises TurnedAway."""
        options = client.options
        admission = self._sign_in.admission
        name = ""
        with suppress(Discarded):  # the request is rejected in its turn
            name = name_of(request.value(Type.USER_NAME) or b"", options.encoding)
        has_begun = bool(name) and self._sign_in.has_begun(request, client)
        wait_s = options.timeout_s * BEGUN_SHARE if has_begun else min(WAIT_S, options.timeout_s * NEW_SHARE)
        assert request.arrived is not None
        async with admission.enter(Arrival(options.name, name, request.arrived + max(WAIT_S_MIN, wait_s), has_begun)):
            data = await self._answer_request(request, client, request_id)
        if data is not None and data[0] == Code.ACCESS_ACCEPT:
            admission.note_accepted(name)
        return data

    async def _answer_request(self, request: Request, client: RadiusClient, request_id: str) -> bytes | None:
        loop = asyncio.get_running_loop()
        started = loop.time()
        log = self._log.bind(client=client.options.name, request_id=request_id)
        self._check_address(request, client, log)
        answer = await self._decide(request, client, request_id, log)
        elapsed_ms = round((loop.time() - started) * 1000)
        if answer is None:
            log.warning("not_answered", elapsed_ms=elapsed_ms)
            return None
        say = log.warning if answer.because in WITHOUT_CODE else log.info
        why = answer.why if isinstance(answer, Rejected) else ""
        say("answered", answer=type(answer).__name__.lower(), because=answer.because, why=why, elapsed_ms=elapsed_ms)
        if isinstance(answer, Accepted):
            for attribute, name in self._not_named(client, "replaced", answer.replaced):
                log.warning("upstream_attribute_replaced", attribute=attribute, name=name)
            for attribute, name in self._not_named(client, "disputed", answer.disputed):
                log.warning("attributes_disagree", attribute=attribute, name=name)
        return pack_answer(request, answer, self._encryptions)

    def _check_address(self, request: Request, client: RadiusClient, log: FilteringBoundLogger) -> None:
        """Log an unreadable address once for each client, but not its text, which may be a phone number."""
        if client.options.trust_address and client.options.name not in self._without_address:
            address = user_address(request, client.address_attribute)
            if address and not ip_address_in(address):
                self._without_address.add(client.options.name)
                log.warning("address_unreadable", attribute=client.options.address_attribute)

    def _not_named(self, client: RadiusClient, why: str, attributes: frozenset[str]) -> list[tuple[str, str]]:
        """Return the attributes not yet logged for this reason, with their names. The configuration limits them."""
        named = self._named.setdefault((client.options.name, why), set())
        fresh = sorted(attributes - named)
        named.update(fresh)
        return [(each, self._names.get(each.partition(" ")[0], "")) for each in fresh]

    async def _decide(
        self, request: Request, client: RadiusClient, request_id: str, log: FilteringBoundLogger
    ) -> Answer | None:
        """Return the answer, or None to send none. No error leads to an acceptance."""
        try:
            answer = await self._sign_in.answer(request, client, request_id)
            if isinstance(answer, Accepted) and answer.user and self._record:
                answer = await self._record(answer, request, client)
        except NoDecision as why:
            log.warning("no_decision", why=str(why))
            return Rejected("unavailable") if client.options.on_unavailable == "reject" else None
        except StateTooLarge as error:
            advice = "upgrade all nodes, or list only the needed attributes in upstream.attributes"
            log.warning("state_too_large", why=str(error), advice=advice)
            return Rejected("state_too_large")
        except Discarded as why:  # rejected, not ignored: some gateways accept users if they get no answer
            log.warning("malformed", why=str(why))
            return Rejected("malformed")
        except WatchwordError as error:
            log.warning("refused", why=error.reason, advice=error.advice)
            return Rejected("refused") if client.options.on_unavailable == "reject" else None
        return answer

    async def drain(self) -> None:
        """Finish the requests in progress, and accept no new ones.

        Requests that wait for a phone are not finished. They get no answer, and the gateway continues at its next
        server.
        """
        self._stopping = True
        while len(self._in_progress) > self._sign_in.held:
            await asyncio.wait(self._tasks, timeout=DRAIN_LOOK_S, return_when=asyncio.FIRST_COMPLETED)
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)


def _without_decision(request: Request, client: RadiusClient) -> bytes | None:
    """Some gateways accept users if they get no answer. Others ask again, here or at another server."""
    return packets.reply(request, Code.ACCESS_REJECT) if client.options.on_unavailable == "reject" else None


def _names_of(clients: Sequence[RadiusClient]) -> str:
    return " ".join(each.options.name for each in clients)


def _read_by_any(data: bytes, clients: Sequence[RadiusClient]) -> tuple[RadiusClient, Request]:
    """Read a packet as the first client whose secret fits. Raises Discarded if none does."""

    def read(client: RadiusClient) -> tuple[RadiusClient, Request]:
        return client, packets.read(data, client.secret, required=client.options.require_message_authenticator)

    for client in clients[:-1]:
        with suppress(Discarded):
            return read(client)
    return read(clients[-1])


def pack_answer(request: Request, answer: Answer, encryptions: Mapping[bytes, Encryption]) -> bytes:
    """The packet of an answer."""
    match answer:
        case Accepted():
            return packets.reply(
                request, Code.ACCESS_ACCEPT, encrypt_attributes(answer.attributes, encryptions, request.hop)
            )
        case Challenged():
            attributes = (*encrypt_attributes(answer.attributes, encryptions, request.hop), (Type.STATE, answer.state))
            return packets.reply(request, Code.ACCESS_CHALLENGE, attributes)
        case Rejected():
            return packets.reply(request, Code.ACCESS_REJECT, answer.attributes)

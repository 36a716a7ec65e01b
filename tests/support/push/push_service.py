"""A push service on this machine: takes messages as RFC 8030 says, and hands them to Firefox by Mozilla's protocol."""

import asyncio
import base64
import contextlib
import os
import socket
import ssl
import uuid
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import http_ece
import jwt
import uvicorn
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from starlette.applications import Starlette
from starlette.requests import Request
from starlette.responses import Response
from starlette.routing import BaseRoute, Route, WebSocketRoute
from starlette.websockets import WebSocket

from tests.support.services.certificates import Authority
from watchword.v1.errands_pb2 import PushAddress

CONTACT = "mailto:it@example.org"


class PushService:
    """`origin`: of its addresses. `answers`: the next statuses, instead of taking a message."""

    def __init__(self) -> None:
        self.origin = ""
        self.answers: list[int] = []
        self.messages: list[tuple[dict[str, str], bytes]] = []
        self.acknowledged: asyncio.Queue[int] = asyncio.Queue()
        self._phones: dict[str, WebSocket] = {}  # by the last part of the address

    def routes(self) -> list[BaseRoute]:
        return [Route("/to/{phone}", self.take, methods=["POST"]), WebSocketRoute("/phones", self.phone)]

    async def take(self, request: Request) -> Response:
        body = await request.body()
        self.messages.append((dict(request.headers), body))
        self._check_sender(request.headers["authorization"])
        if self.answers:
            return Response(status_code=self.answers.pop(0), headers={"location": f"{self.origin}/elsewhere"})
        name = request.path_params["phone"]
        if (phone := self._phones.get(name)) is not None:
            data = base64.urlsafe_b64encode(body).decode()
            headers = {"encoding": request.headers["content-encoding"]}
            message = {"messageType": "notification", "channelID": name, "version": uuid.uuid4().hex}
            await phone.send_json({**message, "data": data, "headers": headers})
        return Response(status_code=201)

    def _check_sender(self, authorization: str) -> None:
        """RFC 8292: the token is for this service, and signed with the key that is named beside it."""
        scheme, _, rest = authorization.partition(" ")
        parts = dict(part.strip().split("=", 1) for part in rest.split(","))
        point = base64.urlsafe_b64decode(parts["k"] + "=" * (-len(parts["k"]) % 4))
        key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), point)
        claims = jwt.decode(parts["t"], jwt.Key.load(key, "ES256"), algorithms=["ES256"], audience=self.origin)
        assert (scheme, claims["sub"]) == ("vapid", CONTACT)

    async def phone(self, socket: WebSocket) -> None:
        """A browser that is connected, until it closes."""
        await socket.accept("push-notification")
        async for message in socket.iter_json():
            match message.get("messageType"):
                case "hello":
                    answer = {"messageType": "hello", "uaid": uuid.uuid4().hex, "use_webpush": True, "broadcasts": {}}
                    await socket.send_json({**answer, "status": 200})
                case "register":
                    name = message["channelID"]
                    self._phones[name] = socket
                    address = f"{self.origin}/to/{name}"
                    answer = {"messageType": "register", "channelID": name, "pushEndpoint": address}
                    await socket.send_json({**answer, "status": 200})
                case "ack":
                    self.acknowledged.put_nowait(message["updates"][0]["code"])


@contextlib.asynccontextmanager
async def serving(routes: list[BaseRoute], tls: Path | None = None) -> AsyncIterator[int]:
    """Serve on a free port. `tls`: a file with certificate and key."""
    options: dict[str, Any] = {"log_config": None, "timeout_graceful_shutdown": 1, "ssl_certfile": tls}
    server = uvicorn.Server(uvicorn.Config(Starlette(routes=routes), ws="websockets-sansio", **options))
    listening = socket.create_server(("127.0.0.1", 0))
    running = asyncio.ensure_future(server.serve(sockets=[listening]))
    try:
        yield listening.getsockname()[1]
    finally:
        server.should_exit = True
        await running


@contextlib.asynccontextmanager
async def push_service(directory: Path) -> AsyncIterator[tuple[PushService, ssl.SSLContext]]:
    """The service, and TLS that trusts it. `push-ca.pem` in the directory does so, too."""
    authority = Authority()
    leaf = authority.leaf()
    (directory / "push-ca.pem").write_bytes(authority.certificate_pem)
    tls = directory / "push.pem"
    tls.write_bytes(leaf.certificate_pem + leaf.key_pem)
    service = PushService()
    async with serving(service.routes(), tls) as port:
        service.origin = f"https://127.0.0.1:{port}"
        yield service, ssl.create_default_context(cadata=authority.certificate_pem.decode())


class Phone:
    """A phone's keys for messages."""

    def __init__(self) -> None:
        self.key = ec.generate_private_key(ec.SECP256R1())
        self.auth = os.urandom(16)

    def address(self, text: str) -> PushAddress:
        point = self.key.public_key().public_bytes(Encoding.X962, PublicFormat.UncompressedPoint)
        return PushAddress(address=text, p256dh=point, auth=self.auth)

    def read(self, body: bytes) -> bytes:
        return http_ece.decrypt(body, private_key=self.key, auth_secret=self.auth)

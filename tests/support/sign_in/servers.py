"""The programs of all front ends on loopback ports, each with its configuration file and the site's certificate."""

import asyncio
import sys
from collections.abc import Sequence
from contextlib import AsyncExitStack
from importlib import import_module
from pathlib import Path
from typing import Any

import tomli_w

from cluster.node.logs import make_logger
from cluster.state.site.declarations import SERVICES
from tests.support.end_to_end.running import Process
from tests.support.oidc import flow
from tests.support.radius.asking import free_udp_ports
from tests.support.radius.in_process import written
from tests.support.rules.organization import Organization
from tests.support.saml.documents import ACS, ENTITY
from tests.support.services.site import CSR, leaf_of
from tests.support.sign_in.directory import DOMAIN, NETBIOS, SERVICE_PASSWORD
from tests.support.web import entra
from tests.support.web.entra_service import MICROSOFT
from tests.support.web.in_process import BASE

SECRET = "0123456789abcdef" * 2  # of every application
_COMPLETE = {"first_factor": "directory"}
ORIGINS = {"adfs": "https://adfs.corp.example", "windows": "TS-01"}  # at which passkeys sign
APP_URI = "com.example.notes://app/callback"
PROGRAMS = {"program": {"password_checked": True}, "program-passcode": {}}  # they need no service
UNRELEASED = {"adfs", "windows", "oidc-app", "oidc-session", *PROGRAMS}  # the last release doesn't know their options
# By service: each application's own options.
APPLICATIONS: dict[str, dict[str, dict[str, Any]]] = {
    "radius": {
        "radius-ask": {"password": "ldap"},
        "radius-hold": {"password": "ldap", "phones": "hold", "code_in_password": "end", "method_in_password": True},
        "radius-passcode": {"password": "passcode"},
    },
    "ldap": {"ldap": {"method_in_password": True}},
    "plugins": {
        "plugin": {"password_checked": True},
        "adfs": {"password_checked": True, "passkey_origins": [ORIGINS["adfs"]]},
        "windows": _COMPLETE | {"passkey_computers": ["ts-*"], "offline": True},
    },
    "saml": {"saml": _COMPLETE, "saml-passwordless": _COMPLETE | {"passwordless": True}},
    "oidc": {
        "oidc": _COMPLETE,
        "oidc-app": _COMPLETE | {"secret": "", "redirect_uris": [APP_URI]},
        "oidc-session": _COMPLETE | {"single_sign_on": True},
        "oidc-passwordless": _COMPLETE | {"passwordless": True},
        "oidc-second": {"first_factor": "application", "password_checked": True},
    },
    "entra": {"entra": {}},
    "portal": {},
    "console": {},
}


def secret_of(application: str) -> str:
    return application + SECRET


def _client(service: str, name: str) -> dict[str, Any]:
    secret, gateway = {"secret": f"file:{name}.secret"}, {"addresses": ["127.0.0.1"], "timeout_s": 30}
    return {"name": name} | {
        "radius": {**gateway, "secret": "file:secret", "nas_identifiers": [name]},
        "ldap": {**gateway, "allow_plain": True},
        "plugins": {**secret, "networks": ["127.0.0.1"], "trust_address": True},
        "saml": {"application_key": name, "signing_key": "file:key", "entity_ids": [ENTITY], "acs_urls": [ACS]},
        "oidc": {**secret, "id": name, "redirect_uris": [flow.BACK]},
    }.get(service, {})


def _options(service: str, ldap: dict[str, Any], *, pins: bool, is_released: bool) -> dict[str, Any]:
    clients = [_client(service, name) | own for name, own in APPLICATIONS[service].items()]
    clients = [each for each in clients if not (is_released and each["name"] in UNRELEASED)]
    domains = {"": DOMAIN, NETBIOS: DOMAIN}  # for applications that have no directory to find a name in
    if SERVICES[service].command != "web":
        return {"state_key": "file:secret", "clients": clients, "ldap": [ldap]}
    table = {
        "plugins": {"clients": clients, "domains": domains} | ({} if is_released else {"ldap": ldap}),
        "saml": {"clients": clients, "ldap": ldap},
        "oidc": {"clients": clients, "ldap": ldap, "domains": domains, "signing_keys": ["file:key"]},
        "entra": {
            "application": "entra",
            "application_key": "entra",
            "tenant_id": entra.TENANT,
            "client_id": entra.CLIENT,
            "signing_keys": ["file:key"],
            "stand_in": {"issuer": entra.ISSUER, "redirect_uri": entra.REDIRECT, "keys_file": "microsoft"},
        },
        "portal": {"ldap": ldap, "phones": True},
        "console": {"ldap": ldap},
    }[service]
    web = {"base": BASE, "state_keys": ["file:secret"], "proxies": ["127.0.0.1"], "posts_per_second": 10_000}
    return web | {"pins": pins, service: table}


class Servers:
    """One machine. A service starts when it is first needed: in this process, or else as the given `program`."""

    def __init__(
        self, org: Organization, folder: Path, ldap: dict[str, Any], stack: AsyncExitStack, program: Sequence[str] = ()
    ) -> None:
        self._org, self._folder, self._ldap, self._stack, self._program = org, folder, ldap, stack, program
        self._ports: dict[str, int] = {}
        self._stop, self._running = asyncio.Event(), []
        stack.push_async_callback(self._close)
        folder.mkdir()
        files = {f"{name}.secret": secret_of(name) for each in APPLICATIONS.values() for name in each}
        files |= {"secret": SECRET, "reader": SERVICE_PASSWORD}
        for name, text in (files | {"key": flow.key_file().decode(), "microsoft": MICROSOFT.key_set()}).items():
            written(folder / name, text)

    async def port(self, service: str) -> int:
        if service not in self._ports:
            port = free_udp_ports()
            await self._start(service, await self._configure(service, port))
            self._ports[service] = port
        return self._ports[service]

    async def _configure(self, service: str, port: int) -> Path:
        org, name = self._org, f"{self._folder.name}-{service}"
        issued = await org.client(await org.machine(name)).issue_certificate([service], CSR)
        options = {"listen": [f"127.0.0.1:{port}"], "profile": str(org.profile(name, leaf_of(issued)))}
        options |= _options(service, self._ldap, pins=org.requires_pins, is_released=bool(self._program))
        return written(self._folder / f"{service}.toml", tomli_w.dumps(options))

    async def _start(self, service: str, file: Path) -> None:
        declared = SERVICES[service]
        if self._program:
            process = Process(declared.command, "--config", str(file), program=self._program)
            self._stack.callback(process.close)
            await asyncio.to_thread(process.says, "listening")
            return
        configuration = import_module(f"{declared.package}.configuration").load_configuration(file)
        run, ready = import_module(f"{declared.package}.running").run, asyncio.Event()
        task = asyncio.create_task(run(configuration, make_logger(sys.stdout, "warning"), self._stop, ready.set))
        task.add_done_callback(lambda _: ready.set())
        await ready.wait()
        assert not task.done(), task.result()
        self._running.append(task)

    async def _close(self) -> None:
        self._stop.set()
        await asyncio.gather(*self._running)

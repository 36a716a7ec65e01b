"""Signs in a test user that exists only on the restored node.

The restored certificate authority issues the certificates for this, which also tests the authority. They name a node
and clients that the real cluster does not have, and never leave this process's memory.
"""

import secrets

from cryptography.hazmat.primitives.asymmetric import ec

from agent.machine.client_files import key_pem, signed_request
from cluster.state.apply import State
from cluster.state.settings.records import OathPin
from factors.otp import Algorithm, Otp, code_at
from tools.drill.isolated_node import IsolatedNode
from tools.drill.steps import RestoreDiffers
from watchword.client import Client
from watchword.credentials import Credentials
from watchword.v1 import administration_pb2 as administration

SECRET_BYTES = 20
FIRST_COUNTER = 0


async def get_operator_credentials(node: IsolatedNode, as_node: Credentials) -> Credentials:
    """Get an operator's certificate with the node's own, as root does after a real restore."""
    key = ec.generate_private_key(ec.SECP256R1())
    async with node.client(as_node) as client:
        answer = await client.add_node_operator(signed_request(key))
        return Credentials(as_node.ca, answer.certificate_chain, key_pem(key))


async def sign_in(node: IsolatedNode, operator: Credentials, state: State) -> None:
    """Sign in a new user. Raises RestoreDiffers if a correct code is rejected, or accepted twice."""
    name = f"drill-canary-{secrets.token_hex(8)}"
    otp = Otp(secrets.token_bytes(SECRET_BYTES), Algorithm.SHA1, 6)
    async with node.client(operator) as client:
        # The site's rules may deny the test user, and a site with permitted groups rejects unknown applications.
        rules = f'[[rules]]\nname = "Drill"\napplications = ["{name}"]\nreport_only = true\n'
        await client.replace_rules(rules.encode(), (await client.get_rules()).revision)
        await client.add_user(name)
        await client.add_token(name, administration.TOKEN_TYPE_HOTP, secret=otp.secret, counter=FIRST_COUNTER)
        pin = await _set_pin_if_required(client, name, state)
        frontend = await _add_frontend(client, name, operator.ca)
    first = pin + code_at(otp, FIRST_COUNTER)
    second = pin + code_at(otp, FIRST_COUNTER + 1)
    async with node.client(frontend) as client:
        if not (await client.verify(name, first, application=name)).accepted:
            raise RestoreDiffers("the restored node rejected a correct code")
        if (await client.verify(name, first, application=name)).accepted:
            raise RestoreDiffers("the restored node accepted one code twice")
        if not (await client.verify(name, second, application=name)).accepted:
            raise RestoreDiffers("the restored node rejected the next code")


async def _set_pin_if_required(client: Client, name: str, state: State) -> str:
    """Set and return the test user's PIN. Returns an empty string if the settings require no PIN."""
    if state.settings.oath_pin != OathPin.REQUIRED:
        return ""
    digit = secrets.randbelow(5)
    pin = f"{digit}{digit + 5}" * state.settings.pin_length_min  # no three digits are equal or in sequence
    pin = pin[: max(state.settings.pin_length_min, 8)]
    await client.set_pin(name, pin)
    return pin


async def _add_frontend(client: Client, name: str, ca: bytes) -> Credentials:
    """Return the credentials of a new front end, with a certificate that the restored node issues."""
    key = ec.generate_private_key(ec.SECP256R1())
    answer = await client.add_client(name, [administration.ROLE_FRONTEND], signed_request(key))
    return Credentials(ca, answer.certificate_chain, key_pem(key))

"""Which certificate a port shows after a change."""

import asyncio
import ssl

from cryptography import x509

IN_A_ROW = 20  # two servers on one port would share its connections
WAIT_S = 60


async def until_shown(host: str, port: int, context: ssl.SSLContext, chain_pem: bytes) -> None:
    """Wait until new connections get only this certificate.

    The former server stops listening a moment after the change. Until then it takes some connections, and resets those
    whose handshake it hasn't finished.
    """
    context.set_alpn_protocols(["h2"])
    wanted, in_a_row = x509.load_pem_x509_certificate(chain_pem), 0
    async with asyncio.timeout(WAIT_S):
        while in_a_row < IN_A_ROW:
            in_a_row = in_a_row + 1 if await _shown(host, port, context) == wanted else 0


async def _shown(host: str, port: int, context: ssl.SSLContext) -> x509.Certificate | None:
    try:
        _, writer = await asyncio.open_connection(host, port, ssl=context)
    except ConnectionError, ssl.SSLEOFError:
        return None
    certificate = writer.get_extra_info("ssl_object").getpeercert(binary_form=True)
    writer.transport.abort()
    return x509.load_der_x509_certificate(certificate)

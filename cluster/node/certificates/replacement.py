"""What nodes, agents and clients do with their certificate files while the authority is replaced. It is pure.

A holder keeps its keys. It asks for new certificates by handing in its old ones, and the operator confirms the
fingerprint of these. All decisions follow from the files and the cluster's status, so a holder can be interrupted at
any point.
"""

import textwrap
from collections.abc import Iterable, Sequence
from hashlib import sha256
from typing import Final, NamedTuple

from cryptography.hazmat.primitives.serialization import Encoding

from cluster.node.certificates.checks import is_under, leads_to, roots_in
from cluster.node.certificates.x509 import parse_certificate
from watchword.v1 import authority_pb2 as messages

TRUST: Final = messages.AUTHORITY_STEP_TRUST
SWITCH: Final = messages.AUTHORITY_STEP_SWITCH
RETIRE: Final = messages.AUTHORITY_STEP_RETIRE
DONE: Final = messages.AUTHORITY_STEP_DONE
_FINGERPRINT_DIGITS: Final = 24


class HeldCertificates(NamedTuple):
    """In PEM: the roots that a holder trusts, and its certificate chain, followed by those of an agent's programs."""

    roots: bytes
    chains: tuple[bytes, ...]


def plan_certificate_files(
    status: messages.GetAuthorityResponse, held: HeldCertificates, now_ms: int
) -> HeldCertificates:
    """The files that a holder should have now.

    A holder that trusts none of the replaced roots is left alone, so an outdated status never brings a root back.
    """
    if not _trusts_replaced(status, held):
        return held
    root = status.root_certificate
    is_node = status.own.holder.startswith("node/")
    chains = held.chains
    if status.step >= SWITCH or not is_node:  # clients need the new root before nodes show new certificates
        chains = tuple(_find_new_chain(status, each, now_ms) or each for each in chains)
    is_certified = is_under(chains[0], root)
    if status.step >= RETIRE and is_certified:
        return HeldCertificates(root, chains)
    if (is_node or is_certified) and not roots_in(root) <= roots_in(held.roots):
        return HeldCertificates(held.roots.rstrip() + b"\n" + root, chains)
    return HeldCertificates(held.roots, chains)


def make_holder_report(
    status: messages.GetAuthorityResponse, in_use: HeldCertificates, now_ms: int
) -> messages.ReportHolderRequest | None:
    """What a holder has to tell the cluster, if anything."""
    root = status.root_certificate
    own = status.own
    if not status.step or (status.step == DONE and own.step != SWITCH):
        return None
    if own.holder.startswith("node/") and not roots_in(root) <= roots_in(in_use.roots):
        return None
    old = [each for each in in_use.chains if not is_under(each, root)]
    if old:
        step = TRUST
    elif _trusts_replaced(status, in_use):
        step = SWITCH
    else:
        step = RETIRE
    are_all_issued = all(_find_new_chain(status, chain, now_ms) for chain in old)
    wanted = [] if are_all_issued else [leaf_of(chain) for chain in old]
    if step == own.step and (not wanted or wanted == list(own.certificates)):
        return None
    return messages.ReportHolderRequest(root_certificate=root, step=step, certificates=wanted)


def leaf_of(chain: bytes) -> bytes:
    """The first certificate of a chain, in DER."""
    return parse_certificate(chain).public_bytes(Encoding.DER)


def request_fingerprint(certificates: Sequence[bytes]) -> str:
    """What the operator compares between the holder and the request that has reached the cluster."""
    digest = sha256(b"".join(sha256(each).digest() for each in certificates)).hexdigest()
    return "-".join(textwrap.wrap(digest[:_FINGERPRINT_DIGITS], 4))


def _trusts_replaced(status: messages.GetAuthorityResponse, held: HeldCertificates) -> bool:
    return not roots_in(held.roots).isdisjoint(roots_in(b"".join(status.replaced_roots)))


def _find_new_chain(status: messages.GetAuthorityResponse, chain: bytes, now_ms: int) -> bytes | None:
    """The new certificate for the key of an old one, if the operator has issued it."""
    if is_under(chain, status.root_certificate):
        return None
    valid: Iterable[bytes] = (each for each in status.own.chains if leads_to(each, status.root_certificate, now_ms))
    return next(
        (each for each in valid if parse_certificate(each).public_key() == parse_certificate(chain).public_key()), None
    )

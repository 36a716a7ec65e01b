"""Compares the ways in which a user name can be written with a domain. Names are normalized, and in UTF-8."""

from cluster.state.core.owned_names import is_owned_key


def split_name(name: bytes) -> tuple[bytes, bytes]:
    r"""Split `corp\olga`, `corp/olga` or `olga@corp.example` into the short name and the domain, which may be empty."""
    if is_owned_key(name):
        return name, b""
    before, _, rest = name.replace(b"/", b"\\").rpartition(b"\\")
    short, _, after = rest.partition(b"@")
    return short.strip() or name, (after or before).strip(b" .\\")


def may_be_same(one: bytes, other: bytes) -> bool:
    """Whether a gateway may take both names for one account.

    Two DNS names are two domains, and so are two NetBIOS names. But any NetBIOS name may stand for any DNS name.
    """
    (short, domain) = split_name(one)
    (other_short, other_domain) = split_name(other)
    are_comparable = domain and other_domain and (b"." in domain) == (b"." in other_domain)
    return short == other_short and (domain == other_domain or not are_comparable)

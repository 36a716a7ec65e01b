"""Converts user names as they are typed at a gateway to the names in the cluster and the directory."""

from collections import defaultdict
from collections.abc import Mapping

from frontends.errors import ConfigurationError


class Domains:
    r"""The options `domains` and `domain_aliases`.

    If `CORP` and `LAB` map to the same domain, `CORP\alice` and `LAB\alice` become one name although they may be two
    users. One user's password would then meet the other's second factor. Such domains are `ambiguous`, unless one is
    declared as an alias of the other. The constructor raises ConfigurationError.
    """

    def __init__(self, configured: Mapping[str, str], aliases: Mapping[str, str]) -> None:
        self.table = domains_of(configured)
        meant = {_bare(alias): _bare(domain) for alias, domain in aliases.items()}
        for alias, domain in meant.items():
            if not alias or not domain or domain in meant or domain not in self.table:
                raise ConfigurationError(
                    f"domain_aliases: {alias or 'an empty name'} can't be an alias of {domain or 'an empty name'};"
                    " name a domain that is listed in `domains` and is not an alias itself"
                )
            if self.table.setdefault(alias, self.table[domain]).casefold() != self.table[domain].casefold():
                raise ConfigurationError(
                    f"domain_aliases: {alias} and {domain} have different values in `domains`; remove {alias} there"
                )
        self.ambiguous = _ambiguous(self.table, meant)
        self._unambiguous = {short: domain for short, domain in self.table.items() if short not in self.ambiguous}

    def full_name(self, typed: str) -> str:
        """The name in the cluster. Check `is_ambiguous` too, unless Watchword verifies this name's password itself."""
        return full_name(typed, self.table)

    def is_ambiguous(self, typed: str) -> bool:
        return self.full_name(typed) != full_name(typed, self._unambiguous)


def _ambiguous(table: Mapping[str, str], aliases: Mapping[str, str]) -> frozenset[str]:
    """The domains that map to the same value as another domain. The entry for names without a domain doesn't count."""
    sources: dict[str, set[str]] = defaultdict(set)
    for short, domain in table.items():
        if _bare(short) not in {"", domain.casefold()}:
            sources[domain.casefold()].add(_bare(short))
    merged = [names for names in sources.values() if not _is_one_domain({aliases.get(each, each) for each in names})]
    return frozenset(name for names in merged for name in names)


def _is_one_domain(names: set[str]) -> bool:
    """Whether this is one name, or a DNS name and its first label, which is the default NetBIOS name of a domain."""
    longest = max(names, key=len)
    return names <= {longest, longest.partition(".")[0]}


def _bare(domain: str) -> str:
    return domain.casefold().strip(" \\/@")


def domains_of(configured: Mapping[str, str]) -> dict[str, str]:
    r"""Normalize the option `domains` for the functions in this module. Keys may be written as `CORP\` or `@corp`."""
    given = {short.casefold(): domain for short, domain in configured.items()}
    return {bare: domain for short, domain in given.items() if (bare := _bare(short))} | given


def full_name(typed: str, domains: Mapping[str, str]) -> str:
    """Replace the typed domain with its value in `domains`: `CORP\alice` becomes `alice@corp.example`.

    `CORP/alice` and `alice@CORP` are treated the same. The empty key applies to names without a domain, and an empty
    value removes the typed domain. Any other name is left unchanged, because the same name in another domain is another
    user.
    """
    for separator in "\\/":
        before, found, name = typed.rpartition(separator)
        if found:
            known = domains.get(before.strip(f" {separator}").casefold()) if before and name else None
            return typed if known is None else _join_with_domain(name.strip(), known, domains)
    name, found, before = typed.rpartition("@")
    if not found:
        return _join_with_domain(typed, domains.get("", ""), {})
    known = domains.get(before.strip().casefold()) if before and name else None
    return typed if known is None else _join_with_domain(name.strip(), known, {})


def spellings(name: str, domains: Mapping[str, str]) -> set[str]:
    """List the names that the cluster may have for this user: the full name, and the name without a listed domain."""
    full = full_name(name, domains)
    short, _, domain = full.rpartition("@")
    return {full, short} if short and domain.casefold() in map(str.casefold, domains.values()) else {full}


def _join_with_domain(name: str, domain: str, domains: Mapping[str, str]) -> str:
    if "@" in name:  # such as CORP\alice@corp.example
        return full_name(name, domains)
    return f"{name}@{domain}" if domain else name


def spelt(name: bytes) -> str:
    """Decode a name from a directory or upstream server. If it isn't UTF-8, the result is empty and a code is required.

    Decoding only a part of the name would be unsafe, because that part may be another user's name.
    """
    try:
        return name.decode()
    except UnicodeDecodeError:
        return ""

"""Converts user names as people type them at a gateway to those of the cluster and the directory."""

from collections.abc import Mapping


def domains_of(configured: Mapping[str, str]) -> dict[str, str]:
    r"""The option `domains`, as the functions here take it. People write `CORP\` and `@corp`, too."""
    given = {short.casefold(): domain for short, domain in configured.items()}
    return {bare: domain for short, domain in given.items() if (bare := short.strip(" \\/@"))} | given


def full_name(typed: str, domains: Mapping[str, str]) -> str:
    r"""The name with the domain that `domains` has for the typed one: `CORP\alice` becomes `alice@corp.example`.

    `CORP/alice` and `alice@CORP` are the same. The empty name in `domains` is for names without a domain. An empty
    domain takes the typed one off. Any other name stays as it was typed, since the same name in another domain is
    another person.
    """
    for separator in "\\/":
        before, found, name = typed.rpartition(separator)
        if found:
            known = domains.get(before.strip(f" {separator}").casefold()) if before and name else None
            return typed if known is None else _joined(name.strip(), known, domains)
    name, found, before = typed.rpartition("@")
    if not found:
        return _joined(typed, domains.get("", ""), {})
    known = domains.get(before.strip().casefold()) if before and name else None
    return typed if known is None else _joined(name.strip(), known, {})


def spellings(name: str, domains: Mapping[str, str]) -> set[str]:
    """What the cluster may call this person: the full name, also without a domain that `domains` gives."""
    full = full_name(name, domains)
    short, _, domain = full.rpartition("@")
    return {full, short} if short and domain.casefold() in map(str.casefold, domains.values()) else {full}


def _joined(name: str, domain: str, domains: Mapping[str, str]) -> str:
    if "@" in name:  # such as CORP\alice@corp.example
        return full_name(name, domains)
    return f"{name}@{domain}" if domain else name


def spelt(name: bytes) -> str:
    """A name from a directory or upstream server; empty if it isn't UTF-8, and then the person is asked for a code.

    A part of the name would not do: it may be another person's.
    """
    try:
        return name.decode()
    except UnicodeDecodeError:
        return ""

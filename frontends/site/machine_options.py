"""The options of `agent.toml`: what belongs to one machine, and not to the site. See docs/site-reference.md."""

from typing import Annotated, Literal

from msgspec import Meta, Struct

from frontends.mailbox.options import MailboxOptions

Listen = Annotated[tuple[str, ...], Meta(max_length=16)]


class MachineOptions(Struct, frozen=True, forbid_unknown_fields=True):
    """`host`: the name by which gateways reach this machine. `node`: the configuration file of its node, if any.

    `web_listen`, `app_listen` and `console_listen` default to all IPv4 addresses, at the port of each URL.
    `haproxy`: whether it stands in front of them; by default under systemd. It answers ACME at `http_listen`.
    The site's `backups.directory` must be in one of the `backup_folders`.
    `mailbox` is for `watchword up`.
    """

    host: Annotated[str, Meta(pattern=r"^[A-Za-z0-9._:-]{0,253}\Z")] = ""
    node: str = ""
    radius_listen: Listen = ("0.0.0.0:1812", "0.0.0.0:1813")
    ldap_listen: Listen = ("0.0.0.0:636", "0.0.0.0:389")
    web_listen: Listen = ()
    app_listen: Listen = ()
    console_listen: Listen = ()
    http_listen: Listen = ("0.0.0.0:80",)
    ipv6: bool = False
    haproxy: bool | None = None
    calls_address: str = ""
    backup_folders: tuple[Annotated[str, Meta(pattern=r"^/[^\x00]*\Z")], ...] = ("/mnt", "/srv", "/var/backups")
    runtime_directory: str = ""
    log_level: Literal["debug", "info", "warning", "error"] = "info"
    mailbox: MailboxOptions | None = None

    def with_ipv6(self, listen: Listen) -> Listen:
        """Return these addresses. With `ipv6`, add `[::]` at each port that has `0.0.0.0` and no IPv6 address."""
        if not self.ipv6:
            return listen
        ipv4_ports = [address.rpartition(":")[2] for address in listen if address.startswith("0.0.0.0:")]
        ipv6_ports = {address.rpartition(":")[2] for address in listen if address.startswith("[")}
        return (*listen, *(f"[::]:{port}" for port in ipv4_ports if port not in ipv6_ports))

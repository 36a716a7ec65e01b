"""The order in which phone numbers are read where `attributes.phones` is not set. The cluster's setting decides it."""

from dataclasses import replace

import msgspec

from connectors.directory.configuration import Configuration
from connectors.directory.options import DESK_PHONE_FIRST, MOBILE_FIRST
from watchword.client import Client


async def with_phone_order(client: Client, configuration: Configuration) -> Configuration:
    """Return the configuration with `attributes.phones` set. Raises WatchwordError if the cluster doesn't answer."""
    options = configuration.options
    if options.attributes.phones is not None:
        return configuration
    settings = await client.get_settings()
    phones = MOBILE_FIRST if settings.mobile_first else DESK_PHONE_FIRST
    attributes = msgspec.structs.replace(options.attributes, phones=phones)
    return replace(configuration, options=msgspec.structs.replace(options, attributes=attributes))

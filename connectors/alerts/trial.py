"""Sends a test alert."""

import socket

from connectors.alerts.configuration import Configuration
from connectors.alerts.messages import TEST, Alert, message_of


async def send_sample(configuration: Configuration) -> dict[str, str]:
    """Try each channel and the heartbeat. Returns the problem of each by name, which is empty after a success."""
    alert = Alert(TEST, "An administrator has run `watchword alerts test`. No action is needed.")
    message = message_of([alert], configuration.options.organization, socket.gethostname())
    problems = {name: (await channel.send(message)).problem for name, channel in configuration.channels.items()}
    if configuration.heartbeat:
        problems["heartbeat"] = (await configuration.heartbeat.call()).problem
    return problems

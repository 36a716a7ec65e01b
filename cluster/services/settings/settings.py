"""The Administration calls for the replicated settings."""

from collections.abc import Mapping
from typing import Any, Final
from uuid import uuid4

from google.protobuf.descriptor import FieldDescriptor
from grpc import aio

from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.rules import group_checks
from cluster.services.tokens.passkeys import as_origin
from cluster.state.apply import State
from cluster.state.challenges.records import Expected
from cluster.state.core.commands import Command
from cluster.state.members.versions import needed_version
from cluster.state.rules.group_uses import Use
from cluster.state.settings.changes import PASSKEYS_EXIST
from cluster.state.settings.commands import SetSettings
from cluster.state.settings.declarations import (
    SETTINGS_RANGES,
    SETTINGS_SINCE,
    SETTINGS_TEXTS,
    is_retired_value,
    word_for,
)
from cluster.state.settings.records import OathPin, Settings
from cluster.state.tokens.commands import DeletePasskeys
from cluster.state.tokens.records import PASSKEYS
from watchword.v1 import administration_pb2_grpc
from watchword.v1 import settings_pb2 as messages

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]

# The settings that are enumerations, each with a mapping from the contract's numbers to the state's.
_CHOICES: Final[Mapping[str, Mapping[int, int]]] = {
    "oath_pin": {messages.OATH_PIN_OFF: OathPin.OFF, messages.OATH_PIN_REQUIRED: OathPin.REQUIRED},
    "call_expects": {int(expected): int(expected) for expected in Expected},
}


class SettingsAdministration(administration_pb2_grpc.AdministrationServicer):
    """A mixin of AdministrationService, which sets the attribute."""

    _gateway: StateGateway

    async def GetSettings(self, request: messages.GetSettingsRequest, context: Context) -> messages.GetSettingsResponse:
        state = await self._gateway.read_latest_state(context)
        return messages.GetSettingsResponse(settings=settings_message(state.settings))

    async def SetSettings(self, request: messages.SetSettingsRequest, context: Context) -> messages.SetSettingsResponse:
        command = SetSettings(settings_values(request.settings))
        _refuse_retired_values(command, self._gateway.state.settings)
        if needed_version(command) > self._gateway.state.identity.command_version:
            command = _drop_unchanged_new_settings(command, await self._gateway.read_latest_state(context))
        if groups := str(dict(command.values).get("protected_groups", "")):
            group_checks.check_groups(self._gateway.state, Use.PROTECTION, groups.split(";"))
        lost = await self._lose_passkeys(command, context) if request.lose_passkeys else 0
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.SetSettingsResponse(passkeys_lost=lost)

    async def _lose_passkeys(self, command: Command, context: Context) -> int:
        """Delete all passkeys if nothing else prevents the change. Returns how many there were."""
        state = await self._gateway.read_latest_state(context)
        there = len(state.keys(PASSKEYS))
        while self._gateway.dry_run(command).field == PASSKEYS_EXIST:
            await self._gateway.propose_or_raise(DeletePasskeys(), uuid4().hex, context)
        return there - len(state.keys(PASSKEYS))


def _refuse_retired_values(command: SetSettings, present: Settings) -> None:
    """While the version is held, a program may write back an unsafe value that it has read. Raises CallError."""
    for name, value in command.values:
        if is_retired_value(name, value) and value != getattr(present, name):
            raise invalid(name, f"is retired, because {word_for(name, value)} was unsafe")


def _drop_unchanged_new_settings(command: SetSettings, state: State) -> SetSettings:
    """Leave out the settings that are too new for the cluster, if the command only repeats their values.

    GetSettings returns them too, and a program may write back all that it has read.
    """
    values = []
    for name, value in command.values:
        is_too_new = SETTINGS_SINCE[name] > state.identity.command_version
        if not is_too_new or value != getattr(state.settings, name):
            values.append((name, value))
    return SetSettings(tuple(values)) if values else command


def settings_message(settings: Settings) -> messages.Settings:
    """All settings. Their names are those of the state, which a test checks."""
    message = messages.Settings()
    for field in messages.Settings.DESCRIPTOR.fields:
        setattr(message, field.name, _value_for_message(field, getattr(settings, field.name)))
    return message


def _value_for_message(field: FieldDescriptor, value: int | str) -> int | str:
    if field.type == FieldDescriptor.TYPE_ENUM:
        return next(shown for shown, own in _CHOICES[field.name].items() if own == value)
    return bool(value) if field.type == FieldDescriptor.TYPE_BOOL else value


def _text(name: str, value: str) -> str:
    form = SETTINGS_TEXTS[name]
    text = fields.shown_text(name, value.strip(), form.bytes_max)
    if not form.fits(text):
        raise invalid(name, f"must be {form.what}")
    return " ".join(map(as_origin, text.split())) if name in {"app_address", "passkey_origins"} else text


def settings_values(message: messages.Settings) -> tuple[tuple[str, int | str], ...]:
    """The settings that the message has, sorted by name.

    Raises:
        CallError: INVALID_ARGUMENT if there is none, or one is out of range.
    """
    given: dict[str, int | str] = {}
    for field, value in message.ListFields():
        if field.type == FieldDescriptor.TYPE_ENUM:
            choices = _CHOICES[field.name]
            if value not in choices:
                raise invalid(field.name, f"must be one of {', '.join(map(str, choices))}, as defined in watchword.v1")
            given[field.name] = int(choices[value])
        elif field.type == FieldDescriptor.TYPE_STRING:
            given[field.name] = _text(field.name, value)
        else:
            given[field.name] = fields.check_range(field.name, int(value), *SETTINGS_RANGES[field.name])
    if not given:
        raise invalid("settings", "must have at least one setting")
    return tuple(sorted(given.items()))

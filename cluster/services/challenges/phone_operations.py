"""The Phones service, with which operators allow countries, test numbers and block users."""

import asyncio
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from google.protobuf.message import DecodeError
from grpc import aio

from cluster.services import limits
from cluster.services.challenges.challenges import Beginner, ChallengesService, language
from cluster.services.clients.leases import lease_message
from cluster.services.core import fields
from cluster.services.core.state_gateway import StateGateway
from cluster.services.errors import invalid
from cluster.services.sign_in.authentication import request_context_of
from cluster.services.site.file_facts import portal_url_in
from cluster.services.site.stored_file import site_file
from cluster.state.apply import State
from cluster.state.challenges import reads as challenges
from cluster.state.challenges.commands import CountryRule, SetCountries, TryPhone, VerifyCaller
from cluster.state.challenges.records import LEASE_OF
from cluster.state.clients.reads import get_lease
from cluster.state.clients.records import CONNECTORS
from cluster.state.core.results import Reason
from cluster.state.staff.caller_checks import WORD_BYTES_MAX
from cluster.state.staff.commands import BeginCallerCheck, FinishCallerCheck
from cluster.state.users.commands import BlockUser, ReportFraud, SetGroupMethods, UnblockUser
from cluster.state.users.fields import FIELDS, GROUP_BYTES_MAX
from cluster.state.users.records import Method
from watchword.v1 import challenges_pb2, people_pb2, phones_pb2_grpc
from watchword.v1 import phones_pb2 as messages

# ruff: noqa: ARG002, N802 - methods have names and arguments as in the contract

type Context = aio.ServicerContext[Any, Any]


def routes_of(state: State, name: str) -> Iterator[messages.Route]:
    """Yield the routes that the connector with this lease has stored."""
    connector = state.read(CONNECTORS, name.encode())
    with suppress(DecodeError):
        for route in messages.Routes.FromString(b"" if connector is None else connector.memory).routes:
            route.connector = name
            yield route


class PhonesService(phones_pb2_grpc.PhonesServicer):
    def __init__(self, gateway: StateGateway, beginner: Beginner, challenges_service: ChallengesService) -> None:
        self._gateway = gateway
        self._beginner = beginner
        self._challenges = challenges_service

    async def GetPhones(self, request: messages.GetPhonesRequest, context: Context) -> messages.GetPhonesResponse:
        state = await self._gateway.read_latest_state(context)
        leases = (get_lease(state, name, 0) for name in sorted(LEASE_OF.values()))
        counts = challenges.open_counts(state)
        return messages.GetPhonesResponse(
            countries=[
                messages.Country(
                    country=code, calls=each.calls, texts=each.texts, home=each.home, closed_ms=each.closed_ms
                )
                for code, each in challenges.list_countries(state)
            ],
            reached=[
                messages.Reached(
                    hour_ms=hour_ms, country=code, begun=each.begun, accepted=each.accepted, denied=each.missed
                )
                for hour_ms, code, each in challenges.list_counts_by_country(state)
            ],
            ended=[
                messages.Ended(
                    hour_ms=hour_ms,
                    method=people_pb2.Method.ValueType(method),
                    outcome=challenges_pb2.Outcome.ValueType(outcome),
                    number=each.begun,
                    ms=each.ms,
                )
                for hour_ms, method, outcome, each in challenges.outcomes(state)
            ],
            leases=[lease_message(lease) for lease in leases if lease is not None],
            open=counts.total(),
            calls=counts[Method.PHONE_CALL],
            routes=[route for name in sorted(LEASE_OF.values()) for route in routes_of(state, name)],
            groups=[
                messages.GroupMethods(group=group, methods=map(people_pb2.Method.ValueType, methods))
                for group, methods in challenges.list_groups(state)
            ],
        )

    async def SetCountries(
        self, request: messages.SetCountriesRequest, context: Context
    ) -> messages.SetCountriesResponse:
        if not 0 < len(request.countries) <= limits.COUNTRIES_MAX:
            raise invalid("countries", f"must be 1 to {limits.COUNTRIES_MAX}")
        rules = tuple(
            CountryRule(fields.visible_ascii("countries", each.country, 3), each.calls, each.texts, each.home)
            for each in request.countries
        )
        await self._gateway.propose_or_raise(SetCountries(rules), request.request_id, context)
        return messages.SetCountriesResponse()

    async def SetGroupMethods(
        self, request: messages.SetGroupMethodsRequest, context: Context
    ) -> messages.SetGroupMethodsResponse:
        group = request.group
        if not group.group:
            raise invalid("group", "must not be empty")
        if not set(group.methods) <= set(people_pb2.Method.values()) - {people_pb2.METHOD_UNSPECIFIED}:
            raise invalid("methods", "must be values defined in watchword.v1")
        name = fields.shown_text("group", group.group, GROUP_BYTES_MAX)
        methods = tuple(sorted({Method(method) for method in group.methods} - {Method.OATH_TOKEN}))
        await self._gateway.propose_or_raise(SetGroupMethods(name, methods), request.request_id, context)
        return messages.SetGroupMethodsResponse()

    async def TestPhone(self, request: messages.TestPhoneRequest, context: Context) -> challenges_pb2.Challenge:
        if request.method not in {people_pb2.METHOD_PHONE_CALL, people_pb2.METHOD_TEXT_MESSAGE}:
            raise invalid("method", "must be METHOD_PHONE_CALL or METHOD_TEXT_MESSAGE")
        if not request.to or FIELDS["phone"].parse(request.to) is None:
            raise invalid(
                "to", "must be a number with a country code, such as +493012345678, with an extension after x"
            )
        command = TryPhone(request.to, Method(request.method), language(request.language))
        origin = request_context_of(request.request_id, context)
        result = await self._beginner.begin(command, origin, lambda: (command.to,))
        return self._challenges.response_to_begin(result, "", command.method)

    async def VerifyCaller(self, request: messages.VerifyCallerRequest, context: Context) -> challenges_pb2.Challenge:
        if request.method not in {people_pb2.METHOD_APP, people_pb2.METHOD_TEXT_MESSAGE}:
            raise invalid("method", "must be METHOD_APP or METHOD_TEXT_MESSAGE")
        command = VerifyCaller(fields.user_id(request.user_id), Method(request.method))
        origin = request_context_of(request.request_id, context)
        result = await self._beginner.begin(command, origin, lambda: self._challenges.numbers_of(command.user_id))
        answer = self._challenges.response_to_begin(result, "", command.method)
        if begun := challenges.get_challenge(self._gateway.state, command.ANSWER.value_of(result), origin.client):
            answer.number = begun.answer
        return answer

    async def BeginCallerCheck(
        self, request: messages.BeginCallerCheckRequest, context: Context
    ) -> messages.BeginCallerCheckResponse:
        await self._gateway.propose_or_raise(
            BeginCallerCheck(fields.user_id(request.user_id)), request.request_id, context
        )
        url = await asyncio.to_thread(portal_url_in, site_file(self._gateway.state))
        return messages.BeginCallerCheckResponse(portal_url=url)

    async def FinishCallerCheck(
        self, request: messages.FinishCallerCheckRequest, context: Context
    ) -> messages.FinishCallerCheckResponse:
        # Only letters enter the log, even if the caller has read out a PIN or a code.
        word = "".join(filter(str.isalpha, fields.shown_text("word", request.word, WORD_BYTES_MAX))).upper()
        command = FinishCallerCheck(fields.user_id(request.user_id), word)
        reason = (await self._gateway.propose_or_raise(command, request.request_id, context)).reason
        return messages.FinishCallerCheckResponse(verified=reason is Reason.ACCEPTED, open=reason is Reason.WRONG)

    async def ReportFraud(self, request: messages.ReportFraudRequest, context: Context) -> messages.ReportFraudResponse:
        command = ReportFraud(
            fields.user_id(request.user_id),
            fields.shown_text("client.application", request.client.application, limits.APPLICATION_BYTES_MAX),
            fields.shown_text("client.address", request.client.address, limits.ADDRESS_BYTES_MAX),
        )
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.ReportFraudResponse()

    async def BlockUser(self, request: messages.BlockUserRequest, context: Context) -> messages.BlockUserResponse:
        if request.seconds:
            fields.check_range("seconds", request.seconds, limits.BLOCK_SECONDS_MIN, limits.BLOCK_SECONDS_MAX)
        if not request.reason:
            raise invalid("reason", "must not be empty")
        reason = fields.shown_text("reason", request.reason, limits.BYPASS_REASON_BYTES_MAX)
        command = BlockUser(fields.user_id(request.user_id), request.seconds, reason)
        await self._gateway.propose_or_raise(command, request.request_id, context)
        return messages.BlockUserResponse()

    async def UnblockUser(self, request: messages.UnblockUserRequest, context: Context) -> messages.UnblockUserResponse:
        await self._gateway.propose_or_raise(UnblockUser(fields.user_id(request.user_id)), request.request_id, context)
        return messages.UnblockUserResponse()

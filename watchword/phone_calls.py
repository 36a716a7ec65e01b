"""The client's calls for administering phones: countries, test calls and blocked users."""

from collections.abc import Sequence

from watchword.calls import Calls
from watchword.challenge import Challenge, challenge_of
from watchword.challenge_calls import method_of
from watchword.v1 import phones_pb2 as phones
from watchword.verification import text


class PhoneCalls(Calls):
    """A part of `watchword.client.Client`."""

    async def get_phones(self) -> phones.GetPhonesResponse:
        """The open countries, the connectors, and the latest calls and text messages."""
        return await self._call(lambda stubs: stubs.phones.GetPhones, phones.GetPhonesRequest())

    async def set_countries(self, countries: Sequence[phones.Country], *, request_id: str | None = None) -> None:
        """Allow or disallow calls and text messages by country. Other countries are unchanged."""
        request = phones.SetCountriesRequest(request_id=self._request_id(request_id), countries=countries)
        await self._call(lambda stubs: stubs.phones.SetCountries, request)

    async def set_group_methods(
        self, group: str, methods: Sequence[str] = (), *, request_id: str | None = None
    ) -> None:
        """Allow methods, such as "PHONE_CALL", for all members of a group. An empty list revokes the allowance."""
        allowed = phones.GroupMethods(group=text("group", group), methods=map(method_of, methods))
        request = phones.SetGroupMethodsRequest(request_id=self._request_id(request_id), group=allowed)
        await self._call(lambda stubs: stubs.phones.SetGroupMethods, request)

    async def test_phone(
        self, to: str, *, method: str = "PHONE_CALL", language: str = "", request_id: str | None = None
    ) -> Challenge:
        """Place a test call or send a test message, without a sign-in. `await_` returns the outcome."""
        request = phones.TestPhoneRequest(
            request_id=self._request_id(request_id),
            to=text("to", to),
            method=method_of(method),
            language=text("language", language),
        )
        return challenge_of(await self._call(lambda stubs: stubs.phones.TestPhone, request))

    async def verify_caller(self, user_id: str, method: str, *, request_id: str | None = None) -> Challenge:
        """Check that a caller has the user's phone, by "APP" or "TEXT_MESSAGE". phones.proto has the steps."""
        request = phones.VerifyCallerRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), method=method_of(method)
        )
        return challenge_of(await self._call(lambda stubs: stubs.phones.VerifyCaller, request))

    async def begin_caller_check(
        self, user_id: str, *, request_id: str | None = None
    ) -> phones.BeginCallerCheckResponse:
        """Begin verifying a caller by the word that the portal shows after a code or a passkey."""
        request = phones.BeginCallerCheckRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id)
        )
        return await self._call(lambda stubs: stubs.phones.BeginCallerCheck, request)

    async def finish_caller_check(
        self, user_id: str, word: str, *, request_id: str | None = None
    ) -> phones.FinishCallerCheckResponse:
        """Compare the word that the caller has read out. The response has `verified` set if it is right."""
        request = phones.FinishCallerCheckRequest(
            request_id=self._request_id(request_id), user_id=text("user_id", user_id), word=text("word", word)
        )
        return await self._call(lambda stubs: stubs.phones.FinishCallerCheck, request)

    async def report_fraud(self, user_id: str, *, application: str = "", address: str = "") -> None:
        """Tell the helpdesk that the user has disowned a sign-in whose password was correct."""
        request = phones.ReportFraudRequest(request_id=self._request_id(None), user_id=text("user_id", user_id))
        request.client.application = text("application", application)
        request.client.address = text("address", address)
        await self._call(lambda stubs: stubs.phones.ReportFraud, request)

    async def block_user(self, user_id: str, reason: str, *, seconds: int = 0, request_id: str | None = None) -> None:
        """Refuse all sign-ins of a user for `seconds`; with 0, for as long as after a fraud report."""
        request = phones.BlockUserRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            seconds=seconds,
            reason=text("reason", reason),
        )
        await self._call(lambda stubs: stubs.phones.BlockUser, request)

    async def unblock_user(self, user_id: str, *, request_id: str | None = None) -> None:
        """Remove a block. Also succeeds for a user who is not blocked."""
        request = phones.UnblockUserRequest(request_id=self._request_id(request_id), user_id=text("user_id", user_id))
        await self._call(lambda stubs: stubs.phones.UnblockUser, request)

"""The client's calls for sign-ins by call, text message and app approval."""

import time
from collections.abc import Iterable

from watchword import errors
from watchword.access import AccessContext
from watchword.calls import Calls
from watchword.challenge import Challenge, challenge_of
from watchword.v1 import challenges_pb2 as challenges
from watchword.v1 import disconnects_pb2 as disconnects
from watchword.v1 import people_pb2 as people
from watchword.verification import describe_client, name_of, text

AWAIT_S = 120.0
# The shortest timeout of a call. A node answers 1.2 s before the deadline, and leaves that time to a slow link.
LOOK_S = 2.0
SESSION_BYTES = 16


class ChallengeCalls(Calls):
    """A part of `watchword.client.Client`.

    challenge = await client.begin("alice", session, method="PHONE_CALL")  # after the first factor
    if challenge.decision == "PENDING":
        challenge = await client.await_(challenge.challenge_id)
    if challenge.accepted: ...
    """

    async def begin(
        self,
        user_id: str,
        session: bytes,
        *,
        method: str = "",
        shows_number: bool = False,
        passkeys: bool = False,
        pin: str = "",
        language: str = "",
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Challenge:
        """Begin a call, a text message or an app approval. Call this only after the first factor was checked.

        - `session`: 16 random bytes for each sign-in. Repeating the call with the same bytes places no second call.
        - `method`: "PHONE_CALL", "TEXT_MESSAGE", "APP" or "OATH_TOKEN". The default is the user's preferred method.
        - `shows_number`: the application can display `Challenge.number` while the phone rings.
        - `passkeys`: the application supports passkeys. The result has the method "PASSKEY" if the user prefers one.
        """
        if len(session) != SESSION_BYTES:
            raise errors.InvalidArgument(f"a session has {SESSION_BYTES} bytes, not {len(session)}", field="session")
        request = challenges.BeginRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            session=session,
            method=method_of(method),
            shows_number=shows_number,
            passkeys=passkeys,
            pin=text("pin", pin),
            language=text("language", language),
        )
        describe_client(request.client, application, address, access)
        return challenge_of(await self._call(lambda stubs: stubs.challenges.Begin, request))

    async def exempt(
        self,
        user_id: str,
        *,
        network: bool = False,
        remembered_s: int = 0,
        bypass: bool = False,
        application: str = "",
        address: str = "",
        access: AccessContext | None = None,
        request_id: str | None = None,
    ) -> Challenge:
        """Ask whether a user may sign in without a second factor. Call this only after the first factor was checked.

        - `network`: your configuration exempts the user's network. This requires the role `exemptions`.
        - `remembered_s`: for how long an accepted call exempts the user, with the same `application` and IP `address`.
        - `bypass`: accept a bypass that requires no code, and use it up.
        """
        request = challenges.ExemptRequest(
            request_id=self._request_id(request_id),
            user_id=text("user_id", user_id),
            network=network,
            remembered_seconds=remembered_s,
            bypass=bypass,
        )
        describe_client(request.client, application, address, access)
        return challenge_of(await self._call(lambda stubs: stubs.challenges.Exempt, request))

    async def get_enrollment(self, user_id: str) -> str:
        """Whether a user needs a second factor: "UNKNOWN_USER", "NOT_ENROLLED" or "FACTOR_REQUIRED".

        This needs the role exemptions or auditor.
        """
        request = challenges.GetEnrollmentRequest(user_id=text("user_id", user_id))
        answer = await self._call(lambda stubs: stubs.challenges.GetEnrollment, request)
        return name_of(challenges.Enrollment, answer.enrollment, "ENROLLMENT_") or "FACTOR_REQUIRED"

    async def await_(self, challenge_id: str, *, timeout_s: float = AWAIT_S, attempt: int = 0) -> Challenge:
        """Wait up to `timeout_s` for a challenge to be decided. After a timeout, the decision may still be "PENDING".

        Given the `attempt` of the last result, this also returns when the next phone is called. It may be called as
        often as necessary, even by another server of the same front end. It may take up to two seconds longer than
        `timeout_s`, and usually less than one.
        """
        request = challenges.AwaitRequest(challenge_id=text("challenge_id", challenge_id), attempt=attempt)
        until_s = time.monotonic() + timeout_s
        while True:
            # Each call is short, so that the client soon fails over from a node that hangs.
            left_s = max(until_s - time.monotonic(), LOOK_S)
            challenge = challenge_of(await self._call(lambda stubs: stubs.challenges.Await, request, left_s))
            has_next_attempt = attempt and challenge.attempt > attempt
            if not challenge.is_open or has_next_attempt or time.monotonic() >= until_s:
                return challenge

    async def cancel(self, challenge_id: str, *, request_id: str | None = None) -> None:
        """Cancel a challenge: the phone stops ringing, and the code in the text message is no longer accepted."""
        request = challenges.CancelRequest(
            request_id=self._request_id(request_id), challenge_id=text("challenge_id", challenge_id)
        )
        await self._call(lambda stubs: stubs.challenges.Cancel, request)

    async def record_signed_in(self, user_id: str, application: str, name: bytes, place: bytes) -> bool:
        """Internal: Record the name under which an application lets a user in. Returns False if it must not."""
        request = disconnects.RecordSignedInRequest(
            request_id=self._request_id(None),
            user_id=text("user_id", user_id),
            application=application,
            name=name,
            place=place,
        )
        return (await self._call(lambda stubs: stubs.challenges.RecordSignedIn, request)).admitted

    async def record_without_session(self, user_id: str, application: str, subject: bytes, index: bytes) -> bytes:
        """Internal: The same for an ID token. Returns the user's `sid` there, or else `index`; empty if refused."""
        request = disconnects.RecordSignedInRequest(
            request_id=self._request_id(None),
            user_id=text("user_id", user_id),
            application=application,
            name=subject,
            place=index,
            without_session=True,
        )
        answer = await self._call(lambda stubs: stubs.challenges.RecordSignedIn, request)
        return (answer.place or index) if answer.admitted else b""

    async def take_disconnects(
        self, applications: Iterable[str], finished: Iterable[disconnects.FinishedDisconnect]
    ) -> disconnects.TakeDisconnectsResponse:
        """Internal: Report the answers to earlier disconnects, and take those that are due."""
        request = disconnects.TakeDisconnectsRequest(
            request_id=self._request_id(None), applications=applications, finished=finished
        )
        return await self._call(lambda stubs: stubs.challenges.TakeDisconnects, request)


def method_of(name: str) -> people.Method.ValueType:
    """Return the method with this name, or METHOD_UNSPECIFIED for an empty name. Raises InvalidArgument."""
    if not name:
        return people.METHOD_UNSPECIFIED
    try:
        return people.Method.Value(f"METHOD_{name}")
    except ValueError:
        known = ", ".join(each.removeprefix("METHOD_") for each in people.Method.keys()[1:])
        raise errors.InvalidArgument(f"there is no method {name}", field="method", advice=f"use {known}") from None

"""Sends text messages by the HTTP API of a provider or an on-premises gateway, as the configuration describes it."""

import re
from collections.abc import Callable
from functools import partial
from typing import Any, Final

import httpx

from connectors.outgoing import HttpClientSettings, http_client, problem_of
from connectors.sms.alphabets import is_gsm
from connectors.sms.options import HttpOptions
from connectors.sms.provider import Fate, Sending, Text, despite_throttling

ANSWER_BYTES_MAX: Final = 64 * 1024
PLACE: Final = re.compile(r"\{(to|digits|sender|sender_digits|text|password)\}")
# A provider's error code in a JSON response. Five digits are too few for a passcode or a phone number.
_ERROR_CODE: Final = re.compile(r'"(?:code|error_?code|status)"\s*:\s*"?([1-9][0-9]{0,4})"?\s*[,}]', re.IGNORECASE)
# The request did not reach the provider, so the text was not sent.
_NOT_SENT: Final = (httpx.ConnectError, httpx.ConnectTimeout, httpx.PoolTimeout, httpx.ProxyError)
_FATES: Final[dict[int, Fate]] = {
    httpx.codes.TOO_MANY_REQUESTS: Fate.THROTTLED,
    httpx.codes.BAD_REQUEST: Fate.BAD_REQUEST,
    httpx.codes.UNPROCESSABLE_ENTITY: Fate.BAD_REQUEST,
}


class Http:
    """An account at an HTTP provider. Redirects are not followed, because they would carry the code elsewhere."""

    takes_replies = False
    is_connected = None
    problem = ""

    def __init__(self, options: HttpOptions, password: str, access: HttpClientSettings) -> None:
        self._options = options
        self._password = password
        self.access = access
        self._client: httpx.AsyncClient | None = None
        self.on_receipt: Callable[[str, Sending], None] = lambda _reference, _sending: None
        self.on_reply: Callable[[str, str], None] = lambda _number, _text: None

    @property
    def origin(self) -> str:
        """The URL's scheme, host and port, without the parts that may hold a credential."""
        url = httpx.URL(self._options.url)
        return f"{url.scheme}://{url.netloc.decode()}"

    def open(self) -> None:
        if self._client is None:
            user = self._options.user
            self._client = http_client(self.access, auth=httpx.BasicAuth(user, self._password) if user else None)

    async def close(self) -> None:
        client = self._client
        self._client = None
        if client is not None:
            await client.aclose()

    async def send(self, text: Text) -> Sending:
        return await despite_throttling(partial(self._request, text), self.access.timeout_s)

    async def _request(self, text: Text) -> Sending:
        if self._client is None:
            return Sending(Fate.REFUSED, "the connector is stopping")
        options = self._options
        values = {
            "to": text.to,
            "digits": text.to.removeprefix("+"),
            "sender": text.sender,
            "sender_digits": text.sender.removeprefix("+"),
            "text": text.text,
            "password": self._password,
        }
        fields = fill_template(options.fields if is_gsm(text.text) else options.fields | options.unicode_fields, values)
        headers = {name.encode(): fill_template(value, values).encode() for name, value in options.headers.items()}
        if options.send_as == "query":
            request = self._client.stream("GET", httpx.URL(options.url).copy_merge_params(fields), headers=headers)
        elif options.send_as == "json":
            request = self._client.stream("POST", options.url, headers=headers, json=fields)
        else:
            request = self._client.stream("POST", options.url, headers=headers, data=fields)
        try:
            async with request as response:
                answer = b""
                async for part in response.aiter_bytes():
                    answer += part
                    if len(answer) > ANSWER_BYTES_MAX:
                        return Sending(Fate.UNKNOWN, "its answer is too long")
        except httpx.HTTPError as error:
            return Sending(Fate.REFUSED if isinstance(error, _NOT_SENT) else Fate.UNKNOWN, problem_of(error))
        return interpret_response(response.status_code, answer.decode("utf-8", "replace"), options)


def interpret_response(status: int, answer: str, options: HttpOptions) -> Sending:
    """Interpret a provider's response."""
    if not httpx.codes.is_success(status):
        # A server error may come from a gateway in front of the provider, after the text was passed on.
        fate = Fate.UNKNOWN if httpx.codes.is_server_error(status) else _FATES.get(status, Fate.REFUSED)
        why = f"HTTP {status}"
    elif options.failure and re.search(options.failure, answer):
        fate = Fate.REFUSED
        why = "its answer matches http.failure"
    elif not re.search(options.success, answer):
        fate = Fate.REFUSED
        why = "its answer does not match http.success"
    else:
        return Sending(Fate.ACCEPTED)
    code = next((int(each) for each in _ERROR_CODE.findall(answer) if int(each) != status), None)
    if code in options.throttled_codes:
        fate = Fate.THROTTLED
    elif code in options.invalid_number_codes:
        fate = Fate.INVALID_NUMBER
    return Sending(fate, why if code is None else f"{why}, code {code}")


def fill_template(template: Any, values: dict[str, str]) -> Any:
    """Substitute the values into a template. They are encoded with the request, so they can't alter its structure."""
    match template:
        case str():
            return PLACE.sub(lambda place: values[place[1]], template)
        case dict():
            return {name: fill_template(each, values) for name, each in template.items()}
        case list():
            return [fill_template(each, values) for each in template]
    return template

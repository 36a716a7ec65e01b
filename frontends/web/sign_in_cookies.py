"""The cookies of the sign-in page. It works without them, but then asks for a second factor each time."""

import base64
from hashlib import sha256
from typing import Final, NamedTuple

from starlette.requests import Request
from starlette.responses import Response

from frontends.sign_in.questions import NAME_BYTES_MAX, SignInQuestion
from frontends.web.forms import FormSealer
from frontends.web.visits import forget, put
from watchword.names import is_visible, normalised_name

SECRET_BYTES: Final = 32
METHOD: Final = "__Host-method"  # the method that was last used in this browser, by any user
METHOD_S: Final = 365 * 86_400
PART_CHARACTERS: Final = 3_800  # browsers keep 4,096 bytes of a cookie
PARTS: Final = 2
SESSION: Final = "__Host-session"
_SESSION_CHARACTERS_MAX: Final = 600


class SessionCookie(NamedTuple):
    """What a browser has of its session of single sign-on. It proves nothing until the cluster has confirmed it."""

    user: str
    secret: bytes


def session_in(request: Request) -> SessionCookie | None:
    try:
        data = base64.b16decode(request.cookies.get(SESSION, "")[:_SESSION_CHARACTERS_MAX])
        user = data[SECRET_BYTES:].decode()
    except ValueError:
        return None
    is_name = user and user == normalised_name(user) and is_visible(user) and len(user.encode()) <= NAME_BYTES_MAX
    return SessionCookie(user, data[:SECRET_BYTES]) if is_name else None


def keep_session(answer: Response, cookie: SessionCookie) -> None:
    """Closing the browser ends it."""
    put(answer, SESSION, base64.b16encode(cookie.secret + cookie.user.encode()).decode())


def forget_session(answer: Response) -> None:
    forget(answer, SESSION)


def remembered_secret(request: Request, question: SignInQuestion) -> bytes:
    """Return the secret by which this browser is remembered for the user and the application, or an empty value."""
    try:
        secret = base64.b16decode(request.cookies.get(_name_for(question), ""))
    except ValueError:
        return b""
    return secret if len(secret) == SECRET_BYTES else b""


def remember(answer: Response, question: SignInQuestion, secret: bytes, seconds: int) -> None:
    put(answer, _name_for(question), base64.b16encode(secret).decode(), seconds)


def _name_for(question: SignInQuestion) -> str:
    """Each user and application has its own cookie, so that several users can share a browser."""
    return f"__Host-remember-{sha256(f'{question.key} {question.user}'.encode()).hexdigest()[:12]}"


class PausedQuestions:
    """Keeps a question while its user enrolls in the portal, which may be another program with other keys."""

    def __init__(self, forms: FormSealer, purpose: str) -> None:
        self._forms = forms
        self._purpose = f"{purpose} paused"
        self._names = [f"__Host-{purpose}-paused-{number}" for number in range(PARTS)]

    def pause(self, answer: Response, question: SignInQuestion, seconds: int) -> None:
        """Set the cookies, unless the question is too large. The user then has to start again in the application."""
        sealed = self._forms.seal(self._purpose, question, seconds)
        if len(sealed) <= PARTS * PART_CHARACTERS:
            for number, name in enumerate(self._names):
                put(answer, name, sealed[number * PART_CHARACTERS :][:PART_CHARACTERS], seconds)

    def find(self, request: Request) -> SignInQuestion | None:
        return self._forms.open(
            self._purpose, "".join(request.cookies.get(each, "") for each in self._names), SignInQuestion
        )

    def forget(self, answer: Response) -> None:
        for name in self._names:
            forget(answer, name)

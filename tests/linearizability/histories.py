"""Short ways to write histories. One operation follows the other unless their times are given."""

from collections.abc import Sequence

from tests.linearizability.operations import Answer, Operation, Value


def said(answer: str | None) -> Answer | None:
    return None if answer is None else tuple(answer.split())


class Script:
    """Each operation takes one second, and begins one second after the last one ended, unless `at` is given."""

    def __init__(self) -> None:
        self.operations: list[Operation] = []
        self._now = 0.0

    def __call__(
        self,
        kind: str,
        answer: str | None,
        *,
        by: str = "front",
        id: str = "",  # noqa: A002 (the word for it)
        at: Sequence[float] = (),
        **asked: Value,
    ) -> Script:
        began, ended = at or (self._now, self._now + 1)
        self._now = max(self._now, ended + 1)
        if kind not in ("acquire", "renew", "release", "settings"):
            asked = {"user": "alice", **asked}
        request_id = id or f"r{len(self.operations)}"
        self.operations.append(
            Operation(by, request_id, kind, asked, said(answer), began, None if answer is None else ended)
        )
        return self

    def known(self, *tokens: str) -> Script:
        self("add_user", "OK")
        for token in tokens:
            self("add_token", f"OK {token}", token=token, hotp=not token.startswith("clock"))
        return self

    def sign_in(
        self,
        position: int,
        answer: str | None,
        *,
        token: str = "phone",
        by: str = "front",
        id: str = "",  # noqa: A002 (the word for it)
        at: Sequence[float] = (),
        typed: str = "code",
    ) -> Script:
        code, hotp = f"{token} at {position}", not token.startswith("clock")
        return self(
            "verify", answer, by=by, id=id, at=at, code=code, token=token, position=position, hotp=hotp, typed=typed
        )

    def guess(self, answer: str | None, *, at: Sequence[float] = ()) -> Script:
        """A wrong code, another one each time."""
        return self("verify", answer, at=at, code=f"wrong {len(self.operations)}")

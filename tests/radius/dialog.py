"""Answers a RADIUS server's prompts, one after another."""

from tests.support.radius.asking import REPLY_MESSAGE, STATE, Gateway


async def rounds(port: int, user: str, *typed: str) -> list[tuple[int, str]]:
    """The answer to each typed line: its code and its message."""
    seen, state = [], None
    with Gateway() as gateway:
        for line in typed:
            answer = await gateway.sign_in(port, user, line, state)
            state = answer.get(STATE, [None])[0]
            seen.append((answer.code, answer.get(REPLY_MESSAGE, [b""])[0].decode()))
    return seen

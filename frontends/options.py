"""Option types that the configurations of several front ends share."""

from collections.abc import Collection
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Annotated, Literal

from msgspec import Meta, Struct

from frontends.sign_in.steps import Ask, Obstacle, RepeatReason, Stage, Tell
from watchword.methods import ALL, APP, CALL, TEXT, spellings_of

Name = Annotated[str, Meta(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,63}\Z")]
Seconds = Annotated[float, Meta(gt=0, le=30)]  # request ids are remembered for 60 s
Text = Annotated[str, Meta(min_length=1, max_length=200)]
Domain = Annotated[str, Meta(pattern=r"^([A-Za-z0-9][A-Za-z0-9._-]{0,63})?\Z")]  # empty: the domain is removed
DomainAliases = Annotated[dict[str, str], Meta(max_length=100)]
Groups = Annotated[tuple[str, ...], Meta(max_length=100)]  # `frontends.web.claims` checks them
Word = Annotated[str, Meta(pattern=r"^[^\W\d_]{1,32}\Z")]  # only letters, so that a code is never mistaken for it
if TYPE_CHECKING:
    MethodName = str
else:
    MethodName = Literal[spellings_of(ALL)]
MethodNames = Annotated[tuple[MethodName, ...], Meta(min_length=1, max_length=16)]


class PinPrompts(Struct, frozen=True, forbid_unknown_fields=True):
    """The prompts for a code and a new PIN, for programs that show one line of text.

    `phone`, `text` and `app` are the words that users type instead of a code to choose that method.
    """

    code: Text = "Code from your authenticator:"
    code_or_phone: Text = "Code, or type phone:"
    code_or_text: Text = "Code, or type text:"
    code_or_either: Text = "Code, or type phone or text:"
    code_or_app: Text = "Code, or type app:"
    code_or_phone_or_app: Text = "Code, or type phone or app:"
    code_or_text_or_app: Text = "Code, or type text or app:"
    code_or_any: Text = "Code, or type phone, text or app:"
    pin: Text = "Your PIN:"
    new_pin: Text = "You need to change your PIN. New PIN:"
    new_pin_again: Text = "Confirm your new PIN:"
    next_code: Text = "Wait for the next code from your authenticator, and enter it:"
    pins_differ: Text = "The PINs don't match. New PIN:"
    pin_refused: Text = "This PIN is not allowed, or you have used it before. New PIN:"
    choose: Text = "Type {methods}:"  # instead of a prompt for a code, if the user has none that is allowed
    denied: Text = "You don't have access to this application. Contact your helpdesk."
    locked: Text = "Your account is locked until {time} after too many wrong codes."
    no_factor: Text = "You have no sign-in method that works here. Contact your helpdesk."
    phone: Word = "phone"
    text: Word = "text"
    app: Word = "app"

    @property
    def words(self) -> dict[str, str]:
        """Map the words that users type to their methods."""
        return {self.phone.casefold(): CALL, self.text.casefold(): TEXT, self.app.casefold(): APP}

    def prompt_for_code(self, methods: Collection[str]) -> str:
        """The prompt for a code, which also offers these methods."""
        return {
            (True, False, False): self.code_or_phone,
            (False, True, False): self.code_or_text,
            (True, True, False): self.code_or_either,
            (False, False, True): self.code_or_app,
            (True, False, True): self.code_or_phone_or_app,
            (False, True, True): self.code_or_text_or_app,
            (True, True, True): self.code_or_any,
        }.get((CALL in methods, TEXT in methods, APP in methods), self.code)

    def prompt_for_choice(self, methods: Collection[str]) -> str:
        """The prompt that offers only these methods."""
        return self.choose.replace("{methods}", self.words_for(methods))

    def words_for(self, methods: Collection[str]) -> str:
        return " / ".join(word for word, each in self.words.items() if each in methods)

    def message_for_obstacle(self, step: Tell) -> str:
        """Why the user can't sign in. It is only for a user whose password was correct."""
        if step.obstacle is Obstacle.LOCKED:
            until = datetime.fromtimestamp(-(-step.locked_until_ms // 60_000) * 60, UTC)
            return self.locked.replace("{time}", f"{until:%Y-%m-%d %H:%M} UTC")
        return self.denied if step.obstacle is Obstacle.DENY else self.no_factor

    def prompt_for_pin_change(self, step: Ask) -> str:
        if step.problem is not None:
            return self.pins_differ if step.problem is RepeatReason.PINS_DIFFER else self.pin_refused
        return {Stage.NEW_PIN: self.new_pin, Stage.NEW_PIN_AGAIN: self.new_pin_again}.get(step.stage, self.next_code)

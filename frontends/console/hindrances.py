"""Explains sign-in problems: what is wrong, why, and what to tell the user."""

from collections.abc import Mapping
from typing import Final, NamedTuple

from markupsafe import Markup, escape

from frontends.console.clock import Clock
from frontends.web.languages import said, translated
from watchword.v1.console_pb2 import Hindrance, HindranceKind


class Plain(NamedTuple):
    """The wording of a problem. `title` says what is wrong; `text` says why, and what to do if no button fixes it.

    Both may use `%(since)s`, `%(until)s`, `%(count)s`, `%(detail)s` and `%(device)s`.
    """

    title: str
    text: str = ""


PREFIX: Final = "HINDRANCE_KIND_"
# Keyed by the kind's name in console.proto, which documents the details.
KINDS: Final[Mapping[str, Plain]] = {
    "CLUSTER": Plain(
        said("Nobody can sign in at the moment."), said("Most servers are away. Tell an operator at once.")
    ),
    "UNKNOWN": Plain(
        said("Nobody has this name."),
        said("It may be mistyped, or the person is new and was not copied from the directory yet."),
    ),
    "DELETED": Plain(
        said("Deleted %(since)s."),
        said("The directory or an operator can add the account again. Then the person sets up new devices."),
    ),
    "DISABLED": Plain(said("Disabled.")),
    "LEFT_DIRECTORY": Plain(
        said("No longer in the directory since %(since)s."),
        said("Is the person still with you? Then look why the directory no longer lists the account."),
    ),
    "BLOCKED": Plain(said("Blocked until %(until)s."), said("Reason: “%(detail)s”.")),
    "LOCKED": Plain(said("Locked until %(until)s."), said("Wrong codes: %(count)s.")),
    "NO_PIN": Plain(
        said("No PIN."),
        said("Codes and calls count only after a PIN. An operator can set the first one: watchword pin set."),
    ),
    "NO_FACTOR": Plain(said("Nothing to sign in with."), said("There is neither a device nor a phone that works.")),
    "TOKEN_DISABLED": Plain(
        said("%(device)s is switched off."), said("Was it lost? Then send a link for another one instead.")
    ),
    "TOKEN_PENDING": Plain(
        said("%(device)s was never confirmed."), said("It was added, but its first code was not typed.")
    ),
    "ONLY_PASSKEY": Plain(
        said("Only a passkey."),
        said(
            "It works in browsers, and not where a code is typed, as in most VPNs. With the passkey the person can "
            "sign in to the portal, and add an app with codes there."
        ),
    ),
    "NO_PHONE": Plain(said("No phone number."), said("The person shall be called or texted, and we know no number.")),
    "PHONE_BARRED": Plain(
        said("The phone was reported lost."),
        said(
            "Its number gets no calls or text messages. Release it when the phone was found, or the number has a new "
            "SIM card."
        ),
    ),
    "PHONE_CHANGED": Plain(
        said("The directory has brought another phone number."),
        said("Until %(until)s we still call the former one: %(detail)s."),
    ),
    "NO_CONNECTOR": Plain(
        said("Calls or texts don’t work at the moment."), said("That concerns everybody. Codes and passkeys work.")
    ),
    "COUNTRY_CLOSED": Plain(
        said("No calls and texts to this country: %(detail)s."), said("Operators open each country.")
    ),
    "REACH_LIMITED": Plain(
        said("Too many calls and texts in this hour."), said("More are possible in the next hour. Codes work.")
    ),
    "CALLS_PAUSED": Plain(
        said("No calls and texts until %(until)s."), said("Too many were refused or ignored. Codes work.")
    ),
    "METHOD_NOT_ALLOWED": Plain(
        said("This way to sign in is not allowed."), said("The person asked for one that is not allowed here.")
    ),
    "LINK_UNUSED": Plain(
        said("The link in our mail was not used yet."),
        said("It works until %(until)s. The mail may be in the spam folder."),
    ),
    "LINK_OVER": Plain(said("There is no link that still works.")),
    "SAME_MAIL": Plain(
        said("Another account has the same mail address: %(detail)s."),
        said("Perhaps the person means that one, or the device belongs to it."),
    ),
    "MAIL_WAITS": Plain(said("Our mail is not sent yet."), said("It waits since %(since)s. %(detail)s")),
    "MAIL_FAILED": Plain(said("Our mail did not arrive."), said("Reason: “%(detail)s”.")),
    "NO_MAIL": Plain(
        said("No mail address."), said("So no link can be sent. An operator or the directory can add one.")
    ),
    "BYPASS_OVER": Plain(said("The bypass has ended."), said("It was good until %(until)s, and was not used.")),
    "LOCKED_APART": Plain(
        said("Locked out of the portal until %(until)s."),
        said("Too many wrong codes there. Applications that ask for a password first still work."),
    ),
    "PIN_DUE": Plain(
        said("The PIN must be changed."),
        said("The next sign-in asks for a new one. Some VPNs can’t do that: then the portal takes it."),
    ),
    "CODE_WRONG": Plain(
        said("The last code was wrong."),
        said("Wait for the next one, and look whether it is the right entry in the app."),
    ),
    "CODE_REPEATED": Plain(
        said("The last code was used before."), said("Each code works once. Wait until the app shows the next one.")
    ),
    "TOKEN_OUT_OF_STEP": Plain(
        said("The clock of the device seems to be wrong."),
        said("Its codes are right, but for another time. On a phone, let the clock be set automatically."),
    ),
    "CODE_RESTORED": Plain(
        said("The last code may have been used before a restore."),
        said("Codes work again three minutes after the restore."),
    ),
    "CALL_DENIED": Plain(
        said("The last call was refused."),
        said("The person hung up. Was it somebody else who signed in? Then have the password changed at once."),
    ),
    "CALL_NOT_REACHED": Plain(
        said("The last call was not answered."), said("Check the number, and that the phone is on. %(detail)s")
    ),
    "CONTESTED": Plain(
        said("Two sign-ins began at the same time."), said("Only one can ring. Let the person begin again.")
    ),
    "CLIENT_ENDED": Plain(
        said("An application can’t ask us any more: %(detail)s."),
        said("Its certificate has ended or was revoked. That concerns everybody. Tell an operator."),
    ),
    "NOT_SEEN": Plain(
        said("No sign-in of this person has reached us."),
        said("So the trouble comes before the second factor: a wrong password, or another user name there."),
    ),
    "RULE_DENIED": Plain(
        said("An access rule denies this sign-in: %(detail)s."),
        said("The user may be missing from a group. Only an operator can change the rules."),
    ),
    "RULE_METHOD": Plain(
        said("An access rule does not allow this method: %(detail)s."),
        said("The user needs another method here. A new passkey may need an operator’s approval."),
    ),
    "REPORTED": Plain(
        said("The person reported a sign-in as somebody else’s."),
        said("The password may be known to others: have it changed."),
    ),
}
PHONE_WRONG: Final = said("The directory or an operator can correct it.")
# More specific wording for problems that have a detail, keyed by the kind or by the kind and the detail.
WITH_DETAIL: Final[Mapping[str, Plain]] = {
    "UNKNOWN": Plain(said("Nobody has this name."), said("But there is %(detail)s.")),
    "NOT_SEEN": Plain(
        said("The application sends another name: %(detail)s."),
        said("Nobody has it here. Tell an operator that the application must send the name on this page."),
    ),
    "NO_FACTOR phone": Plain(
        said("Nothing to sign in with."),
        said("There is a phone, but this person may get neither calls nor texts. An operator can allow them."),
    ),
    "NO_PIN link": Plain(
        said("No PIN."),
        said(
            "Codes and calls count only after a PIN. With a link by mail the person chooses one. Phone or token must "
            "be at hand."
        ),
    ),
    "NO_PIN mail": Plain(
        said("No PIN."),
        said(
            "Codes and calls count only after a PIN. The person could choose one with a link, but has no mail address. "
            "Add the address, or set a PIN: watchword pin set."
        ),
    ),
    "DISABLED": Plain(said("Disabled in the directory."), said("Enable the account there: %(detail)s.")),
    "BLOCKED fraud reported by phone": Plain(
        said("Blocked until %(until)s."),
        said(
            "The person reported a call that somebody else had caused (%(since)s). The password may be known to "
            "others: have it changed, then unblock."
        ),
    ),
    "BLOCKED fraud reported in the app": Plain(
        said("Blocked until %(until)s."),
        said(
            "The person reported a question in the app that somebody else had caused (%(since)s). The password may be "
            "known to others: have it changed, then unblock."
        ),
    ),
    "NO_PHONE extension": Plain(
        said("This phone number gets no texts."),
        said("It has an extension. Texts need a mobile number, or the person is called instead."),
    ),
    "CODE_WRONG text": Plain(
        said("The last code was not the one in our text."),
        said("Perhaps it came from an earlier text. Let the person begin again, and use the newest one."),
    ),
    "CODE_WRONG serial": Plain(
        said("The codes don’t come from the token %(device)s."),
        said("Compare the number on the token. If it is another one, the person has somebody else’s, or a new one."),
    ),
    "CODE_WRONG pin": Plain(
        said("The last PIN or code was wrong."),
        said(
            "The PIN comes first, and right after it the code that the app shows now. Is the PIN forgotten? Then an "
            "operator sets another one: watchword pin set."
        ),
    ),
    "CODE_WRONG once": Plain(
        said("The last code was wrong."),
        said("Before it came a recovery code or a bypass. These work once, so the person needs another one."),
    ),
    "CODE_WRONG again": Plain(
        said("The last codes were wrong."),
        said(
            "Let the phone set its clock automatically, and look whether it is the right entry in the app. If the "
            "codes stay wrong, bring the device into step."
        ),
    ),
    "CALL_NOT_REACHED invalid number": Plain(said("The phone number does not exist."), PHONE_WRONG),
    "CALL_NOT_REACHED tritone": Plain(said("The phone number is not in service."), PHONE_WRONG),
    "CALL_NOT_REACHED voicemail": Plain(
        said("A voicemail took the last call."), said("The phone was off, or without a network.")
    ),
    "CALL_NOT_REACHED busy": Plain(said("The phone was busy."), said("Let the person end the other call first.")),
    "CALL_NOT_REACHED no action": Plain(
        said("The last call was answered, but # was not pressed."), said("The voice in the call says what to press.")
    ),
    "CODE_WRONG unused": Plain(
        said("The codes don’t come from the device that we know."),
        said(
            "On a new phone, the app may still have the old entry: let the person use the newest one. If there is no "
            "other, remove the device, and send a link."
        ),
    ),
    "TOKEN_OUT_OF_STEP counter": Plain(
        said("The token is out of step."),
        said("Its button was pressed too often, or it is somebody else’s. This person’s is “%(device)s”."),
    ),
    "NO_CONNECTOR voice": Plain(
        said("Calls don’t work at the moment."), said("That concerns everybody. Codes and passkeys work.")
    ),
    "NO_CONNECTOR texts": Plain(
        said("Texts don’t work at the moment."), said("That concerns everybody. Codes and passkeys work.")
    ),
    "NO_CONNECTOR push": Plain(
        said("The app is not woken at the moment."), said("It asks all the same if the person opens it.")
    ),
}
LINK_OPENED: Final = Plain(
    said("The link in our mail was opened, but no device is set up."),
    said("It works until %(until)s, in the browser in which it was opened."),
)
MAIL_GOES: Final = Plain(said("Our mail is on its way."), said("It was written %(since)s."))
NOT_SET_UP: Final = Plain(
    said("The person shall be called or texted, and that is not set up here."), said("So a device is needed instead.")
)
SEEN_BEFORE: Final = Plain(said("No sign-in of this person has reached us since %(since)s."), KINDS["NOT_SEEN"].text)
OTHER: Final = Plain(said("Something hinders this person."), said("This console is older than the servers. Update it."))

BOTH: Final = said("The last one came through %(application)s from %(address)s, %(since)s.")
APPLICATION: Final = said("The last one came through %(application)s, %(since)s.")
ADDRESS: Final = said("The last one came from %(address)s, %(since)s.")
LAST: Final = {(True, True): BOTH, (True, False): APPLICATION, (False, True): ADDRESS}
BY: Final = said("By %(by)s, %(since)s.")


def title_of(hindrance: Hindrance, clock: Clock, device: str) -> Markup:
    return _said(_plain(hindrance).title, hindrance, clock, device)


def text_of(hindrance: Hindrance, clock: Clock, device: str) -> Markup:
    """Explain the problem, including where the last attempt came from or who made the change."""
    text = _plain(hindrance).text
    sentences = [text]
    if hindrance.since_ms:
        client = hindrance.client
        sentences.insert(1, LAST.get((bool(client.application), bool(client.address)), ""))
        if hindrance.by and "%(since)s" not in text:
            sentences.append(BY)
    return Markup(" ").join(_said(each, hindrance, clock, device) for each in sentences if each)


def _plain(hindrance: Hindrance) -> Plain:
    try:
        name = HindranceKind.Name(hindrance.kind).removeprefix(PREFIX)
    except ValueError:  # a kind from a newer release
        return OTHER
    if name == "LINK_UNUSED" and hindrance.count:
        return LINK_OPENED
    if name == "MAIL_WAITS" and not hindrance.remedies and not hindrance.detail:
        return MAIL_GOES
    if name == "NOT_SEEN" and hindrance.since_ms and not hindrance.detail:
        return SEEN_BEFORE
    if name == "NO_CONNECTOR" and not hindrance.since_ms:
        return NOT_SET_UP
    first = hindrance.detail.partition(" (")[0].partition(", then")[0]  # the first outcome of a phone call
    exact = WITH_DETAIL.get(f"{name} {first}") or (WITH_DETAIL.get(name) if hindrance.detail else None)
    return exact or KINDS.get(name, OTHER)


def _said(sentence: str, hindrance: Hindrance, clock: Clock, device: str) -> Markup:
    """Translate a sentence and fill in its placeholders. All values are escaped."""
    return escape(translated(sentence)) % {
        "since": clock.moment(hindrance.since_ms),
        "until": clock.moment(hindrance.until_ms),
        "count": hindrance.count,
        "detail": hindrance.detail,
        "by": hindrance.by.partition("://")[2].partition("/")[2] or hindrance.by,  # without the cluster
        "device": device,
        "application": hindrance.client.application,
        "address": hindrance.client.address,
    }

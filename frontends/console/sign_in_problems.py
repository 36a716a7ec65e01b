"""Explains sign-in problems: what is wrong, why, and what to tell the user."""

import re
from collections.abc import Mapping
from typing import Final, NamedTuple

from markupsafe import Markup, escape

from frontends.console.clock import Clock
from frontends.console.words import REASONS
from frontends.web.languages import said, translated
from watchword.v1.authentication_pb2 import Reason
from watchword.v1.console_pb2 import (
    HINDRANCE_KIND_CODE_WRONG,
    HINDRANCE_KIND_REFUSED,
    HINDRANCE_KIND_TEXT_FAILED,
    Hindrance,
    HindranceKind,
)


class Plain(NamedTuple):
    """The wording of a problem. `title` says what is wrong; `text` says why, and what to do if no button fixes it.

    Both may use `%(since)s`, `%(until)s`, `%(count)s`, `%(detail)s`, `%(phone)s` and `%(device)s`.
    """

    title: str
    text: str = ""


PREFIX: Final = "HINDRANCE_KIND_"
PROVIDERS_ANSWER: Final = re.compile(r"no line \((.+)\)$")  # in the outcome of a refused text message
# Keyed by the kind's name in console.proto, which documents the details.
_NOT_PERMITTED: Final = Plain(
    said("The user isn’t in any of the application’s permitted groups."),
    said("If the user should have access, have them added to one of these groups."),
)
KINDS: Final[Mapping[str, Plain]] = {
    "CLUSTER": Plain(
        said("No user can sign in right now."), said("Most nodes are offline. Contact an operator immediately.")
    ),
    "UNKNOWN": Plain(
        said("No user has this name."),
        said("The name may be misspelled, or the user may not have been synchronized from the directory yet."),
    ),
    "DELETED": Plain(
        said("Deleted %(since)s."),
        said("An operator may be able to restore the user, under “Deleted users”. A new account must enroll again."),
    ),
    "DISABLED": Plain(said("Disabled.")),
    "LEFT_DIRECTORY": Plain(
        said("No longer in the directory since %(since)s."),
        said("If the user still works here, find out why the directory no longer lists the account."),
    ),
    "RESTORABLE": Plain(
        said("The user’s devices can be restored."),
        said(
            "The user was deleted (%(since)s), and the directory has added the user again. Restoring is possible "
            "until %(until)s, unless the user sets up a new device first."
        ),
    ),
    "BLOCKED": Plain(said("Blocked until %(until)s."), said("Reason: “%(detail)s”.")),
    "LOCKED": Plain(said("Locked until %(until)s."), said("Failed attempts: %(count)s.")),
    "NO_PIN": Plain(
        said("No PIN."),
        said("A PIN is required with codes and calls. An operator can set one with “watchword pin set”."),
    ),
    "NO_FACTOR": Plain(said("No sign-in method."), said("The user has no working device or phone number.")),
    "TOKEN_DISABLED": Plain(
        said("%(device)s is disabled."), said("If it was lost, send a setup link for a new device instead.")
    ),
    "TOKEN_PENDING": Plain(
        said("%(device)s was never confirmed."), said("It was added, but its first code was never entered.")
    ),
    "ONLY_PASSKEY": Plain(
        said("Only a passkey."),
        said(
            "Passkeys work in browsers, but not in most VPNs. The user can sign in to the portal with the passkey and"
            " add an authenticator app."
        ),
    ),
    "NO_PHONE": Plain(said("No phone number."), said("The user’s method is a call or text message, which needs one.")),
    "PHONE_BARRED": Plain(
        said("The phone was reported lost."),
        said(
            "Its number gets no calls or text messages. Release the number once the phone is found or has a new SIM "
            "card."
        ),
    ),
    "PHONE_CHANGED": Plain(
        said("The phone number was changed in the directory."),
        said("The previous number is used until %(until)s: %(detail)s."),
    ),
    "NO_CONNECTOR": Plain(
        said("Calls or text messages are currently unavailable."),
        said("This affects all users. Codes and passkeys still work."),
    ),
    "COUNTRY_CLOSED": Plain(
        said("Calls and text messages to this country are not allowed: %(detail)s."),
        said("An operator must allow each country."),
    ),
    "REACH_LIMITED": Plain(
        said("The hourly limit for calls and text messages was reached."),
        said("The limit resets in the next hour. Codes still work."),
    ),
    "CALLS_PAUSED": Plain(
        said("Calls, text messages and approval requests are paused until %(until)s."),
        said("Too many were denied or ignored. Codes still work."),
    ),
    "METHOD_NOT_ALLOWED": Plain(
        said("This sign-in method is not allowed."), said("The user chose a method that is not allowed for them.")
    ),
    "LINK_UNUSED": Plain(
        said("The setup link has not been used yet."),
        said("It is valid until %(until)s. The email may be in the spam folder."),
    ),
    "LINK_OVER": Plain(said("There is no valid setup link.")),
    "SAME_MAIL": Plain(
        said("Another account has the same email address: %(detail)s."),
        said("The user may be using that account, or the device may belong to it."),
    ),
    "MAIL_WAITS": Plain(
        said("An email has not been sent yet."), said("It has been queued since %(since)s. %(detail)s")
    ),
    "MAIL_FAILED": Plain(said("An email could not be delivered."), said("Reason: “%(detail)s”.")),
    "NO_MAIL": Plain(
        said("No email address."), said("A setup link can’t be sent until an operator or the directory adds one.")
    ),
    "ADDRESS_UNREVIEWED": Plain(
        said("No link or PIN is sent to this user’s email address."),
        said("An intruder may have changed it. An operator must correct or confirm it first."),
    ),
    "EXPOSED": Plain(
        said("An intruder may have one of this user’s methods."),
        said("Until an operator replaces or confirms it, it can’t add a device or verify a caller."),
    ),
    "BYPASS_OVER": Plain(said("The bypass code has expired."), said("It was valid until %(until)s, and was not used.")),
    "LONG_LOCK": Plain(
        said("Codes and PINs are locked until %(until)s."),
        said(
            "Failed attempts in a row: %(count)s. If they weren’t the user’s own, someone else knows the password. "
            "Have it changed before you unlock the user."
        ),
    ),
    "LOCKED_APART": Plain(
        said("Locked out of the portal until %(until)s."),
        said("There were too many failed attempts. Applications that check a password first still work."),
    ),
    "BUDGET_USED_UP": Plain(
        said("The failure budget of “%(detail)s” is used up until %(until)s."),
        said(
            "Failed sign-ins of all users there in this hour: %(count)s. Without a password, codes work there only "
            "from IP addresses that the user has used recently. If this is no attack, an operator can raise the "
            "setting failure_budget_hour."
        ),
    ),
    "PIN_DUE": Plain(
        said("The PIN must be changed."),
        said(
            "The next sign-in asks for a new one. If the VPN doesn’t support that, the user can change it in the "
            "portal."
        ),
    ),
    "CODE_WRONG": Plain(
        said("The last code was incorrect."),
        said("Ask the user to wait for the next one, and to check that they use the right account in the app."),
    ),
    "CODE_REPEATED": Plain(
        said("The last code had already been used."),
        said("Each code works only once. Ask the user to wait for the next one."),
    ),
    "TOKEN_OUT_OF_STEP": Plain(
        said("The device’s clock seems to be wrong."),
        said("Its codes are valid for a different time. On a phone, turn on automatic date and time."),
    ),
    "CODE_RESTORED": Plain(
        said("The last code may have been used before a restore."),
        said("Codes work again three minutes after the restore."),
    ),
    "CALL_DENIED": Plain(
        said("The last call or approval request was denied."),
        said("If someone else tried to sign in, have the password changed immediately."),
    ),
    "CALL_NOT_REACHED": Plain(
        said("The last call was not answered."), said("Check the number, and that the phone is turned on. %(detail)s")
    ),
    "TEXT_UNUSED": Plain(
        said("A texted code has not been entered."),
        said("Check that this is the user’s mobile number, and that the phone has a signal."),
    ),
    "TEXT_FAILED": Plain(
        said("The provider did not accept the last text message."),
        said("If this happens again, ask an operator to check the provider’s account. Result: “%(detail)s”."),
    ),
    "CONTESTED": Plain(
        said("Two sign-ins started at the same time."),
        said("Only one call is possible at a time. Ask the user to try again."),
    ),
    "CLIENT_ENDED": Plain(
        said("An application can no longer connect: %(detail)s."),
        said("Its certificate has expired or was revoked. This affects all users. Contact an operator."),
    ),
    "NOT_SEEN": Plain(
        said("No sign-in attempts were received."),
        said("The problem occurs before the second factor. Check the password and the user name in the application."),
    ),
    "RULE_DENIED": Plain(
        said("An access rule denies this sign-in: %(detail)s."),
        said("The user may be missing from a group. Only an operator can change the rules."),
    ),
    "RULE_METHOD": Plain(
        said("The application does not accept this method."),
        said("The user needs another method here. A new passkey may need an operator’s approval."),
    ),
    "NOT_PERMITTED": _NOT_PERMITTED,
    "UNKNOWN_APPLICATION": Plain(
        said("The sign-in came from an application that Watchword doesn’t know."),
        said("An operator must correct the name that the application sends, or list it in a rule."),
    ),
    "REPORTED": Plain(
        said("The user reported a sign-in as fraud."),
        said("The password may be compromised, so have it changed."),
    ),
    "NO_PASSWORD_TRIES": Plain(
        said("No password tries left until %(until)s."),
        said(
            "The sign-in pages refuse even the correct password, so that the directory doesn’t lock the account. "
            "Unlocking restores the tries."
        ),
    ),
    "REFUSED": Plain(
        said("A sign-in was refused: %(detail)s."), said("An operator can find details in the service’s log.")
    ),
}
PHONE_WRONG: Final = said("The directory or an operator can correct it.")
# More specific wording for problems that have a detail, keyed by the kind or by the kind and the detail.
WITH_DETAIL: Final[Mapping[str, Plain]] = {
    "LONG_LOCK": Plain(
        said("Without a password, codes and PINs are locked until %(until)s."),
        said(
            "Failed attempts in a row: %(count)s. Someone may be guessing, for example in the portal. This lock "
            "doesn’t affect passkeys, or applications that check a password first."
        ),
    ),
    "UNKNOWN": Plain(said("No user has this name."), said("A similar account exists: %(detail)s.")),
    "NOT_SEEN": Plain(
        said("The application sends a different user name: %(detail)s."),
        said("No user has that name. Ask an operator to make the application send the user name on this page."),
    ),
    "NO_FACTOR phone": Plain(
        said("No sign-in method."),
        said(
            "The user has a phone number, but is not allowed to use calls or text messages. An operator can allow them."
        ),
    ),
    "NO_PIN link": Plain(
        said("No PIN."),
        said(
            "A PIN is required with codes and calls. The user can choose one with an emailed link, and needs their "
            "phone or token for that."
        ),
    ),
    "NO_PIN mail": Plain(
        said("No PIN."),
        said(
            "A PIN is required with codes and calls. Add an email address so that the user can get a link to choose "
            "one, or set one with “watchword pin set”."
        ),
    ),
    "DISABLED": Plain(
        said("Disabled in the directory."),
        said("Enable the account there (%(detail)s). Enabling the user here overrides the directory."),
    ),
    "BLOCKED fraud reported by phone": Plain(
        said("Blocked until %(until)s."),
        said(
            "The user reported fraud during a call (%(since)s). The password may be compromised. Have it changed, "
            "then unblock the user."
        ),
    ),
    "BLOCKED fraud reported in the app": Plain(
        said("Blocked until %(until)s."),
        said(
            "The user reported fraud in the app (%(since)s). The password may be compromised. Have it changed, then "
            "unblock the user."
        ),
    ),
    "NO_PHONE extension": Plain(
        said("This phone number can’t receive text messages."),
        said("It has an extension. Add a mobile number, or use phone calls instead."),
    ),
    "CODE_WRONG text": Plain(
        said("The last code didn’t match the text message."),
        said("It may be from an earlier text message. Ask the user to try again with the newest one."),
    ),
    "CODE_WRONG serial": Plain(
        said("The codes don’t match the token %(device)s."),
        said(
            "Its clock may have drifted, so resync it. If that fails, check its serial number: the user may have "
            "another token, or its time step was imported wrongly."
        ),
    ),
    "CODE_WRONG pin": Plain(
        said("The last PIN or code was incorrect."),
        said(
            "The user must enter the PIN, followed directly by the current code. An operator can reset a forgotten "
            "PIN with “watchword pin set”."
        ),
    ),
    "CODE_WRONG once": Plain(
        said("The last code was incorrect."),
        said(
            "The previous sign-in used a recovery code or a bypass code. These work only once, so the user needs a "
            "new one."
        ),
    ),
    "CODE_WRONG again": Plain(
        said("The last codes were incorrect."),
        said(
            "Ask the user to turn on automatic date and time, and to check that they use the right account in the "
            "app. If the codes are still incorrect, resync the device."
        ),
    ),
    "CALL_NOT_REACHED invalid number": Plain(said("The phone number does not exist."), PHONE_WRONG),
    "CALL_NOT_REACHED tritone": Plain(said("The phone number is not in service."), PHONE_WRONG),
    "CALL_NOT_REACHED voicemail": Plain(
        said("The last call went to voicemail."), said("The phone was turned off or had no signal.")
    ),
    "CALL_NOT_REACHED busy": Plain(said("The phone was busy."), said("Ask the user to end the other call first.")),
    "CALL_NOT_REACHED no action": Plain(
        said("The last call was answered, but # was not pressed."), said("The call says which key to press.")
    ),
    "TEXT_FAILED invalid number": Plain(
        said("The provider refused the last text message, because the number is invalid."), PHONE_WRONG
    ),
    "TEXT_FAILED undeliverable": Plain(
        said("The last text message could not be delivered."),
        said("Check that this is the user’s mobile number, and that the phone has a signal."),
    ),
    "CODE_WRONG unused": Plain(
        said("The codes don’t come from the registered device."),
        said(
            "On a new phone, the app may still show the old account. Ask the user to try the newest one. If there is "
            "no other, remove the device and send a setup link."
        ),
    ),
    "CODE_RESTORED counter": Plain(
        KINDS["CODE_RESTORED"].title,
        said("Ask the user to press the token’s button until a code works. These attempts cause no lockout."),
    ),
    "TOKEN_OUT_OF_STEP counter": Plain(
        said("The token is out of sync."),
        said("Its button was pressed too often, or it belongs to someone else. This user’s token is “%(device)s”."),
    ),
    "TOKEN_OUT_OF_STEP ahead": Plain(
        said("The device’s clock was ahead."),
        said(
            "If the clock has been corrected, its codes work again after %(until)s. A resync doesn’t help. Until then, "
            "the user needs another method or a bypass code."
        ),
    ),
    "NO_CONNECTOR voice": Plain(
        said("Phone calls are currently unavailable."), said("This affects all users. Codes and passkeys still work.")
    ),
    "NO_CONNECTOR texts": Plain(
        said("Text messages are currently unavailable."), said("This affects all users. Codes and passkeys still work.")
    ),
    "NO_CONNECTOR push": Plain(
        said("Push notifications are currently unavailable."),
        said("Approval requests still appear when the user opens the app."),
    ),
    "RULE_METHOD": Plain(
        said("An access rule does not allow this method: %(detail)s."),
        said("The user needs another method here. A new passkey may need an operator’s approval."),
    ),
    "NOT_PERMITTED membership unknown": Plain(
        said("It is unknown whether the user is in one of the application’s permitted groups."),
        said("Ask an operator to check the directory synchronization."),
    ),
    "REFUSED NOT_PERMITTED": _NOT_PERMITTED,
    "NO_PASSWORD_TRIES unfamiliar": Plain(
        said("No password tries left until %(until)s, except from familiar IP addresses."),
        said("Elsewhere, the user can verify the second factor first. Unlocking restores the tries."),
    ),
    "NO_PASSWORD_TRIES logon": Plain(
        said("No password tries left at Windows logon until %(until)s."), said("Unlocking restores the tries.")
    ),
    "NO_PASSWORD_TRIES renamed": Plain(
        said("The new user name needs approval."),
        said("The portal and the console refuse the password until an operator runs “watchword user approve”."),
    ),
    "REFUSED WRONG_PASSWORD": Plain(
        said("Incorrect passwords: %(count)s."),
        said("If the user has forgotten the password, reset it in the directory."),
    ),
    "REFUSED PASSWORD_EXPIRED": Plain(
        said("The password has expired or must be changed."), said("The user can change it on a work computer.")
    ),
    "REFUSED ACCOUNT_DISABLED": Plain(
        said("The directory account is disabled or has expired."),
        said("If the user still works here, enable it in the directory."),
    ),
    "REFUSED ACCOUNT_LOCKED": Plain(
        said("The directory has locked the account."),
        said("Unlock it in the directory, or wait until the lockout ends there."),
    ),
    "REFUSED ACCOUNT_RESTRICTED": Plain(
        said("The directory restricts the account."),
        said("Check its logon hours, allowed computers and groups in the directory."),
    ),
    "REFUSED ACCOUNT_NOT_MATCHED": Plain(
        said("No directory account matches this user."),
        said("Ask the user to enter the name with its domain. An operator can check that the account is synchronized."),
    ),
    "REFUSED ACCOUNT_NOT_MATCHED (ambiguous_name)": Plain(
        said("Several directory accounts match this name."),
        said("Ask the user to sign in with another of their names, or have the duplicate corrected in the directory."),
    ),
    "REFUSED ACCOUNT_NOT_MATCHED (ambiguous_domain)": Plain(
        said("The name’s domain is ambiguous."),
        said("Several domains are mapped to the same one. Contact an operator."),
    ),
    "REFUSED UPSTREAM_UNAVAILABLE (no_previous_server)": Plain(
        said("The previous RADIUS server did not answer."),
        said("It may have been waiting for the user’s approval. Ask the user to try again, with the phone at hand."),
    ),
    "REFUSED DIRECTORY_UNAVAILABLE": Plain(
        said("The directory did not answer."), said("Ask the user to try again. If that fails, contact an operator.")
    ),
    "REFUSED UPSTREAM_UNAVAILABLE": Plain(
        said("The RADIUS server that checks the password did not answer."),
        said("Ask the user to try again. If that fails, contact an operator."),
    ),
    "REFUSED PASSWORD_NEEDED": Plain(
        said("The passkey or PIN does not replace the password here."),
        said("Ask the user to sign in with the password. If the user has none, contact an operator."),
    ),
    "REFUSED METHOD_NOT_POSSIBLE": Plain(
        said("The application can’t ask for the user’s second factor."),
        said("The user may have to enter a code together with the password, or needs another method."),
    ),
    "REFUSED NO_TOKEN": Plain(
        said("None of the user’s methods works in this application."), said("The user needs another method.")
    ),
    "REFUSED NO_LONGER_VALID": Plain(
        said("The sign-in took too long, or the account changed meanwhile."),
        said("Ask the user to start again from the application."),
    ),
    "REFUSED USER_UNMATCHED": Plain(
        said("This user is neither synchronized nor marked as local."),
        said("If the user has no directory account, an operator can mark the user as local."),
    ),
    "REFUSED REQUEST_NOT_MET": Plain(
        said("The sign-in did not meet the application’s requirements."),
        said("It asked for another user or method, or needs an email address that only this user has."),
    ),
    "REFUSED LIMITED": Plain(
        said("A sign-in was refused, because a rate limit was reached."),
        said("The user can try again later, or use another method."),
    ),
    "REFUSED GROUPS_UNKNOWN": Plain(
        said("The application needs groups that have not been synchronized."),
        said("Ask an operator to check the directory synchronization."),
    ),
}
LINK_OPENED: Final = Plain(
    said("The setup link was opened, but no method was added."),
    said("It is valid until %(until)s, in the browser where it was opened."),
)
AWAITS_DIRECTORY: Final = Plain(
    said("Waiting for the directory."),
    said(
        "The user was restored (%(since)s), and can sign in once a synchronization has found the account. If this "
        "takes more than a few minutes, find out why the directory doesn’t list it."
    ),
)
PHONE_REMOVED: Final = Plain(said("The phone number was removed in the directory."), KINDS["PHONE_CHANGED"].text)
PHONE_WAITS: Final = Plain(
    KINDS["PHONE_CHANGED"].title, said("The new number gets no calls or text messages until %(until)s.")
)
MAIL_GOES: Final = Plain(said("An email is being sent."), said("Created: %(since)s."))
NOT_SET_UP: Final = Plain(
    said("The user’s method is a call or text message, but these are not set up."),
    said("The user needs another method."),
)
SEEN_BEFORE: Final = Plain(said("No sign-in attempts since %(since)s."), KINDS["NOT_SEEN"].text)
OTHER: Final = Plain(
    said("An unknown sign-in problem was found."), said("This console is older than the nodes. Update it.")
)

BOTH: Final = said("Last attempt: %(application)s, from %(address)s, %(since)s.")
APPLICATION: Final = said("Last attempt: %(application)s, %(since)s.")
ADDRESS: Final = said("Last attempt: from %(address)s, %(since)s.")
LAST: Final = {(True, True): BOTH, (True, False): APPLICATION, (False, True): ADDRESS}
TEXTED: Final = said("Text message to %(phone)s, %(since)s.")
TEXTED_BEFORE: Final = said("A code was texted to %(phone)s.")
BY: Final = said("By %(by)s, %(since)s.")


def title_of(problem: Hindrance, clock: Clock, device: str) -> Markup:
    return _format_sentence(_plain(problem).title, problem, clock, device)


def text_of(problem: Hindrance, clock: Clock, device: str) -> Markup:
    """Explain the problem, including where the last attempt came from or who made the change."""
    text = _plain(problem).text
    sentences = [text]
    if problem.since_ms:
        client = problem.client
        sentences.insert(1, LAST.get((bool(client.application), bool(client.address)), ""))
        if problem.by and "%(since)s" not in text:
            sentences.append(BY)
    if problem.phone:
        sentences.insert(0, TEXTED_BEFORE if problem.kind == HINDRANCE_KIND_CODE_WRONG else TEXTED)
    return Markup(" ").join(_format_sentence(each, problem, clock, device) for each in sentences if each)


def _plain(problem: Hindrance) -> Plain:
    try:
        name = HindranceKind.Name(problem.kind).removeprefix(PREFIX)
    except ValueError:  # a kind from a newer release
        return OTHER
    if name == "LINK_UNUSED" and problem.count:
        return LINK_OPENED
    if name == "LEFT_DIRECTORY" and problem.count:
        return AWAITS_DIRECTORY
    if name == "PHONE_CHANGED":
        return _wording_for_changed_phone(problem)
    if name == "MAIL_WAITS" and not problem.remedies and not problem.detail:
        return MAIL_GOES
    if name == "NOT_SEEN" and problem.since_ms and not problem.detail:
        return SEEN_BEFORE
    if name == "NO_CONNECTOR" and not problem.since_ms:
        return NOT_SET_UP
    first = problem.detail.partition(" (")[0].partition(", then")[0]  # the first outcome of a phone call
    exact = WITH_DETAIL.get(f"{name} {first}") or (WITH_DETAIL.get(name) if problem.detail else None)
    return WITH_DETAIL.get(f"{name} {problem.detail}") or exact or KINDS.get(name, OTHER)


def _wording_for_changed_phone(problem: Hindrance) -> Plain:
    is_removed = bool(problem.count)
    if problem.detail:  # a former number is still in use
        return PHONE_REMOVED if is_removed else KINDS["PHONE_CHANGED"]
    return Plain(PHONE_REMOVED.title) if is_removed else PHONE_WAITS


def _detail(problem: Hindrance) -> str:
    """The reason of a refusal has the same words as in the list of sign-ins."""
    if problem.kind == HINDRANCE_KIND_TEXT_FAILED and (answer := PROVIDERS_ANSWER.search(problem.detail)):
        return answer[1]
    reason = dict(Reason.items()).get(f"REASON_{problem.detail}", 0) if problem.kind == HINDRANCE_KIND_REFUSED else 0
    return translated(REASONS[reason]) if reason in REASONS else problem.detail


def _format_sentence(sentence: str, problem: Hindrance, clock: Clock, device: str) -> Markup:
    """Translate a sentence and fill in its placeholders. All values are escaped."""
    by = problem.by.partition("://")[2].partition("/")[2] or problem.by  # without the cluster
    return escape(translated(sentence)) % {
        "since": clock.moment(problem.since_ms),
        "until": clock.moment(problem.until_ms),
        "count": problem.count,
        "detail": _detail(problem),
        "by": by.removeprefix("person/"),
        "device": device,
        "phone": problem.phone,
        "application": problem.client.application,
        "address": problem.client.address,
    }

"""What users do for themselves, by the calls of the portal, the app's server and the sign-in pages."""

import secrets
from collections.abc import Iterator
from contextlib import contextmanager

from tests.admission.deck import draw
from tests.admission.draws.accounts import (
    add_employee,
    forget_sessions,
    new_number,
    new_pin,
    pick_with_token,
    record_pin,
)
from tests.admission.draws.directory import CONFIGURATION, add_entry, synchronize
from tests.admission.draws.tokens import DEVICES_MAX, find_devices, give_counter_token, pick_user_with_room
from tests.admission.factors import (
    AuthenticatorApp,
    CounterToken,
    Device,
    Passkey,
    PhoneNumber,
    Pin,
    RecoveryCodes,
    StoreApp,
    WatchwordApp,
    access_to,
    lease,
    pins_required,
)
from tests.admission.history import History, NothingToDraw
from tests.admission.profiles import SERVICES
from tests.admission.sessions import BoundAccount, PortalSession, RememberedBrowser, SetupLink, WebSession
from tests.admission.users import INTRANET, User
from watchword.v1 import people_pb2, self_service_pb2
from watchword.v1.authentication_pb2 import DECISION_ACCEPT


def take_emailed_link(history: History, user: User) -> str:
    mailer, secret = history.site.caller(SERVICES), ""
    with lease(history, "mail") as held:
        while mails := mailer.take_mail(held, 50).mails:
            for mail in mails:
                mailer.finish_mail(held, mail.mail_id, people_pb2.FinishMailRequest.OUTCOME_SENT)
                secret = mail.link_secret if mail.user_id == user.name and mail.link_secret else secret
    return secret


def add_passkey(history: History, user: User, session: bytes) -> None:
    portal, passkey = history.site.caller(SERVICES), Passkey(history.new_name("passkey "), user)
    options = portal.add_device(session, self_service_pb2.DEVICE_TYPE_PASSKEY).passkey_options
    passkey.token_id = portal.confirm_device(session, passkey=passkey.browser.create(options)).token_id
    history.issue(user.name, passkey)


@draw(3)
def enroll_by_link(history: History) -> None:
    """Each link replaces the one before it, and the last one ends once the user has a method."""
    user = add_employee(history, "portal", "--mail", f"{history.new_name('user')}@example.org", "--allow", "call")
    portal, links = history.site.caller(SERVICES), []

    def issue_link(secret: str) -> None:
        links.append(history.issue("desk", SetupLink(history.new_name("link "), user, secret), replaces=links))
        history.check_changed()

    history.site.caller().email_setup_link(user.name, access=access_to(INTRANET))
    issue_link(take_emailed_link(history, user))
    for command in ("enroll", "enrol"):
        history.site.run("user", command, user.name, by="desk")
        issue_link(take_emailed_link(history, user))
    issue_link(history.site.caller("desk").show_link(user.name).secret)
    session = portal.open_session(link=links[-1].link).session
    add_passkey(history, user, session)
    portal.close_session(session)
    history.model.record(user.name, "enrolls", shuts=[links[-1].is_valid])


@draw()
def link_passkey(history: History) -> None:
    """A synchronized user enrolls a passkey, which an operator then lets replace the password."""
    user, portal = history.new_user("directory"), history.site.caller(SERVICES)
    history.directory.entries[user] = add_entry(history, user)
    synchronize(history, f"adds {user.name}")
    link = SetupLink("link", user, history.site.caller("desk").show_link(user.name).secret).link
    add_passkey(history, user, portal.open_session(link=link).session)
    history.command("token", "link", history.find(Passkey, user)[0].token_id)


def find_passkeys(history: History) -> list[Passkey]:
    """Those of users who need no directory password at the portal."""
    users = history.find_users("portal")
    passkeys = [passkey for passkey in history.find(Passkey) if passkey.holder in users]
    return [passkey for passkey in passkeys if history.holds(passkey.gates, passkey.holder.is_active)]


@contextmanager
def visit_portal(history: History, is_chosen=lambda _: True) -> Iterator[tuple[User, bytes]]:
    """A user signs in with a passkey, and signs out afterward."""
    passkey = history.pick(each for each in find_passkeys(history) if is_chosen(each.holder))
    user, portal = passkey.holder, history.site.caller(SERVICES)
    opened = portal.open_session(passkey=passkey.sign(portal))
    if opened.decision != DECISION_ACCEPT:
        history.report(passkey, "must get in, but is refused", "portal")
        raise NothingToDraw
    session = history.issue(user.name, PortalSession(history.new_name("session "), user, opened.session))
    history.check_changed()
    yield user, opened.session
    portal.close_session(opened.session)
    history.model.record(user.name, "signs out", shuts=[session.is_valid])
    forget_sessions(history, user)


def visit_to_add_device(history: History):
    return visit_portal(history, lambda user: len(history.find(Device, user)) < DEVICES_MAX)


@draw()
def add_own_passkey(history: History) -> None:
    with visit_to_add_device(history) as (user, session):
        add_passkey(history, user, session)


@draw()
def add_own_app(history: History) -> None:
    portal = history.site.caller(SERVICES)
    with visit_to_add_device(history) as (user, session):
        added = portal.add_device(session, self_service_pb2.DEVICE_TYPE_APP)
        app = AuthenticatorApp(history.new_name("app "), user, added.token_id, added.uri)
        portal.confirm_device(session, token_id=app.token_id, code=app.first_code())
        history.issue(user.name, app)


@draw(2)
def remove_own_device(history: History) -> None:
    """The passkeys stay, since the session rests on one."""

    def find_removable(user: User) -> list[Device]:
        devices = [each for each in find_devices(history) if each.holder is user and not isinstance(each, Passkey)]
        return [each for each in devices if each.is_on_phone and history.holds(each.gates)]

    with visit_portal(history, find_removable) as (user, session):
        device = history.pick(find_removable(user))
        history.site.caller(SERVICES).remove_device(session, device.token_id)
        history.model.record(user.name, f"removes {device.name}", shuts=[device.is_valid, device.is_kept])


@draw()
def issue_own_recovery_codes(history: History) -> None:
    with visit_portal(history) as (user, session):
        codes = history.site.caller(SERVICES).issue_own_recovery_codes(session)
        issued = RecoveryCodes(history.new_name("recovery codes "), user, codes)
        history.issue(user.name, issued, replaces=history.find(RecoveryCodes, user))


@draw()
def choose_own_pin(history: History) -> None:
    with visit_portal(history, lambda user: not history.find(Pin, user)) as (user, session):
        with pins_required(history):
            history.site.caller(SERVICES).set_own_pin(session, "", digits := new_pin(history))
        give_counter_token(history, user)  # to try the PIN with
        record_pin(history, user.name, user, digits)


@draw()
def add_own_number(history: History) -> None:
    portal = history.site.caller(SERVICES)
    with visit_portal(history) as (user, session):
        number = PhoneNumber(new_number(history), user)
        with lease(history, "voice") as number.held:
            challenge = portal.begin_phone(session, number.number)
            number.answer(history, challenge)
            assert portal.confirm_phone(session, challenge.challenge_id), "the number is not confirmed"
        history.issue(user.name, number, replaces=history.find(PhoneNumber, user))


@draw()
def remove_own_number(history: History) -> None:
    def find_numbers(user: User) -> list[str]:
        return [number.is_valid for number in history.find(PhoneNumber, user) if history.holds(number.is_valid)]

    with visit_portal(history, find_numbers) as (user, session):
        history.site.caller(SERVICES).set_own_person(session, without_phone=self_service_pb2.PHONE_PLACE_FIRST)
        history.model.record(user.name, "removes the number", shuts=find_numbers(user))


@draw()
def activate_own_app(history: History) -> None:
    with visit_to_add_device(history) as (user, session):
        app = WatchwordApp(history.new_name("Watchword app "), user)
        app.activate(history, history.site.caller(SERVICES).issue_own_activation(session).code)
        history.issue(user.name, app)


@draw()
def activate_app(history: History) -> None:
    user = pick_user_with_room(history, "staff", "file")
    app = WatchwordApp(history.new_name("Watchword app "), user)
    app.activate(history, history.site.answer("user", "activate", user.name, by="desk")["code"])
    history.issue("desk", app)


@draw()
def activate_store_app(history: History) -> None:
    user = pick_user_with_room(history, "staff", "file")
    app = StoreApp(history.new_name("store app "), user)
    app.activate(history, history.site.caller("desk").issue_activation(user.name).store_app_uri)
    history.issue("desk", app)


@draw()
def disown_sign_in(history: History) -> None:
    """Reporting a sign-in as fraudulent ends the user's other sessions."""
    portal = history.site.caller(SERVICES)
    with visit_portal(history) as (user, first):
        passkey = next(each for each in history.find(Passkey, user) if history.holds(each.gates))
        second = portal.open_session(passkey=passkey.sign(portal)).session
        other = history.issue(user.name, PortalSession(history.new_name("session "), user, second))
        portal.report_sign_in(first, portal.get_self(first).sign_ins[0].at_ms)
        history.model.record(user.name, "reports a sign-in", shuts=[other.is_valid])


def remember_browser_of(history: History, factor: CounterToken) -> RememberedBrowser:
    browser = RememberedBrowser(history.new_name("browser "), factor.holder)
    factor.attempt(history, INTRANET)
    history.site.caller().remember_browser(browser.sign_in, browser.secret, "CODE", browser.label)
    history.issue(factor.holder.name, browser)
    history.check_changed()
    return browser


@draw(3)
def remember_browser(history: History) -> None:
    remember_browser_of(history, pick_with_token(history, "staff", "file", "directory")[1])


@draw()
def forget_browser(history: History) -> None:
    browser = history.pick(each for each in history.find(RememberedBrowser) if history.holds(each.needs_at(INTRANET)))
    desk, user = history.site.caller("desk"), browser.holder
    (listed,) = (each for each in desk.explain_person(user.name).browsers if each.name == browser.label)
    desk.forget_browser(user.name, listed.browser_id)
    history.model.record("desk", f"forgets {browser.name}", shuts=[browser.is_valid])


@draw()
def forget_own_browser(history: History) -> None:
    portal = history.site.caller(SERVICES)
    with visit_portal(history, lambda user: history.holds(user.needs_at(INTRANET))) as (user, session):
        browser = remember_browser_of(history, give_counter_token(history, user))
        (listed,) = (each for each in portal.get_self(session).browsers if each.name == browser.label)
        portal.forget_own_browser(session, listed.browser_id)
        history.model.record(user.name, f"forgets {browser.name}", shuts=[browser.is_valid])
        history.check_changed()


@draw()
def use_single_sign_on(history: History) -> None:
    """A local user's passkey opens a session, which ends with the sign-out or with the user's disabling."""
    passkey = history.pick(find_passkeys(history))
    user = passkey.holder
    history.command("user", "local", user.name, "--config", CONFIGURATION)
    first, second = (WebSession(history.new_name("web session "), user) for _ in range(2))
    for session in (first, second):
        session.open(history, passkey)
        history.issue(user.name, session)
    history.check_changed()
    first.end(history)
    history.model.record(user.name, "signs out", shuts=[first.is_valid])
    history.check_changed()
    history.command("user", "disable", user.name, shuts=[user.is_enabled, second.is_valid])
    history.command("user", "enable", user.name, opens=[user.is_enabled])
    forget_sessions(history, user)


@draw()
def bind_account(history: History) -> None:
    """Once a user is bound to an account at an identity provider, no other account gets in under that name."""
    user, token = pick_with_token(history, "staff", "file")
    first, other = (history.issue("desk", BoundAccount(secrets.token_hex(8), user)) for _ in range(2))
    token.attempt(history, INTRANET)
    history.site.caller().bind_account(first.account, user.name)
    history.model.record(user.name, f"is bound to {first.name}", shuts=[other.is_valid])
    history.check_changed()
    history.command("user", "unbind", user.name, opens=[other.is_valid])
    history.check_changed()
    history.credentials = [each for each in history.credentials if each not in {first, other}]
    forget_sessions(history, user)

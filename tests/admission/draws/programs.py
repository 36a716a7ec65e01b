"""What two programs do with their own users."""

from tests.admission.deck import draw
from tests.admission.draws.accounts import LOSS, ends_with_phone, ends_with_user, give_bypass
from tests.admission.factors import AuthenticatorApp, Device, RecoveryCodes
from tests.admission.history import History
from tests.admission.users import PROGRAMS, User
from watchword import TOKEN_TYPE_TOTP

DELETION = "deletion of a program's user"


def enroll(history: History, user: User, receipt: str = "") -> None:
    """As docs/program.md does: add an app, issue recovery codes, and delete the older devices."""
    program = history.site.caller(user.origin)
    added = program.add_token(user.own_id, TOKEN_TYPE_TOTP, pending=True, receipt=receipt)
    app = AuthenticatorApp(history.new_name("app "), user, added.token_id, added.uri)
    receipt = program.confirm_token(app.token_id, app.first_code())
    codes = program.issue_recovery_codes(user.own_id, receipt=receipt)
    older = {token.token_id for token in program.get_user(user.own_id).tokens} - {app.token_id}
    for token_id in older:
        program.delete_token(token_id)
    history.issue(user.origin, app, replaces=[each for each in history.find(Device, user) if each.token_id in older])
    issued = RecoveryCodes(history.new_name("recovery codes "), user, codes)
    history.issue(user.origin, issued, replaces=history.find(RecoveryCodes, user))


def sign_up(history: History, program: str, own_id: str) -> None:
    user = history.new_user(program, f"APP:{program}:{own_id}")
    history.site.caller(program).add_user(own_id)
    history.model.record(program, f"adds {user.name}", opens=user.first_gates)
    enroll(history, user)


@draw(4)
def sign_up_customer(history: History) -> None:
    sign_up(history, history.chance.choice(PROGRAMS), history.new_name(""))


@draw(2)
def close_account(history: History) -> None:
    user = history.pick(history.find_users(*PROGRAMS))
    history.site.caller(user.origin).delete_user(user.own_id)
    history.model.record(user.origin, f"deletes {user.name}", shuts=ends_with_user(history, user), kind=DELETION)


@draw()
def sign_up_again(history: History) -> None:
    """The new account has the ID of a closed one, and none of its methods."""
    names = {user.name for user in history.users if not history.model.is_shut(user.exists)}
    former = history.pick(user for user in history.users if user.is_own_user and user.name not in names)
    sign_up(history, former.origin, former.own_id)


@draw(2)
def report_stolen_phone(history: History) -> None:
    user = history.pick(history.find_users(*PROGRAMS))
    history.site.caller(user.origin).report_lost(user.own_id)
    history.model.record(user.origin, f"reports a loss of {user.name}", shuts=ends_with_phone(history, user), kind=LOSS)


@draw(2)
def replace_phone(history: History) -> None:
    """The customer signs in with a bypass code from the helpdesk, and enrolls again."""
    user = history.pick(user for user in history.find_users(*PROGRAMS) if history.holds(user.needs_at(user.origin)))
    bypass = give_bypass(history, user)
    if not bypass.attempt(history, user.origin):
        history.report(bypass, "must get in, but is refused", user.origin)
        return
    enroll(history, user, bypass.receipt)

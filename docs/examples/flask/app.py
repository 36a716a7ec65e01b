"""A Flask application with its own accounts: sign-up, sign-in with a second factor, and a new phone."""

import secrets
import sqlite3
from contextlib import closing

import segno
from flask import Flask, redirect, render_template_string, request, session
from werkzeug.security import check_password_hash, generate_password_hash

from watchword import TOKEN_TYPE_TOTP, AccessContext, BlockingClient, InvalidArgument, WatchwordError, load_profile

app = Flask(__name__)
app.config["SESSION_COOKIE_SAMESITE"] = "Lax"
app.config.from_prefixed_env()  # FLASK_SECRET_KEY signs the session, which ties a new app to its user
watchword = BlockingClient(load_profile("shop"))  # each worker connects at its first call

PAGE = """<!doctype html><title>Shop</title><p>{{ text }}</p>
{% if uri %}<a href="{{ uri }}"><img alt="QR code" src="{{ qr(uri).svg_data_uri(scale=4) }}"></a>{% endif %}
{% if fields %}<form method="post" action="{{ action }}">{% for name in fields %}
<label>{{ name }} <input name="{{ name }}" type="{{ 'password' if name == 'Password' else 'text' }}" required></label>
{% endfor %}<button>Continue</button></form>{% endif %}
<p><a href="/">Start</a> <a href="/sign-up">Sign up</a> <a href="/new-phone">I have a new phone</a></p>"""


def page(text, action="", *fields, uri=""):
    return render_template_string(PAGE, text=text, action=action, fields=fields, uri=uri, qr=segno.make)


def sql(statement, *values):
    with closing(sqlite3.connect("accounts.db")) as database, database:
        return database.execute(statement, values).fetchone()


sql("CREATE TABLE IF NOT EXISTS accounts (name TEXT PRIMARY KEY, id TEXT, password TEXT, enrolled INTEGER)")


@app.get("/")
def home():
    if "user" in session:
        return page(f"Hello, {session['name']}.")
    return page("Sign in.", "/", "Username", "Password")


@app.route("/sign-up", methods=["GET", "POST"])
def sign_up():
    if request.method == "GET":
        return page("Create an account.", "/sign-up", "Username", "Password")
    user = secrets.token_hex(16)  # a permanent ID, so that the name can change
    hashed = generate_password_hash(request.form["Password"])
    watchword.add_user(user)
    try:
        sql("INSERT INTO accounts VALUES (?, ?, ?, 0)", request.form["Username"], user, hashed)
    except sqlite3.IntegrityError:
        watchword.delete_user(user)
        return page("That name is taken.", "/sign-up", "Username", "Password"), 409
    return password()


@app.get("/new-phone")
def new_phone():
    return page("Sign in, with a recovery code if the old phone is lost.", "/?new-phone", "Username", "Password")


@app.post("/")
def password():
    session.clear()
    name = request.form["Username"]
    account = sql("SELECT id, password, enrolled FROM accounts WHERE name = ?", name)
    if account is None or not check_password_hash(account[1], request.form["Password"]):
        return page("Sign-in failed.", "/", "Username", "Password"), 403
    user, _, enrolled = account
    session.update(name=name, pending=user, new_phone="new-phone" in request.args)
    # Our own record counts too, because a restore of Watchword may forget an enrollment.
    if not enrolled and not watchword.get_user(user).user.had_token:
        return begin_app()
    return page("Enter your code, or a recovery code.", "/code", "Code")


@app.post("/code")
def code():
    if "pending" not in session:
        return redirect("/")
    access = AccessContext(user_address=request.remote_addr)  # behind a proxy, add werkzeug's ProxyFix
    result = watchword.verify(session["pending"], request.form["Code"], access=access)
    if result.retry_after_s:
        return page(f"Wait {result.retry_after_s:.0f} seconds, and enter a new code.", "/code", "Code"), 403
    if not result.accepted:
        return page("That code didn't work.", "/code", "Code"), 403
    if result.method != "CODE" or session["new_phone"]:  # a recovery code, or the helpdesk's bypass code
        return begin_app(result.receipt)
    session["user"] = session.pop("pending")
    return redirect("/")


def begin_app(receipt=""):
    new = watchword.add_token(session["pending"], TOKEN_TYPE_TOTP, pending=True, label=session["name"], receipt=receipt)
    session["token"] = new.token_id
    return page("Scan this with your authenticator app, and enter its code.", "/confirm", "Code", uri=new.uri)


@app.post("/confirm")
def confirm():
    if "token" not in session:
        return redirect("/")
    user = session["pending"]
    receipt = watchword.confirm_token(session["token"], request.form["Code"])
    sql("UPDATE accounts SET enrolled = 1 WHERE id = ?", user)
    codes = watchword.issue_recovery_codes(user, receipt=receipt)
    new = session.pop("token")
    for token in watchword.get_user(user).tokens:
        if token.token_id != new:
            watchword.delete_token(token.token_id)
    session["user"] = session.pop("pending")
    return page(f"Save these recovery codes: {' '.join(codes)}")


@app.errorhandler(WatchwordError)
def failed(error):
    if isinstance(error, InvalidArgument) or error.reason == "CODE_NOT_ACCEPTED":  # an empty code is no outage
        return page("That code didn't work.", request.path, "Code"), 403
    app.logger.error("%s", error)
    return page("That didn't work. Sign in again, or try later.", "/", "Username", "Password"), 503

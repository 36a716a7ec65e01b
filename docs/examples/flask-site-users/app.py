"""A Flask application with a password and a second factor."""

import json
import secrets
from pathlib import Path

from flask import Flask, flash, redirect, render_template_string, request, session
from werkzeug.security import check_password_hash

from watchword import AccessContext, BlockingClient, InvalidArgument, WatchwordError, load_profile

app = Flask(__name__)
app.config["SESSION_COOKIE_SAMESITE"] = "Lax"
app.config.from_prefixed_env()  # FLASK_SECRET_KEY signs the session, which ties a challenge to its user
watchword = BlockingClient(load_profile("shop"))  # each worker connects at its first call
passwords = json.loads(Path("passwords.json").read_text())  # replace this with your own accounts

PAGE = """<!doctype html><title>Shop</title><p>{{ text }}</p>
{% for notice in get_flashed_messages() %}<p>{{ notice }}</p>{% endfor %}
{% if fields %}<form method="post" action="{{ action }}">{% for name in fields %}
<label>{{ name }} <input name="{{ name }}" type="{{ 'text' if name == 'Username' else 'password' }}" required></label>
{% endfor %}<button>Continue</button></form>{% endif %}"""


def page(text, action="", *fields):
    return render_template_string(PAGE, text=text, action=action, fields=fields)


def access():
    return AccessContext(user_address=request.remote_addr)  # behind a proxy, add werkzeug's ProxyFix


@app.get("/")
def home():
    return page(f"Hello, {session['user']}.") if "user" in session else page("Sign in.", "/", "Username", "Password")


@app.post("/")
def password():
    session.clear()
    user = request.form["Username"]
    if user not in passwords or not check_password_hash(passwords[user], request.form["Password"]):
        return finish(accepted=False, why="the name or the password is wrong")
    session.update(pending=user, random=secrets.token_bytes(16))
    required = watchword.assess(user, access=access(), without_passkeys=True)
    if required.kind == "EMAIL_LINK" and watchword.email_setup_link(user, access=access()):
        return page("We emailed you a link. Add a sign-in method there, and then sign in again.")
    if required.kind == "SECOND_FACTOR":
        return second_factor()
    return finish(accepted=required.accepted, why=f"{required.kind} by the rule {required.rule!r}")


@app.route("/second-factor", methods=["GET", "POST"])
def second_factor():
    if (user := session.get("pending")) is None:
        return redirect("/")
    if "Code" in request.form:
        verified = watchword.verify(user, request.form["Code"], access=access())
        response = finish(accepted=verified.accepted, why="the code was rejected; see `watchword user show`")
        if verified.method == "RECOVERY_CODE":
            flash("You used a recovery code.")
        return response
    if "challenge" in session:
        challenge = watchword.await_(session["challenge"], timeout_s=5)
    else:
        pin = request.form.get("PIN", "")
        challenge = watchword.begin(user, session["random"], shows_number=True, pin=pin, access=access())
    if challenge.decision == "PENDING":
        session["challenge"] = challenge.challenge_id
        number = f" Enter the number {challenge.number}." if challenge.number else ""
        return page(f"Check your phone.{number}"), {"Refresh": "1; url=/second-factor"}
    if challenge.advice == "ASK_PIN":
        return page("Enter your PIN.", "/second-factor", "PIN")
    if challenge.decision == "CHALLENGE" or challenge.advice == "OTHER_METHOD":
        return page("Enter your code.", "/second-factor", "Code")
    return finish(accepted=challenge.accepted, why="the challenge failed; see `watchword user show`")


def finish(*, accepted, why):
    user = session.get("pending")
    session.clear()
    if not accepted:
        app.logger.warning("Refused %r: %s", user or "a visitor", why)
        return page("Sign-in failed.", "/", "Username", "Password"), 403
    session["user"] = user
    return redirect("/")


@app.errorhandler(InvalidArgument)
def invalid(error):
    return finish(accepted=False, why=error)  # such as an empty code, which is no outage


@app.errorhandler(WatchwordError)
def unavailable(error):
    app.logger.error("%s", error)
    return page("Sign-in is unavailable. Try again later."), 503

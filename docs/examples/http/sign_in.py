"""Signs a user in by the HTTP API: python3 sign_in.py USER IP_ADDRESS."""

import base64
import json
import os
import sys
from getpass import getpass
from urllib.request import Request, urlopen


def call(method, fields):
    """Any status but 200 raises an exception, so an error admits nobody."""
    url = f"{os.environ['WATCHWORD_URL']}/api/v1/{method}"
    headers = {"Authorization": f"Bearer {os.environ['WATCHWORD_KEY']}", "Content-Type": "application/json"}
    with urlopen(Request(url, json.dumps(fields).encode(), headers), timeout=15) as response:
        return json.load(response)


def wait_for_phone(challenge):
    named = {"challengeId": challenge["challengeId"]}
    try:
        number = f", and enter {challenge['number']}" if challenge["number"] else ""
        print(f"Check your phone{number}. To use a code instead, press Ctrl+C.", flush=True)
        while challenge["decision"] == "DECISION_PENDING":
            challenge = call("Challenges/Await", named)
    except KeyboardInterrupt:
        call("Challenges/Cancel", named)
        return challenge | {"decision": "DECISION_CHALLENGE"}
    return challenge


def change_pin(user):
    prompts = {"oldPin": "Old PIN: ", "newPin": "New PIN: ", "code": "Next code: "}
    try:
        changed = call("Authentication/ChangePin", user | {name: getpass(text) for name, text in prompts.items()})
        print("Your PIN is changed." if changed["decision"] == "DECISION_ACCEPT" else "The PIN or the code is wrong.")
    except OSError as error:  # such as 400 for a PIN that is too easy; the next sign-in asks again
        print(f"Your PIN may not have changed: {error}")


def sign_in(name, address):
    """Call this after you have checked the password. Returns whether to admit the user."""
    user = {"userId": name, "client": {"userAddress": address}}
    required = call("Challenges/Assess", user | {"withoutPasskeys": True})["kind"]
    if required != "REQUIREMENT_KIND_SECOND_FACTOR":
        return required == "REQUIREMENT_KIND_ACCEPT"

    begin = user | {"session": base64.b64encode(os.urandom(16)).decode(), "showsNumber": True}
    challenge = call("Challenges/Begin", begin)
    if challenge["advice"] == "ADVICE_ASK_PIN":
        challenge = call("Challenges/Begin", begin | {"pin": getpass("PIN: ")})
    if challenge["decision"] == "DECISION_PENDING":
        challenge = wait_for_phone(challenge)
    if challenge["decision"] != "DECISION_CHALLENGE" and challenge["advice"] != "ADVICE_OTHER_METHOD":
        return challenge["decision"] == "DECISION_ACCEPT"

    verified = call("Authentication/Verify", user | {"passcode": getpass("Code: ")})
    if verified["advice"] == "ADVICE_CHANGE_PIN":
        change_pin(user)
    return verified["decision"] == "DECISION_ACCEPT"


sys.exit(0 if sign_in(*sys.argv[1:]) else "You are not signed in.")

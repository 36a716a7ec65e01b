"""Adds a new user with an authenticator app and recovery codes: python sign_up.py USER"""

import json
import os
import sys
from urllib.error import HTTPError
from urllib.request import Request, urlopen


class Refused(Exception):
    def __init__(self, reason, message):
        super().__init__(f"{reason}: {message}")
        self.reason = reason


def call(method, **fields):
    url = f"{os.environ['WATCHWORD_URL']}/api/v1/{method}"
    headers = {"Authorization": f"Bearer {os.environ['WATCHWORD_KEY']}", "Content-Type": "application/json"}
    try:
        with urlopen(Request(url, json.dumps(fields).encode(), headers), timeout=15) as response:
            return json.load(response)
    except HTTPError as error:
        answer = json.load(error)
        raise Refused(answer["reason"], answer["message"]) from None


def confirms(token_id, code):
    try:
        call("Administration/ConfirmToken", tokenId=token_id, code=code)
    except Refused as error:
        if error.reason in ("CODE_NOT_ACCEPTED", "INVALID_FIELD"):
            return False
        raise
    return True


def sign_up(user):
    """Call this only while you create the account, and create none if it fails."""
    call("Administration/AddUser", userId=user)  # never continue after USER_EXISTS
    token = call("Administration/AddToken", userId=user, type="TOKEN_TYPE_TOTP", pending=True)
    print("Show this as a QR code:", token["uri"])
    while not confirms(token["tokenId"], input("Code: ")):
        print("That code is wrong.")
    recovery = call("Administration/IssueRecoveryCodes", userId=user)
    print("Save these recovery codes:", *recovery["codes"])


sign_up(sys.argv[1])

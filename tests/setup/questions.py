"""Answers to the questions of `setup`, and its complaints about them."""

import re

WEB = ["mfa.example.org", "Example Ltd", "", "", "", "", ""]


def complaints(done):
    return re.findall(r"That did not work: (.*)", done.stderr)

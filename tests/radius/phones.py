"""A cluster's answers to calls, text messages and approvals."""

from watchword.challenge import Challenge

CALL, TEXT, APP = "PHONE_CALL", "TEXT_MESSAGE", "APP"
RINGS = Challenge(False, "PENDING", "ab" * 24, CALL, "…4711")
TEXTED = Challenge(False, "CHALLENGE", "cd" * 24, TEXT, "…4711")
PRESSED = Challenge(True, "ACCEPT", "ab" * 24, CALL, group="Admins")
DENIED = Challenge(False, "REJECT", advice="TRY_AGAIN")
ASKS_IN_APP = Challenge(False, "PENDING", "ef" * 24, APP, "Pixel", number="47")
CALLING = "We are calling …4711. Approve there, then press Enter here."
UPSTREAM = '[upstream]\nservers = ["127.0.0.1:1"]\nsecret = "file:secret"\n'

"""Remembered browsers, in which a user skips the second factor for as long as an access rule allows."""

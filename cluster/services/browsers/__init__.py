"""The calls of sign-in pages: remembered browsers, and setup links for users without a factor."""

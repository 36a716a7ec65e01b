"""The first factor of sign-ins on web pages: directory passwords, their allowance of tries, and passkeys alone."""

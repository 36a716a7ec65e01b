"""Sites whose console shares the portal's origin, or has its own."""

WEB, ADMIN = "https://mfa.example.org", "https://admin.mfa.example.org"
SHARED = f'[web]\naddress = "{WEB}"\n'
APART = f'{SHARED}console_url = "{ADMIN}:443"\n'

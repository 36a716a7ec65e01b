"""The demo's directory: a fictional company's users and groups, a small LDAP server, and the site's table for it."""

"""Runs every sign-in: name, password, rule, second factor and outcome. Front ends only translate their protocols."""

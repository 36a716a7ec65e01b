"""The Rules service, the format of the rule file, and the warnings about a rule list."""

"""The calls of programs that own their users."""

"""The site file: its schema, its validation, and the options that each program gets from it. It does no I/O."""

"""Installs a machine: `setup`, `join`, `restart`, `leave` and the recovery kit."""

"""Installs a machine: `setup`, `join`, `restart`, `leave`, the recovery kit, and `restore --kit`."""

"""Users that belong to one program, which enrolls them and signs them in with its own credential."""

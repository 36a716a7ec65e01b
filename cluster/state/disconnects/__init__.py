"""Ends what a user has open at applications, by a RADIUS Disconnect-Request or a back-channel logout."""

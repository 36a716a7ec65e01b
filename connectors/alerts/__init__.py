"""Alerts for administrators by email and webhook, and the heartbeat."""

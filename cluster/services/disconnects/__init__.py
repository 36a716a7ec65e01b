"""The calls of disconnects, and their receipts."""

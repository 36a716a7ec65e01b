"""Portal sessions and setup links: how they begin, what they may change, and when they end."""

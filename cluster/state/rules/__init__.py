"""Access rules: who needs which factor, in which application and from which network."""

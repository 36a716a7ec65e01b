"""The local development cluster that `watchword up` runs, with its demo programs."""

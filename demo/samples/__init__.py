"""The sample users and history of the demo. They are part of the first files of a new demo cluster."""

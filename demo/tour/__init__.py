"""The demo page of `watchword up --web --phones`. Only that command serves it, on loopback."""

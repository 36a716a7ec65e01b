"""The one list of problems that `status`, the console, the metrics and the alerts show."""

"""The agent: runs the site's services on one machine, as the cluster configures them."""

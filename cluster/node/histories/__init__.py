"""Which history of the cluster is the site's: the line of histories, the fence and the hold. See DESIGN.md."""

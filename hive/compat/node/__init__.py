"""Released names of the node, its API, its servers and the importers."""

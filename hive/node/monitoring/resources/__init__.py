"""Checks of what a node needs on its own site: its disk, indexes, database and key devices."""

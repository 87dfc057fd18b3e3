"""Readers of graph files. Each yields rows, which `hive.importers.links` turns into links."""

"""Hybrid vector and full-text search, rebuildable from the log. Start at `index`."""

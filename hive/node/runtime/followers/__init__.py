"""Indexes that are derived from the store and follow its commits."""

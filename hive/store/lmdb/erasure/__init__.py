"""Finds text in the store, and removes erased bytes from its file."""

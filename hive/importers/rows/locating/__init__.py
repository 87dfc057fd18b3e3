"""Finds the source that each file continues, also after a rename or a move."""

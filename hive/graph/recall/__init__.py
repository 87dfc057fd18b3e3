"""Chooses the links that a recall returns: the short paths that best explain its question."""

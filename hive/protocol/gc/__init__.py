"""Decides which trust records are stored, and deletes those that nothing cites."""

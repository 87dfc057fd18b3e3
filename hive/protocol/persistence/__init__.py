"""Decides what is written to the store and what is removed from it."""

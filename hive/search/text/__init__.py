"""Reads text: its language, terms, names and dates."""

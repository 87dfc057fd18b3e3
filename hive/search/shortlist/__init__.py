"""Scores only the promising rows of a large search. Both backends use it."""

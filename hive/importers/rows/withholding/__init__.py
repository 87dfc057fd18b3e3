"""Decides which rows stay out because of an erasure."""

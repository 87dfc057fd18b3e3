"""Runs scenarios over many seeds and shrinks the cases that fail."""

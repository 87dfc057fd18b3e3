"""Checks a memory before it is written, and reads and recalls stored ones."""

"""Helpers that keep waits, long loops and disk writes from blocking the event loop."""

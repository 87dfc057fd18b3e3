"""Concurrent workers in a coordinated namespace, and the checks of their histories."""

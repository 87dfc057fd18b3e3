"""Deltas: their formats, how they are signed, and the logs that they form."""

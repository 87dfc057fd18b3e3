"""Finds the current answer among the best hits, with a small classifier that reads their texts."""

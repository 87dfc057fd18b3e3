"""Trains the classifier of `hive.search.answers`, with PyTorch, which hive does not depend on.

docs/internals/contributing.md has the commands, and names the commit that holds the data.
"""

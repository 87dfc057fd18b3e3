"""Trains the classifier of `hive.search.answers`. It needs a checkout and PyTorch."""

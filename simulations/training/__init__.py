"""Trains the classifier of `hive.search.updates`. It needs a checkout and PyTorch."""

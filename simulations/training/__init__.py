"""Trains the classifier of `hive.search.updates`. It needs PyTorch."""

"""Servers that expose the operations of `hive.api`."""

"""Benchmarks for `hive bench`. Each measures hive and a baseline in the same run."""

"""Benchmarks of what happens between nodes: membership, replication and governance."""

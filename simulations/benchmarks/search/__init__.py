"""Benchmarks of recall and graph queries: latency and quality."""

"""Benchmarks of one node: start-up, storage, ingress and its servers."""

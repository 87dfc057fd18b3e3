"""Bounds on what peers can cost a node: rate limits, quotas, bounded maps and backoff."""

"""Filters and ranking rules that need no index."""

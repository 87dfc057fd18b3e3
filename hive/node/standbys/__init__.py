"""Shares the state of an organisation among its first node and its full standbys."""

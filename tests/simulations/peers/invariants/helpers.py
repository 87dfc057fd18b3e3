"""Helpers that several test files of this package use."""

from __future__ import annotations

SMALL = """
[world]
nodes = 4
orgs = ["acme", "bell"]
root_holders = 16
[phases]
warm_s = 8
inject_s = 12
converge_s = 120
[users]
writes = 8
revokes = 1
"""

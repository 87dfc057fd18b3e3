"""Verifies trust records and their chains, and keeps those that pass."""

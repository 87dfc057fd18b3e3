"""Writes that wait for approval."""

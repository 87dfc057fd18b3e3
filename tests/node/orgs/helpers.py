"""Helpers that several test files of this package use."""

OPTIONS = {"names": ("acme-1", "bell-1", "bell-2"), "is_governed": False}

"""Helpers that several test files of this package use."""

URL = "https://example.org/acme/api"

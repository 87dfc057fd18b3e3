"""Offline ceremonies that found, extend and renew a federation by exchanging files."""

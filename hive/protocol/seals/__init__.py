"""Collects log heads before a revocation, and spreads the pages of its seal."""

"""Spreads trust records, freshness statements and fork proofs between peers."""

"""Turns deltas, records and identities into the values that users see."""

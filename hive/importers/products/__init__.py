"""Readers of other products' exports and transcripts."""

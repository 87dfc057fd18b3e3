"""Expiry, erasure receipts, and what a departed organisation must erase."""

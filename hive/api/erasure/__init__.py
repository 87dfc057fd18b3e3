"""Data-subject requests, and the receipts and certificates that prove an erasure."""

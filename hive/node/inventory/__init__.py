"""Everything in a home, and what a backup, a restore, a move and an erasure do with it."""

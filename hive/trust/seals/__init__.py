"""The Merkle tree over log heads, and the seals that are stored in its pages."""

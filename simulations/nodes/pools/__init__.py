"""How to form a pool of three."""

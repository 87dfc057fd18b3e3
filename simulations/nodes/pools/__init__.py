"""How to form a pool of three, and its concurrent clients."""

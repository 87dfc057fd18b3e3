"""Commands that create, join and run a node."""

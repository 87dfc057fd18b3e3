"""The node's own records and keys: renewal, rotation, restore and its TLS certificate."""

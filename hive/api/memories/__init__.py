"""Keys, versions and scopes of memories: what the read and write operations share."""

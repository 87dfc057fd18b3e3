"""Partners that flood a whole node with a small volume and a small search index."""

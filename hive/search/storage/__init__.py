"""The rows of an index, in memory and on disk."""

"""The SQLite index, and the deltas from which it is built."""

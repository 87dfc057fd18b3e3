"""Released names of the search indexes and their ranking."""

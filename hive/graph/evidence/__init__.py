"""What deltas say about each other: disputes, citations and lineage."""

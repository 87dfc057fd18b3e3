"""What deltas say about each other: disputes, disagreements, citations and lineage."""

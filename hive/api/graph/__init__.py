"""Knowledge graph operations: writing links, entities, queries and lineage."""

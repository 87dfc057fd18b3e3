"""Search in Postgres with pgvector. Needs the `[postgres]` extra."""

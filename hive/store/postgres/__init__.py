"""Postgres as a second durable copy of the store. Needs the `[postgres]` extra."""
